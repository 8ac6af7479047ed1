"""Build the additional parts that an Agent needs in kagent 1.0: a Harness, MCP servers and pinned skills."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator
from functools import cache
from typing import TYPE_CHECKING, Any

from ruamel.yaml.comments import CommentedMap

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath
from kagent_render.common.errors import RenderError
from kagent_render.common.formats.document import Document
from kagent_render.compiler.model.origins import DEFAULT_S3_REGION, SERVICE_SUFFIX
from kagent_render.manifests.config import DEFAULT_BUCKET, RenderConfig
from kagent_render.manifests.hub import S3Source
from kagent_render.manifests.objects import get_field, get_list, walk_fields
from kagent_render.manifests.packages.errors import ArtifactError
from kagent_render.manifests.v0 import (
    DECLARATIVE,
    deployment_field,
    list_skills,
)
from kagent_render.migrate.fields import Converter
from kagent_render.migrate.losses import blocked, is_portable_variable
from kagent_render.sources.files.rewrite import add_styles

if TYPE_CHECKING:
    from kagent_render.artifacts.resolve import PinResolver


class BlockedError(RenderError):
    """An Agent cannot be converted. `diagnostics` has the reasons."""

    def __init__(self, *diagnostics: Diagnostic) -> None:
        super().__init__(diagnostics[0].message, diagnostics[0].hint)
        self.diagnostics = diagnostics


class Pinner:
    """Replaces the tags and branches that kagent 0.x allows with the digests and commits that 1.0 requires.

    The tag or branch stays in the manifest, so that `kagent-render upgrade` can follow it. The methods
    raise BlockedError if a look-up fails.
    """

    def __init__(self, config: RenderConfig, *, offline: bool) -> None:
        self._config = config
        self._offline = offline
        self._resolver = cache(self._create_resolver)
        self._versions: dict[str, str] = {}

    def image(self, agent: Document, field: FieldPath) -> str:
        """Return the image reference in one of an Agent's fields, with its digest."""
        image: str = get_field(agent.value, *field)
        if "@" in image:
            return image
        return f"{image}@{self._look_up(agent, field, lambda resolver: resolver.image_digest(image))}"

    def skills(self, agent: Document) -> Iterator[dict[str, Any]]:
        """Yield an Agent's skills as entries for a 1.0 template."""
        converters = {"refs": self._oci_skill, "gitRefs": self._git_skill, "s3Refs": self._s3_skill}
        for field, name, skill in list_skills(agent):
            yield {"name": name, "source": converters[str(field[2])](agent, field, skill)}

    def _oci_skill(self, agent: Document, field: FieldPath, _skill: Any) -> dict[str, Any]:
        return {"oci": self.image(agent, field)}

    def _git_skill(self, agent: Document, field: FieldPath, skill: Any) -> dict[str, Any]:
        url, ref, path = (
            skill.get("url") or "",
            skill.get("ref") or "main",
            (skill.get("path") or "").strip("/"),
        )
        git = CommentedMap(url=url, commit=add_styles(ref))
        if not re.fullmatch(r"[0-9a-f]{40}|[0-9a-f]{64}", ref):
            git["commit"] = add_styles(
                self._look_up(agent, field, lambda resolver: resolver.git_commit(url, ref))
            )
            git.yaml_add_eol_comment(ref, "commit")
        return {"git": git, **({"path": path} if path else {})}

    def _s3_skill(self, agent: Document, field: FieldPath, skill: Any) -> dict[str, Any]:
        bucket, _, key = (skill.get("uri") or "").removeprefix("s3://").partition("/")
        region = skill.get("region") or self._config.s3.region or DEFAULT_S3_REGION
        endpoint = self._config.s3.endpoint or f"https://s3.{region}.amazonaws.com"
        version = self._look_up(
            agent, field, lambda resolver: resolver.s3_version(S3Source(bucket, key, "", endpoint, region))
        )
        s3 = {"endpoint": endpoint, "region": region, "bucket": bucket, "key": key, "versionId": version}
        return {"bucket": {"s3": add_styles(s3)}}

    def _look_up(self, agent: Document, field: FieldPath, ask: Callable[[PinResolver], str]) -> str:
        key = repr(get_field(agent.value, *field))
        if self._offline:
            hint = "kagent 1.0 needs a fixed version; remove `--offline`, or write the digest or commit here"
            raise BlockedError(blocked(agent, field, "cannot look up the version to pin while offline", hint))
        try:
            if key not in self._versions:
                self._versions[key] = ask(self._resolver())
        except ArtifactError as error:
            hint = error.hint or "make the source reachable, so that its digest or commit can be pinned"
            raise BlockedError(blocked(agent, field, error.message, hint)) from None
        return self._versions[key]

    def _create_resolver(self) -> PinResolver:
        from kagent_render.artifacts.resolve import PinResolver  # slow to import and rarely needed

        return PinResolver(self._config)


