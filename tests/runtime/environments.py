"""Read container environments from rendered ActorTemplates and resolve their Secrets."""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path

from kagent_apply.backends.container import read_container
from kagent_render.revision.lock import Lock
from kagent_render.revision.lock_file import read_lock

Secrets = Mapping[tuple[str, str], str]
"""Maps (Secret name, key) to a value."""


UNKNOWN = "some-secret"
"""The value of any Secret that a test does not define."""


def actor_environments(root: Path, secrets: Secrets) -> dict[str, dict[str, str]]:
    """Return the environment of each rendered boundary, keyed by KAGENT_NAME."""
    found = {}
    for path in sorted(root.glob("rendered/*/*/*/revision.lock.yaml")):
        lock = read_lock(path.read_bytes(), path.name)
        assert isinstance(lock, Lock)
        for sandbox in lock.sandboxes:
            container = read_container((path.parent / sandbox.manifest).read_bytes())
            env = {name: _restore_loopback(value) for name, value in container.environment.items()}
            # No egress gateway adds the credentials here, so they replace their placeholders.
            for name, secret in sandbox.variables.items():
                assert name in env
                env[name] = secrets.get((secret.name, secret.key), UNKNOWN)
            found[env["KAGENT_NAME"]] = env
    return found


def name_loopback(manifests: str) -> str:
    """Give each loopback port a host name, which `actor_environments` turns back into the address.

    An egress rule cannot name an IP address, and servers with different Secrets need different names.
    """
    return re.sub(r"//127\.0\.0\.1:(\d+)", r"//port-\1.example.com:\1", manifests)


def _restore_loopback(value: str) -> str:
    return re.sub(r"//port-\d+\.example\.com:", "//127.0.0.1:", value)
