"""`render`, `commit`, `verify` and `upgrade` ask a real registry about a Harness's image."""

from __future__ import annotations

import json
import re
import threading
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
import requests
import trustme

from kagent_render import Options, Project
from kagent_render.pipeline.safety.image_labels import ENGINES_LABEL, VERSION_LABEL
from tests.git_repositories import ENVIRONMENT, commit_all, git
from tests.offline import network_guard
from tests.releases.formats import next_format
from tests.render.artifacts.oci.documents import CONFIG, EMPTY, RUNTIME_LABELS, Json, Library
from tests.render.artifacts.oci.registry import RegistryServer
from tests.render.shop import OTHER_RUNTIME
from tests.render.team import edit
from tests.running import run, tree

pytestmark = [pytest.mark.server, pytest.mark.usefixtures("fresh_cache")]


@dataclass
class Publisher:
    server: RegistryServer
    library: Library = field(default_factory=Library)
    digests: dict[str, str] = field(default_factory=dict)

    def build(self, architecture: str, author: str = "", labels: Json | None = RUNTIME_LABELS) -> Json:
        platform = {"os": "linux", "architecture": architecture}
        settings = {**platform, "author": author, "config": {"Labels": labels}}
        config = self.library.blob(json.dumps(settings).encode(), CONFIG)
        return {**self.library.image(config=config), "platform": platform}

    def push(self, tag: str, image: Json) -> None:
        self.server.upload(self.library, "runtime")
        data, media_type = self.library.contents[image["digest"]]
        url = f"http://{self.server.host}/v2/runtime/manifests/{tag}"
        requests.put(url, data, headers={"Content-Type": media_type}).raise_for_status()
        self.digests[tag] = image["digest"]


@pytest.fixture
def publisher(registry_server: RegistryServer) -> Publisher:
    publisher = Publisher(registry_server, digests={"missing": f"sha256:{'7' * 64}"})
    library, intel, arm = publisher.library, publisher.build("amd64"), publisher.build("arm64")
    publisher.push("1.0.0", publisher.build("amd64", "earlier"))
    publisher.push("1.1.0", library.index(intel, arm))
    publisher.push("intel", intel)
    publisher.push("arm", arm)
    publisher.push("arm-index", library.index(arm))
    publisher.push("artifact", library.image(config=library.blob(b"{}", EMPTY)))
    return publisher


@pytest.fixture
def project(tmp_path: Path, registry_server: RegistryServer) -> Path:
    assert run("init", "project", "--target", "ateapi/v1", cwd=tmp_path).status == 0
    with (tmp_path / "project/kagent-render.yaml").open("a") as config:
        config.write(f"  artifacts: {{oci: {{insecure: ['{registry_server.host}']}}}}\n")
    return tmp_path / "project"


def use_image(project: Path, image: str) -> None:
    harness = project / "agents/python-runtime.yaml"
    harness.write_text(re.sub(r"image: \S+", f"image: {image}", harness.read_text()))


@pytest.mark.parametrize(
    ("tag", "pinned", "status", "text"),
    [
        (":1.1.0", "1.1.0", 0, "1 agent verified"),
        (":1.1.0", "intel", 0, "1 agent verified"),
        (":intel", "1.0.0", 0, "1 agent verified"),
        ("", "missing", 1, "does not have"),
        ("", "arm", 1, "no image for `linux/amd64`"),
        ("", "arm-index", 1, "no image for `linux/amd64`"),
        ("", "artifact", 1, "not a container image"),
        (":1.1.0", "1.0.0", 1, "not the publisher's `1.1.0`"),
        (":2.0.0", "1.0.0", 1, "does not have"),
    ],
)
def test_only_verify_fails_for_a_missing_or_moved_image(
    project: Path, publisher: Publisher, tag: str, pinned: str, status: int, text: str
) -> None:
    use_image(project, f"{publisher.server.host}/runtime{tag}@{publisher.digests[pinned]}")
    assert [run(command, "--strict", cwd=project).status for command in ("render", "check")] == [0, 0]
    done = run("verify", cwd=project)
    assert (done.status, text in " ".join(done.err.split())) == (status, True), done.err
    offline = run("verify", "--offline", "--strict", cwd=project)
    assert (offline.status, "1 pin not checked" in offline.err) == (0, True)


def test_placeholder_is_not_checked(project: Path) -> None:
    run("render", cwd=project)
    done = run("verify", cwd=project)
    assert (done.status, "1 pin not checked" in done.err) == (0, True)


