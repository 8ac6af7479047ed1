"""Test what the commands say about a plugin whose image the Component could not copy for lack of a shell."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_render.agentplugin.registry import PluginFetcher
from kagent_render.manifests.hub import IMAGE_VOLUMES_ANNOTATION
from tests.git_repositories import commit_all
from tests.render.agentplugin.crafted import ROOT, directory, file
from tests.render.agentplugin.platform import DIRECTORY, LOCK, PLATFORM_AGENT, plugin
from tests.render.artifacts.archive.archives import tar_of
from tests.render.artifacts.oci.documents import Json, Library
from tests.running import Run, run
from tests.servers import serving

pytestmark = pytest.mark.usefixtures("fresh_cache")

SHELL = directory("bin") + file("bin/sh", b"\x7fELF\0", 0o755)
ERROR = [("PluginNeedsShell", "error")]
UNSUPPORTED = [("ImageVolumeUnsupported", "error")]


class Project:
    """A PlatformAgent with one plugin, whose image has no shell at first."""

    def __init__(self, root: Path, library: Library, host: str) -> None:
        self.root, self.library, self._host = root, library, host
        self.configure(kubeVersion="1.35")
        self.use(self.build("amd64", shell=False))

    def configure(self, annotation: str | None = None, platform: str = "linux/amd64", **spec: object) -> None:
        spec.setdefault("pluginTarget", "kustomize")
        settings = {name: value for name, value in spec.items() if value is not None}
        settings["artifacts"] = {"oci": {"insecure": [self._host], "platform": platform}}
        config = {"apiVersion": "render.kagent.dev/v1alpha1", "kind": "RenderConfig", "spec": settings}
        (self.root / "kagent-render.yaml").write_text(json.dumps(config))
        annotations = json.dumps({IMAGE_VOLUMES_ANNOTATION: annotation} if annotation else {})
        agent = PLATFORM_AGENT.partition("    tuning:")[0]
        (self.root / "agent.yaml").write_text(agent.replace("spec:", f"  annotations: {annotations}\nspec:"))

    def build(self, architecture: object, *, shell: bool = True) -> Json:
        contents = [SHELL, ROOT] if shell else [ROOT]
        layers = [self.library.blob(tar_of(content)) for content in contents]
        return self.library.image(*layers, config=self.library.config(*layers, architecture=architecture))

    def use(self, image: Json) -> None:
        reference = f"{self._host}/weather@{image['digest']}"
        (self.root / "weather.yaml").write_text(plugin("weather", image=reference))

    def run(self, *args: str) -> Run:
        return run(*args, "-o", "json", cwd=self.root)

    def lock(self) -> str:
        return (self.root / LOCK).read_text()


@pytest.fixture
def project(tmp_path: Path) -> Iterator[Project]:
    library = Library()
    with serving(library.answer) as server:
        yield Project(tmp_path, library, server.host)


def list_problems(done: Run) -> list[tuple[str, str]]:
    """Return the reason and severity of each diagnostic, except the warning that every Component gets."""
    about_plugin = [
        found for found in done.json["diagnostics"] if found["reason"] != "OperatorConfigReplaced"
    ]
    return [(found["reason"], found["severity"]) for found in about_plugin]


@pytest.mark.parametrize(
    ("setting", "annotation", "version", "for_kustomize"),
    [
        (True, "true", "1.34", []),
        (True, "false", "1.35", ERROR),
        (True, None, "1.34", ERROR),
        (True, None, "1.35", ERROR),
        (True, None, None, ERROR),
        (None, "true", "1.34", []),
        (None, "false", "1.35", UNSUPPORTED),
        (None, None, "1.34", UNSUPPORTED),
        (None, None, "1.35", []),
        (None, None, None, UNSUPPORTED),
        (False, "true", "1.34", []),
        (False, "false", "1.35", UNSUPPORTED),
        (False, None, "1.34", UNSUPPORTED),
        (False, None, "1.35", []),
        (False, None, None, UNSUPPORTED),
    ],
)
def test_image_without_a_shell(
    project: Project,
    setting: bool | None,
    annotation: str | None,
    version: str | None,
    for_kustomize: list[tuple[str, str]],
) -> None:
    # The operator has a copier of its own, and uses it wherever it cannot mount an image.
    for target, expected in (("operator", []), ("kustomize", for_kustomize)):
        project.configure(annotation, pluginInitContainers=setting, kubeVersion=version, pluginTarget=target)
        done = project.run("render")
        assert sorted(list_problems(done)) == expected
        prediction = expected[0][0] if expected in (ERROR, UNSUPPORTED) else "Applied"
        assert prediction in done.json["agentPlugins"][0].values()
        if expected == UNSUPPORTED:
            assert "`spec.pluginInitContainers: true`" in done.errors[0]["hint"]


@pytest.mark.parametrize(
    ("annotation", "version", "is_copied"),
    [(None, "1.35", True), (None, None, True), ("true", "1.35", False)],
)
def test_only_the_annotation_overrules_the_setting(
    project: Project, annotation: str | None, version: str | None, is_copied: bool
) -> None:
    project.use(project.build("amd64"))
    for target in ("operator", "kustomize"):
        project.configure(annotation, pluginInitContainers=True, kubeVersion=version, pluginTarget=target)
        done = run("render", "--strict", "-v", cwd=project.root)
        assert (done.status, "Kubernetes 1.35" in done.err) == (0, False)
        assert ("pluginInitContainers: true" in project.lock()) is is_copied
    assert ("initContainers:" in (project.root / DIRECTORY / "gateway.yaml").read_text()) is is_copied


def test_image_that_was_not_inspected_is_not_said_to_lack_a_shell(project: Project) -> None:
    project.configure(pluginInitContainers=True)
    assert list_problems(project.run("render", "--offline")) == [("PluginNotChecked", "info")]
    assert list_problems(project.run("check")) == ERROR


@pytest.mark.parametrize(
    ("architecture", "platform", "expected"),
    [
        ("amd64", "linux/amd64", []),
        ("x86_64", "linux/amd64", []),
        (None, "linux/amd64", []),
        ("arm64", "linux/arm64/v8", []),
        ("arm64", "linux/aarch64", []),
        ("arm64", "linux/amd64", ERROR),
        ("amd64", "linux/arm64", ERROR),
    ],
)
def test_shell_must_be_for_the_nodes_cpu(
    project: Project, architecture: str | None, platform: str, expected: list[tuple[str, str]]
) -> None:
    project.configure(platform=platform, pluginInitContainers=True)
    image = project.build(architecture)
    for published in (image, project.library.index(image)):  # An index need not name a platform.
        project.use(published)
        assert list_problems(project.run("render")) == expected


@pytest.mark.parametrize(("platform", "expected"), [("linux/amd64", []), ("linux/arm64", ERROR)])
def test_multi_platform_image_is_judged_by_the_nodes_build(
    project: Project, platform: str, expected: list[tuple[str, str]]
) -> None:
    builds = []
    for name, shell in (("arm64", False), ("amd64", True), ("s390x", True)):
        builds.append(project.build(name, shell=shell) | {"platform": {"os": "linux", "architecture": name}})
    project.use(project.library.index(*builds))
    project.configure(platform=platform, pluginInitContainers=True)
    assert list_problems(project.run("render")) == expected


@pytest.mark.parametrize("shell", [True, False], ids=["another CPU", "no shell"])
def test_lock_gives_the_same_message_as_the_image(
    project: Project, shell: bool, snapshot: SnapshotAssertion
) -> None:
    project.use(project.build("arm64", shell=shell))
    project.configure(kubeVersion="1.35", pluginInitContainers=True)
    (found,) = project.run("render").json["diagnostics"]
    assert [found["message"], found["hint"]] == snapshot

    project.configure(kubeVersion="1.35", pluginInitContainers=False)
    assert project.run("render", "--strict").status == 0
    project.configure(kubeVersion="1.35", pluginInitContainers=True)
    assert project.run("check", "--offline", "--no-cache").json["diagnostics"] == [found]


def test_corrected_platform_needs_no_download(project: Project) -> None:
    project.use(project.build("arm64"))
    assert project.run("render").status == 0
    project.configure(pluginInitContainers=True)
    assert list_problems(project.run("render", "--offline", "--no-cache")) == ERROR
    project.configure(platform="linux/arm64", pluginInitContainers=True)
    assert list_problems(project.run("render", "--offline", "--no-cache")) == []
    assert project.run("verify", "--strict").status == 0


def test_shell_in_a_lock_is_judged_again_by_verify_and_update(project: Project) -> None:
    project.use(project.build("amd64"))
    project.configure(pluginInitContainers=True)
    assert project.run("render").status == 0
    project.configure(platform="linux/arm64", pluginInitContainers=True)
    for command in (["verify"], ["render", "--update-images"]):
        assert list_problems(project.run(*command)) == ERROR


def test_publisher_cannot_write_into_the_lock_as_a_cpu(project: Project) -> None:
    project.use(project.build("arm64\nis approved"))
    assert project.run("render").status == 0
    assert "shellArchitecture: unknown\n" in project.lock()


def test_inspection_from_before_the_cpu_was_read_is_not_reused(
    project: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    project.use(project.build("arm64"))
    with monkeypatch.context() as earlier:
        key = {"platform": "linux/amd64", "part": "plugin inspection"}
        earlier.setattr(PluginFetcher, "settings", lambda *_: key)
        assert project.run("render").status == 0
        assert project.run("verify", "--offline").status == 0
    assert project.run("verify", "--offline").errors[0]["reason"] == "ArtifactUnavailableOffline"


def test_review_verifies_a_shell_for_another_cpu(project: Project) -> None:
    for architecture in ("amd64", "arm64"):
        project.use(project.build(architecture))
        assert project.run("render").status == 0
        commit_all(project.root)
    review = run("diff", "--fail-on=risk", "--no-cache", "HEAD~", "HEAD", cwd=project.root)
    assert (review.status, "arm64" in review.out) == (0, True), review.out
