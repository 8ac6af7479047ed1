"""The `completion` command."""

from kagent_render.console import completion_command

command = completion_command("kagent-render")
