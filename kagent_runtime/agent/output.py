"""Check an agent's answer against the JSON Schema in its template's `outputSchema`.

A program that calls such an agent relies on the answer's shape, but not every provider enforces a schema. The
runtime therefore validates the reply before the caller sees it. If it does not match, the model is told what
is wrong and asked again, up to three times.
"""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable, Iterator, Mapping
from typing import Any, Final

from jsonschema import Draft202012Validator, ValidationError, validators
from jsonschema.exceptions import best_match
from pydantic_core import SchemaValidator, core_schema
from referencing import Registry

from kagent_runtime.config import OutputConfig
from kagent_runtime.engine import Turn, TurnError

_RETRIES: Final = 3


def _check_pattern(
    _validator: object, pattern: str, value: object, _schema: object
) -> Iterator[ValidationError]:
    """Check a `pattern` with the renderer's regex engine, because Python's `re` lacks RE2 syntax."""
    if isinstance(value, str) and not SchemaValidator(
        core_schema.str_schema(pattern=pattern)
    ).isinstance_python(value):
        yield ValidationError(f"{value!r} does not match {pattern!r}")


_extend: Any = validators.extend  # This function has no type annotations.
_VALIDATOR: Final = _extend(Draft202012Validator, {"pattern": _check_pattern})


def serialize_output(value: object, schema: Mapping[str, Any]) -> str:
    """Return `value` as JSON text.

    Raises:
        ValueError: The value does not match `schema`. The message tells the model what to correct.
    """
    # The empty registry stops the validator from downloading a remote `$ref`.
    validator = _VALIDATOR(schema, registry=Registry(), format_checker=Draft202012Validator.FORMAT_CHECKER)
    if error := best_match(validator.iter_errors(value)):
        raise ValueError(f"{error.json_path}: {error.message}")
    return json.dumps(value, ensure_ascii=False, allow_nan=False)


async def write_output(
    reply: str, output: OutputConfig, turn: Turn, ask: Callable[[str], Awaitable[str]]
) -> None:
    """Write the model's reply as JSON that matches the schema, using `ask` to have the model correct it.

    Raises:
        TurnError: The reply still does not match after three corrections.
    """
    for retries_left in range(_RETRIES, -1, -1):
        try:
            # Models often wrap their JSON in a Markdown code fence.
            value = json.loads(reply.strip().removeprefix("```json").strip("`"))
            text = serialize_output(value, output.json_schema)
        except ValueError as error:
            problem = "it is not JSON" if isinstance(error, json.JSONDecodeError) else str(error)
            if retries_left:
                reply = await ask(f"Your answer does not match the schema: {problem}. Answer again.")
        else:
            turn.media_type = "application/json"
            turn.write(text)
            return
    raise TurnError(
        "OUTPUT_SCHEMA_MISMATCH",
        f"the model's answer does not match the output schema: {problem}",
        "check that the prompt agrees with `outputSchema`, or use a model that supports structured output",
    )
