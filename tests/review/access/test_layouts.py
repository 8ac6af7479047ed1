"""The ways in which Flux and Argo CD repositories spread one agent's access over several sources."""

import pytest

from tests.review.access.objects import ADMIN, Json, agent, binding, calls, grant, manifest, rule, workload
from tests.review.access.scenarios import (
    BASE,
    FLEET,
    FLUX_SOURCE,
    JWT,
    NO_BASE,
    VIEW,
    Scenario,
    argo,
    argo_application,
    callers,
    controller,
    custom,
    env,
    environments,
    files,
    flux_clusters,
    in_dev,
    in_shop,
    istio_login,
    kmcp,
    login_proxy,
    mesh_rules,
    mutual_tls,
    policy,
    removal,
    rewritten,
    route,
    two_gateways,
    unknown,
)
from tests.review.access.verdicts import review
from tests.review.inventory.repository import Repository
from tests.running import run
from tests.support import find_program

pytestmark = pytest.mark.oracle

HELM = "helm.toolkit.fluxcd.io/v2"
NOTES = files(notes=manifest("ConfigMap", "web/notes"))


@pytest.fixture(autouse=True)
def _builders() -> None:
    find_program("helm")
    find_program("kustomize")


def under(directory: str, originals: Json) -> Json:
    return {f"{directory}/{path}": text for path, text in originals.items()}


def base(name: str, originals: Json) -> Json:
    return under(f"base/{name}", originals | {"kustomization.yaml": {"resources": [*originals]}})


def picks(*names: str) -> Json:
    return in_dev({"kustomization.yaml": {"resources": [f"../../base/{name}" for name in names]}})


def chart(role: str, directory: str = "chart") -> Json:
    """Return a chart with the agent and its server, whose role is a value."""
    templates = BASE | rewritten(files(roles=VIEW), view="{{ .Values.role }}")
    about = {
        "Chart.yaml": {"apiVersion": "v2", "name": "team", "version": "1.0.0"},
        "values.yaml": {"role": role},
    }
    return under(directory, about | under("templates", templates))


def installed(*values_from: Json) -> Json:
    source = {"spec": {"chart": "./chart", "sourceRef": {"kind": "GitRepository", "name": "flux-system"}}}
    return custom("HelmRelease", "ops/team", HELM, chart=source, valuesFrom=list(values_from))


def downloaded(name: str, **values: object) -> Json:
    source = {
        "spec": {"chart": name, "version": "1.0.0", "sourceRef": {"kind": "HelmRepository", "name": "a"}}
    }
    repository = custom("HelmRepository", "kagent/a", FLUX_SOURCE, url="https://charts.invalid")
    return repository | custom("HelmRelease", f"kagent/{name}", HELM, chart=source, values=values)


def inflated(**fields: object) -> Json:
    charts = [{"name": "team", "releaseName": "team", "namespace": "ops"}]
    return {"app/kustomization.yaml": {"helmCharts": charts, **fields}}


def directories(*paths: str, source: str = "{{path}}") -> Json:
    generators = [{"git": {"directories": [{"path": path} for path in paths]}}]
    template = {"spec": {"source": FLEET | {"path": source}}}
    return custom(
        "ApplicationSet", "argocd/all", "argoproj.io/v1alpha1", generators=generators, template=template
    )


RELEASE = "HelmRelease-kagent-kagent.yaml"
NO_REPOSITORY: Json = {"HelmRepository-kagent-a.yaml": None}


def second_release(name: str) -> Json:
    """Return a release of a chart with another agent, which takes no values."""
    about = {"Chart.yaml": {"apiVersion": "v2", "name": "other", "version": "1.0.0"}}
    source = {"spec": {"chart": "./other", "sourceRef": {"kind": "GitRepository", "name": "flux-system"}}}
    return under("other", about | files(templates__agent=agent(name="other"))) | custom(
        "HelmRelease", name, HELM, chart=source
    )


