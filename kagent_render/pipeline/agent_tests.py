"""Match a project's test cases with their transcripts (recorded runs), and find outdated transcripts."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, Final, Literal

from pydantic import ValidationError

from kagent_render.common.diagnostics.model import (
    AgentNames,
    Diagnostic,
    FieldPath,
    PairRef,
    Severity,
    SourcePosition,
)
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.wording import suggest
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.common.formats.json import text_digest
from kagent_render.common.formats.yaml_reader import YAMLInvalidError, read_yaml
from kagent_render.common.fs import ReadError
from kagent_render.compiler.lock.model import Lock
from kagent_render.manifests.agent_tests import (
    TRANSCRIPT_DIRECTORY,
    CaseSpec,
    DatasetSpec,
    Transcript,
    file_name,
)
from kagent_render.manifests.packages.package import tree_digest
from kagent_render.manifests.paths import TEST_DIRECTORY
from kagent_render.manifests.redaction.credentials import check_no_keys
from kagent_render.pipeline.disk import write_file
from kagent_render.pipeline.own_skills import WorkingCopy
from kagent_render.pipeline.projects import OpenedProject
from kagent_render.pipeline.status import AgentResult

_MODEL_INPUTS: Final = (
    *("systemPrompt", "modelConfig", "tools", "outputSchema"),
    *("declarative.modelConfig", "declarative.outputSchema", "skills."),
)
"""How the lines of an agent in a lock start if they change what its model sees, on kagent 1.0 and 0.x."""

_RERUN: Final = "run `kagent-apply test`, and commit the transcripts"
_FORMAT_HINT: Final = "run `kagent-apply test --schema` to see the format"
_STALE: Final = {
    "missing": "has no valid transcript",
    "stale": "has not run since it or its agent changed",
    "other model": "last ran with a model other than the agent's",
}


@dataclass(frozen=True, slots=True)
class AgentCase:
    """A test case and its latest transcript.

    Attributes:
        agent: The agent's name for messages. `pair` is the agent's `namespace/harness/template`.
        field: The case's field path in `document`.
        evaluators: The evaluators of the case and of its file, keyed by field path in `document`.
        digest: The digest that an up-to-date transcript must have. Empty if the agent does not compile.
        path: The transcript's file, relative to the project. `text` is its content.
    """

    agent: str
    pair: str
    spec: CaseSpec
    document: Document
    field: FieldPath
    evaluators: Mapping[FieldPath, Any]
    digest: str
    path: str
    text: str
    transcript: Transcript | None

    @property
    def state(self) -> Literal["missing", "stale", "other model", "failed", "passed"]:
        """The state of the case's transcript: `missing`, `stale`, `other model`, `failed` or `passed`."""
        if self.transcript is None:
            return "missing"
        if not self.digest or self.transcript.digest != self.digest:
            return "stale"
        return (
            "other model" if self.transcript.other_model else "passed" if self.transcript.passed else "failed"
        )

    def error(self, field: FieldPath, message: str, hint: str | None) -> Diagnostic:
        """Return a `TestInvalid` error at a field of the case's file."""
        return _invalid(self.document, field, message, hint)


