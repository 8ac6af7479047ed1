from tests.access.conftest import repo

__all__ = ["repo"]
