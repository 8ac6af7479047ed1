"""The `revisions` and `in-use` commands."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import click

from kagent_apply.cli.options import ClientOptions, client_options, limit_option
from kagent_apply.cli.output import format_pairs
from kagent_apply.errors import ConfigError, RequestError, describe_os_error
from kagent_render.api.syntax import is_dns_label, is_dns_subdomain
from kagent_render.diagnostics.text import printable
from kagent_render.formats.yaml_writer import dump_yaml

_CONFIG_FILE: Final = "kagent-render.yaml"
_DIRECTORY: Final = (".kagent", "in-use")


@click.command()
@click.option("-n", "--namespace", default="", metavar="NAME", help="Namespace to list. Defaults to all.")
@limit_option
@client_options
def revisions(options: ClientOptions, namespace: str, limit: int) -> None:
    """List each agent's serving and committed revision, and explain any difference."""
    with options.connect() as client:
        response = client.list_revisions(namespace, limit=limit)
    options.print_response(response, lambda screen: format_pairs(response.pairs, screen))
    scope = f" in namespace `{printable(namespace)}`" if namespace else ""
    options.print_list_notes(response.pairs, response.page.next_page_token, f"no agents found{scope}")
    if response.problem:
        click.echo(f"warning: {printable(response.problem)}", err=True)


@click.command("in-use")
@click.option(
    "-n",
    "--namespace",
    "namespaces",
    required=True,
    multiple=True,
    metavar="NAME",
    help="Namespace to record. Can be repeated.",
)
@click.option(
    "--root",
    type=click.Path(path_type=Path, file_okay=False),
    default=Path(),
    help=f"Directory that contains {_CONFIG_FILE}. Defaults to the current directory.",
)
@click.option("--dry-run", is_flag=True, help="Print the documents instead of writing them.")
@client_options
def in_use(options: ClientOptions, namespaces: tuple[str, ...], root: Path, dry_run: bool) -> None:
    """Record the ActorTemplates that instances and checkpoints still use.

    Writes .kagent/in-use/NAMESPACE.yaml. Commit the file to stop kagent-render from pruning these templates.
    """
    if not all(is_dns_label(namespace) for namespace in namespaces):
        raise click.UsageError("`--namespace` is not a valid namespace name")
    if not dry_run and not (root / _CONFIG_FILE).is_file():
        hint = "run the command in the project directory, or set `--root`"
        raise ConfigError(f"there is no `{_CONFIG_FILE}` in `{root}`", hint)
    with options.connect() as client:
        templates = {namespace: client.list_templates_in_use(namespace) for namespace in namespaces}
    for namespace, names in templates.items():
        text = format_in_use(namespace, names)
        if dry_run:
            click.echo(text, nl=False)
        else:
            changed = write_in_use(root, namespace, text)
            click.echo(f"{'wrote' if changed else 'current'} {'/'.join((*_DIRECTORY, namespace))}.yaml")


def format_in_use(namespace: str, names: Sequence[str]) -> str:
    """Return the YAML for `.kagent/in-use/NAMESPACE.yaml`, listing the ActorTemplates that instances need.

    Raises `RequestError` if one of `names`, which come from the server, is not a valid Kubernetes name.
    """
    if not all(is_dns_subdomain(name) for name in names):
        raise RequestError("the server returned an invalid ActorTemplate name", "please report this bug")
    return dump_yaml(
        {
            "apiVersion": "render.kagent.dev/v1alpha1",
            "kind": "InUse",
            "metadata": {"name": "in-use", "namespace": namespace},
            "spec": {"actorTemplates": sorted(set(names))},
        }
    )


def write_in_use(root: Path, namespace: str, text: str) -> bool:
    """Write `text` to `.kagent/in-use/NAMESPACE.yaml`, and return whether the file changed.

    The write is atomic and does not follow symlinks.
    """
    directory = root
    for part in _DIRECTORY:
        directory = directory / part
        if directory.is_symlink():
            raise ConfigError(f"`{directory}` is a symlink", "replace it with a directory")
    path = directory / f"{namespace}.yaml"
    try:
        if path.is_file() and not path.is_symlink() and path.read_text() == text:
            return False
        directory.mkdir(parents=True, exist_ok=True)
        _replace(path, text)
    except OSError as error:
        raise ConfigError(f"cannot write `{path}`: {describe_os_error(error)}") from None
    return True


def _replace(path: Path, text: str) -> None:
    descriptor, name = tempfile.mkstemp(dir=path.parent, prefix=".in-use-")
    partial = Path(name)
    try:
        with os.fdopen(descriptor, "w") as file:
            file.write(text)
        partial.chmod(0o644)
        partial.replace(path)
    except BaseException:
        partial.unlink()
        raise
