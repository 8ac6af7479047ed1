"""Sample overviews, including some with hostile names."""

from __future__ import annotations

from kagent_render.common.diagnostics.model import PairRef, PlatformAgentRef
from kagent_render.graph.overview import (
    AgentView,
    DeclaredObject,
    Dependency,
    HarnessView,
    Overview,
    PairView,
    PlatformView,
    PluginView,
    RuntimeView,
)
from kagent_render.manifests.hub import Isolation

MODEL = Dependency("ModelConfig", "aws", ("some-model", "Bedrock"), path="models.yaml")
SECRET = Dependency("Secret", "aws", (), ("token",), "ModelConfig/aws")
RULES = Dependency("ConfigMap", "texts", (), ("rules",), path="texts.yaml")
TONE = Dependency("ConfigMap", "texts", (), ("tone",), path="texts.yaml")
ANY = Dependency("ConfigMap", "texts", (), None, path="texts.yaml")
IMAGE = Dependency(
    "Image", "registry.example.com/runtime:1@sha256:aa", aliases=("registry.example.com/runtime",)
)
GIT = "https://git.example.com/skills.git"
SKILL = Dependency("Artifact", f"{GIT}@abc//triage", ("triage",), aliases=(f"{GIT}@abc", GIT, "abc"))


def agent(
    path: str,
    *uses: Dependency,
    isolation: Isolation = Isolation.SHARED,
    boundary: str = "",
    root: str = "lead",
) -> AgentView:
    name = path.rpartition("/")[2] or root
    parent = None if not path else path.rpartition("/")[0]
    return AgentView(path, name, name, isolation, parent, boundary, f"{name}.yaml", uses)


def pair(name: str, *agents: AgentView, problem: str = "") -> PairView:
    runtimes = tuple(RuntimeView(view.path) for view in agents if view.isolation is Isolation.DEDICATED)
    harness = HarnessView("runtime", "python", "harness.yaml", (IMAGE,))
    return PairView(PairRef("team", "runtime", name), problem, harness, agents, runtimes)


ROOT = Isolation.DEDICATED
TEAM = Overview(
    (
        pair(
            "lead",
            agent("", MODEL, SECRET, RULES, isolation=ROOT),
            agent("helper", MODEL, SECRET, TONE, SKILL),
            agent("critic", isolation=ROOT, boundary="critic"),
        ),
        pair("other", agent("", ANY, isolation=ROOT, root="other"), problem="ModelConfigNotFound"),
    ),
    (
        PlatformView(
            PlatformAgentRef("ops", "keeper"),
            "",
            "keeper.yaml",
            (
                PluginView("probe", "default", "Applied", True, True, "probe.yaml", (IMAGE,)),
                PluginView("other", "default", "", False, False, "other.yaml", ()),
            ),
        ),
    ),
    "kagent-render.yaml",
    (Dependency("Image", "registry.example.com/pause@sha256:bb", aliases=("registry.example.com/pause",)),),
    (DeclaredObject("team", "ModelConfig", "unused", "unused.yaml"),),
)

HOSTILE = (
    'a"]; end',
    "<script>alert(1)</script>",
    "#quot;&lt;",
    "\\N\\",
    "a`b`|c|{d}",
    "\x1b[31m\n\r",
    "%%{init: {}}%%",
    "漢字 é",
)


def hostile(text: str) -> Overview:
    """Build an overview that uses `text` for every name."""
    use = Dependency(text, text, (text,), (text,), "", text, (text,))
    through = Dependency(text, f"{text}x", (), (), f"{text}/{text}")
    inner = AgentView("x", text, text, Isolation.DEDICATED, "", "x", text, (use, through))
    root = AgentView("", text, text, Isolation.DEDICATED, None, "", text, (use,))
    harness = HarnessView(text, text, text, (use,))
    runtimes = (RuntimeView("", text, (text,)), RuntimeView("x", text, (text,)))
    plugin = PluginView(text, text, text, False, True, text, (use,))
    return Overview(
        (PairView(PairRef(text, text, text), text, harness, (root, inner), runtimes),),
        (PlatformView(PlatformAgentRef(text, text), text, text, (plugin,)),),
        root=text,
        marked=frozenset({(f"{text}/{text}/{text}", "")}),
    )
