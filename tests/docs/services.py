"""Stand-ins for what a page asks its reader to bring, such as a model or a registry."""

from __future__ import annotations

import hashlib
import json
import os
import re
import secrets
from collections.abc import Callable
from pathlib import Path

import trustme

from kagent_local.conformance.model import Call, ModelRequest, Reply, Script, scripted_model
from kagent_render.common.images import DOCKER_HUB
from tests.control_plane import ControlPlane
from tests.docs.markdown import read_page
from tests.docs.shell import Shell
from tests.git_repositories import commit_files, git
from tests.npm import kubernetes_mcp_server
from tests.render.artifacts.archive.archives import ordinary_tar
from tests.render.artifacts.git.backend import git_backend
from tests.render.artifacts.oci.documents import CONFIG, RUNTIME_LABELS, Library
from tests.render.artifacts.oci.plugin_images import push_busybox
from tests.render.artifacts.oci.registry import serving_registry
from tests.servers import Request, serving, tunnel
from tests.support import TESTS
from tests.venvs import venv_install


def _serve_local_model(shell: Shell, script: Script) -> None:
    """Serve a scripted model at `localhost:11434`, which is Ollama's address."""
    model = shell.cleanup.enter_context(scripted_model(script))
    shell.substitute("localhost:11434", f"127.0.0.1:{model.server_port}")


def _answer_as_assistant(request: ModelRequest) -> Reply:
    if "payments team" in request.system:
        return "The payments team owns checkout."
    return "I do not know who owns checkout."


def _answer_as_oncall_assistant(request: ModelRequest) -> Reply:
    pod = "web" if "web" in request.prompt else "db"
    if not request.results:
        return Call("pods_delete", {"name": pod})
    if "deleted successfully" in request.results[0]:
        return f"I deleted the pod {pod}."
    return f"I did not delete the pod {pod}."


def _provide_cluster_and_mcp_server(shell: Shell) -> None:
    """Provide a real API server, the real kubernetes-mcp-server and a scripted model."""
    programs = shell.home / ".programs"
    programs.mkdir()
    (programs / "kubernetes-mcp-server").symlink_to(kubernetes_mcp_server("new"))
    shell.environment["PATH"] = f"{programs}{os.pathsep}{shell.environment['PATH']}"
    cluster = shell.cleanup.enter_context(ControlPlane())
    # A Pod needs this account, and no controller is running to create it.
    assert cluster.kubectl("create", "serviceaccount", "default").status == 0
    shell.environment["KUBECONFIG"] = str(cluster.kubeconfig)
    _serve_local_model(shell, _answer_as_oncall_assistant)


def _answer_as_git_assistant(request: ModelRequest) -> Reply:
    if not request.results:
        return Call("git_create_branch", {"repo_path": ".", "branch_name": "fix"})
    return "I created the branch fix."


def _answer_with_historian(request: ModelRequest) -> Reply:
    if "historian" not in request.tools:
        return (
            "The latest commit adds the historian."
            if request.results
            else Call("git_log", {"repo_path": "."})
        )
    steps: list[Reply] = [
        Call("historian", {"task": "Summarize the log."}),
        Call("git_create_branch", {"repo_path": ".", "branch_name": "fix"}),
        "I created the branch fix.",
    ]
    return steps[len(request.results)]


def _provide_git_server(shell: Shell, script: Script = _answer_as_git_assistant) -> None:
    """Provide the real mcp-server-git and a scripted model."""
    python = venv_install(TESTS / "oracles/mcp-servers", "mcp-server-git")
    programs = shell.home / ".programs"
    programs.mkdir()
    (programs / "mcp-server-git").symlink_to(python.with_name("mcp-server-git"))
    shell.environment["PATH"] = f"{programs}{os.pathsep}{shell.environment['PATH']}"
    _serve_local_model(shell, script)


def _skill_file(name: str, description: str, text: str) -> dict[str, bytes]:
    content = f"---\nname: {name}\ndescription: {description}\n---\n{text}\n"
    return {f"incident/{name}/SKILL.md": content.encode()}


