"""The paths of schemas in the reference of inputs are those that `schema --write` creates."""

import json
import re
from pathlib import Path

from kagent_render.manifests.json_schema import SPEC_MODELS, schema_path
from tests.docs.markdown import code_blocks, read_page
from tests.running import run

_PAGE = read_page("docs/reference/inputs.md")


def test_editor_setting_names_a_schema_that_is_written(tmp_path: Path) -> None:
    assert run("schema", "--write", ".kagent/schemas", cwd=tmp_path).status == 0
    (settings,) = code_blocks(_PAGE, "json")
    (path,) = json.loads(settings.text)["yaml.schemas"]
    assert (tmp_path / path).is_file()


def test_kubeconform_template_matches_file_names() -> None:
    (template,) = re.findall(r"'\.kagent/schemas/(.*)' agents", _PAGE)
    for api_version, kind in SPEC_MODELS:
        group, _, version = api_version.partition("/")
        path = template.replace("{{.Group}}", group).replace("{{.ResourceKind}}", kind.lower())
        assert path.replace("{{.ResourceAPIVersion}}", version) == schema_path(api_version, kind)
