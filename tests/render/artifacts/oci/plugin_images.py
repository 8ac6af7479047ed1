"""Push the image of a plugin to a registry."""

from __future__ import annotations

from tests.render.artifacts.oci.layers import mounted, write
from tests.render.artifacts.oci.registry import Buildah, RegistryServer


def push_image(buildah: Buildah, server: RegistryServer, name: str, content: dict[str, str]) -> str:
    """Build an image from scratch, push it as `name` and return its digest."""
    with mounted(buildah, "scratch") as (container, directory):
        write(directory, content)
        buildah.commit(container, name.replace(":", "-"))
    return buildah.push(name.replace(":", "-"), f"{server.host}/{name}", "--format", "oci")
