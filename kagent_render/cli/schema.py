"""`kagent-render schema`: JSON Schemas and CustomResourceDefinitions of the kinds that are read.

The schemas as text: one on stdout, or all by their files.

Files of schemas on disk: written where they differ, or told.
"""

from __future__ import annotations

import json
import shlex
import sys
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from kagent_render.api.crd import CRDS, build_crd, list_crd_versions
from kagent_render.api.json_schema import build_schema, build_schema_files, list_schemas
from kagent_render.cli.options import FORMATS, format_option
from kagent_render.console import ExitCode, use_color
from kagent_render.diagnostics.model import Diagnostic, SourcePosition, serialize_diagnostic
from kagent_render.diagnostics.reasons import Reason
from kagent_render.diagnostics.text import Style, format_diagnostics, printable
from kagent_render.errors import RenderError
from kagent_render.formats.yaml_writer import dump_yaml
from kagent_render.fs import OutputError
from kagent_render.output import disk
from kagent_render.output.disk import DiskOutput
from kagent_render.output.plan import kustomization_text

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence


_DIRECTORY = click.Path(file_okay=False, path_type=Path)


@click.command()
@click.argument("what", required=False, metavar="[KIND|json|crds]")
@click.option("--write", "write", type=_DIRECTORY, metavar="DIR", help="Write the files below DIR.")
@click.option(
    "--check", "check", type=_DIRECTORY, metavar="DIR", help="Exit 1 when those below DIR are not current."
)
@click.option(
    "--serve", "served", metavar="VERSION", help="The version that the CRDs serve; the newest unless told."
)
@format_option(FORMATS)
def command(
    what: str | None,
    write: Path | None,
    check: Path | None,
    served: str | None,
    format: str,  # noqa: A002
) -> None:
    """List the schemas, print one, or keep files of them current.

    \b
    schema AgentTemplate             the JSON Schema of a kind, all of its versions
    schema json                      one JSON Schema of every kind, by apiVersion and kind
    schema crds                      the CustomResourceDefinitions
    schema --write .kagent/schemas   a JSON Schema in a file for each, and all.json
    schema crds --write DIR          a kustomization of the CustomResourceDefinitions
    """
    if write is not None and check is not None:
        raise click.UsageError("`--write` and `--check` exclude each other")
    if served is not None and what != "crds":
        raise click.UsageError("`--serve` is for `schema crds`")

    as_json = format == "json"
    if write is None and check is None:
        click.echo(_format_schema(what, served, as_json=as_json), nl=False)
        return
    files = _build_files(what, served)
    if write is not None:
        sys.exit(_write_files(files, write, as_json=as_json))
    assert check is not None
    sys.exit(_check_files(files, check, _write_command(what, served), as_json=as_json))


def _write_command(what: str | None, served: str | None) -> list[str]:
    """The command that writes what is checked, without its folder."""
    return ["schema", *([what] if what else []), *(["--serve", served] if served else [])]


def _format_schema(what: str | None, served: str | None, *, as_json: bool) -> str:
    """What is printed: the list of schemas, one of them, or the CustomResourceDefinitions."""
    if what is None:
        return _format_list_json() if as_json else _format_list()
    if what == "crds":
        found = _definitions(served)
        document = {"apiVersion": "v1", "kind": "List", "items": found}
        return _format_json(document) if as_json else "---\n".join(map(dump_yaml, found))
    return _format_json(build_schema(None if what == "json" else _find_kind(what)))


def _build_files(what: str | None, served: str | None) -> Mapping[str, bytes]:
    """The files of the JSON Schemas, or of the CustomResourceDefinitions, by their paths."""
    if what == "crds":
        return _definition_files(served)
    if what not in (None, "json"):
        raise click.UsageError("files are written of all kinds together: leave out the kind")
    return {path: _format_json(schema).encode() for path, schema in build_schema_files().items()}


def _definition_files(served: str | None) -> Mapping[str, bytes]:
    found = {f"{_file_name(crd)}.yaml": dump_yaml(crd).encode() for crd in _definitions(served)}
    return {**found, "kustomization.yaml": kustomization_text(sorted(found)).encode()}


def _file_name(definition: Mapping[str, Any]) -> str:
    return f"{definition['spec']['group']}_{definition['spec']['names']['plural']}"


def _definitions(served: str | None) -> list[dict[str, Any]]:
    choices = sorted(
        {version for kind in CRDS if len(list_crd_versions(kind)) > 1 for version in list_crd_versions(kind)}
    )
    if served is not None and served not in choices:
        raise click.UsageError(f"`--serve` takes `{'` or `'.join(choices)}`")
    return [build_crd(kind, served) for kind in CRDS]