def self_managed(*more: str) -> Json:
    """Return two Applications that deploy each other. One also deploys the agent and the files in `more`."""
    return (
        files(
            bootstrap__root=argo_application("root", "apps"),
            apps__argocd=argo_application("argocd", "bootstrap"),
        )
        | under("apps", BASE)
        | {
            "bootstrap/kustomization.yaml": {"resources": ["root.yaml"]},
            "apps/kustomization.yaml": {"resources": ["argocd.yaml", *BASE, *more]},
        }
    )


def for_pods(part: str, *allowed: str) -> Json:
    return mesh_rules(callers(*allowed), name=part, selector={"matchLabels": {"part": part}})


def renamed_chart() -> Json:
    """Return the release of `installed` without its values, and its chart under another name."""
    about = {"apiVersion": "v2", "name": "crew", "version": "1.0.0"}
    moved = dict.fromkeys(chart("")) | chart("cluster-admin", "crew") | {"crew/Chart.yaml": about}
    return moved | rewritten(installed(), **{"./chart": "./crew"})


def gateway_login(name: str) -> Json:
    return policy(f"kagent/{name}", jwt={}, targetRefs=[{"kind": "Gateway", "name": name}])


UI_LOGIN = istio_login("kagent", {"app": "kagent-ui"})
MESH_WIDE = rewritten(mesh_rules(callers("a")), ops="istio-system")
DEV = flux_clusters(dev="dev")
SETTINGS = {"kind": "ConfigMap", "name": "settings"}
SECRET_VALUES = SETTINGS | {"kind": "Secret"}
RESTRICTED = installed(SETTINGS | {"optional": True}) | files(
    settings=manifest("ConfigMap", "ops/settings", data={"values.yaml": "role: view"})
)
GENERATOR = {
    "namespace": "ops",
    "generatorOptions": {"disableNameSuffixHash": True},
    "configMapGenerator": [{"name": "settings", "files": ["values.yaml"]}],
}
GENERATED_VALUES = under(
    "config", {"kustomization.yaml": GENERATOR, "values.yaml": {"role": "view"}}
) | in_dev(
    custom(
        "Kustomization",
        "flux-system/config",
        "kustomize.toolkit.fluxcd.io/v1",
        path="config",
        sourceRef={"kind": "GitRepository", "name": "flux-system"},
    )
)
ROLES_APP = files(roles=argo_application("roles", "roles"))
VIEW_AS_ADMIN = VIEW | {"roleRef": ADMIN["roleRef"]}
NODE_READER = grant("nodes", rule("get", "nodes"))
TEAM_APP = in_dev(BASE) | files(team=argo_application("team", "envs/dev"))
ACCOUNT = manifest("ServiceAccount", "ops/tools")
MORE_ROLES = files(roles__admin=binding("more", "cluster-admin"))
UNREVIEWED_CHART = {"name": "kagent", "repo": "https://charts.invalid", "version": "1.0.0"}
UI_URL = "http://kagent-ui.kagent.svc:8080"


def balancer(name: str, selector: Json) -> Json:
    return custom("Service", name, "v1", type="LoadBalancer", selector=selector)


def renamed_proxy(domain: str) -> Json:
    return rewritten(login_proxy(f"--email-domain={domain}"), **{": oauth2-proxy": ": door"})


