"""Push the image of a plugin, or its base image, to a registry."""

from __future__ import annotations

import subprocess
from pathlib import Path

from tests.render.agentplugin.crafted import directory, file, link, store_image
from tests.render.artifacts.archive.archives import tar_entry
from tests.render.artifacts.oci.documents import Library
from tests.render.artifacts.oci.layers import mounted, write
from tests.render.artifacts.oci.registry import Buildah, RegistryServer
from tests.support import find_program

BUSYBOX = "library/busybox:1.37"
"""The base of the example's plugin, as Docker Hub names it."""


def push_image(buildah: Buildah, server: RegistryServer, name: str, content: dict[str, str]) -> str:
    """Build an image from scratch, push it as `name` and return its digest."""
    with mounted(buildah, "scratch") as (container, root):
        write(root, content)
        buildah.commit(container, name.replace(":", "-"))
    return buildah.push(name.replace(":", "-"), f"{server.host}/{name}", "--format", "oci")


def push_busybox(server: RegistryServer) -> None:
    """Push a stand-in for Docker Hub's busybox as `BUSYBOX`.

    Like the original, it has a hard link for each command, a linked `/lib64`, and private files.
    """
    program = find_program("busybox")
    commands = set(subprocess.check_output([program, "--list"], text=True).split()) - {"busybox"}
    layer = directory("bin") + file("bin/busybox", Path(program).read_bytes(), 0o755)
    for command in sorted(commands):
        layer += tar_entry(f"bin/{command}".encode(), kind=b"1", mode=0o755, link=b"bin/busybox")
    layer += directory("etc") + file("etc/shadow", b"root:*:::::::\n", 0o600) + directory("root", 0o700)
    layer += directory("lib") + link("lib64", "lib") + directory("tmp", 0o1777)

    library = Library()
    server.publish(library, store_image(library, layer), BUSYBOX)