class AgentTests:
    """The test cases of a compiled project.

    Attributes:
        cases: The valid cases, by the path of their transcript.
        errors: The problems in test files.
        orphans: The transcripts that belong to no case. Empty if there are errors.
    """

    def __init__(self, project: OpenedProject, agents: Sequence[AgentResult]) -> None:
        self.cases: dict[str, AgentCase] = {}
        self.errors: list[Diagnostic] = []
        self._working_copy = WorkingCopy(project)
        self._leaks: list[Diagnostic] = []
        self._project, self._files = project, project.files
        self._agents = [agent for agent in agents if isinstance(agent.ref, PairRef)]
        self._names = AgentNames(agent.pair for agent in self._agents)
        listing = self._files.files(TEST_DIRECTORY)
        for path in (
            *(error.path for error in listing.unreadable),
            *(skipped.path for skipped in listing.skipped),
        ):
            self._reject(path, "the path cannot be read, or is a symbolic link", "use a regular file")
        for path in (path for path in listing.paths if path.endswith((".yaml", ".yml"))):
            self._read_file(path)
        saved = () if self.errors else self._files.files(TRANSCRIPT_DIRECTORY).paths
        self.orphans = [path for path in saved if path.endswith(".yaml") and path not in self.cases]

    def warnings(self) -> Iterator[Diagnostic]:
        """Yield warnings for invalid tests and outdated or failed transcripts, and errors for API keys."""
        found = list(self.errors)
        for case in (case for case in self.cases.values() if case.digest and case.state != "passed"):
            subject = f"the test `{case.spec.name}` of `{case.agent}`"
            if case.state == "failed":
                hint = f"read `{case.path}`, fix the agent or the test, and run `kagent-apply test`"
                found.append(
                    replace(case.error(case.field, f"{subject} failed", hint), reason=Reason.TEST_FAILED)
                )
            else:
                stale = case.error(case.field, f"{subject} {_STALE[case.state]}", _RERUN)
                found.append(replace(stale, reason=Reason.TRANSCRIPT_STALE))
        for path in self.orphans:
            self._read_transcript(path)  # Looks for keys.
            message, source = "no test case matches this recorded transcript", SourcePosition(path, 1, 1)
            found.append(Diagnostic(Reason.TRANSCRIPT_STALE, message, hint=_RERUN, source=source))
        for problem in (*found, *self._leaks):
            is_leak = problem.reason is Reason.CREDENTIAL_LITERAL
            yield problem if is_leak else replace(problem, severity=Severity.WARNING)

    def write(self, path: str, text: str | None) -> None:
        """Atomically replace a file in `.kagent/`, or delete it if `text` is None. Never follows symlinks.

        Raises:
            RenderError: The file cannot be written.
        """
        project = self._project.directory
        write_file(project / path, None if text is None else text.encode(errors="replace"), project=project)

    def _reject(self, path: str, message: str, hint: str, line: int = 1, column: int = 1) -> None:
        source = SourcePosition(path, line, column)
        self.errors.append(Diagnostic(Reason.TEST_INVALID, message, hint=hint, source=source))

    def _read_file(self, path: str) -> None:
        try:
            documents = read_yaml(self._files.read(path))
        except ReadError as error:
            self._reject(path, str(error), "check its size and permissions")
        except YAMLInvalidError as error:
            self._reject(
                path, f"invalid YAML: {error.message}", "correct the syntax", error.line, error.column
            )
        else:
            if len(documents) == 1 and isinstance(documents[0].value, dict):
                self._add_cases(Document(path, documents[0].value, documents[0].locator))
            else:
                self._reject(path, "expected one document with `name` and `cases`", _FORMAT_HINT)

    def _add_cases(self, document: Document) -> None:
        if leak := check_no_keys(document):
            self.errors.append(leak)
            return
        try:
            dataset = DatasetSpec.model_validate(document.value)
        except ValidationError as invalid:
            self.errors += (
                _invalid(document, error["loc"], f"`{error['loc'][-1]}`: {error['msg']}", _FORMAT_HINT)
                for error in invalid.errors()
            )
            return
        if (agent := self._find_agent(document, dataset.name)) is None:
            return
        name = self._names.format(agent.pair)
        view = _describe_model_input(agent, self._working_copy)
        directory = "/".join([TRANSCRIPT_DIRECTORY, *map(file_name, name.split("/"))])
        for index, spec in enumerate(dataset.cases):
            field, path = ("cases", index), f"{directory}/{file_name(spec.name)}.yaml"
            if other := self.cases.get(path):
                message = (
                    f"this case and `{other.spec.name}` in `{other.document.path}` map to one transcript file"
                )
                self.errors.append(_invalid(document, (*field, "name"), message, "rename one of them"))
                continue
            evaluators: dict[FieldPath, Any] = {
                (*parent, "evaluators", number): evaluator
                for parent, group in ((field, spec.evaluators), ((), dataset.evaluators))
                for number, evaluator in enumerate(group)
            }
            if not evaluators and spec.expected_output is None:
                hint = "add `expected_output`, or `evaluators` such as `Contains: TEXT`"
                self.errors.append(_invalid(document, field, f"the case `{spec.name}` checks nothing", hint))
                continue
            content = [view, spec.model_dump(exclude={"metadata"}, exclude_defaults=True), dataset.evaluators]
            digest = text_digest(json.dumps(content, sort_keys=True)) if view else ""
            self.cases[path] = AgentCase(
                name,
                str(agent.pair),
                spec,
                document,
                field,
                evaluators,
                digest,
                path,
                *self._read_transcript(path),
            )

    def _find_agent(self, document: Document, name: str) -> AgentResult | None:
        found = [
            agent
            for agent in self._agents
            if name in (str(agent.pair), f"{agent.pair.namespace}/{agent.pair.template}")
        ]
        if len(found) == 1:
            return found[0]
        near = suggest(name, [self._names.format(agent.pair) for agent in self._agents])
        message, hint = (
            f"there is no agent `{name}`",
            f"did you mean `{near}`?" if near else "write `NAMESPACE/NAME`",
        )
        if found:
            message, hint = (
                f"`{name}` matches {len(found)} agents",
                f"include the Harness in the name, as in `{found[0].pair}`",
            )
        self.errors.append(_invalid(document, ("name",), message, hint))
        return None

    def _read_transcript(self, path: str) -> tuple[str, Transcript | None]:
        with suppress(ReadError, YAMLInvalidError, ValueError):
            data = self._files.read(path)
            (document,) = read_yaml(data)
            if leak := check_no_keys(Document(path, as_mapping(document.value), document.locator)):
                self._leaks.append(leak)
                return "", None  # The review must not show it, and the next run replaces it.
            return data.decode(), Transcript.model_validate(document.value)
        return "", None


