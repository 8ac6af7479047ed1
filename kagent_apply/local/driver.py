"""Open the local backend and adapt it to the `ActorDriver` protocol."""

from __future__ import annotations

import logging
import os
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any, Final

import yaml
from google.protobuf import json_format

from kagent_apply.errors import ApplyError
from kagent_apply.local.commands import Commands, InvalidCommandsError, parse_commands, runtime_command
from kagent_apply.local.control import LocalControl
from kagent_apply.local.database import ControlError
from kagent_apply.local.echo import EchoListener, EchoRunner
from kagent_apply.local.processes import GRACE_SECONDS, Crash, ProcessRunner
from kagent_apply.local.secrets import Secrets
from kagent_apply.model.errors import DriverRejectedError, DriverUnavailableError
from kagent_apply.model.instance import AgentName, PreparedMember, PreparedRevision
from kagent_apply.revisions.status import NotServed, PairStatus, Revisions
from kagent_apply.runtime import ENGINES, missing_extra
from kagent_apply.settings.model import Settings
from kagent_apply.substrate.driver import Actor, ActorName, ActorState, Route
from kagent_apply.substrate.templates import committed_document, committed_template, template_variables
from kagent_apply.substrate.transport import Transport
from kagent_apply.substrate.v1 import IdentityCache, V1Driver
from kagent_render.target.ateapi_v1 import PLACEHOLDER
from kagent_render.target.messages import ateapi_v1_pb2

_LOGGER: Final = logging.getLogger(__name__)

RUNTIME_LABEL: Final = "kagent.dev/runtime"
"""A label for instances whose image is replaced by a built-in runtime.

The value is `echo` for the echo agent, or `local` for kagent-runtime.
"""

Overrides = Callable[[PreparedMember, Mapping[str, str]], Mapping[str, str]]
"""A callback that returns environment overrides for a member.

It receives the member and its current variables, including the credentials that were found.
"""

_TOOLS_URL: Final = "KAGENT_TOOLS_URL"
_V1ALPHA1: Final = "ate.dev/v1alpha1"

_RESOURCES: Final = {"limits": {"cpuMillicores": 1000, "memoryBytes": 1 << 30}}
"""Substrate 1.0 requires resource limits in a template. The local backend does not enforce them."""

_FIDELITIES: Final = {"Full": "SNAPSHOT_FIDELITY_MEMORY", "Data": "SNAPSHOT_FIDELITY_VOLUMES"}


def open_control(settings: Settings, directory: Path) -> LocalControl:
    """Open the backend selected by `settings`, with its state in `directory`.

    Raises:
        ApplyError: The directory is unavailable or the commands file is invalid.
    """
    try:
        if settings.echo:
            return open_echo(directory)
        entries = {} if settings.commands is None else _read_commands_file(settings.commands)
        commands = replace(parse_commands(entries or {}), default=runtime_command(os.environ))
        return open_processes(directory.absolute(), commands, os.environ, on_crash=_log_crash)
    except ControlError as error:
        if error.code == "FAILED_PRECONDITION":  # The database has another schema version.
            raise ApplyError(
                f"the state in `{directory.parent}` was written by an incompatible version of kagent-apply",
                "move or delete that directory to start without its instances, or use the other version",
            ) from None
        raise ApplyError(
            error.text, "stop any other server that uses this directory, or change `--state`"
        ) from None
    except InvalidCommandsError as error:
        raise ApplyError(f"`--commands`: {error}", "use the format `IMAGE: {command: [PROGRAM]}`") from None


def _log_crash(crash: Crash) -> None:
    fields = {"namespace": crash.atespace, "actor": crash.actor, "how": crash.cause, "log": str(crash.log)}
    _LOGGER.warning("actor process exited unexpectedly or failed its readiness probe", extra=fields)


@dataclass(frozen=True, slots=True)
class LocalOptions:
    """Settings that the local backend passes to actors as environment variables.

    Attributes:
        secrets: The Secrets that supply the actors' credentials.
        tools_url: The URL at which actors call their Dedicated sub-agents.
        overrides: A callback that returns variables to add or replace for a member.
    """

    secrets: Secrets = field(default_factory=Secrets)
    tools_url: str = ""
    overrides: Overrides | None = None


