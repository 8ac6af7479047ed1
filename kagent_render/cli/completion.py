"""The `completion` command."""

from kagent_render.common.console import completion_command

command = completion_command("kagent-render")
