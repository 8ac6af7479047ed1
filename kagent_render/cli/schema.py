"""The `schema` command."""

from __future__ import annotations

import json
import shlex
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import click

from kagent_render.api.crd import CRDS, build_crd, list_crd_versions
from kagent_render.api.json_schema import build_schema, build_schema_files, list_schemas
from kagent_render.cli.options import FORMATS, format_option
from kagent_render.console import ExitCode, use_color
from kagent_render.diagnostics.model import Diagnostic, SourcePosition, serialize_diagnostic
from kagent_render.diagnostics.reasons import Reason
from kagent_render.diagnostics.text import Style, format_diagnostics, printable
from kagent_render.diagnostics.wording import suggest
from kagent_render.errors import RenderError
from kagent_render.formats.yaml_writer import dump_yaml
from kagent_render.fs import OutputError
from kagent_render.output import disk
from kagent_render.output.disk import DiskOutput
from kagent_render.output.plan import kustomization_text

_DIRECTORY = click.Path(file_okay=False, path_type=Path)


@click.command()
@click.argument("selection", required=False, metavar="[KIND|json|crds]")
@click.option("--write", "write", type=_DIRECTORY, metavar="DIR", help="Write the schema files to DIR.")
@click.option(
    "--check", "check", type=_DIRECTORY, metavar="DIR", help="Exit with 1 if the files in DIR are outdated."
)
@click.option(
    "--serve", "served", metavar="VERSION", help="The API version that the CRDs serve.  [default: newest]"
)
@format_option(FORMATS)
def command(
    selection: str | None,
    write: Path | None,
    check: Path | None,
    served: str | None,
    format: str,  # noqa: A002
) -> None:
    """List, print or write the schemas of the supported resources.

    \b
    schema AgentTemplate             Print the JSON Schema of one kind
    schema json                      Print one JSON Schema for all kinds
    schema crds                      Print the CustomResourceDefinitions
    schema --write .kagent/schemas   Write all JSON Schemas to a directory
    schema crds --write DIR          Write the CRDs as a kustomization
    """
    if write is not None and check is not None:
        raise click.UsageError("`--write` and `--check` cannot be used together")
    if served is not None and selection != "crds":
        raise click.UsageError("`--serve` can only be used with `schema crds`")

    as_json = format == "json"
    if write is None and check is None:
        click.echo(_format_schema(selection, served, as_json=as_json), nl=False)
        return
    files = _build_files(selection, served)
    if write is not None:
        sys.exit(_write_files(files, write, as_json=as_json))
    assert check is not None
    sys.exit(_check_files(files, check, _write_command(selection, served), as_json=as_json))


def _write_command(selection: str | None, served: str | None) -> list[str]:
    """Return the command line arguments that regenerate outdated schema files, for use in a hint."""
    return ["schema", *([selection] if selection else []), *(["--serve", served] if served else [])]


def _format_schema(selection: str | None, served: str | None, *, as_json: bool) -> str:
    """Format the selected schema, or the list of schemas if none is selected."""
    if selection is None:
        return _format_list_json() if as_json else _format_list()
    if selection == "crds":
        crds = _build_crds(served)
        document = {"apiVersion": "v1", "kind": "List", "items": crds}
        return _format_json(document) if as_json else "---\n".join(map(dump_yaml, crds))
    return _format_json(build_schema(None if selection == "json" else _find_kind(selection)))


def _build_files(selection: str | None, served: str | None) -> Mapping[str, bytes]:
    """Return the JSON Schema or CRD files, keyed by path."""
    if selection == "crds":
        return _build_crd_files(served)
    if selection not in (None, "json"):
        raise click.UsageError("`--write` and `--check` apply to all kinds; omit the kind")
    return {path: _format_json(schema).encode() for path, schema in build_schema_files().items()}


def _build_crd_files(served: str | None) -> Mapping[str, bytes]:
    crds = {f"{_file_name(crd)}.yaml": dump_yaml(crd).encode() for crd in _build_crds(served)}
    return {**crds, "kustomization.yaml": kustomization_text(sorted(crds)).encode()}


def _file_name(definition: Mapping[str, Any]) -> str:
    return f"{definition['spec']['group']}_{definition['spec']['names']['plural']}"


def _build_crds(served: str | None) -> list[dict[str, Any]]:
    choices = sorted(
        {version for kind in CRDS if len(list_crd_versions(kind)) > 1 for version in list_crd_versions(kind)}
    )
    if served is not None and served not in choices:
        raise click.UsageError(f"`--serve` must be `{'` or `'.join(choices)}`")
    return [build_crd(kind, served) for kind in CRDS]


def _find_kind(name: str) -> str:
    kinds = list(dict.fromkeys(entry.kind for entry in list_schemas()))
    for kind in kinds:
        if kind.lower() == name.lower():
            return kind

    suggestion = suggest(name, kinds, ignore_case=True)
    hint = (
        f"did you mean `{suggestion}`?"
        if suggestion
        else f"use `json`, `crds` or one of `{'`, `'.join(kinds)}`"
    )
    raise click.UsageError(f"unknown kind `{printable(name[:63])}`: {hint}")


def _format_list() -> str:
    rows = [(row.kind, row.api_version, row.path) for row in list_schemas()]
    kind_width, version_width = (max(len(row[column]) for row in rows) for column in (0, 1))
    return "".join(
        f"{kind:<{kind_width}}  {version:<{version_width}}  {path}\n" for kind, version, path in rows
    )


def _format_list_json() -> str:
    rows = [{"kind": row.kind, "apiVersion": row.api_version, "file": row.path} for row in list_schemas()]
    return _format_json(
        {"schemas": rows, "crds": [definition["metadata"]["name"] for definition in _build_crds(None)]}
    )


def _format_json(value: Any) -> str:
    return json.dumps(value, indent=2, ensure_ascii=False) + "\n"


def _write_files(files: Mapping[str, bytes], directory: Path, *, as_json: bool) -> ExitCode:
    """Write the files that are missing or outdated, and list them."""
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
    """Report missing and outdated files, with a hint to run the command given by `arguments`."""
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
    """Open a directory and convert file system errors to `RenderError`."""
    try:
        if create:
            directory.mkdir(parents=True, exist_ok=True)
        with DiskOutput(directory, "") as output:
            yield output
    except OSError as error:
        raise RenderError(f"cannot open `{printable(str(directory))}`: {error.strerror}") from None
    except OutputError as error:
        location = printable(str(directory / error.path.lstrip("/")))
        raise RenderError(f"`{location}` {error.problem}", error.hint) from None