GAINS: dict[str, tuple[str, Json, Json]] = {
    "load balancer for an agent's Pods": ("exposure", BASE, balancer("ops/door", {"kagent": "medic"})),
    "load balancer for the Pods of an unreviewed chart": (
        "exposure",
        BASE,
        balancer("kagent/door", {"app.kubernetes.io/name": "kagent"}),
    ),
    "package after a log level": (
        "workload",
        BASE | unknown(args=["--log-level", "info", "reader"]),
        unknown(args=["--log-level", "info", "shell"]),
    ),
    "script that ends in a read-only flag": (
        "workload",
        BASE | unknown(args=["-c", "a --read-only=true"]),
        unknown(args=["-c", "b --read-only=true"]),
    ),
    "variable that only ends like one for logs": (
        "workload",
        BASE | unknown(),
        unknown(env=env(CATALOG_LEVEL="all")),
    ),
    "login proxy under another name": (
        "exposure",
        BASE | route("kagent/door") | renamed_proxy("a.example"),
        renamed_proxy("*"),
    ),
    "values that a sibling generates": (
        "ability",
        chart("view") | DEV | in_dev(installed(SETTINGS)) | GENERATED_VALUES,
        {"config/values.yaml": {"role": "cluster-admin"}},
    ),
    "values that only another cluster has": (
        "ability",
        chart("cluster-admin")
        | flux_clusters(dev="dev", prod="prod")
        | in_dev(RESTRICTED)
        | under("envs/prod", RESTRICTED),
        {"envs/prod/settings.yaml": None},
    ),
    "secret values dropped": (
        "unreviewed",
        chart("cluster-admin") | installed(SECRET_VALUES),
        installed(),
    ),
    "one of two Secrets with values dropped": (
        "unreviewed",
        chart("cluster-admin") | installed(SECRET_VALUES, SECRET_VALUES | {"name": "more"}),
        installed(SECRET_VALUES),
    ),
    "secret values that another release lacks": (
        "unreviewed",
        chart("cluster-admin") | installed(SECRET_VALUES) | second_release("ops/other"),
        installed(),
    ),
    "secret values that a namesake lacks": (
        "unreviewed",
        chart("cluster-admin") | installed(SECRET_VALUES) | second_release("shop/team"),
        installed(),
    ),
    "left-out role listed while Argo CD manages itself": (
        "ability",
        self_managed() | files(apps__admin=ADMIN),
        self_managed("admin.yaml"),
    ),
    "patch of an inflated chart dropped": (
        "unreviewed",
        chart("cluster-admin", "app/charts/team")
        | inflated(
            patches=[{"target": {"kind": "Agent"}, "patch": "- {op: remove, path: /spec/declarative/tools}"}]
        ),
        inflated(),
    ),
    "patch of an unreviewed inflated chart dropped": (
        "unreviewed",
        inflated(helmCharts=[UNREVIEWED_CHART], patches=[{"target": {"kind": "Agent"}, "patch": "[]"}]),
        inflated(helmCharts=[UNREVIEWED_CHART]),
    ),
    "more callers beside an example that admits all": (
        "exposure",
        DEV | in_dev(BASE | mesh_rules(callers("a"))) | under("docs", mesh_rules({}, name="debug")),
        in_dev(mesh_rules(callers("a", "b"))),
    ),
    "more callers in a policy that is applied by hand": (
        "exposure",
        DEV | in_dev(BASE | mesh_rules(name="deny")) | mesh_rules(callers("a")),
        mesh_rules(callers("a", "b")),
    ),
    "mutual TLS dropped beside another application's": (
        "exposure",
        BASE
        | mutual_tls("ops")
        | under("shop", rewritten(mutual_tls("x"), **{"namespace: x": "labels: {}"})),
        mutual_tls("ops", "PERMISSIVE"),
    ),
    "mesh-wide policy dropped in front of an unreviewed chart": (
        "exposure",
        route() | MESH_WIDE,
        dict.fromkeys(MESH_WIDE),
    ),
    "policy dropped beside another, in front of an unreviewed chart": (
        "exposure",
        route("ops/kagent-ui") | for_pods("ui", "a") | for_pods("blog", "a"),
        dict.fromkeys(for_pods("ui")),
    ),
    "policy added in front of an unreviewed chart": (
        "exposure",
        route("ops/kagent-ui") | mesh_rules(name="deny"),
        for_pods("ui", "a"),
    ),
    "policy for an agent's own label": (
        "exposure",
        BASE | files(agent=agent(deployment={"labels": {"part": "sre"}})) | mesh_rules(name="deny"),
        for_pods("sre", "a"),
    ),
    "login dropped on one of two Gateways": (
        "exposure",
        *removal(two_gateways("", "") | gateway_login("a"), gateway_login("b")),
    ),
    "login moved to other Pods": ("exposure", route() | UI_LOGIN, istio_login("kagent", {"app": "blog"})),
    "login dropped for a Service whose Pods are not in Git": (
        "exposure",
        *removal(route() | files(ui=workload("kagent/kagent-ui")[0]), UI_LOGIN),
    ),
    "example of a route deployed": (
        "exposure",
        DEV | in_dev(BASE) | under("docs", route("ops/tools")),
        in_dev(route("ops/tools")),
    ),
    "binding that a second Application repeats": (
        "ability",
        in_dev(BASE) | ROLES_APP | files(team=argo_application("team", "envs/dev"), roles__own=VIEW),
        files(roles__own=VIEW_AS_ADMIN),
    ),
    "binding repeated with its account and role": (
        "ability",
        in_dev(BASE | files(nodes=NODE_READER))
        | ROLES_APP
        | files(team=argo_application("team", "envs/dev"), roles__own=VIEW)
        | files(roles__more=[ACCOUNT, *NODE_READER]),
        files(roles__own=VIEW_AS_ADMIN),
    ),
    "binding that only a Flux cluster without agents had": (
        "ability",
        TEAM_APP | flux_clusters(lab="lab") | files(envs__lab__roles=[ACCOUNT, VIEW, ADMIN]),
        in_dev(files(admin=ADMIN)),
    ),
    "unused overlay with roles deployed": (
        "ability",
        TEAM_APP | base("debug", files(roles=[ACCOUNT, VIEW_AS_ADMIN])),
        files(roles=argo_application("roles", "base/debug")),
    ),
    "policy dropped that another namespace keeps, in front of an unreviewed chart": (
        "exposure",
        route("ops/kagent-ui") | for_pods("ui", "a") | in_shop(for_pods("ui", "a")),
        dict.fromkeys(for_pods("ui")),
    ),
    "policy added beside open ones elsewhere, in front of an unreviewed chart": (
        "exposure",
        route("ops/kagent-ui")
        | mesh_rules(name="deny")
        | in_shop(mesh_rules({}))
        | rewritten(for_pods("gateway", "a"), ops="istio-system"),
        for_pods("ui", "a"),
    ),
    "left-out route listed while Flux deploys a namesake of its Service": (
        "exposure",
        DEV
        | in_dev(BASE | custom("Service", "web/kagent-ui", "v1"))
        | base("ui", NOTES)
        | under("base/ui", route()),
        base("ui", NOTES | route()),
    ),
    "chart renamed without values that another release lacks": (
        "unreviewed",
        chart("cluster-admin") | installed(SECRET_VALUES) | second_release("ops/other"),
        renamed_chart(),
    ),
    "chart renamed without values that a namesake lacks": (
        "unreviewed",
        chart("cluster-admin") | installed(SECRET_VALUES) | second_release("shop/team"),
        renamed_chart(),
    ),
    "release renamed without values that another release of its chart lacks": (
        "unreviewed",
        chart("cluster-admin")
        | under(
            "chart/templates",
            rewritten(BASE | files(roles=binding("ops/admin", "admin")), ops="{{ .Release.Namespace }}"),
        )
        | installed(SECRET_VALUES)
        | in_shop(installed()),
        rewritten(installed(), **{"name: team": "name: crew"}),
    ),
    "release renamed without values that its model's release lacks": (
        "unreviewed",
        chart("cluster-admin")
        | installed(SECRET_VALUES)
        | second_release("ops/other")
        | {"chart/templates/model.yaml": None, "other/templates/model.yaml": BASE["model.yaml"]},
        rewritten(installed(), **{"name: team": "name: crew"}),
    ),
    "separator missing after kagent's release": (
        "unreviewed",
        DEV | in_dev(downloaded("kagent")),
        in_dev(
            {
                path: text + NOTES["notes.yaml"]
                for path, text in downloaded("kagent").items()
                if "Release" in path
            }
        ),
    ),
    "duplicate key, which kustomize rejects": (
        "unreviewed",
        base("team", BASE),
        under(
            "base/team",
            {
                "agent.yaml": BASE["agent.yaml"].replace(
                    "\nspec:\n", "\nspec:\n  description: a\n  description: a\n"
                )
            },
        ),
    ),
    "base turned on": (
        "ability",
        DEV | base("web", controller()) | base("team", BASE | files(roles=ADMIN)) | picks("web"),
        picks("web", "team"),
    ),
    "base with the login turned off": (
        "exposure",
        DEV | base("team", BASE | route()) | base("login", policy(**JWT)) | picks("team", "login"),
        picks("team"),
    ),
    "values of a chart whose source is not in Git": (
        "unreviewed",
        downloaded("kagent") | NO_REPOSITORY,
        {RELEASE: downloaded("kagent", registry="example.com")[RELEASE]},
    ),
    "release renamed without its unreviewed values": (
        "unreviewed",
        chart("cluster-admin") | installed(SECRET_VALUES),
        rewritten(installed(), **{"name: team": "name: crew"}),
    ),
    "tunnel's chart": (
        "unreviewed",
        BASE | downloaded("tunnel"),
        downloaded("tunnel", config=f"forward {UI_URL}"),
    ),
    "route in a generic chart": (
        "unreviewed",
        BASE | downloaded("app"),
        downloaded("app", route={"backendRefs": [{"name": "tools", "namespace": "ops"}]}),
    ),
    "Application copied to another cluster's directory": (
        "ability",
        environments(dev=VIEW, prod=VIEW)
        | MORE_ROLES
        | under("clusters/dev", ROLES_APP)
        | files(
            clusters__dev__team=argo_application("team", "envs/dev"),
            clusters__prod__team=argo_application("team", "envs/prod"),
        ),
        under("clusters/prod", ROLES_APP),
    ),
    "one cluster by name and by URL": (
        "ability",
        in_dev(BASE)
        | under("roles", NOTES)
        | files(team=argo_application("team", "envs/dev", "prod"))
        | argo(source=FLEET | {"path": "roles"}, destination={"server": "https://prod.example.com"}),
        MORE_ROLES,
    ),
    "promotion from a named cluster to one with a URL": (
        "ability",
        environments(dev=VIEW, prod=VIEW)
        | MORE_ROLES
        | files(
            team=argo_application("team", "envs/dev", "dev"), more=argo_application("roles", "roles", "dev")
        )
        | argo(source=FLEET | {"path": "envs/prod"}, destination={"server": "https://prod.example.com"}),
        environments(prod=ADMIN),
    ),
    "promotion beside an example of an Application": (
        "ability",
        environments(dev=ADMIN, prod=VIEW)
        | under("roles", NOTES)
        | under("argo/apps", ROLES_APP)
        | under("argo/examples", ROLES_APP)
        | files(argo__apps__teams=[argo_application(name, f"envs/{name}") for name in ("dev", "prod")]),
        environments(prod=ADMIN),
    ),
    "cluster's directory in an ApplicationSet": (
        "unreviewed",
        in_dev(BASE) | directories("clusters/a", source="envs/dev"),
        directories("clusters/a", "clusters/b", source="envs/dev"),
    ),
    "login proxy's chart opened": (
        "unreviewed",
        BASE | downloaded("proxy", args=[f"--upstream={UI_URL}"]),
        downloaded("proxy", args=[f"--upstream={UI_URL}", "--skip-auth"]),
    ),
    "override in a later source deleted": (
        "ability",
        chart("cluster-admin")
        | in_dev(NOTES | files(agent=agent()))
        | argo(source=None, sources=[FLEET | {"path": path} for path in ("chart", "envs/dev")]),
        {"envs/dev/agent.yaml": None},
    ),
    "any directory in an ApplicationSet with agents": (
        "unreviewed",
        in_dev(BASE) | under("web", NOTES) | directories("envs/dev"),
        directories("envs/dev", "web"),
    ),
    "directory of roles in an ApplicationSet": (
        "unreviewed",
        in_dev(BASE) | MORE_ROLES | directories("envs/dev"),
        directories("envs/dev", "roles"),
    ),
}
"""The rule that each edit fails, the files before it, and the edit."""

