"""The Substrate that is a part of this process, as the port that makes actors.

Opening a Control: with actors in this process, or as processes of their own.

June's custom resource as the newest generation's ActorTemplate, so that its revisions run here as well.
"""

from __future__ import annotations

import logging
import os
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from google.protobuf import json_format

from kagent_apply.local.commands import Commands, InvalidCommandsError, parse_commands
from kagent_apply.local.control import LocalControl
from kagent_apply.local.database import ControlError
from kagent_apply.local.echo import EchoListener, EchoRunner
from kagent_apply.local.processes import GRACE_SECONDS, ProcessRunner
from kagent_apply.model.errors import DriverRejectedError
from kagent_apply.revisions.status import NotServed
from kagent_apply.substrate.templates import committed_document, committed_template
from kagent_apply.substrate.v0_4 import IdentityCache, V04Driver
from kagent_render.errors import RenderError
from kagent_render.target.ateapi_v0_4 import PLACEHOLDER
from kagent_render.target.messages import ateapi_pb2

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from pathlib import Path

    from kagent_apply.local.processes import Crash
    from kagent_apply.model.instance import AgentName, PreparedMember, PreparedRevision
    from kagent_apply.revisions.status import PairStatus, Revisions
    from kagent_apply.settings.model import Settings
    from kagent_apply.substrate.transport import Transport


_LOGGER: Final = logging.getLogger(__name__)

ECHO_LABELS: Final = {"kagent.dev/runtime": "echo"}
"""What an instance has that repeats what it is told, whatever its image is."""

_V1ALPHA1: Final = "ate.dev/v1alpha1"

_SANDBOX_CLASSES: Final = {
    "gvisor": ("SANDBOX_CLASS_GVISOR", "gvisor-default"),
    "microvm": ("SANDBOX_CLASS_MICROVM", "microvm"),
}
_SNAPSHOT_SCOPES: Final = {"Full": "SNAPSHOT_CONTENT_SCOPE_FULL", "Data": "SNAPSHOT_CONTENT_SCOPE_DATA"}


def open_control(settings: Settings, directory: Path) -> LocalControl:
    """A Control of this process with its state in a folder; raises EnvironmentFailure."""
    try:
        if settings.echo:
            return open_echo(directory)
        entries = {} if settings.commands is None else _read_commands_file(settings.commands)
        return open_processes(
            directory, parse_commands(entries) if entries else Commands({}), os.environ, on_crash=_log_crash
        )
    except ControlError as error:
        raise RenderError(error.text, "end the other server, or give another `--state`") from None
    except InvalidCommandsError as error:
        raise RenderError(f"`--commands`: {error}", "write `IMAGE: {command: [PROGRAM]}`") from None


def _log_crash(crash: Crash) -> None:
    fields = {"namespace": crash.atespace, "actor": crash.actor, "how": crash.cause, "log": str(crash.log)}
    _LOGGER.warning("the process of an Actor ended by itself, or was never ready", extra=fields)


class LocalDriver(V04Driver):
    """The port over a Control of this process, which takes revisions of every target (DESIGN 15)."""

    def __init__(self, control: LocalControl, transport: Transport) -> None:
        super().__init__(transport, template_of=_member_template)
        self._control = control
        self._missing: IdentityCache[tuple[str, ...]] = IdentityCache()

    def check(self, revision: PreparedRevision) -> None:
        """Refuse a revision with an image that no command stands for, naming its digest."""
        for member in revision.members:
            if missing := self._missing.get(member, None, partial(self._missing_commands, member)):
                raise DriverRejectedError(
                    f"no command stands for the image `{missing[0]}`",
                    "give it one in the file of `--commands`, or serve with `--echo`",
                )

    def _missing_commands(self, member: PreparedMember) -> tuple[str, ...]:
        return self._control.missing_commands(committed_document(member))


@dataclass(frozen=True, slots=True)
class EchoRevisions:
    """Revisions whose instances say by a label that they are echoes."""

    revisions: Revisions

    def serving(self, agent: AgentName) -> PreparedRevision | NotServed:
        """What a new instance is created from, with that label."""
        found = self.revisions.serving(agent)
        if isinstance(found, NotServed):
            return found
        return replace(found, labels={**found.labels, **ECHO_LABELS})

    def pairs(self, namespace: str | None = None) -> Sequence[PairStatus]:
        """As they are."""
        return self.revisions.pairs(namespace)

    def problem(self) -> str:
        """As it is."""
        return self.revisions.problem()


