"""Compile one sandbox for a target: generate its runtime's configuration and validate the result."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.values import value_class
from kagent_render.compiler.adapters import get_adapter
from kagent_render.compiler.adapters.base import Adapter, AdapterOutput
from kagent_render.compiler.assemble import (
    RESERVED_NAMES,
    check_collisions,
    check_harness_env,
    fixed_variables,
    harness_variables,
    order_environment,
)
from kagent_render.compiler.bundle import Bundle, ResolvedSkill
from kagent_render.compiler.capabilities import CapabilityRecord
from kagent_render.compiler.credentials import CredentialBinding, bind_credentials, check_without_gateway
from kagent_render.compiler.egress import check_certificates, check_egress, check_full_names
from kagent_render.compiler.env import EnvVar
from kagent_render.compiler.placeholders import check_placeholders
from kagent_render.compiler.policy import Policy
from kagent_render.compiler.requirements import check_requirements
from kagent_render.compiler.targets import ate_v1alpha1, kagent_v1
from kagent_render.compiler.targets.ateapi_v1 import STOCK_IMAGE
from kagent_render.compiler.targets.base import base_name
from kagent_render.compiler.targets.registry import get_target
from kagent_render.manifests.hub import AgentTemplate, Variant

RUNTIME_PROGRAM = "/opt/kagent-runtime/bin/kagent-runtime"
"""The path of kagent-runtime in this project's images. It is absolute, because an actor may have no PATH."""


@value_class
class CompiledBoundary:
    """A sandbox's configuration that is ready to be written as an ActorTemplate.

    `env` is the container's environment in its final order. `bindings` lists the Secrets that the egress
    gateway adds to request headers, and is empty if the target has no gateway.
    """

    bundle: Bundle
    adapter: AdapterOutput
    env: tuple[EnvVar, ...]
    bindings: tuple[CredentialBinding, ...] = ()


def container_command(bundle: Bundle) -> tuple[str, ...]:
    """Return the Harness's command. It defaults to kagent-runtime's command, or to () for other images."""
    harness = bundle.harness
    if harness.command or STOCK_IMAGE.search(bundle.image):
        return harness.command
    # The `kagent` variant before 1.0 is configured for either runtime, so it gets the default too.
    is_ours = bundle.on_kagent_runtime or (harness.variant is Variant.KAGENT and not harness.is_v1)
    return (RUNTIME_PROGRAM,) if is_ours else ()


def compile_boundary(
    bundle: Bundle, record: CapabilityRecord, policy: Policy
) -> tuple[CompiledBoundary, list[Diagnostic]]:
    """Have the runtime's adapter compile a bundle, and check its capabilities, variables and credentials."""
    adapter, target = get_adapter(bundle.harness.variant, stock=bundle.stock), get_target(policy.target)
    output = adapter.adapt(bundle, policy)
    harness_env = harness_variables(bundle.harness)
    if bundle.stock:
        # The controller adds its own variables, and lets models with different keys share a variable.
        env, generated = order_environment(output.env, harness_env, ()), frozenset[str]()
        exclusive = [model for model in output.models if isinstance(model.variable.value, str)]
    else:
        name = base_name(bundle.root_template, bundle.harness.name, bundle.path)
        fixed = (
            *fixed_variables(name, bundle.namespace, policy, tools=bool(bundle.dedicated)),
            *target.VARIABLES,
        )
        env = (*order_environment(output.env, harness_env, fixed), *output.documents)
        generated, exclusive = RESERVED_NAMES, list(output.models)
    bindings, gateway_diagnostics = (
        _bind_and_check_egress(bundle, adapter, env, policy)
        if target.INJECTS_CREDENTIALS
        else ((), list(check_without_gateway(bundle, adapter)))
    )
    diagnostics = [
        *output.diagnostics,
        *check_placeholders(bundle, output),
        *_drop_already_reported(output.diagnostics, check_requirements(bundle.requirements, record, adapter)),
        *check_harness_env(output.env, harness_env, adapter, target.RESERVED, generated),
        *check_collisions(exclusive, frozenset(variable.name for variable in harness_env)),
        *_check_skills(bundle),
        *_check_downloaded_skills(bundle),
        *_check_output_schemas(bundle),
        *_check_approvals(bundle),
        *(_check_v1alpha1_command(bundle) if policy.target == ate_v1alpha1.TARGET else ()),
        *(_check_api_versions(bundle) if bundle.stock else ()),
        *_drop_already_reported(output.diagnostics if bundle.stock else (), gateway_diagnostics),
    ]
    return CompiledBoundary(bundle, output, env, bindings), diagnostics


def _check_api_versions(bundle: Bundle) -> Iterator[Diagnostic]:
    for resource in (
        *(member.template for member in bundle.agent.members()),
        *(provider.model for provider in bundle.providers),
        *(tool.server.server for tool in bundle.mcp_tools),
    ):
        yield from kagent_v1.check_api_version(resource)


