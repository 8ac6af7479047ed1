"""Reject user-written text that a runtime would replace with the value of an environment variable.

kagent's runtimes expand `__KAGENT_ENV[NAME]__` in any configuration string, and it cannot be escaped.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.compiler.adapters.base import AdapterOutput, agent_strings
from kagent_render.compiler.model.bundle import AgentConfiguration, Bundle
from kagent_render.compiler.model.env import Provenance
from kagent_render.manifests.hub import SecretKeyRef

_MARKER: Final = "__KAGENT_ENV["


def check_placeholders(bundle: Bundle, output: AdapterOutput) -> Iterator[Diagnostic]:
    """Report user-written `__KAGENT_ENV[...]__` text, which could expose an environment variable.

    kagent-render itself writes one such placeholder for each header that uses a Secret, so any additional
    ones came from the user. The count is taken from the generated configuration, because a prompt template
    could build a placeholder from pieces.
    """
    found = sum(str(document.value).count(_MARKER) for document in output.documents)
    if found > _count_secret_headers(bundle):
        source = next(_find_sources(bundle.agent), bundle.agent.provenance)
        yield source.diagnostic(
            Reason.CAPABILITY_UNSUPPORTED,
            f"`{_MARKER}...]__` is not allowed: the runtime could expand it to an environment variable",
            hint=f"remove `{_MARKER}`; to send a Secret to an MCP server, use `headersFrom` with `valueFrom`",
        )


def _count_secret_headers(bundle: Bundle) -> int:
    headers = (dict(tool.server.headers) for tool in bundle.mcp_tools)
    return sum(isinstance(value, SecretKeyRef) for by_name in headers for value in by_name.values())


def _find_sources(agent: AgentConfiguration) -> Iterator[Provenance]:
    """Yield the manifest fields whose text contains `__KAGENT_ENV[`, directly or through a reference."""
    for member in agent.members():
        yield from (source for text, source in agent_strings(member) if _MARKER in text)
        servers = (tool.server.server for tool in member.mcp_tools)
        models = [member.provider.model] if member.optional_provider else []
        for manifest in (member.template, *models, *servers):
            for field in _find_fields(manifest.spec, ("spec",)):
                yield Provenance(manifest.document, field)


def _find_fields(value: object, field: FieldPath) -> Iterator[FieldPath]:
    if isinstance(value, dict | list):
        entries = value.items() if isinstance(value, dict) else enumerate(value)
        for key, item in entries:
            yield from _find_fields(item, (*field, key))
    elif _MARKER in str(value) or _MARKER in str(field[-1]):
        yield field
