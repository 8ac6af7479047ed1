"""Replace the tags and branches that kagent 0.x allows with the digests and commits that 1.0 requires.

The tag or branch stays in the manifest, so that `kagent-render upgrade` can follow it later:

    ghcr.io/acme/triage:v2  becomes  ghcr.io/acme/triage:v2@sha256:...
    ref: main               becomes  commit: 4f2a...  # main
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cached_property
from typing import TYPE_CHECKING, Any

from ruamel.yaml.comments import CommentedMap

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.formats.document import Document
from kagent_render.common.values import fingerprint
from kagent_render.compiler.model.origins import DEFAULT_S3_REGION
from kagent_render.manifests.config import RenderConfig
from kagent_render.manifests.hub import S3Source
from kagent_render.manifests.objects import get_field
from kagent_render.manifests.packages.errors import ArtifactError
from kagent_render.manifests.v0 import list_skills
from kagent_render.migrate.problems import BlockedError
from kagent_render.sources.files.rewrite import add_styles
from kagent_render.sources.git.objects import is_object_id

if TYPE_CHECKING:
    from kagent_render.artifacts.resolve import PinResolver


class Pinner:
    """Pins the images and skills of one project's Agents, and looks up each source only once.

    The methods raise BlockedError if a look-up fails, or if one is needed while `offline` is set.
    """

    def __init__(self, config: RenderConfig, *, offline: bool) -> None:
        self._config = config
        self._offline = offline
        self._versions: dict[str, str] = {}

    def pin_image(self, agent: Document, field: FieldPath) -> str:
        """Return the image reference in one of an Agent's fields, with its digest."""
        image: str = get_field(agent.value, *field)
        if "@" in image:
            return image
        return f"{image}@{self._look_up(agent, field, lambda: self._resolver.image_digest(image))}"

    def pin_skills(self, agent: Document) -> Iterator[dict[str, Any]]:
        """Yield an Agent's skills as entries for `skills` in a 1.0 template."""
        for field, name, skill in list_skills(agent):
            if "gitRefs" in field:
                yield {"name": name, "source": self._pin_git_skill(agent, field, skill)}
            elif "s3Refs" in field:
                yield {"name": name, "source": self._pin_s3_skill(agent, field, skill)}
            else:
                yield {"name": name, "source": {"oci": self.pin_image(agent, field)}}

    def _pin_git_skill(self, agent: Document, field: FieldPath, skill: Any) -> dict[str, Any]:
        url, ref = skill.get("url") or "", skill.get("ref") or "main"
        git = CommentedMap(url=url, commit=add_styles(ref))
        if not is_object_id(ref):
            git["commit"] = add_styles(
                self._look_up(agent, field, lambda: self._resolver.git_commit(url, ref))
            )
            git.yaml_add_eol_comment(ref, "commit")
        path = (skill.get("path") or "").strip("/")
        return {"git": git, "path": path} if path else {"git": git}

    def _pin_s3_skill(self, agent: Document, field: FieldPath, skill: Any) -> dict[str, Any]:
        # 0.x has a URI such as `s3://skills/triage.zip`, where 1.0 has a field for each part of the address.
        bucket, _, key = (skill.get("uri") or "").removeprefix("s3://").partition("/")
        region = skill.get("region") or self._config.s3.region or DEFAULT_S3_REGION
        endpoint = self._config.s3.endpoint or f"https://s3.{region}.amazonaws.com"
        version = self._look_up(
            agent, field, lambda: self._resolver.s3_version(S3Source(bucket, key, "", endpoint, region))
        )
        s3 = {"endpoint": endpoint, "region": region, "bucket": bucket, "key": key, "versionId": version}
        return {"bucket": {"s3": add_styles(s3)}}

    def _look_up(self, agent: Document, field: FieldPath, fetch_version: Callable[[], str]) -> str:
        """Return the current version of the source in `field`, and fetch it unless it is cached."""
        if self._offline:
            hint = "kagent 1.0 needs a fixed version; remove `--offline`, or write the digest or commit here"
            raise BlockedError(agent, field, "cannot look up the version to pin while offline", hint)
        key = fingerprint(get_field(agent.value, *field))
        if key not in self._versions:
            try:
                self._versions[key] = fetch_version()
            except ArtifactError as error:
                hint = error.hint or "make the source reachable, so that its digest or commit can be pinned"
                raise BlockedError(agent, field, error.message, hint) from None
        return self._versions[key]

    @cached_property
    def _resolver(self) -> PinResolver:
        from kagent_render.artifacts.resolve import PinResolver  # slow to import and rarely needed

        return PinResolver(self._config)
