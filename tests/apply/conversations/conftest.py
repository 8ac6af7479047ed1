"""Run each test against both databases."""

from tests.apply.store.conftest import empty_file, shared_database, url

__all__ = ["empty_file", "shared_database", "url"]
