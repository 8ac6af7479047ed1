"""Check that `show AGENT` names the edits that take its abilities away, and that those edits work."""

import pytest

from tests.review.access.charts import chart, flux
from tests.review.access.objects import ADMIN, agent, calls
from tests.review.access.scenarios import BASE, controller, files, sandbox, tools
from tests.review.inventory.repository import Repository
from tests.running import run
from tests.support import find_program


def _list_fixes(repo: Repository, name: str = "medic") -> list[str]:
    result = run("show", name, "--offline", cwd=repo.path)
    assert result.status == 0, result.err
    return [line for line in result.out.splitlines() if line.startswith("Fix: ")]


def test_reading_secrets_is_fixed_in_the_binding(repo: Repository) -> None:
    repo.write(BASE | tools("k8s_get_resources") | files(roles=ADMIN))
    (fix,) = _list_fixes(repo)
    assert "ClusterRoleBinding admin (roles.yaml:" in fix
    repo.write({"roles.yaml": (repo.path / "roles.yaml").read_text().replace("cluster-admin", "view")})
    assert _list_fixes(repo) == []


@pytest.mark.oracle
def test_role_from_the_chart_is_fixed_in_its_values(repo: Repository) -> None:
    find_program("helm")
    repo.write(chart() | flux())
    role, approval = _list_fixes(repo, "agent-0")
    assert "`kagent-tools.rbac.readOnly: true`" in role
    assert approval.endswith("`requireApproval` for k8s_delete_resource")
    repo.write(flux(values={"kagent-tools": {"rbac": {"readOnly": True}}}))
    assert _list_fixes(repo, "agent-0") == []


def test_approval_is_enough_only_without_a_shell(repo: Repository) -> None:
    repo.write(sandbox(tools=["k8s_scale"], requireApproval=True) | files(roles=ADMIN) | controller())
    shell, _ = _list_fixes(repo)
    assert "runtimeDefaults.builtinTools.disableBash: true" in shell
    repo.write(controller(**{"controller.yaml": "runtimeDefaults: {builtinTools: {disableBash: true}}"}))
    assert _list_fixes(repo) == []


def test_approval_belongs_to_the_agent_that_binds_the_tool(repo: Repository) -> None:
    repo.write(BASE | tools("k8s_scale") | files(roles=ADMIN, boss=agent(calls("medic"), name="boss")))
    assert "in Agent medic (agent.yaml:" in _list_fixes(repo, "boss")[-1]


def test_tools_must_be_listed_before_they_can_be_guarded(repo: Repository) -> None:
    repo.write(BASE | tools("") | files(roles=ADMIN))
    assert "`toolNames`" in _list_fixes(repo)[-1]
