"""`make mutate` runs only weekly, so check here that its table still names what exists."""

from __future__ import annotations

import tomllib

from tests.support import REPOSITORY


def test_table_names_existing_modules_and_tests() -> None:
    modules = tomllib.loads((REPOSITORY / "scripts/mutate.toml").read_text())
    for module, entry in modules.items():
        assert (REPOSITORY / module).is_file(), module
        for test in entry["tests"]:
            path, _, name = test.partition("::")
            assert (REPOSITORY / path).exists(), test
            if name:
                assert f"def {name.partition('[')[0]}(" in (REPOSITORY / path).read_text(), test
    # A new way to authenticate must not escape.
    for file in (REPOSITORY / "kagent_apply/server/auth").glob("[!_]*.py"):
        assert file.relative_to(REPOSITORY).as_posix() in modules
