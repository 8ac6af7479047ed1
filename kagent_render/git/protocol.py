"""Encode requests to `git-upload-pack` and parse its responses.

Supports protocol versions 0 and 2. See gitprotocol-pack(5) and gitprotocol-v2(5).
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from kagent_render.git.errors import TruncatedResponseError, UploadPackError, fetch_error, protocol_error
from kagent_render.git.objects import SHA1, ObjectFormat, format_by_name
from kagent_render.net import ByteStream, sanitize_text

_DELIMITER: Final = b"0001"
# Some servers reject clients that do not announce `multi_ack_detailed`.
_CLIENT_CAPABILITIES: Final = ("side-band-64k", "ofs-delta", "no-progress", "multi_ack_detailed")


class PktLineReader:
    """Reads the length-prefixed lines (pkt-lines) of a Git server's response.

    Raises UploadPackError if the server sends an `ERR` line.
    """

    def __init__(self, stream: ByteStream) -> None:
        from dulwich.protocol import Protocol

        def read(size: int) -> bytes:
            data = stream.read(size)
            if len(data) < size:
                raise TruncatedResponseError
            return data

        self._protocol = Protocol(read, len)

    def next(self) -> bytes | None:
        """Return the next line, or None for a flush or delimiter packet."""
        from dulwich.errors import GitProtocolError

        try:
            line = self._protocol.read_pkt_line()
        except GitProtocolError:
            raise protocol_error() from None
        if line is not None and line.startswith(b"ERR "):
            raise UploadPackError(_decode_server_message(line[4:]))
        return line

    def section(self) -> Iterator[bytes]:
        """Yield the response's lines up to the next flush or delimiter packet, which ends a section."""
        while (line := self.next()) is not None:
            yield line


def _decode_server_message(text: bytes) -> str:
    return sanitize_text(text.decode(errors="replace").strip())


@dataclass(frozen=True, slots=True)
class Advertisement:
    """A Git server's first response, which states its protocol version and capabilities.

    `refs` maps ref names to object IDs. It is empty in version 2, where listing refs is a separate request.
    """

    version: int
    capabilities: Mapping[str, str]
    refs: Mapping[str, str]

    @property
    def object_format(self) -> ObjectFormat:
        """The repository's hash algorithm, SHA-1 by default."""
        return format_by_name(self.capabilities.get("object-format", SHA1.name)) or SHA1

    @property
    def supports_filter(self) -> bool:
        """Whether blobs can be left out of a fetch and requested later.

        This is always false for protocol version 0, whose servers rarely let a client fetch a blob by ID.
        """
        return self.version == 2 and "filter" in self._fetch_features

    @property
    def supports_shallow(self) -> bool:
        """Whether the client can limit the depth of history."""
        return "shallow" in (self._fetch_features if self.version == 2 else self.capabilities)

    @property
    def allows_any_commit(self) -> bool:
        """Whether the client can request a commit that no advertised ref points to."""
        return self.version == 2 or not self.capabilities.keys().isdisjoint(
            {"allow-tip-sha1-in-want", "allow-reachable-sha1-in-want"}
        )

    @property
    def _fetch_features(self) -> list[str]:
        return self.capabilities.get("fetch", "").split()


def read_advertisement(packets: PktLineReader, expected: ObjectFormat | None) -> Advertisement:
    """Parse a Git server's first response, which states its protocol version and capabilities.

    Raises GitFetchError if `expected` is given and the repository uses a different hash algorithm.
    """
    first = packets.next()
    if first is not None and first.startswith(b"# service="):
        if packets.next() is not None:
            raise protocol_error()
        first = packets.next()
    if first is not None and first.rstrip(b"\n") == b"version 2":
        found = Advertisement(2, _parse_capabilities(packets.section()), {})
    else:
        found = _read_v0_advertisement(first, packets)
    advertised = found.capabilities.get("object-format", SHA1.name)
    wanted = expected or format_by_name(advertised)
    if wanted is None or advertised != wanted.name:
        raise fetch_error(
            f"the repository does not use {expected.name if expected else 'sha1 or sha256'} object IDs",
            "set `commit` to the full ID that `git rev-parse` prints in a clone of the repository",
        )
    return Advertisement(found.version, found.capabilities, _validate_refs(found.refs, wanted))


def _read_v0_advertisement(first: bytes | None, packets: PktLineReader) -> Advertisement:
    if first is None:
        return Advertisement(0, {}, {})  # older servers send no lines for an empty repository
    line, zero, capabilities = first.partition(b"\0")
    if not zero:
        raise protocol_error()
    refs = {}
    for entry in (line, *packets.section()):
        target, _, name = _decode_line(entry).partition(" ")
        if target != "shallow" and name != "capabilities^{}":
            refs[name] = target
    return Advertisement(0, _parse_capabilities(capabilities.split()), refs)


def _validate_refs(refs: Mapping[str, str], expected: ObjectFormat) -> Mapping[str, str]:
    if not all(expected.is_id(target) for target in refs.values()):
        raise protocol_error()
    return refs


def _parse_capabilities(words: Iterable[bytes]) -> dict[str, str]:
    return dict(_decode_line(word).partition("=")[::2] for word in words)


def _decode_line(line: bytes) -> str:
    return line.decode(errors="replace").rstrip("\n")


@dataclass(frozen=True, slots=True)
class FetchRequest:
    """A request for objects.

    Attributes:
        ids: IDs of the objects to fetch.
        depth: Number of commits of history to include, or None for all.
        blobless: Whether to omit blobs.
        haves: Commits that the client already has, so the server can omit their objects. If `depth` is
            set, the server is also told that the client lacks their parents.
    """

    ids: Sequence[str]
    depth: int | None = None
    blobless: bool = False
    haves: Sequence[str] = ()


