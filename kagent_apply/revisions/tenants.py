"""Keep one namespace's skills from delaying another namespace, or from being read by it. See SECURITY.md."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Hashable, Sequence
from concurrent.futures import Future, wait
from typing import Final

from kagent_apply.background import run_in_thread
from kagent_render.common.errors import RenderError
from kagent_render.compiler.lock.model import Lock
from kagent_render.compiler.skills import Packages
from kagent_render.manifests.hub import GitSource, OciSource, Origin
from kagent_render.manifests.source_identity import format_source, parse_safe_identity

_MAX_DOWNLOADS_PER_NAMESPACE: Final = 16

_MAY_LEAVE_PREFIX: Final = re.compile(r"\.\.|[%\\?#]|[^ -~]")
"""Text with which an address can start with a prefix, but lead a server somewhere else."""


class SkillWithheldError(RenderError):
    """A skill is not allowed or not downloaded yet. The message reveals nothing about its content."""


def check_sources(lock: Lock, rules: Sequence[str]) -> None:
    """Raise SkillWithheldError unless `--skill-sources`, given as `rules`, allows a lock's sources."""
    prefixes = []
    for rule in rules:
        namespace, _, prefix = rule.partition("=")
        if namespace in ("*", lock.pair.namespace):
            prefixes.append(f"{prefix.rstrip('/')}/")
    for artifact in lock.artifacts:
        source = parse_safe_identity(dict(artifact.source))
        address = _address(source.origin) if source else ""
        if _MAY_LEAVE_PREFIX.search(address) or not f"{address}/".startswith(tuple(prefixes)):
            raise SkillWithheldError(
                f"this namespace may not use {format_source(source) if source else 'an invalid source'}",
                "ask the server's operator to add it to `--skill-sources`",
            )


def _address(origin: Origin) -> str:
    if isinstance(origin, OciSource):
        return re.sub(r"(:[^/@]*)?@sha256:\w+$", "", origin.reference)
    if isinstance(origin, GitSource):
        return origin.url
    server = origin.endpoint.rstrip("/") if origin.endpoint else "s3:/"
    return f"{server}/{origin.bucket}/{origin.key}"


class Downloads:
    """Downloads skills in the background. One poll waits at most `max_wait` seconds for all of them."""

    def __init__(self, max_wait: float) -> None:
        self._max_wait = self._wait_left = max_wait
        self._jobs: dict[tuple[str, Hashable], Future[Packages]] = {}
        self._awaited: set[Future[Packages]] = set()

    def run(self, namespace: str, key: Hashable, download: Callable[[], Packages]) -> Packages:
        """Start a download unless it has begun. Return its result, or raise SkillWithheldError until then."""
        running = [name for (name, _), job in self._jobs.items() if not job.done()]
        job = self._jobs.get((namespace, key))
        if job is None and running.count(namespace) < _MAX_DOWNLOADS_PER_NAMESPACE:
            job = self._jobs[namespace, key] = run_in_thread(download, "skills")
            started = time.monotonic()
            wait([job], max(0, self._wait_left))
            self._wait_left -= time.monotonic() - started
        if job is not None:
            if job.done():
                if error := job.exception():  # A bug that one source triggers must not fail the whole poll.
                    raise RenderError(f"the download failed with `{type(error).__name__}`")
                return job.result()
            self._awaited.add(job)
        raise SkillWithheldError("it is still being downloaded", "if this persists, check the skill's source")

    def end_poll(self) -> None:
        """Forget the finished downloads that no revision waits for, so that a failed one is tried again."""
        self._jobs = {key: job for key, job in self._jobs.items() if job in self._awaited or not job.done()}
        self._awaited, self._wait_left = set(), self._max_wait
