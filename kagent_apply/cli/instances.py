"""Commands about one instance, which differ in the request alone."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

import click

from kagent_apply.cli.options import client_options, namespace_option

if TYPE_CHECKING:
    from kagent_apply.cli.options import ClientOptions


Messages = Callable[[], tuple[Any, Any]]
"""The types of a request and its reply, which take a while to import."""


def instance_command(told: str, messages: Messages) -> click.Command:
    """A command that asks for something to be done to an instance, and shows it."""

    def ask(asked: ClientOptions, namespace: str, instance: str) -> None:
        from kagent_apply.cli.options import print_reply
        from kagent_apply.cli.output import format_instance
        from kagent_apply.client import connected

        request, reply = messages()
        with connected(asked.connection) as server:
            found = server.ask(request(namespace=namespace, agent_instance_id=instance), reply, asked.timeout)
        now = datetime.now(UTC)
        print_reply(found, asked, lambda: format_instance(found.agent_instance, now, asked.screen))

    command = client_options(namespace_option(ask))
    return click.command(help=told)(click.argument("instance", metavar="ID")(command))