def encode_fetch(request: FetchRequest, advertisement: Advertisement) -> bytes:
    """Encode a fetch request in the server's protocol version."""
    if advertisement.version == 2:
        return _encode_v2_fetch(request, advertisement)
    return _encode_v0_fetch(request, advertisement)


def _encode_v2_fetch(request: FetchRequest, advertisement: Advertisement) -> bytes:
    arguments = [
        "ofs-delta",
        "no-progress",
        *_depth_and_filter_arguments(request),
        *(f"want {name}" for name in request.ids),
        *(f"have {name}" for name in request.haves),
        "done",
    ]
    return _encode_v2_command("fetch", arguments, advertisement)


def _encode_v0_fetch(request: FetchRequest, advertisement: Advertisement) -> bytes:
    from dulwich.protocol import pkt_line, pkt_seq

    known = [word for word in _CLIENT_CAPABILITIES if word in advertisement.capabilities]
    if "shallow" in advertisement.capabilities:
        known.append("shallow")
    first, *others = request.ids
    capabilities = " ".join((*known, *_object_format_arguments(advertisement)))
    wants = [f"want {first} {capabilities}", *(f"want {name}" for name in others)]
    haves = b"".join(map(pkt_line, _encode_lines([f"have {name}" for name in request.haves])))
    return (
        pkt_seq(*_encode_lines([*wants, *_depth_and_filter_arguments(request)])) + haves + pkt_line(b"done\n")
    )


def encode_ls_refs(names: Sequence[str], advertisement: Advertisement) -> bytes:
    """Encode a version 2 `ls-refs` request for the given full ref names."""
    return _encode_v2_command("ls-refs", ["peel", *(f"ref-prefix {name}" for name in names)], advertisement)


def _encode_v2_command(name: str, arguments: Sequence[str], advertisement: Advertisement) -> bytes:
    from dulwich.protocol import pkt_line, pkt_seq

    command = _encode_lines([f"command={name}", *_object_format_arguments(advertisement)])
    return b"".join((*map(pkt_line, command), _DELIMITER, pkt_seq(*_encode_lines(arguments))))


def _depth_and_filter_arguments(request: FetchRequest) -> list[str]:
    shallow = [f"shallow {name}" for name in request.haves]
    depth = [] if request.depth is None else [*shallow, f"deepen {request.depth}"]
    return [*depth, "filter blob:none"] if request.blobless else depth


def _object_format_arguments(advertisement: Advertisement) -> list[str]:
    advertised = advertisement.capabilities.get("object-format")
    return [f"object-format={advertised}"] if advertised else []


def _encode_lines(words: Sequence[str]) -> list[bytes]:
    return [f"{word}\n".encode() for word in words]


@dataclass(frozen=True, slots=True)
class FetchResponse:
    """The pack file that a fetch returned. `shallow` is true if the requested depth cut off older commits."""

    pack: bytes | bytearray
    shallow: bool


def read_v2_response(packets: PktLineReader) -> FetchResponse:
    """Parse the response to a version 2 fetch request."""
    shallow = False
    header = packets.next()
    if header == b"shallow-info\n":
        shallow = _read_shallow_section(packets)
        header = packets.next()
    if header != b"packfile\n":
        raise protocol_error()
    return FetchResponse(_read_sideband(packets), shallow)


def read_v0_response(packets: PktLineReader, *, deepened: bool) -> FetchResponse:
    """Parse the response to a fetch request in Git protocol version 0.

    Set `deepened` if the request limited the history depth. The response then starts with an extra section
    that lists the commits at which history was cut off.
    """
    shallow = _read_shallow_section(packets) if deepened else False
    # With `multi_ack_detailed`, the server acknowledges each common commit on a separate line.
    while (line := packets.next()) is not None and line.rstrip(b"\n").endswith((b" common", b" ready")):
        pass
    if line is None or not line.startswith((b"NAK", b"ACK ")):
        raise protocol_error()
    return FetchResponse(_read_sideband(packets), shallow)


def read_refs(packets: PktLineReader, names: Collection[str]) -> dict[str, str]:
    """Parse an `ls-refs` response into object IDs by ref name.

    The target of an annotated tag is stored under `<name>^{}`. Refs that were not requested are dropped to
    limit memory use.
    """
    refs = {}
    for line in packets.section():
        target, _, rest = line.decode(errors="replace").rstrip("\n").partition(" ")
        name, *attributes = rest.split(" ")
        if not name:
            raise protocol_error()
        if name not in names:
            continue
        refs[name] = target
        peeled = next((word[7:] for word in attributes if word.startswith("peeled:")), None)
        if peeled is not None:
            refs[f"{name}^{{}}"] = peeled
    return refs


def _read_shallow_section(packets: PktLineReader) -> bool:
    shallow = False
    for line in packets.section():
        shallow = shallow or line.startswith(b"shallow ")
    return shallow


def _read_sideband(packets: PktLineReader) -> bytearray:
    """Collect pack data from side-band channel 1. Channel 2 carries progress, and channel 3 a fatal error."""
    pack = bytearray()
    for line in packets.section():
        band = line[:1]
        if band == b"\1":
            pack += line[1:]
        elif band == b"\3":
            raise UploadPackError(_decode_server_message(line[1:]))
        elif band != b"\2":
            raise protocol_error()
    return pack
