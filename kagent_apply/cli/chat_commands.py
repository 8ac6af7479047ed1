"""The commands that a user can type in a chat, such as `/checkpoint` and `/fork`."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import click

from kagent_apply.cli.names import resolve_checkpoint, resolve_instance
from kagent_apply.client import Client
from kagent_apply.errors import ConfigError, RequestError
from kagent_render.diagnostics.text import printable

_USAGE: Final = {
    "/checkpoint": "/checkpoint",
    "/fork": "/fork [CHECKPOINT]",
    "/switch": "/switch ID",
    "/help": "/help",
}


def is_command(line: str) -> bool:
    """Return whether a non-blank line is a command. Other text that starts with `/` is a normal message."""
    return line.split(maxsplit=1)[0] in _USAGE


@dataclass(slots=True)
class ChatCommands:
    """Runs the commands of one chat. `latest` is the ID of the checkpoint that `/checkpoint` saved last."""

    client: Client
    namespace: str
    latest: str = ""

    def run(self, line: str, instance_id: str) -> str:
        """Run a command on an instance, and return the ID of the instance in which the chat continues.

        Raises:
            ConfigError: The arguments are wrong or ambiguous.
            RequestError: The server rejected a request.
        """
        match words := line.split():
            case ["/help"]:
                _note(f"Commands: {', '.join(_USAGE.values())}. Ctrl-D exits.")
                return instance_id
            case ["/checkpoint"]:
                self.latest = self.client.create_checkpoint(self.namespace, instance_id).id
                _note(f"Saved checkpoint {self.latest}.")
                _note(f"To return to this point: /fork {self.latest[-8:]}")
                return instance_id
            case ["/fork"]:
                target = self._fork(
                    self.latest or self.client.create_checkpoint(self.namespace, instance_id).id
                )
            case ["/fork", name]:
                target = self._fork(self._find_checkpoint(name))
            case ["/switch", name]:
                target = self.client.get(*resolve_instance(self.client, self.namespace, name)).id
                _note(f"Switched to instance {target}.")
            case _:
                raise ConfigError(f"wrong number of arguments for `{words[0]}`", f"type `{_USAGE[words[0]]}`")
        _note(f"To go back to the previous conversation: /switch {instance_id[-8:]}")
        return target

    def _fork(self, checkpoint_id: str) -> str:
        fork = self.client.fork(self.namespace, checkpoint_id)
        _note(f"Forked checkpoint {checkpoint_id[-8:]} into instance {fork.id}.")
        return fork.id

    def _find_checkpoint(self, name: str) -> str:
        try:
            return resolve_checkpoint(self.client, self.namespace, name)[1]
        except RequestError as error:
            # The usual hint suggests `checkpoint list`, which cannot reach the private server of `run`.
            if error.reason == "CHECKPOINT_NOT_FOUND":
                error.hint = "use an ID that `/checkpoint` printed"
            raise


def _note(text: str) -> None:
    click.echo(printable(text), err=True)