class LocalDriver(V1Driver):
    """An `ActorDriver` for the local backend. It runs revisions for any Substrate API version."""

    def __init__(self, control: LocalControl, transport: Transport, options: LocalOptions) -> None:
        super().__init__(transport, template_of=_member_template)
        self._control = control
        self._options = options
        self._missing: IdentityCache[tuple[str, ...]] = IdentityCache()
        self._literals: IdentityCache[Mapping[str, str]] = IdentityCache()

    def check(self, revision: PreparedRevision) -> None:
        """Reject a revision if a member cannot run on this machine or lacks a credential."""
        for member in revision.members:
            if images := self.replaced_images(member):
                if member.adapter not in ENGINES:
                    raise DriverRejectedError(
                        f"kagent-runtime cannot run `{member.adapter}` agents, "
                        f"and no command is configured for the image `{images[0]}`",
                        "add the image to the `--commands` file, or use `--echo`",
                    )
                if extra := missing_extra(member.adapter):
                    raise DriverRejectedError(
                        f"kagent-runtime's `{member.adapter}` engine is not installed", f"install `{extra}`"
                    )
            self._variables(revision.agent.namespace, member)

    def replaced_images(self, member: PreparedMember) -> tuple[str, ...]:
        """Return the member's container images that have no entry in the `--commands` file.

        The local backend cannot run containers, so it runs kagent-runtime in place of these images. With
        `--echo`, the result is always empty.
        """
        return self._missing.get(
            member, None, lambda: self._control.missing_commands(committed_document(member))
        )

    def actor(self, name: ActorName, timeout: float) -> Actor | None:
        """Read an actor. If it has crashed, reset it to SUSPENDED so that it can be resumed."""
        found = super().actor(name, timeout)
        return found and self._recover(found, timeout)

    def suspend(self, actor: Actor, timeout: float) -> Actor:
        """Suspend an actor. If it has crashed, reset it to SUSPENDED so that it can be resumed."""
        return self._recover(super().suspend(actor, timeout), timeout)

    def restrict(self, actor: Actor, member: PreparedMember, timeout: float) -> Actor:
        """Store the egress policy and put the actor's credentials in its environment.

        Substrate would inject the credentials into outgoing requests, but the local backend cannot.
        """
        self._control.variables[actor.uid] = self._variables(actor.name.atespace, member)
        return super().restrict(actor, member, timeout)

    def wake(self, actor: Actor, member: PreparedMember, timeout: float) -> tuple[Route, bool]:
        """Start an actor if needed. Return how to connect to it, and whether it lost state in a crash.

        The second value is always False, because a local actor's data directory survives a crash.
        """
        if actor.uid not in self._control.variables:  # The server was restarted.
            self.restrict(actor, member, timeout)
        hint = f"read `{self._control.directories.log_link(actor.name.name)}` on the server"
        if not self._start(actor, member, timeout):
            raise DriverRejectedError("the agent's process failed to start", hint)
        try:
            return self._control.endpoint(actor.name.atespace, actor.name.name, timeout), False
        except ControlError:
            raise DriverUnavailableError("the agent's process is not running", hint) from None

    def delete(self, actor: Actor, timeout: float) -> None:
        """Delete an actor and discard its credentials."""
        super().delete(actor, timeout)
        self._control.variables.pop(actor.uid, None)

    def _recover(self, actor: Actor, timeout: float) -> Actor:
        """Reset an actor to SUSPENDED if it has crashed, so that it can be resumed.

        A local actor's data directory survives a crash, so the instance does not have to fail.
        """
        return self._revert(actor, self._begin(timeout)) if actor.state is ActorState.CRASHED else actor

    def _variables(self, namespace: str, member: PreparedMember) -> dict[str, str | None]:
        """Return the environment variables, such as credentials, to override in a member's process.

        A value of None removes the variable. Raise DriverRejectedError if the member runs on kagent-runtime
        and a Secret key that it requires was not supplied.
        """
        options = self._options
        variables = {
            credential.env: value
            for credential in member.credentials
            if (value := options.secrets.get(namespace, credential)) is not None
        }
        if options.overrides is not None:
            literals = self._literals.get(member, None, partial(template_variables, member))
            variables |= options.overrides(member, {**literals, **variables})
        if options.tools_url:
            variables[_TOOLS_URL] = options.tools_url
        missing = [credential for credential in member.credentials if credential.env not in variables]
        # The echo agent needs no credentials, and a custom command can have its own.
        if (required := [it for it in missing if not it.optional]) and self.replaced_images(member):
            raise DriverRejectedError(
                f"the key `{required[0].key}` of the Secret `{namespace}/{required[0].secret}` is missing",
                "pass a file that contains this Secret with `--secrets`",
            )
        return {**variables, **{credential.env: None for credential in missing if credential.optional}}


