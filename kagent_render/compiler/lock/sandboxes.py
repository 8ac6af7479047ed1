"""Build the `sandboxes` section of a lock: what each sandbox can reach, and where its Secrets go.

A Secret reaches a sandbox in one of two ways. Substrate's egress gateway may add it as a header to the
requests for one destination, and it is then listed under that destination in `reaches`. Otherwise the agent
can read it from an environment variable, and it is listed under `secrets`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

from kagent_render.compiler.bundles.boundary import CompiledBoundary
from kagent_render.compiler.bundles.credentials import CredentialBinding, credential_scope
from kagent_render.compiler.lock.fields import Fields, omit_empty, sort_keys
from kagent_render.compiler.model.origins import parse_destination
from kagent_render.manifests.hub import SecretKeyRef


def describe_sandbox(boundary: CompiledBoundary) -> Fields:
    """Describe what a sandbox can reach, and where each of its Secrets goes."""
    bundle = boundary.bundle
    variables = {found.name: found.value for found in boundary.env if isinstance(found.value, SecretKeyRef)}
    reaches = describe_egress(bundle.egress, boundary.bindings, variables)
    sent = set()
    for headers in reaches.values():
        for header in headers.values():
            sent.update(header.get("env", "").split())
    secrets = []
    for name, secret in sorted(variables.items()):
        if name not in sent:
            secrets.append(
                {"env": name, "secret": _format_secret(secret), **omit_empty(optional=secret.optional)}
            )
    # kagent-runtime's own tools follow from its release, and the image says which that is.
    builtin_tools = list(boundary.adapter.builtin_tools) if bundle.run_by_controller else []
    return omit_empty(reaches=reaches, secrets=secrets, builtinTools=builtin_tools)


def describe_egress(
    origins: Iterable[str],
    bindings: Collection[CredentialBinding],
    variables: Mapping[str, SecretKeyRef],
) -> dict[str, dict[str, Fields]]:
    """Return a sandbox's `reaches`: each `scheme://host:port`, with the headers that the gateway adds.

    `variables` has the Secret key of each environment variable that comes from one.
    """
    reaches: dict[str, dict[str, Fields]] = {}
    for destination in map(parse_destination, origins):
        headers = {}
        for binding in bindings:
            if binding.hostname == credential_scope(destination):
                headers[binding.header] = _describe_header(binding, variables)
        reaches[str(destination)] = sort_keys(headers)
    return sort_keys(reaches)


def _describe_header(binding: CredentialBinding, variables: Mapping[str, SecretKeyRef]) -> Fields:
    secret, header = binding.secret, omit_empty(prefix=binding.prefix)
    if not isinstance(secret, SecretKeyRef):
        token = {"audiences": list(secret.audiences), "expirationSeconds": secret.expiration_seconds}
        return header | {"actorJwt": token}
    # An optional variable is listed under `secrets`, where it can say so.
    names = [name for name in binding.variables if variables.get(name) == secret and not secret.optional]
    return header | {"secret": _format_secret(secret)} | omit_empty(env=" ".join(names))


def _format_secret(secret: SecretKeyRef) -> str:
    return f"{secret.name}/{secret.key}"
