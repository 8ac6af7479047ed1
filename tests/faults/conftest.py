import pytest


@pytest.fixture(autouse=True)
def own_cache(fresh_cache: object) -> None:
    """Give each test its own cache, because a fault may put another plugin there."""