def _check_v1alpha1_command(bundle: Bundle) -> Iterator[Diagnostic]:
    """Report a missing command, or one with too many arguments for the target `ate.dev/v1alpha1`."""
    command, harness = container_command(bundle), bundle.harness
    if not command:
        yield harness.document.diagnostic(
            Reason.INVALID_SPEC,
            ("spec", "workload", "command"),
            f"this image needs a command, because `{ate_v1alpha1.TARGET}` ignores the image's entrypoint",
            hint="set `spec.workload.command` to the absolute path of the runtime's program",
            severity=Severity.WARNING,
        )
    elif (count := len(command) + len(harness.args)) > ate_v1alpha1.MAX_COMMAND:
        yield harness.document.diagnostic(
            Reason.INVALID_SPEC,
            ("spec", "workload", "args"),
            f"the command and its arguments have {count} items, but `{ate_v1alpha1.TARGET}` allows"
            f" {ate_v1alpha1.MAX_COMMAND}",
            hint="pass fewer arguments",
        )


def _bind_and_check_egress(
    bundle: Bundle, adapter: Adapter, env: tuple[EnvVar, ...], policy: Policy
) -> tuple[tuple[CredentialBinding, ...], list[Diagnostic]]:
    bindings, diagnostics = bind_credentials(bundle, adapter, env, policy)
    errors = list(check_egress(bundle, adapter, policy))
    return bindings, [
        *errors,
        *_drop_already_reported(errors, check_full_names(bundle, adapter)),
        # kagent installs a fork of Substrate with another gateway.
        *(() if bundle.stock else check_certificates(bundle, adapter)),
        *diagnostics,
    ]


def _drop_already_reported(
    diagnostics: Sequence[Diagnostic], candidates: Iterable[Diagnostic]
) -> Iterator[Diagnostic]:
    """Yield the diagnostics in `candidates` whose field has no entry in `diagnostics` yet.

    This avoids reporting an unsupported feature twice. An error is still yielded if the field has only a
    warning so far.
    """
    reported = {(diagnostic.object, diagnostic.field) for diagnostic in diagnostics}
    rejected = {(diagnostic.object, diagnostic.field) for diagnostic in diagnostics if diagnostic.is_error}
    for found in candidates:
        if (found.object, found.field) not in (rejected if found.is_error else reported):
            yield found


def _check_skills(bundle: Bundle) -> Iterator[Diagnostic]:
    """Report different skills with the same name, which would share one directory at runtime."""
    known: dict[str, tuple[ResolvedSkill, AgentTemplate]] = {}
    for member in bundle.agent.members():
        for skill in member.skills:
            other, owner = known.setdefault(skill.name, (skill, member.template))
            if owner is member.template or (skill.source, skill.digest) == (other.source, other.digest):
                continue
            which = "a different skill named" if skill.digest != other.digest else "the skill"
            source = " from another source" if skill.source != other.source else ""
            yield skill.provenance.diagnostic(
                Reason.DUPLICATE_SKILL_NAME,
                f"{owner.title} shares this agent's sandbox, but has {which} `{skill.name}`{source}",
                hint=f"use the same source in both AgentTemplates, or {skill.provenance.isolation_hint}",
            )


def _check_downloaded_skills(bundle: Bundle) -> Iterator[Diagnostic]:
    """Report in-tree skills on a runtime that clones its skills instead of receiving them."""
    for member in bundle.agent.members():
        for skill in bundle.fetched_skills(member):
            if skill.source.is_in_tree:
                yield skill.provenance.diagnostic(
                    Reason.SOURCE_NOT_IMMUTABLE,
                    f"this runtime clones the skill `{skill.name}` itself, so it needs a real commit",
                    hint="replace the zeros in `commit` with a branch, and run `kagent-render upgrade`",
                )


def _check_output_schemas(bundle: Bundle) -> Iterator[Diagnostic]:
    """Add a note for each sub-agent that has an output schema, because only the top agent's is applied."""
    for member in bundle.agent.members():
        if member.path and member.template.output_schema is not None:
            yield member.provenance.diagnostic(
                Reason.FIELD_IGNORED,
                f"the output schema of {member.template.title} is ignored, because it is a sub-agent here",
                hint="describe the expected answer in the sub-agent's prompt",
                severity=Severity.INFO,
            )


def _check_approvals(bundle: Bundle) -> Iterator[Diagnostic]:
    """Report tools that need approval in a Dedicated agent, which has no user to ask, only a parent agent."""
    for tool in bundle.mcp_tools if bundle.path else ():
        if tool.require_approval:
            yield tool.provenance.document.diagnostic(
                Reason.CAPABILITY_UNSUPPORTED,
                (*tool.provenance.field, "requireApproval"),
                f"the Dedicated agent `{bundle.path}` cannot ask the user for approval",
                hint=tool.provenance.sharing_hint,
            )