def harness_spec(
    agent: Document, config: RenderConfig, pinner: Pinner, model_name: Callable[[str], str]
) -> dict[str, Any]:
    """Return the spec of the Harness for an Agent. `model_name` gives the 1.0 name of a ModelConfig."""
    field = deployment_field(agent)
    pod = get_field(agent.value, *field)
    spec: dict[str, Any]
    if field[1] == "byo":
        workload = {"image": pinner.image(agent, (*field, "image")), "command": [pod["cmd"]]}
        spec = {"byo": {}, "workload": workload | ({"args": pod["args"]} if pod.get("args") else {})}
    else:
        options = {}
        if (memory := get_field(agent.value, *DECLARATIVE, "memory")) is not None:
            options["memory"] = memory
        if (compaction := get_field(agent.value, *DECLARATIVE, "context", "compaction")) is not None:
            options["compaction"] = {"compactionInterval": 5, "overlapSize": 2, **compaction}  # 0.x defaults
        spec = {"kagent": _convert_model_references(options, model_name)}
    if variables := list(filter(is_portable_variable, get_list(pod, "env"))):
        spec["env"] = [
            {"name": variable.get("name"), "value": variable.get("value") or ""} for variable in variables
        ]
    spec["substrate"] = {
        "workerPoolRef": {"name": config.substrate.worker_pool},
        "snapshotPolicy": {"location": config.substrate.snapshot_location or DEFAULT_BUCKET},
    }
    return spec


def _convert_model_references(options: dict[str, Any], model_name: Callable[[str], str]) -> dict[str, Any]:
    converted: dict[str, Any] = {}
    for key, value in options.items():
        if key == "modelConfig" and value:
            converted["modelConfigRef"] = {"name": model_name(value)}
        elif value not in (None, ""):
            converted[key] = (
                _convert_model_references(value, model_name) if isinstance(value, dict) else value
            )
    return converted


def dependency_converter(document: Document, namespaces: Collection[str | None]) -> Converter:
    """Return the converter for a ModelConfig or RemoteMCPServer.

    Short Service names do not resolve on Substrate, so the converter expands them in URLs. A host such as
    `tools.shop` counts as a Service only if the URL does not use HTTPS and `shop` is in `namespaces`.
    """
    urls = {}
    for field, url in walk_fields(document.value.get("spec")):
        match = re.fullmatch(r"(https?://)?([a-z][\w-]*)(?:\.([\w-]+)(\.svc)?)?(:\d+.*|/.*)?", url)
        if match and field[-1:] in (("url",), ("baseUrl",), ("host",)):
            scheme, service, namespace, svc, rest = match.groups("")
            namespace = namespace or document.ref.namespace or ""
            if service != "localhost" and (svc or (scheme != "https://" and namespace in namespaces)):
                urls[url] = f"{scheme}{service}.{namespace}{SERVICE_SUFFIX}{rest}"
    return Converter(document.ref.kind, urls)
