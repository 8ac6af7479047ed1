"""The compiler core and the lifecycle rules do no I/O. import-linter checks the package layers."""

import ast
from collections.abc import Iterator

import pytest

from tests.support import REPOSITORY

PURE = [
    "kagent_render/api/**/*.py",
    "kagent_render/compile/**/*.py",
    "kagent_render/formats/*.py",
    "kagent_render/gotemplate/*.py",
    "kagent_render/graph/*.py",
    "kagent_render/lock/*.py",
    "kagent_render/pipeline/prepare.py",
    "kagent_render/target/*.py",
    "kagent_apply/model/*.py",
]
IMPURE_MODULES = {
    "asyncio", "boto3", "click", "concurrent", "dulwich", "fcntl", "glob", "http", "locale",
    "multiprocessing", "oras", "os", "pathlib", "platform", "random", "requests", "secrets", "shutil",
    "signal", "socket", "sqlite3", "subprocess", "sys", "tempfile", "threading", "time", "urllib.request",
    "urllib3", "uuid", "watchfiles", "kagent_render.git", "kagent_render.output.disk",
}  # fmt: skip
IMPURE_BUILTINS = {"__import__", "breakpoint", "exec", "eval", "input", "open", "print"}


def impure_names(node: ast.AST) -> Iterator[str]:
    """Yield the impure modules and builtins that `node` uses outside `if TYPE_CHECKING` blocks."""
    modules = []
    match node:
        case ast.If(test=ast.Name("TYPE_CHECKING")):
            return
        case ast.Import(names):
            modules = [alias.name for alias in names]
        case ast.ImportFrom(module, names):
            modules = [f"{module}.{alias.name}" for alias in names]
        case ast.Call(func=ast.Name(name)) if name in IMPURE_BUILTINS:
            yield name
        case ast.Attribute(value=ast.Name("datetime"), attr="now" | "today" | "utcnow"):
            yield "datetime.now"
    yield from (name for name in modules for impure in IMPURE_MODULES if f"{name}.".startswith(f"{impure}."))
    for child in ast.iter_child_nodes(node):
        yield from impure_names(child)


@pytest.mark.parametrize("pattern", PURE)
def test_core_uses_no_files_network_clock_or_environment(pattern: str) -> None:
    paths = list(REPOSITORY.glob(pattern))
    assert paths
    assert [(path.name, name) for path in paths for name in impure_names(ast.parse(path.read_text()))] == []


def test_impure_code_is_detected() -> None:
    source = "def read():\n    from urllib import request\n    open('file')"
    assert list(impure_names(ast.parse(source))) == ["urllib.request", "open"]
