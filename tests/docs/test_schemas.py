"""The commands and file paths in the schema guide work."""

import json
import re
from pathlib import Path

from kagent_render.manifests.json_schema import SPEC_MODELS, schema_path
from tests.docs.console import console_commands, matches_output, run_command
from tests.docs.markdown import code_blocks, read_page

_PAGE = read_page("docs/guides/harnesses.md")


def test_commands_create_the_schema_that_the_editor_uses(tmp_path: Path) -> None:
    for command, expected in console_commands(_PAGE, "schemas"):
        status, output = run_command(command, tmp_path)
        assert status == 0
        assert matches_output(expected, output), f"{command}\n{output}"
    (settings,) = code_blocks(_PAGE, "json")
    (path,) = json.loads(settings.text)["yaml.schemas"]
    assert (tmp_path / path).is_file()


def test_kubeconform_template_matches_file_names() -> None:
    (template,) = re.findall(r"'\.kagent/schemas/(.*)' agents", _PAGE)
    for api_version, kind in SPEC_MODELS:
        group, _, version = api_version.partition("/")
        path = template.replace("{{.Group}}", group).replace("{{.ResourceKind}}", kind.lower())
        assert path.replace("{{.ResourceAPIVersion}}", version) == schema_path(api_version, kind)
