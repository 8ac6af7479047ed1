"""A small chart with the values and the layout of kagent's, and a HelmRelease that deploys it."""

from typing import Any

from tests.review.access.objects import Json, agent, grant, manifest, model, rule, server, to_yaml, uses

TOOLS = "k8s_get_resources k8s_get_events k8s_delete_resource helm_list_releases cilium_list_services"


def chart(agents: int = 1) -> Json:
    admin, reader = grant("tools-admin", rule("*", "*", "*")), grant("tools-read", rule("get list", "pods"))
    roles = (
        f"{{{{ if .Values.rbac.readOnly }}}}\n{to_yaml(reader)}{{{{ else }}}}\n{to_yaml(admin)}{{{{ end }}}}"
    )
    flag = '{{ with .Values.tools.enabledTools }}--tools={{ join "," . }}{{ else }}--port=80{{ end }}'
    members = to_yaml([model(), *(agent(uses(TOOLS), name=f"agent-{index}") for index in range(agents))])
    return {
        "kagent/Chart.yaml": {"apiVersion": "v2", "name": "kagent", "version": "0.10.0"},
        "kagent/templates/agents.yaml": f"{{{{ if true }}}}\n{members}{{{{ end }}}}",
        "kagent/charts/kagent-tools/Chart.yaml": {
            "apiVersion": "v2",
            "name": "kagent-tools",
            "version": "0.2.1",
        },
        "kagent/charts/kagent-tools/values.yaml": {
            "rbac": {"readOnly": False},
            "tools": {"enabledTools": []},
        },
        "kagent/charts/kagent-tools/templates/roles.yaml": roles,
        "kagent/charts/kagent-tools/templates/server.yaml": to_yaml(server(args=["FLAG"])).replace(
            "FLAG", flag
        ),
    }


def flux(**spec: Any) -> Json:
    spec["chart"] = {"spec": {"chart": "./kagent", "sourceRef": {"kind": "GitRepository", "name": "own"}}}
    return {"release.yaml": manifest("HelmRelease", "ops/kagent", "helm.toolkit.fluxcd.io/v2", spec=spec)}
