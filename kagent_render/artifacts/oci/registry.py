"""One artifact's registry: its hosts in order, each asked with patience that ends.

What the name of an image stands for now: the digest of the manifest or index behind it.
"""

from __future__ import annotations

import hashlib
import re
import time
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Final, TypeVar

from kagent_render.artifacts.oci.client import check_status, read_body, translate_error
from kagent_render.artifacts.oci.errors import OciError, too_large_error
from kagent_render.artifacts.oci.manifest import Descriptor, Tag, parse_document
from kagent_render.artifacts.oci.reference import DigestReference, TaggedReference
from kagent_render.diagnostics.reasons import Reason
from kagent_render.net import TimeBudget, sanitize_text

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from requests import Response

    from kagent_render.artifacts.oci.client import RegistryClient
    from kagent_render.artifacts.oci.credentials import Keychain
    from kagent_render.artifacts.oci.manifest import Tag
    from kagent_render.artifacts.oci.reference import Endpoint
    from kagent_render.net import FetchContext

    Ask = Callable[[RegistryClient], Response]

T = TypeVar("T")
MAX_DOCUMENT_BYTES: Final = 4 << 20
"""The largest manifest and configuration that registries have to accept, and that is read here."""

_WELL_KNOWN_BLOBS: Final = {f"sha256:{hashlib.sha256(data).hexdigest()}": data for data in (b"", b"{}")}

_DIGEST_HEADER: Final = re.compile(r"(sha256|sha512):[0-9a-f]+")


@dataclass(frozen=True, slots=True)
class Download:
    """Checked content from `host`, and what the host says of it: a media type, and a document's digest."""

    data: bytes
    host: str
    media_type: str | None
    digest: str | None


class Registry:
    """The hosts that may have one artifact; one that cannot be reached is not asked again."""

    def __init__(self, endpoints: Sequence[Endpoint], keychain: Keychain, context: FetchContext) -> None:
        from kagent_render.artifacts.oci.client import RegistryClient

        self._timeouts = context.timeouts
        self._on_received = context.on_received
        self._keychain = keychain
        self._clients = [RegistryClient(endpoint, context.timeouts) for endpoint in endpoints]
        self._budget = TimeBudget(context.timeouts.headers + context.timeouts.body)

    def fetch_document(self, target: Descriptor | Tag) -> Download:
        """A manifest or index that is what its digest says, if it was asked for by one; raises OciFault."""
        return self._fetch(target, lambda client: client.request_manifest(target.name))

    def fetch_blob(self, descriptor: Descriptor) -> bytes:
        """A blob that is what its digest says; what everybody knows is not asked for; raises OciFault."""
        known = _WELL_KNOWN_BLOBS.get(descriptor.digest)
        if known is not None and descriptor.size == len(known):
            return known
        return self._fetch(descriptor, lambda client: client.request_blob(descriptor.digest)).data

    def _fetch(self, target: Descriptor | Tag, send: Ask) -> Download:
        """From the first host that has it; one that sends something else is told, not passed over."""
        errors: list[OciError] = []
        host_count = len(self._clients)
        for client in tuple(self._clients):
            try:
                return self._download(client, target, send, host_count)
            except OciError as error:
                if error.is_content_error:
                    raise
                errors.append(error)
                if error.unreachable and len(self._clients) > 1:
                    self._clients.remove(client)
        raise _combine_errors(errors)

    def _download(
        self, client: RegistryClient, target: Descriptor | Tag, send: Ask, host_count: int
    ) -> Download:
        """The checked content from one host; a body that breaks off is asked for once more."""
        host = client.endpoint.host
        limit = MAX_DOCUMENT_BYTES if target.size is None else target.size
        for attempts_left in (1, 0):
            response = self._send_with_retries(client, target, send, host_count)
            read = partial(read_body, response, limit, _overflow_error(target, host), self._on_received)
            try:
                data = _run_request(self._budget.sub_budget(self._timeouts.body), read, host)
            except OciError as error:
                if not (attempts_left and error.transient):
                    raise
            else:
                target.verify(data, host)
                media_type, digest = map(response.headers.get, ("Content-Type", "Docker-Content-Digest"))
                return Download(data, host, media_type, digest)
        raise AssertionError("the last attempt returns or raises")

    def _send_with_retries(
        self, client: RegistryClient, target: Descriptor | Tag, send: Ask, host_count: int
    ) -> Response:
        """The head of a success; what may pass is tried again, with pauses that grow.

        Several hosts share the time, so that dead ones are told as soon as a single one would be.
        """
        budget = self._budget.sub_budget(self._timeouts.headers / host_count)
        started, pause = time.monotonic(), self._timeouts.retry_delay
        while True:
            try:
                response = self._send_with_auth(client, send, budget)
                check_status(response, client.endpoint.host, target, login=client.has_login)
            except OciError as error:
                elapsed = time.monotonic() - started
                if not error.transient or elapsed + pause > self._timeouts.retry_window / host_count:
                    raise
            else:
                return response
            budget.sleep(pause)
            pause *= 2

    def _send_with_auth(self, client: RegistryClient, send: Ask, budget: TimeBudget) -> Response:
        """One answer; a login is looked up, outside of the network's time, when the host asks for one."""
        host = client.endpoint.host
        response = _run_request(budget, partial(send, client), host)
        if response.status_code == 401:
            response.close()
            login = self._keychain.find_login(client.endpoint)
            _run_request(budget, partial(client.authorize, response, login), host)
            response = _run_request(budget, partial(send, client), host)
        return response


def _run_request(budget: TimeBudget, work: Callable[[], T], host: str) -> T:
    try:
        return budget.run(work)
    except Exception as error:
        translated = translate_error(error, host)
        if translated is None:
            raise
        raise translated from None


def _overflow_error(target: Descriptor | Tag, host: str) -> OciError:
    if isinstance(target, Descriptor) and target.size is not None:
        return target.mismatch_error(f"more than {target.size:,} bytes", host)
    return too_large_error("its manifest is larger than 4 MiB")


def _combine_errors(errors: Sequence[OciError]) -> OciError:
    """The last host's fault, which is the registry's own, with what its mirror had to say before."""
    *before, last = errors
    mirrors = "".join(f"; before, its mirror failed: {error.message}" for error in before)
    return OciError(last.reason, last.message + mirrors, last.hint, rejected=last.rejected)


def resolve_digest(image: DigestReference | TaggedReference, registry: Registry) -> str:
    """The digest of the document that `image` names, of an index its own; raises OciFault.

    It is computed from the document's bytes, so that a wrong `Docker-Content-Digest` is told, not pinned.
    """
    wanted = Descriptor(image.digest) if isinstance(image, DigestReference) else Tag(image.tag)
    received = registry.fetch_document(wanted)
    _check_digest_header(received)
    parse_document(received.data, None, received.media_type)
    return _compute_digest(received.data)


def _check_digest_header(received: Download) -> None:
    claimed = received.digest
    if claimed is None:
        return
    known = _DIGEST_HEADER.fullmatch(claimed)
    if not known or claimed != _compute_digest(received.data, known[1]):
        raise OciError(
            Reason.ARTIFACT_DIGEST_MISMATCH,
            f"`{received.host}` calls `{sanitize_text(claimed)}` what is `{_compute_digest(received.data)}`",
            "check the registry: what it answers does not agree with itself",
        )


def _compute_digest(data: bytes, algorithm: str = "sha256") -> str:
    return f"{algorithm}:{hashlib.new(algorithm, data).hexdigest()}"