@pytest.mark.parametrize("cause", ["access was denied", "the connection to"])
def test_private_or_unreachable_image_is_neither_missing_nor_verified(
    project: Path, publisher: Publisher, guarded_server: RegistryServer, authority: trustme.CA, cause: str
) -> None:
    host = guarded_server.host if "denied" in cause else "127.0.0.1:1"
    use_image(project, f"{host}/runtime:1.0.0@{publisher.digests['1.0.0']}")
    run("render", cwd=project)
    with authority.cert_pem.tempfile() as bundle:
        done = run("verify", "--strict", "-o", "json", cwd=project, env={"REQUESTS_CA_BUNDLE": bundle})
    assert [(error["reason"], cause in error["message"]) for error in done.errors] == [
        ("PinNotChecked", True)
    ]


@pytest.mark.parametrize("is_pinned", [False, True])
@pytest.mark.parametrize("tag", ["arm", "arm-index"])
def test_upgrade_does_not_pin_an_image_that_cannot_run(
    project: Path, publisher: Publisher, tag: str, is_pinned: bool
) -> None:
    digest = f"@{publisher.digests['1.0.0']}" if is_pinned else ""
    use_image(project, f"{publisher.server.host}/runtime:{tag}{digest}")
    before = tree(project)
    (error,) = run("upgrade", "-o", "json", cwd=project).errors
    assert "no image for `linux/amd64`" in error["message"]
    assert tree(project) == before


@pytest.mark.parametrize(("pinned", "reasons"), [("1.0.0", ["ReleaseTagMoved"]), ("intel", [])])
def test_upgrade_keeps_the_pin_of_a_release(
    project: Path, publisher: Publisher, pinned: str, reasons: list[str]
) -> None:
    use_image(project, f"{publisher.server.host}/runtime:1.1.0@{publisher.digests[pinned]}")
    before = tree(project)
    assert [error["reason"] for error in run("upgrade", "-o", "json", cwd=project).errors] == reasons
    assert tree(project) == before


@pytest.mark.parametrize("status", [404, 200], ids=["hidden", "login page"])
def test_disguised_denial_is_not_checked(project: Path, registry_server: RegistryServer, status: int) -> None:
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response_only(401 if self.path == "/v2/" else status)
            self.send_header("WWW-Authenticate", 'Basic realm="private"')
            self.send_header("Content-Type", "text/html")
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        host, config = f"127.0.0.1:{server.server_port}", project / "kagent-render.yaml"
        config.write_text(config.read_text().replace(registry_server.host, host))
        use_image(project, f"{host}/runtime@sha256:{'1' * 64}")
        run("render", cwd=project)
        done = run("verify", "--strict", "-o", "json", cwd=project)
        server.shutdown()
    assert [error["reason"] for error in done.errors] == ["PinNotChecked"]


@pytest.mark.parametrize(
    ("labels", "status", "reasons"),
    [
        (None, 1, ["RuntimeMismatch"]),
        ({"maintainer": "NGINX"}, 1, ["RuntimeMismatch"]),
        ({"org.opencontainers.image.title": "kagent-runtime"}, 0, []),
        (RUNTIME_LABELS | {ENGINES_LABEL: "pythonic,codex"}, 1, ["RuntimeMismatch"]),
        (RUNTIME_LABELS | {VERSION_LABEL: "0.0.9"}, 0, ["RuntimeOutdated"]),
        (RUNTIME_LABELS | {VERSION_LABEL: "latest"}, 0, ["PinNotChecked"]),
        (RUNTIME_LABELS | {VERSION_LABEL: "99.0.0"}, 0, []),
        (RUNTIME_LABELS | {"org.opencontainers.image.title": "built-on-ours"}, 0, []),
    ],
)
def test_labels_must_name_the_credited_runtime(
    project: Path, publisher: Publisher, labels: Json | None, status: int, reasons: list[str]
) -> None:
    publisher.push("stable", publisher.build("amd64", labels=labels))
    pinned = f"{publisher.server.host}/runtime:stable@{publisher.digests['stable']}"
    use_image(project, pinned)
    assert run("render", "--offline", "--strict", cwd=project).status == 0
    for command in "verify", "upgrade":
        done = run(command, cwd=project)
        assert (done.status, re.findall(r"(?:error|warning)\[(\w+)]", done.err)) == (status, reasons), (
            done.err
        )

    use_image(project, f"{publisher.server.host}/runtime:stable@{publisher.digests['1.0.0']}")
    run("render", cwd=project)
    assert run("upgrade", cwd=project).status == status
    assert (pinned in (project / "agents/python-runtime.yaml").read_text()) == (status == 0)