def _find_kind(name: str) -> str:
    kinds = list(dict.fromkeys(entry.kind for entry in list_schemas()))
    for kind in kinds:
        if kind.lower() == name.lower():
            return kind
    from difflib import get_close_matches

    near = get_close_matches(name.lower(), {kind.lower(): kind for kind in kinds}, n=1)
    meant = next((kind for kind in kinds if [kind.lower()] == near), None)
    instead = f"did you mean `{meant}`?" if meant else f"use `json`, `crds` or one of `{'`, `'.join(kinds)}`"
    raise click.UsageError(f"no kind `{printable(name[:63])}` is read: {instead}")


def _format_list() -> str:
    rows = [(row.kind, row.api_version, row.path) for row in list_schemas()]
    narrow, wide = (max(len(row[at]) for row in rows) for at in (0, 1))
    return "".join(f"{kind:<{narrow}}  {version:<{wide}}  {path}\n" for kind, version, path in rows)


def _format_list_json() -> str:
    rows = [{"kind": row.kind, "apiVersion": row.api_version, "file": row.path} for row in list_schemas()]
    return _format_json(
        {"schemas": rows, "crds": [definition["metadata"]["name"] for definition in _definitions(None)]}
    )


def _format_json(value: Any) -> str:
    return json.dumps(value, indent=2, ensure_ascii=False) + "\n"


def _write_files(files: Mapping[str, bytes], directory: Path, *, as_json: bool) -> ExitCode:
    """Make the files below `folder` current, and say which were not."""
    with _open_directory(directory, create=True) as output:
        changed = disk.stale_files(files, output)
        disk.write_files(files, changed, output)
    if as_json:
        click.echo(json.dumps({"changed": [str(directory / path) for path in changed], "diagnostics": []}))
    for path in changed:
        click.echo(f"wrote {printable(str(directory / path))}", err=True)
    if not changed:
        click.echo(f"✓ {len(files)} files current", err=True)
    return ExitCode.CLEAN


def _check_files(
    files: Mapping[str, bytes], directory: Path, arguments: Sequence[str], *, as_json: bool
) -> ExitCode:
    """Say which files below `folder` are missing or not current; `words` are the command that writes them."""
    stale, absent = list(files), set(files)
    if directory.exists():
        with _open_directory(directory) as output:
            stale = disk.stale_files(files, output)
            absent = {path for path in stale if not output.exists(path)}
    command_line = printable(shlex.join(["kagent-render", *arguments, "--write", str(directory)]))
    hint = f"run `{command_line}` and commit the result"
    diagnostics = [
        _drift_diagnostic(directory / path, "is missing" if path in absent else "is out of date", hint)
        for path in stale
    ]
    if as_json:
        documents = [serialize_diagnostic(diagnostic) for diagnostic in diagnostics]
        click.echo(
            json.dumps({"changed": [str(directory / path) for path in stale], "diagnostics": documents})
        )
    return _print_check_result(diagnostics, len(files))


def _drift_diagnostic(path: Path, problem: str, hint: str) -> Diagnostic:
    location = SourcePosition(str(path), 1, 1)
    message = f"`{printable(str(path))}` {problem}"
    return Diagnostic(Reason.OUTPUT_DRIFT, message, hint=hint, source=location, sensitive=True)


def _print_check_result(diagnostics: list[Diagnostic], count: int) -> ExitCode:
    style = Style(use_color("auto", sys.stderr))
    if not diagnostics:
        click.echo(style.good(f"✓ {count} files current"), err=True)
        return ExitCode.CLEAN
    click.echo(format_diagnostics(diagnostics, style, lambda _path, _line: None, printable), err=True)
    click.echo(style.bad(f"\n✗ {len(diagnostics)} of {count} files not current"), err=True)
    return ExitCode.FINDINGS


@contextmanager
def _open_directory(directory: Path, *, create: bool = False) -> Iterator[DiskOutput]:
    """The folder, which is made where it is to be written; ends the command where it cannot be used."""
    try:
        if create:
            directory.mkdir(parents=True, exist_ok=True)
        with DiskOutput(directory, "") as output:
            yield output
    except OSError as error:
        raise RenderError(f"`{printable(str(directory))}` cannot be used: {error.strerror}") from None
    except OutputError as error:
        location = printable(str(directory / error.path.lstrip("/")))
        raise RenderError(f"`{location}` {error.problem}", error.hint) from None