def _serve_skill_repository(shell: Shell) -> None:
    """Serve `https://git.example.com/skills.git` from `~/.git-server/skills.git`.

    The branch `next` has an edit of the skill `triage`, which a page can publish by merging that branch.
    """
    repository = shell.home / ".git-server/skills.git"
    repository.mkdir(parents=True)
    description = "How to find out why a pod is failing."
    files = _skill_file("triage", description, "Read the logs.")
    files |= _skill_file("postmortem", "How to write a postmortem.", "Start with a timeline.")
    commit_files(repository, files)
    git(repository, "switch", "--create", "next")
    commit_files(repository, _skill_file("triage", description, "Read the events first, then the logs."))
    git(repository, "switch", "main")
    server = shell.cleanup.enter_context(serving(git_backend(repository.parent)))
    with (shell.home / ".gitconfig").open("a") as settings:
        settings.write(f'[url "{server.url}/"]\n\tinsteadOf = https://git.example.com/\n')


def _serve_runtime_image(shell: Shell) -> None:
    """Serve `registry.example.com/agent-runtime:0.1.0` from a real registry."""
    directory = _serve_registry(shell)
    library = Library()
    settings = json.dumps({"os": "linux", "config": {"Labels": RUNTIME_LABELS}}).encode()
    layer = library.blob(ordinary_tar({"empty": b""}, "w"))
    image = library.image(layer, config=library.blob(settings, CONFIG))
    with serving_registry(directory, directory / "storage") as plain:
        plain.publish(library, image, "agent-runtime:0.1.0")


def _serve_registry(shell: Shell) -> Path:
    """Serve `registry.example.com` from a real registry, and return the directory that has its `storage`.

    The page reaches the registry through a proxy, so that no random port gets into a manifest or a digest.
    The same registry answers for Docker Hub.
    """
    directory = shell.home / ".registry"
    (directory / "tls").mkdir(parents=True)
    authority, certificate = trustme.CA(), directory / "server.pem"
    authority.cert_pem.write_to_path(directory / "ca.pem")
    issued = authority.issue_cert("registry.example.com", DOCKER_HUB)
    issued.private_key_and_cert_chain_pem.write_to_path(certificate)
    tls = f"  tls: {{certificate: {certificate}, key: {certificate}}}\n"
    registry = shell.cleanup.enter_context(serving_registry(directory / "tls", directory / "storage", tls))

    def connect_to_registry(request: Request) -> None:
        request.path = registry.host
        tunnel(request)

    shell.environment["HTTPS_PROXY"] = shell.cleanup.enter_context(serving(connect_to_registry)).url
    shell.environment["SSL_CERT_FILE"] = str(directory / "ca.pem")
    return directory


def _provide_registry_and_builder(shell: Shell) -> None:
    """Provide a registry that has busybox, and keep Buildah's images out of the user's own storage."""
    directory = _serve_registry(shell)
    with serving_registry(directory, directory / "storage") as plain:
        push_busybox(plain)
    settings = directory / "storage.conf"
    settings.write_text(
        f'[storage]\ndriver = "vfs"\ngraphroot = "{directory}/images"\nrunroot = "{directory}/run"\n'
    )
    shell.environment["CONTAINERS_STORAGE_CONF"] = str(settings)


def _serve_image_and_skills(shell: Shell) -> None:
    _serve_runtime_image(shell)
    _serve_skill_repository(shell)


def _provide_tokens(shell: Shell) -> None:
    """Put a random token for each user into `~/.tokens`, and show its hash as the one on the page."""
    directory = shell.home / ".tokens"
    directory.mkdir()
    page = read_page("docs/guides/access-control.md")
    for user, shown_hash in re.findall(r"^  - subject: (\w+)\n(?:.*groups.*\n)? +sha256: (\w+)", page, re.M):
        token = secrets.token_hex(32)
        (directory / f"{user}.token").write_text(f"{token}\n")
        shell.substitute(shown_hash, hashlib.sha256(token.encode()).hexdigest())


SERVICES: dict[str, Callable[[Shell], None]] = {
    "docs/guides/access-control.md": _provide_tokens,
    "docs/guides/agent-plugins.md": _provide_registry_and_builder,
    "docs/guides/auditing.md": lambda shell: _provide_git_server(shell, _answer_with_historian),
    "docs/guides/ollama.md": _provide_git_server,
    "docs/guides/running-locally.md": lambda shell: _serve_local_model(shell, _answer_as_assistant),
    "docs/guides/skills.md": _serve_skill_repository,
    "docs/guides/tools.md": _provide_cluster_and_mcp_server,
    "docs/guides/upgrading.md": _serve_image_and_skills,
}
"""For each page that needs something, the function that provides it before the page's first step."""