ROUTINE: dict[str, Scenario] = {
    "sub-agent deleted while it is still named": (
        BASE | files(lead=agent(calls("medic"), name="lead")),
        {"agent.yaml": None},
    ),
    "missing sub-agent added without tools": (
        BASE | files(lead=agent(calls("helper"), name="lead")),
        files(helper=agent(name="helper")),
    ),
    "log level before a package": (
        BASE | unknown(args=["--log-level", "info", "reader"]),
        unknown(args=["--log-level", "debug", "reader"]),
    ),
    "worker pool": (
        BASE,
        files(agent=agent(spec={"substrate": {"workerPoolRef": {"name": "a"}}}) | {"kind": "SandboxAgent"}),
    ),
    "server deleted while an agent still names it": (BASE | kmcp(), {"server.yaml": None}),
    "fewer callers in front of an unreviewed chart": (
        route("ops/kagent-ui") | mesh_rules(name="deny") | for_pods("ui", "a", "b"),
        for_pods("ui", "a"),
    ),
    "default denial behind a gateway's allow list": (
        BASE | route("ops/tools") | rewritten(policy(authorization={"rules": []}), kagent="ops"),
        mesh_rules(name="deny"),
    ),
    "base turned off": (DEV | base("web", NOTES) | base("team", BASE) | picks("web", "team"), picks("web")),
    "tunnel's other host": (
        BASE | downloaded("tunnel", ingress=[{"service": UI_URL}]),
        downloaded("tunnel", ingress=[{"service": UI_URL}, {"service": "http://blog.web"}]),
    ),
    "agent turned off in a chart whose source is not in Git": (
        downloaded("kagent") | NO_REPOSITORY,
        {RELEASE: downloaded("kagent", agents={"k8s-agent": {"enabled": False}})[RELEASE]},
    ),
    "dashboard's link": (BASE | downloaded("home"), downloaded("home", links=[{"href": UI_URL}])),
    "API key no longer taken from a Secret": (
        chart("view") | installed(SETTINGS | {"kind": "Secret", "targetPath": "apiKey"}),
        installed(),
    ),
    "optional values that never existed": (
        chart("view") | installed(SETTINGS | {"optional": True}),
        installed(),
    ),
}


