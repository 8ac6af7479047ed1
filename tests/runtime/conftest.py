from tests.apply.conftest import forked_supervisors, postgresql_server

__all__ = ["forked_supervisors", "postgresql_server"]