def _member_template(revision: PreparedRevision, member: PreparedMember) -> ateapi_pb2.ActorTemplate:
    """A member's ActorTemplate in the newest words, whatever its target."""
    if revision.target != _V1ALPHA1:
        return committed_template(revision, member)
    try:
        return from_custom_resource(committed_document(member))
    except ControlError as error:
        raise DriverRejectedError(error.text, "render the agent again, and commit it") from None


def _read_commands_file(path: Path) -> Any:
    import yaml

    try:
        return yaml.safe_load(path.read_bytes())
    except yaml.YAMLError:
        raise RenderError(f"`{path}` is no YAML", "write `IMAGE: {command: [PROGRAM]}`") from None


def open_echo(directory: Path, lock_timeout: float = 10.0) -> LocalControl:
    """A Control whose actors all are the echo agent, in this process."""
    return LocalControl(directory, lambda control, _lock: EchoRunner(EchoListener(control)), lock_timeout)


def open_processes(
    directory: Path,
    commands: Commands,
    inherited: Mapping[str, str],
    *,
    grace: float = GRACE_SECONDS,
    lock_timeout: float = 10.0,
    on_crash: Callable[[Crash], None] = lambda _crash: None,
) -> LocalControl:
    """A Control whose actors are local processes; of `inherited`, they get PATH and LANG.

    `grace` are the seconds between SIGTERM and SIGKILL, `patience` those that another Control has to end.
    `on_crash` is called once for each process that ends, or is ended, because something is wrong with it.
    """
    return LocalControl(
        directory,
        lambda control, lock: ProcessRunner(commands, control.directories, lock, inherited, grace, on_crash),
        lock_timeout,
    )


def from_custom_resource(manifest: Mapping[str, Any]) -> ateapi_pb2.ActorTemplate:
    """What `ate.dev/v1alpha1` says, in the newest words (facts 4.2, 10.1, 10.2); raises ControlError.

    In the place of a Secret's value is what containers of `ateapi` have. The pause image and the labels are
    left out, and so is what a pause keeps, which v0.4.0 does not ask.
    """
    try:
        return json_format.ParseDict(_convert_template(manifest), ateapi_pb2.ActorTemplate())
    except (KeyError, TypeError, AttributeError, ValueError, json_format.ParseError) as error:
        raise ControlError(
            "INVALID_ARGUMENT", "the manifest is no ActorTemplate of `ate.dev/v1alpha1`"
        ) from error


def _convert_template(manifest: Mapping[str, Any]) -> dict[str, Any]:
    if (manifest["apiVersion"], manifest["kind"]) != ("ate.dev/v1alpha1", "ActorTemplate"):
        raise ValueError(manifest["kind"])
    metadata, spec = manifest["metadata"], manifest["spec"]
    sandbox, config = _SANDBOX_CLASSES[spec.get("sandboxClass", "gvisor")]
    return {
        "metadata": {"atespace": metadata["namespace"], "name": metadata["name"]},
        "workerSelector": {"matchLabels": dict(spec.get("workerSelector", {}).get("matchLabels", {}))},
        "containers": [_convert_container(container) for container in spec["containers"]],
        "volumes": [{"name": volume["name"], "durableDir": {}} for volume in spec.get("volumes", ())],
        "snapshotConfig": {
            "onCommit": _SNAPSHOT_SCOPES[spec["snapshotsConfig"].get("onCommit", "Full")],
            "storageLocation": spec["snapshotsConfig"]["location"],
        },
        "sandboxConfig": {"sandboxClass": sandbox, "configName": config},
    }


def _convert_container(container: Mapping[str, Any]) -> dict[str, Any]:
    converted = {
        "name": container["name"],
        "image": container["image"],
        "command": list(container.get("command", ())),
        "env": [_convert_variable(entry) for entry in container.get("env", ())],
        "volumeMounts": [
            {"name": mount["name"], "mountPath": mount["mountPath"]}
            for mount in container.get("volumeMounts", ())
        ],
    }
    if probe := container.get("readyz"):
        http_get = probe["httpGet"]
        converted["wakeupProbe"] = {
            "httpGet": {"path": http_get.get("path", "/readyz"), "port": http_get["port"]}
        }
    return converted


def _convert_variable(entry: Mapping[str, Any]) -> dict[str, str]:
    value = PLACEHOLDER if "valueFrom" in entry else entry.get("value", "")
    return {"name": entry["name"], "value": value}