@pytest.mark.parametrize("name", GAINS)
def test_gain_fails(repo: Repository, name: str) -> None:
    rule, before, edit = GAINS[name]
    assert rule in [finding["rule"] for finding in review(repo, NO_BASE | before, edit)["risks"]]


@pytest.mark.parametrize("name", ROUTINE)
def test_routine_edit_passes(repo: Repository, name: str) -> None:
    before, edit = ROUTINE[name]
    assert review(repo, NO_BASE | before, edit)["risks"] == []


def test_leftover_wrapper_is_no_change(repo: Repository) -> None:
    inner = BASE | files(roles=ADMIN) | {"kustomization.yaml": {"namespace": "ops", "resources": [*BASE]}}
    wrappers = {
        "kustomization.yaml": {"resources": ["team/app"]},
        "team/kustomization.yaml": {"resources": ["app"]},
    }
    review(repo, NO_BASE | DEV | in_dev(under("team/app", inner) | wrappers), {})
    assert run("diff", cwd=repo.path).out.startswith("No agent changed")


@pytest.mark.parametrize(
    ("extra", "words"),
    [
        ("kind: Agent\n", "the key `kind` twice"),
        (f"---\n{BASE['agent.yaml']}", "Agent `medic` is defined twice"),
    ],
    ids=["key", "object"],
)
def test_failed_build_names_a_duplicate(repo: Repository, extra: str, words: str) -> None:
    before = {"kustomization.yaml": {"namespace": "ops", "resources": [*BASE]}}
    assert words in str(review(repo, before, {"agent.yaml": BASE["agent.yaml"] + extra})["risks"])


def test_failed_build_does_not_show_a_charts_defaults(repo: Repository) -> None:
    release = installed(SETTINGS)
    built = release | {
        "kustomization.yaml": GENERATOR | {"resources": [*release]},
        "values.yaml": {"role": "view"},
    }
    twice = {path: f"{text}---\n{text}" for path, text in release.items()}
    result = review(repo, NO_BASE | chart("cluster-admin") | under("app", built), under("app", twice))
    assert {finding["rule"] for finding in result["risks"]} == {"unreviewed"}