def test_image_with_a_record_of_another_runtime_needs_no_labels(project: Path, publisher: Publisher) -> None:
    publisher.push("other", publisher.build("amd64", labels=None))
    digest = publisher.digests["other"]
    use_image(project, f"{publisher.server.host}/runtime@{digest}")
    with (project / "kagent-render.yaml").open("a") as config:
        config.write("  capabilities: [record.yaml]\n")
    for runtime, status in (OTHER_RUNTIME, 0), ({"sameAs": "kagent-runtime"}, 1):
        spec = json.dumps({**runtime, "images": [digest]})
        (project / "record.yaml").write_text(
            "apiVersion: render.kagent.dev/v1alpha1\nkind: CapabilityRecord\nmetadata: {name: own}\n"
            f"spec: {spec}\n"
        )
        rendered = run("render", cwd=project)
        assert rendered.status == 0, rendered.err
        assert run("verify", cwd=project).status == status


def test_default_image_of_a_variant_needs_that_engine(project: Path, publisher: Publisher) -> None:
    image = f"{publisher.server.host}/runtime@{publisher.digests['1.0.0']}"
    use_image(project, image)
    with (project / "kagent-render.yaml").open("a") as config:
        config.write(f"  images: {{codex: '{image}'}}\n")
    run("render", cwd=project)
    (error,) = run("verify", "-o", "json", cwd=project).errors
    assert (error["reason"], error["field"]) == ("RuntimeMismatch", "spec.images.codex")


def test_render_stops_for_a_new_image_that_is_not_the_runtime(project: Path, publisher: Publisher) -> None:
    publisher.push("web", publisher.build("amd64", labels={}))
    use_image(project, f"{publisher.server.host}/runtime@{publisher.digests['web']}")
    before = tree(project)
    done = run("render", "-o", "json", cwd=project)
    assert (done.status, [error["reason"] for error in done.errors]) == (1, ["RuntimeMismatch"])
    assert tree(project) == before

    # Once a lock has the digest, only `verify` asks about it.
    assert run("render", "--offline", cwd=project).status == 0
    edit(project / "agents/assistant.yaml", "Say so", "Admit it")
    assert [run(command, cwd=project).status for command in ("render", "check", "verify")] == [0, 0, 1]


@pytest.fixture
def with_wrong_image(project: Path, publisher: Publisher) -> Path:
    """Return a project that has no output yet, and whose Harness names an image without our labels."""
    publisher.push("web", publisher.build("amd64", labels={}))
    use_image(project, f"{publisher.server.host}/runtime:web@{publisher.digests['web']}")
    return project


def test_plan_with_a_wrong_new_image_is_not_writable(with_wrong_image: Path) -> None:
    project = Project.open(with_wrong_image)
    plan = project.plan()
    assert not plan.writable
    assert [problem.reason for problem in plan.diagnostics if problem.is_error] == ["RuntimeMismatch"]
    assert project.plan(Options(offline=True)).writable


def test_preview_asks_no_registry(with_wrong_image: Path) -> None:
    with network_guard(["--offline"]):
        assert Project.open(with_wrong_image).preview().locked


def test_commit_stops_for_a_wrong_new_image(with_wrong_image: Path) -> None:
    commit_all(with_wrong_image)
    done = run("commit", "--branch", "deploy", "-o", "json", cwd=with_wrong_image, env=ENVIRONMENT)
    assert (done.status, [error["reason"] for error in done.errors]) == (1, ["RuntimeMismatch"])
    assert not git(with_wrong_image, "branch", "--list", "deploy")


@pytest.mark.parametrize("command", [["render"], ["commit", "--branch", "deploy"]])
def test_keep_going_holds_back_only_the_agents_of_a_wrong_image(
    with_wrong_image: Path, publisher: Publisher, command: list[str]
) -> None:
    for manifest in list((with_wrong_image / "agents").glob("*.yaml")):
        text = re.sub(r"namespace: \S+", "namespace: other", manifest.read_text())
        text = text.replace(f":web@{publisher.digests['web']}", f"@{publisher.digests['1.0.0']}")
        manifest.with_name(f"other-{manifest.name}").write_text(text)
    commit_all(with_wrong_image)
    for _ in range(2):  # The Harness's own lock must not make the image pass for a known one.
        done = run(*command, "--keep-going", "-o", "json", cwd=with_wrong_image, env=ENVIRONMENT)
        assert (done.status, [error["reason"] for error in done.errors]) == (1, ["RuntimeMismatch"])
    if "commit" in command:
        git(with_wrong_image, "checkout", "deploy")
    locks = [path for path in tree(with_wrong_image) if path.endswith("revision.lock.yaml")]
    assert [Path(path).parts[1] for path in locks] == ["other"]