@dataclass(frozen=True, slots=True)
class LocalRevisions:
    """Wraps `Revisions` to label the instances that run a built-in runtime instead of their image.

    The label `kagent.dev/runtime` is `local` for kagent-runtime, or `echo` for the test agent that repeats
    each message.
    """

    revisions: Revisions
    driver: LocalDriver
    echo: bool

    def serving(self, agent: AgentName) -> PreparedRevision | NotServed:
        """Return the revision for new instances of a pair, or the reason there is none.

        If the echo agent or kagent-runtime will run in place of the root agent's container image, the
        revision gets a `kagent.dev/runtime` label that says so.
        """
        found = self.revisions.serving(agent)
        if isinstance(found, NotServed) or not (self.echo or self.driver.replaced_images(found.members[0])):
            return found
        return replace(found, labels={**found.labels, RUNTIME_LABEL: "echo" if self.echo else "local"})

    def pairs(self, namespace: str | None = None) -> Sequence[PairStatus]:
        """Return the status of each pair, optionally filtered by namespace."""
        return self.revisions.pairs(namespace)

    def problem(self) -> str:
        """Return the error from the last attempt to read the Git ref, or an empty string."""
        return self.revisions.problem()


@dataclass(frozen=True, slots=True)
class Preview:
    """Supplies `kagent-apply run` with a single revision that need not be committed to Git."""

    revision: PreparedRevision
    overrides: Overrides

    def serving(self, agent: AgentName) -> PreparedRevision | NotServed:
        """Return the previewed revision, or `NotServed` if `agent` names a different pair."""
        if agent != self.revision.agent:
            return NotServed("this server runs a different agent", "start another `kagent-apply run`")
        return self.revision

    def pairs(self, namespace: str | None = None) -> Sequence[PairStatus]:
        """Return a list with the previewed pair's status, or an empty list for another namespace."""
        status = PairStatus(self.revision.agent, self.revision.revision, committed="", commit="")
        return [status] if namespace in (None, status.agent.namespace) else []

    def problem(self) -> str:
        """Report no Git error, because a preview does not read a Git ref."""
        return ""


def _member_template(revision: PreparedRevision, member: PreparedMember) -> ateapi_v1_pb2.ActorTemplate:
    """Return a member's ActorTemplate in Substrate 1.0 format, converting it if needed."""
    if revision.target != _V1ALPHA1:
        return committed_template(revision, member)
    try:
        return from_custom_resource(committed_document(member))
    except ControlError as error:
        raise DriverRejectedError(error.text, "render the agent again and commit the output") from None


def _read_commands_file(path: Path) -> Any:

    try:
        return yaml.safe_load(path.read_bytes())
    except yaml.YAMLError:
        raise ApplyError(
            f"`{path}` is not valid YAML", "use the format `IMAGE: {command: [PROGRAM]}`"
        ) from None


def open_echo(directory: Path, lock_timeout: float = 10.0) -> LocalControl:
    """Open a backend that serves every actor with the in-process echo agent."""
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
    """Open a backend that runs actors as local processes.

    Processes inherit only PATH and LANG from `inherited`. `grace` is the number of seconds between SIGTERM
    and SIGKILL. `on_crash` is called once for each process that exits unexpectedly or never becomes ready.
    """
    return LocalControl(
        directory,
        lambda control, lock: ProcessRunner(
            commands, control.directories, lock, inherited, grace, on_crash, variables=control.variables.get
        ),
        lock_timeout,
    )


def from_custom_resource(manifest: Mapping[str, Any]) -> ateapi_v1_pb2.ActorTemplate:
    """Convert an `ate.dev/v1alpha1` ActorTemplate to the local backend's format, that of Substrate 1.0.

    That format has no Secret references, so environment variables that use one get a placeholder value.
    Labels, sandbox settings and the snapshot location are dropped, because local processes do not use them.

    Raises:
        ControlError: The manifest is invalid.
    """
    try:
        return json_format.ParseDict(_convert_template(manifest), ateapi_v1_pb2.ActorTemplate())
    except (KeyError, TypeError, AttributeError, ValueError, json_format.ParseError) as error:
        raise ControlError(
            "INVALID_ARGUMENT", "the manifest is not a valid `ate.dev/v1alpha1` ActorTemplate"
        ) from error


def _convert_template(manifest: Mapping[str, Any]) -> dict[str, Any]:
    if (manifest["apiVersion"], manifest["kind"]) != ("ate.dev/v1alpha1", "ActorTemplate"):
        raise ValueError(manifest["kind"])
    metadata, spec = manifest["metadata"], manifest["spec"]
    return {
        "metadata": {"atespace": metadata["namespace"], "name": metadata["name"]},
        "workerSelector": {"matchLabels": dict(spec.get("workerSelector", {}).get("matchLabels", {}))},
        "containers": [_convert_container(container) for container in spec["containers"]],
        "volumes": [{"name": volume["name"], "durableDir": {}} for volume in spec.get("volumes", ())],
        "snapshotConfig": {
            "preferredFidelity": _FIDELITIES[spec["snapshotsConfig"].get("onCommit", "Full")],
        },
        "resources": _RESOURCES,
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
