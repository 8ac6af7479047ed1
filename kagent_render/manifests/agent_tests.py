"""The formats of the files in `.kagent/tests/` and `.kagent/transcripts/`. See docs/guides/testing.md.

A test file is a pydantic-evals dataset. The renderer checks everything in it except the evaluators.
"""

import re
from typing import Annotated, Any, Final, Literal

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field
from pydantic_core import PydanticCustomError

TRANSCRIPT_DIRECTORY: Final = ".kagent/transcripts"


class _Model(BaseModel):
    model_config = ConfigDict(extra="forbid", use_attribute_docstrings=True)


class Mock(_Model):
    """A fake response to a tool call in a test."""

    when: dict[str, Any] = {}
    """Arguments that a call must have for this mock to match. The call may have others too."""
    result: Any = ""
    """The result. Anything but text is sent as JSON."""
    error: str | None = None
    """Fail the call with this message."""


def _as_list(value: Any) -> Any:
    # Authors often write a tool's JSON result where the mock that holds it belongs.
    mocks = value if isinstance(value, list) else [value]
    for mock in mocks:
        if isinstance(mock, dict) and mock.keys() - Mock.model_fields.keys():
            raise PydanticCustomError(
                "mock", "a mock has only `when`, `result` and `error`; to return JSON, put it under `result`"
            )
    return [{"result": value}] if isinstance(value, str) else [value] if isinstance(value, dict) else value


Mocks = Annotated[list[Mock], BeforeValidator(_as_list, json_schema_input_type=str | Mock | list[Mock])]


class CaseInputs(_Model):
    """The inputs of a test conversation: the user's messages, mock tool results and approvals."""

    messages: Annotated[list[Annotated[str, Field(min_length=1)]], Field(min_length=1)]
    """The user's message for each turn."""
    tools: dict[str, Mocks] = {}
    """The mocks of each tool, by `TOOL` or `SERVER/TOOL`."""
    approvals: dict[str, Literal["approve", "deny"]] = {}
    """The user's answer when a call to a tool needs approval."""


class CaseSpec(_Model):
    """One conversation, and the evaluators that judge it."""

    name: Annotated[str, Field(pattern=r"\w")]
    inputs: CaseInputs
    metadata: Any = None
    expected_output: Any = None
    evaluators: list[Any] = []


class DatasetSpec(_Model):
    """A test file. `name` is the agent, and `evaluators` apply to every case."""

    editor_schema: str = Field(default="", alias="$schema")
    name: str
    cases: list[CaseSpec]
    evaluators: list[Any] = []


class Transcript(_Model):
    """The recorded result of one test case.

    `digest` is a hash of the test case and of all input to the model. `other_model` is true if `--model`
    replaced a configured model, and `other_endpoint` if `--base-url` replaced its provider.
    """

    digest: str
    model: str
    other_model: bool = Field(default=False, alias="otherModel")
    other_endpoint: bool = Field(default=False, alias="otherEndpoint")
    passed: bool
    runs: str = ""
    """With `--repeat`, how many runs passed, such as `4 of 5 runs passed`."""
    failures: list[str] = []
    turns: list[Any] = []


def file_name(name: str) -> str:
    """Turn the name of an agent or case into one component of a path."""
    return re.sub(r"\W+", "-", name.lower()).strip("-")[:60]
