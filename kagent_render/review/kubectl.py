"""Read the objects of a cluster with the user's kubectl, so that their usual login works."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Final

from kagent_render.common.diagnostics.printable import printable
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.errors import RenderError
from kagent_render.common.formats.document import ClusterLocator, Document
from kagent_render.manifests.hub import KAGENT_V1, ObjectKey
from kagent_render.manifests.objects import unwrap_lists
from kagent_render.redaction.display import format_sentence

RENDERED_GROUP: Final = "render.kagent.dev"
RENDERED_RESOURCES: Final = ("preparedactortemplates", "preparedrevisions", "preparedskills")
"""What we list for kagent-apply. The ClusterRole in `kustomize/cluster-reader` allows exactly these."""

KAGENT_RESOURCES: Final = (
    "agents",
    "agenttemplates",
    "egresspolicies",
    "harnesses",
    "modelconfigs",
    "modelproviderconfigs",
    "remotemcpservers",
    "sandboxtemplates",
)
"""All of kagent 1.x's API. The Role in `kustomize/kagent-reader` allows exactly these, and ConfigMaps."""
KAGENT_ROLE_HINT: Final = (
    "apply this release's Role from `kustomize/kagent-reader` there, and bind your account to it"
)

_FORBIDDEN: Final = "(Forbidden)"
_UNKNOWN_KIND: Final = "the server doesn't have a resource type"
_TIMEOUT_SECONDS: Final = 120


@dataclass
class KagentObjects:
    """The `KAGENT_RESOURCES` and ConfigMaps of some namespaces. `unread` says why one could not be listed."""

    objects: dict[ObjectKey, Document] = field(default_factory=dict)
    unread: dict[str, str] = field(default_factory=dict)


def log_in(context: str | None) -> None:
    """Run the login plugin of a kubeconfig context, if it has one, before the requests that have a timeout.

    The plugin may prompt the user or open a browser, so this waits for as long as that takes. Call it before
    showing any progress, which would overwrite the prompt.

    Raises:
        RenderError: kubectl is missing, or the login fails.
    """
    if _run(context, "config", "view", "--minify", "--output=jsonpath={.users[0].user.exec.command}").stdout:
        command = _build_command(context, "get", "--raw=/api")
        if subprocess.run(command, stdout=subprocess.DEVNULL, check=False).returncode:  # noqa: S603
            raise _describe_failure("kubectl could not log in")


def read_rendered_objects(context: str | None) -> list[Document]:
    """Return the objects of the `RENDERED_RESOURCES` in all namespaces. A cluster without a CRD has none.

    Raises:
        RenderError: kubectl is missing, or cannot list one of the resources.
    """
    discovery = _run(context, "api-resources", "--verbs=list", "--output=name")
    # We ignore the exit status, because kubectl also fails if an unrelated API, such as metrics, is down.
    if not discovery.stdout or f" {RENDERED_GROUP}/" in discovery.stderr:
        raise _describe_failure(discovery.stderr)
    objects: list[Document] = []
    for resource in RENDERED_RESOURCES:
        name = f"{resource}.{RENDERED_GROUP}"
        if name not in discovery.stdout.split():
            continue
        result = _run(context, "get", name, "--all-namespaces", "--output=json")
        if result.returncode:
            raise _describe_failure(result.stderr)
        objects += _parse_list(result.stdout)
    return objects


def read_kagent_objects(context: str | None, namespaces: Collection[str]) -> KagentObjects:
    """List kagent's objects and the ConfigMaps in some namespaces, with one request for each kind in each.

    Raises:
        RenderError: kubectl is missing, or the cluster cannot be reached or does not serve kagent's API.
    """
    group, _, version = KAGENT_V1.partition("/")
    kinds = ",".join([*(f"{resource}.{version}.{group}" for resource in KAGENT_RESOURCES), "configmaps"])
    found = KagentObjects()
    for namespace in sorted(namespaces):
        result = _run(context, "get", kinds, f"--namespace={namespace}", "--chunk-size=0", "--output=json")
        if result.returncode == 0:
            for document in _parse_list(result.stdout):
                found.objects[ObjectKey.of(document.ref)] = document
        elif _FORBIDDEN in result.stderr:
            found.unread[namespace] = _read_cause(result.stderr)
        elif _UNKNOWN_KIND in result.stderr:
            cause = _read_cause(result.stderr)
            raise RenderError(
                f"the cluster lacks kagent 1.x's CRDs: {cause} ({Reason.SOURCE_UNREADABLE})",
                "choose the cluster that runs these agents with `--context`",
            )
        else:
            raise _describe_failure(result.stderr)
    return found


def _parse_list(output: str) -> list[Document]:
    try:
        return list(unwrap_lists("", json.loads(output), ClusterLocator()))
    except ValueError:
        raise _describe_failure("kubectl did not print JSON") from None
    except RecursionError:
        raise _describe_failure("an object is nested too deeply") from None


def _build_command(context: str | None, *arguments: str) -> list[str]:
    return ["kubectl", *([] if context is None else [f"--context={context}"]), *arguments]


def _run(context: str | None, *arguments: str) -> subprocess.CompletedProcess[str]:
    try:
        # kubectl keeps the terminal as its input, since a login plugin may need it.
        return subprocess.run(  # noqa: S603
            _build_command(context, *arguments),
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=_TIMEOUT_SECONDS,
            check=False,
        )
    except OSError as error:
        message = f"cannot run `kubectl`: {error.strerror} ({Reason.BUILD_TOOL_MISSING})"
        raise RenderError(message, "install kubectl, and put it on PATH") from None
    except subprocess.TimeoutExpired:
        raise _describe_failure(f"no answer in {_TIMEOUT_SECONDS} seconds") from None


def _read_cause(stderr: str) -> str:
    return printable(format_sentence(stderr.strip().rpartition("\n")[2]))


def _describe_failure(stderr: str) -> RenderError:
    cause = _read_cause(stderr)
    hint = "check that `kubectl api-resources` works, or choose another `--context`"
    if _FORBIDDEN in stderr:
        hint = "bind your account to the ClusterRole in `kustomize/cluster-reader`"
    return RenderError(f"cannot read the cluster: {cause} ({Reason.SOURCE_UNREADABLE})", hint)
