"""Notice a wrong runtime image when it is first rendered, by reading its labels.

If a `claude` Harness names an image that has only the `python` engine, the user should hear of it now, and
not after deploying. But `render` runs for every commit and must stay fast. So we ask the registry only about
digests that no lock has yet with that engine, and give up after a few seconds.

This is a convenience and not a gate, because one offline render puts the digest into a lock. `verify` checks
every image. The answer can keep an agent's files from being written, but never changes them.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Final, NamedTuple

from kagent_render.common.diagnostics.model import Diagnostic, PairRef, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.yaml_writer import dump_yaml
from kagent_render.common.fs.output import OutputReader
from kagent_render.common.values import group_by
from kagent_render.compiler.lock.inputs import CompiledPair
from kagent_render.compiler.validate.runtimes import find_image_field
from kagent_render.manifests.config import RenderConfig
from kagent_render.pipeline.model.options import RunOptions
from kagent_render.pipeline.model.preparation import Preparation
from kagent_render.pipeline.opening.outputs import open_outputs
from kagent_render.pipeline.opening.projects import OpenedProject
from kagent_render.pipeline.output.sync import MAX_LOCK_BYTES, find_locks

_TIMEOUT_SECONDS: Final = 3
_PLACEHOLDER: Final = f"@sha256:{'0' * 64}"


class _ImageUse(NamedTuple):
    """An image, and the capability record that says which engine it must have.

    The lock of a `python` agent does not show that the same image also has the engine `claude`.
    """

    image: str
    record: str

    def is_in(self, lock: bytes) -> bool:
        # Searching is much faster than parsing, and also works on a lock with merge conflicts.
        if self.image.rpartition("@")[2].encode() not in lock:
            return False
        line = "  " + dump_yaml({"runtime": self.record}).rstrip()
        return line.encode() in lock.splitlines()


def check_new_images(
    project: OpenedProject, config: RenderConfig, preparation: Preparation, options: RunOptions
) -> dict[PairRef, Diagnostic]:
    """Return, by agent, what registries say about images that no lock has. Only a wrong image is an error."""
    # A preview runs the installed kagent-runtime, and never the Harness's image.
    if options.offline or config.preview:
        return {}
    agents_by_image = _find_new_images(project, config, preparation)
    if not agents_by_image:
        return {}
    return _check_images(agents_by_image, config, options.jobs)


def _find_new_images(
    project: OpenedProject, config: RenderConfig, preparation: Preparation
) -> dict[str, list[CompiledPair]]:
    """Return each image that should be kagent-runtime and is in no lock, with the agents that use it."""
    unchecked: dict[_ImageUse, list[CompiledPair]] = {}
    for outcome in preparation.pairs:
        agent, image = outcome.compiled, outcome.lock.image if outcome.lock else ""
        if agent and agent.record.is_kagent_runtime and image and not image.endswith(_PLACEHOLDER):
            unchecked.setdefault(_ImageUse(image, agent.record.name), []).append(agent)
    if not unchecked:
        return {}
    # An image does not become new when the output moves to a branch, so earlier locks count too.
    with open_outputs(project, config.output) as outputs:
        for lock in _read_locks(outputs):
            unchecked = {use: agents for use, agents in unchecked.items() if not use.is_in(lock)}
            if not unchecked:
                break
    agents_by_image: dict[str, list[CompiledPair]] = {}
    for use, agents in unchecked.items():
        agents_by_image.setdefault(use.image, []).extend(agents)
    return agents_by_image


def _read_locks(outputs: Sequence[OutputReader]) -> Iterator[bytes]:
    for output in outputs:
        for _, path in find_locks(output):
            yield output.read(path, MAX_LOCK_BYTES)


def _check_images(
    agents_by_image: Mapping[str, list[CompiledPair]], config: RenderConfig, jobs: int
) -> dict[PairRef, Diagnostic]:
    """Return a diagnostic for each agent whose image is wrong or could not be read."""
    from kagent_common.threads import run_parallel  # Most renders have no new image.

    answers = run_parallel([partial(_read_labels, image, config) for image in agents_by_image], jobs)
    findings = {}
    for agents, answer in zip(agents_by_image.values(), answers, strict=True):
        for same_harness in group_by(agents, lambda agent: agent.harness.ref).values():
            problem = _judge_image(same_harness[0], config, answer)
            if problem is None:
                continue
            for agent in same_harness:
                findings[agent.pair] = problem
    return findings


def _judge_image(
    agent: CompiledPair, config: RenderConfig, answer: dict[str, str] | str
) -> Diagnostic | None:
    """Return an error if the labels are wrong, and a note if they are outdated or could not be read."""
    # The HTTP client is slow to import, and most renders have no new image.
    from kagent_render.pipeline.safety.image_labels import check_labels

    field = find_image_field(agent.harness, config)
    # A private registry may answer 404 to a stranger, so no failure proves that the image is wrong.
    if isinstance(answer, str):
        note = field.diagnostic(
            Reason.PIN_NOT_CHECKED,
            f"the image was not checked: {answer}",
            hint="run `kagent-render verify` on a machine that can read the image",
            severity=Severity.INFO,
            sensitive=True,
        )
        return replace(note, transient=True)
    problem = check_labels(field, agent.record.adapter, answer)
    if problem is None or problem.is_error:
        return problem
    return replace(problem, severity=Severity.INFO, transient=True)


def _read_labels(image: str, config: RenderConfig) -> dict[str, str] | str:
    """Return an image's labels, or the reason why one short attempt did not get them."""
    from kagent_common.threads import run_with_timeout
    from kagent_render.artifacts.oci.fetcher import OciFetcher
    from kagent_render.common.net.limits import FetchContext, Timeouts
    from kagent_render.manifests.oci_errors import OciError
    from kagent_render.packages.errors import ArtifactError

    context = FetchContext(timeouts=Timeouts(retry_window=0))
    try:
        return run_with_timeout(_TIMEOUT_SECONDS, partial(OciFetcher(config.oci).read_labels, image, context))
    except (OciError, ArtifactError) as error:
        return error.message
    except TimeoutError:
        return f"the registry did not answer within {_TIMEOUT_SECONDS} seconds"