def _invalid(document: Document, field: FieldPath, message: str, hint: str | None) -> Diagnostic:
    return replace(document.diagnostic(Reason.TEST_INVALID, field, message, hint=hint), object=None)


def _describe_model_input(agent: AgentResult, working_copy: WorkingCopy) -> list[str]:
    """List what can change what an agent's models see or answer. The list is empty if it does not compile.

    Labels, images, the addresses of MCP servers and other deployment settings are left out. Transcripts hold
    a digest of this list, so a change to its form makes users run all their tests again.
    """
    lock = agent.lock
    if not isinstance(lock, Lock):
        return []
    # Tests run a skill's edit before it is pinned, so pinning it must not make their transcripts stale.
    current = {skill: tree_digest(files) for skill, files in working_copy.read_skills(lock).items()}
    parts: list[object] = [
        *lock.spec.get("models", {}).items(),
        *(line for line in lock.spec["harness"].items() if line[0].partition(".")[0] == lock.variant),
        *((pin.path, pin.server, pin.tools) for pin in lock.pins),
    ]
    for path, entry in lock.agents.items():
        for key, value in entry.items():
            # Only a sub-agent's description is shown to a model.
            if key.startswith(_MODEL_INPUTS) or (path and key == "description"):
                parts.append((path, key, value))
        if "outputSchemaFrom.name" in entry:
            parts.append(lock.spec.get("configMaps", {}).get(entry["outputSchemaFrom.name"]))
    for artifact in lock.artifacts:
        parts += ((skill.path, skill.name, current.get(skill) or skill.digest) for skill in artifact.skills)
    return sorted(json.dumps(part, sort_keys=True) for part in parts)