def test_lock_of_one_engine_does_not_vouch_for_another(project: Path, publisher: Publisher) -> None:
    use_image(project, f"{publisher.server.host}/runtime@{publisher.digests['1.0.0']}")
    assert run("render", cwd=project).status == 0
    edit(project / "agents/python-runtime.yaml", "python: {}", "claude: {}")
    edit(project / "agents/assistant.yaml", "provider: OpenAI", "provider: Anthropic")
    done = run("render", "-o", "json", cwd=project)
    assert (done.status, [error["reason"] for error in done.errors]) == (1, ["RuntimeMismatch"])


def test_locked_image_is_known_if_its_record_has_a_quoted_name(
    with_wrong_image: Path, publisher: Publisher
) -> None:
    with (with_wrong_image / "kagent-render.yaml").open("a") as config:
        config.write("  capabilities: [record.yaml]\n")
    (with_wrong_image / "record.yaml").write_text(
        "apiVersion: render.kagent.dev/v1alpha1\nkind: CapabilityRecord\nmetadata: {name: '1.0'}\n"
        f"spec: {{sameAs: kagent-runtime, images: ['{publisher.digests['web']}']}}\n"
    )
    assert run("render", cwd=with_wrong_image).status == 1
    assert run("render", "--offline", cwd=with_wrong_image).status == 0
    edit(with_wrong_image / "agents/assistant.yaml", "Say so", "Admit it")
    assert run("render", cwd=with_wrong_image).status == 0


def test_image_is_not_new_when_the_output_moves_to_a_branch(with_wrong_image: Path) -> None:
    run("render", "--offline", cwd=with_wrong_image)
    commit_all(with_wrong_image)
    assert run("commit", "--branch", "deploy", cwd=with_wrong_image, env=ENVIRONMENT).status == 0


def test_upgrade_reports_a_wrong_new_image_once(with_wrong_image: Path, publisher: Publisher) -> None:
    # A second pin has to move, or `upgrade` would not render.
    with (with_wrong_image / "kagent-render.yaml").open("a") as config:
        outdated = f"{publisher.server.host}/runtime:intel@{publisher.digests['1.0.0']}"
        config.write(f"  images: {{kagent: '{outdated}'}}\n")
    before = tree(with_wrong_image)
    done = run("upgrade", "-o", "json", cwd=with_wrong_image)
    assert (done.status, [error["reason"] for error in done.errors]) == (1, ["RuntimeMismatch"])
    assert tree(with_wrong_image) == before


def test_render_only_notes_an_image_that_it_cannot_read(project: Path) -> None:
    with network_guard(["--offline"]):
        assert run("render", "-o", "json", cwd=project).json["diagnostics"] == []
    use_image(project, f"127.0.0.1:1/runtime@sha256:{'7' * 64}")
    (note,) = run("render", "--strict", "-o", "json", cwd=project).json["diagnostics"]
    assert (note["reason"], note["severity"]) == ("PinNotChecked", "info")
    assert run("check", "--frozen", cwd=project).status == 0


@pytest.mark.parametrize(
    ("runtime", "renderer", "is_outdated"),
    [("0.1.0", "0.2.0rc1", True), ("0.2.0rc1", "0.2.0", True), ("0.2.0rc10", "0.2.0rc9", False)],
)
def test_an_upgrade_checks_the_unchanged_runtime_again(
    project: Path,
    publisher: Publisher,
    monkeypatch: pytest.MonkeyPatch,
    runtime: str,
    renderer: str,
    is_outdated: bool,
) -> None:
    publisher.push("stable", publisher.build("amd64", labels=RUNTIME_LABELS | {VERSION_LABEL: runtime}))
    use_image(project, f"{publisher.server.host}/runtime:stable@{publisher.digests['stable']}")
    run("render", "--offline", cwd=project)
    commit_all(project)
    monkeypatch.setattr("kagent_render.pipeline.safety.image_labels.__version__", renderer)
    with next_format():
        run("render", "--offline", cwd=project)
        done = run("verify", "--base", "HEAD", cwd=project)
    assert re.findall(r"(?:error|warning)\[(\w+)]", done.err) == (["RuntimeOutdated"] if is_outdated else [])
