from tests.review.access.conftest import repo

__all__ = ["repo"]
