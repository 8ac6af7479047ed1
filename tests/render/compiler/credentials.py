"""Helpers that compute and summarize credential bindings."""

from __future__ import annotations

from dataclasses import dataclass

from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.compiler.adapters import get_adapter
from kagent_render.compiler.bundles.boundary import CompiledBoundary, compile_boundary
from kagent_render.compiler.bundles.credentials import CredentialBinding, bind_credentials
from kagent_render.compiler.model.bundle import Bundle
from kagent_render.compiler.model.policy import Policy
from kagent_render.compiler.targets.registry import get_target
from kagent_render.manifests.hub import SecretKeyRef
from tests.render.compiler.boundaries import POLICY, Packages, bundle, record
from tests.sample_manifests import model

KEY = "apiKeySecret: llm, apiKeySecretKey: token"
Summary = tuple[str, str, str]


@dataclass(frozen=True)
class BindingResult:
    bindings: tuple[CredentialBinding, ...]
    diagnostics: list[Diagnostic]
    boundary: CompiledBoundary

    @property
    def bundle(self) -> Bundle:
        return self.boundary.bundle

    @property
    def texts(self) -> list[str]:
        return [format_binding(binding) for binding in self.bindings]

    @property
    def summaries(self) -> list[Summary]:
        return [summarize(diagnostic) for diagnostic in self.diagnostics]


def format_binding(binding: CredentialBinding) -> str:
    assert isinstance(binding.secret, SecretKeyRef)
    value = f"{binding.prefix}<{binding.secret.name}/{binding.secret.key}>"
    return f"{binding.hostname} {binding.header}: {value} = {', '.join(binding.variables)}"


def summarize(diagnostic: Diagnostic) -> Summary:
    """Return a diagnostic's severity, object and field."""
    return (
        diagnostic.severity.value,
        f"{diagnostic.object and diagnostic.object.kind}/{diagnostic.object and diagnostic.object.name}",
        (diagnostic.field or ""),
    )


def bind(
    *texts: str,
    llm: str = "",
    variant: str = "python",
    env: str = "",
    policy: Policy = POLICY,
    packages: Packages | None = None,
) -> BindingResult:
    """Bind the credentials of `lead`. `llm` is a ModelConfig spec that replaces the default model."""
    if llm:  # use a new name, because `bundle` always adds the default model
        texts = (model(llm, "chosen"), *(text.replace("{name: model}", "{name: chosen}") for text in texts))
    found = bundle(*texts, variant=variant, env=env, policy=policy, packages=packages)
    boundary, _ = compile_boundary(found, record(), policy, get_target(policy.target))
    bindings, diagnostics = bind_credentials(found, get_adapter(found.harness.variant), boundary.env, policy)
    return BindingResult(bindings, diagnostics, boundary)
