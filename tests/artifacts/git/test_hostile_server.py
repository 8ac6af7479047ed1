"""Test that malicious, broken and slow Git servers cause a clear error within the limits."""

from __future__ import annotations

import gzip
import random
import threading
import time
from collections.abc import Iterator

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_render.diagnostics.reasons import Reason
from kagent_render.net import MIB, SizeLimits, Timeouts
from tests.artifacts.git.fetching import FAST_RETRY, QUICK, SHORT_RETRY, contents, fetch, fetch_error
from tests.artifacts.git.packs import (
    BLOB,
    COMMIT,
    ID_DELTA,
    TREE,
    Objects,
    banded,
    capabilities,
    delta,
    entry,
    pack_of,
    packfile,
    pkt,
    speaking,
)
from tests.artifacts.messages import describe
from tests.servers import Answer, Request, ScriptedServer, drip, serving, stall

VALID = Objects()
COMMIT_ID = VALID.add_files({"a": b"honest", "d/b": b"2"})
FAILED, MISMATCH = Reason.ARTIFACT_FETCH_FAILED, Reason.ARTIFACT_DIGEST_MISMATCH
ADVERTISED = "application/x-git-upload-pack-advertisement"
RESULT = "application/x-git-upload-pack-result"
HEAD = b"HTTP/1.1 200 OK\r\nContent-Type: %b\r\nTransfer-Encoding: chunked\r\n\r\n"


@pytest.fixture(scope="module")
def server() -> Iterator[ScriptedServer]:
    """Start a server whose handler each test replaces."""
    with serving(speaking(b"")) as running:
        yield running


def pack_without(kind: int) -> bytes:
    """Build a pack without any object of type `kind`."""
    left = [found for found in VALID.held.values() if found[0] != kind]
    return pack_of(*(entry(*found) for found in left))


def pack_replacing(kind: int, data: bytes) -> bytes:
    """Build a pack in which `data` replaces the objects of type `kind`."""
    left = [found for found in VALID.held.values() if found[0] != kind]
    return pack_of(*(entry(*found) for found in (*left, (kind, data))))


LOOP = pack_of(*VALID.entries, entry(ID_DELTA, delta(b"x", b"1"), base=bytes(20)))

RESPONSES = {
    "another-blob": (packfile(pack_replacing(BLOB, b"tampered")), MISMATCH),
    "another-tree": (packfile(pack_replacing(TREE, b"")), MISMATCH),
    "another-commit": (packfile(pack_replacing(COMMIT, b"tree x")), MISMATCH),
    "no-blob": (packfile(pack_without(BLOB)), FAILED),
    "no-tree": (packfile(pack_without(TREE)), FAILED),
    "no-commit": (packfile(pack_without(COMMIT)), FAILED),
    "empty-pack": (packfile(pack_of()), FAILED),
    "bad-trailer": (packfile(VALID.pack[:-20] + bytes(20)), MISMATCH),
    "cut-off-pack": (packfile(VALID.pack[:-30]), MISMATCH),
    "delta-loop": (packfile(LOOP), FAILED),
    "no-pack": (pkt(b"packfile\n") + b"0000", FAILED),
    "cut-off-answer": (packfile(VALID.pack)[:-4], FAILED),
    "cut-off-line": (packfile(VALID.pack)[:-40], FAILED),
    "nothing": (b"", FAILED),
    "web-page": (b"<html><body>Not here</body></html>", FAILED),
    "bad-length": (pkt(b"packfile\n") + b"00zz", FAILED),
    "negative-length": (pkt(b"packfile\n") + b"-001", FAILED),
    "reserved-length": (pkt(b"packfile\n") + b"0003", FAILED),
    "length-beyond": (pkt(b"packfile\n") + b"fff0\1PACK", FAILED),
    "empty-line": (pkt(b"packfile\n", b""), FAILED),
    "unknown-band": (pkt(b"packfile\n", b"\7x"), FAILED),
    "unknown-section": (pkt(b"packfile-uris\n"), FAILED),
    "error-line": (pkt(b"ERR broken `\x1b[31m"), FAILED),
    "error-band": (pkt(b"packfile\n", b"\3out of memory\n"), FAILED),
    "error-long": (pkt(b"ERR " + b"x" * 60_000), FAILED),
    "absent": (pkt(b"ERR not our ref " + b"1" * 40), Reason.ARTIFACT_NOT_FOUND),
}  # fmt: skip


@pytest.mark.parametrize(("answer", "reason"), RESPONSES.values(), ids=RESPONSES)
def test_rejects_bad_fetch_response(
    answer: bytes, reason: Reason, server: ScriptedServer, snapshot: SnapshotAssertion
) -> None:
    server.answer = speaking(answer)
    error = fetch_error(server.url, COMMIT_ID, timeouts=SHORT_RETRY)
    assert error.reason is reason
    assert describe(error) == snapshot
    assert len(error.message) < 500


def test_ignores_unrequested_objects(server: ScriptedServer) -> None:
    more = [entry(BLOB, b"more"), entry(COMMIT, b"tree x"), entry(BLOB, b"honest")]
    server.answer = speaking(packfile(pack_of(*VALID.entries, *more)))
    assert {path: data for path, (data, _) in contents(fetch(server.url, COMMIT_ID)).items()} == {
        "a": b"honest",
        "d/b": b"2",
    }


def test_accepts_progress_and_small_packets(server: ScriptedServer) -> None:
    progress = pkt(*[b"\2Counting objects\r"] * 50)
    pieces = progress + banded(VALID.pack, size=3) + progress
    server.answer = speaking(pkt(b"packfile\n") + pieces + b"0000")
    assert fetch(server.url, COMMIT_ID).files


def test_accepts_server_that_ignores_filter(server: ScriptedServer) -> None:
    server.answer = speaking(packfile(VALID.pack), capabilities(b"filter"))
    assert list(fetch(server.url, COMMIT_ID, "d").files) == ["d/b"]


def test_falls_back_to_full_fetch_if_blob_request_fails(server: ScriptedServer) -> None:
    def answer(request: bytes) -> bytes:
        if b"blob:none" in request:
            return packfile(pack_without(BLOB))
        return packfile(VALID.pack) if COMMIT_ID.encode() in request else pkt(b"ERR want not valid")

    server.answer = speaking(answer, capabilities(b"filter"))
    assert list(fetch(server.url, COMMIT_ID, "d").files) == ["d/b"]


def test_size_limit_spans_all_responses(server: ScriptedServer, snapshot: SnapshotAssertion) -> None:
    trees = [entry(*found) for found in VALID.held.values() if found[0] != BLOB]
    pack = pack_of(*trees, entry(BLOB, random.Random(1).randbytes(MIB)))
    server.answer = speaking(packfile(pack), capabilities(b"filter"))
    error = fetch_error(server.url, COMMIT_ID, "d", limits=SizeLimits(archive=len(pack) * 3 // 2))
    assert describe(error) == snapshot


def test_reports_omitted_blobs(server: ScriptedServer, snapshot: SnapshotAssertion) -> None:
    server.answer = speaking(packfile(pack_without(BLOB)), capabilities(b"filter"))
    error = fetch_error(server.url, COMMIT_ID, "d")
    assert describe(error) == snapshot


ADVERTISEMENTS = {
    "nothing": b"",
    "flush": b"0000",
    "web-page": b"<html>",
    "another-service": pkt(b"# service=git-upload-pack\n", b"x"),
    "no-capabilities": pkt(b"1" * 40 + b" refs/heads/main\n") + b"0000",
    "bad-id": pkt(b"xyz refs/heads/main\0side-band-64k\n") + b"0000",
    "error": pkt(b"ERR access denied"),
    "another-format": capabilities(algorithm="sha256"),
    "unknown-format": capabilities(algorithm="md5"),
    "cut-off": capabilities()[:-10],
}


@pytest.mark.parametrize("advertisement", ADVERTISEMENTS.values(), ids=ADVERTISEMENTS)
def test_rejects_bad_advertisement(
    advertisement: bytes, server: ScriptedServer, snapshot: SnapshotAssertion
) -> None:
    server.answer = speaking(packfile(VALID.pack), advertisement)
    assert describe(fetch_error(server.url, COMMIT_ID, timeouts=SHORT_RETRY)) == snapshot


V0_ADVERTISEMENT = pkt(f"{COMMIT_ID} HEAD".encode() + b"\0side-band-64k shallow\n") + b"0000"
V0_HEAD = b"0000" + pkt(b"NAK\n")
V0_RESPONSES = {
    "nothing": b"",
    "no-shallow-lines": pkt(b"NAK\n") + packfile(VALID.pack),
    "no-end-of-negotiation": b"0000" + banded(VALID.pack) + b"0000",
    "error": pkt(b"ERR out of memory"),
    "another-commit": V0_HEAD + banded(pack_replacing(COMMIT, b"tree x")) + b"0000",
    "no-bands": V0_HEAD + VALID.pack,
}  # fmt: skip


def test_accepts_v0_response(server: ScriptedServer) -> None:
    answer = pkt(f"shallow {COMMIT_ID}".encode()) + b"0000" + pkt(b"NAK\n") + banded(VALID.pack) + b"0000"
    server.answer = speaking(answer, V0_ADVERTISEMENT)
    assert fetch(server.url, COMMIT_ID).files


@pytest.mark.parametrize("answer", V0_RESPONSES.values(), ids=V0_RESPONSES)
def test_rejects_bad_v0_response(answer: bytes, server: ScriptedServer, snapshot: SnapshotAssertion) -> None:
    server.answer = speaking(answer, V0_ADVERTISEMENT)
    assert describe(fetch_error(server.url, COMMIT_ID, timeouts=SHORT_RETRY)) == snapshot


def status(code: int, location: str = "") -> Answer:
    return lambda request: request.reply(b"secret page", code, Location=location)


@pytest.mark.parametrize("code", [400, 401, 403, 404, 407, 410, 429, 500, 503])
def test_reports_http_status(code: int, server: ScriptedServer, snapshot: SnapshotAssertion) -> None:
    server.answer = status(code)
    error = fetch_error(server.url, COMMIT_ID, timeouts=SHORT_RETRY)
    assert error.reason is (Reason.ARTIFACT_NOT_FOUND if code in {404, 410} else FAILED)
    assert describe(error) == snapshot


@pytest.mark.parametrize("code", [429, 500, 503])
def test_retries_transient_status(code: int, server: ScriptedServer) -> None:
    left = [status(code), status(code)]
    honest = speaking(packfile(VALID.pack))
    server.answer = lambda request: (left.pop() if left else honest)(request)
    assert fetch(server.url, COMMIT_ID, timeouts=FAST_RETRY).files


def test_retries_dropped_connection(server: ScriptedServer) -> None:
    honest = speaking(packfile(VALID.pack))
    left = ["GET", "POST"]

    def answer(request: Request) -> None:
        if request.command in left:
            left.remove(request.command)
            request.close_connection = True
        else:
            honest(request)

    server.answer = answer
    assert fetch(server.url, COMMIT_ID, timeouts=FAST_RETRY).files
    assert not left


def test_retries_truncated_response_once(server: ScriptedServer) -> None:
    answers = [packfile(VALID.pack)[:100], packfile(VALID.pack)]
    server.answer = speaking(lambda _: answers.pop(0))
    assert fetch(server.url, COMMIT_ID).files
    answers = [packfile(VALID.pack)[:100]] * 2 + [packfile(VALID.pack)]
    assert "truncated" in fetch_error(server.url, COMMIT_ID).message


@pytest.mark.parametrize("kind", ["text/plain", "text/html", RESULT])
def test_rejects_wrong_content_type(kind: str, server: ScriptedServer, snapshot: SnapshotAssertion) -> None:
    server.answer = lambda request: request.reply(capabilities(), Content_Type=kind)
    assert describe(fetch_error(server.url, COMMIT_ID)) == snapshot


def test_accepts_content_type_parameters(server: ScriptedServer) -> None:
    def answer(request: Request) -> None:
        kind, body = (
            (ADVERTISED, capabilities()) if request.command == "GET" else (RESULT, packfile(VALID.pack))
        )
        request.reply(body, Content_Type=f"{kind.title()}; charset=utf-8")

    server.answer = answer
    assert fetch(server.url, COMMIT_ID).files


def encoded(body: bytes, encoding: str) -> Answer:
    def answer(request: Request) -> None:
        if request.command == "GET":
            request.reply(capabilities(), Content_Type=ADVERTISED)
        else:
            request.reply(body, Content_Type=RESULT, Content_Encoding=encoding)

    return answer


@pytest.mark.parametrize("rest", [b"", b"more" * 50_000], ids=["exact", "with-more-behind"])
def test_accepts_gzip_response(rest: bytes, server: ScriptedServer) -> None:
    server.answer = encoded(gzip.compress(packfile(VALID.pack)) + rest, "gzip")
    assert fetch(server.url, COMMIT_ID).files


@pytest.mark.parametrize(
    ("body", "encoding", "reason"),
    [
        (gzip.compress(packfile(bytes(40 * MIB))), "gzip", Reason.ARTIFACT_TOO_LARGE),
        (b"\x1f\x8bnot gzip", "gzip", FAILED),
        (gzip.compress(packfile(VALID.pack))[:60], "gzip", FAILED),
        (packfile(VALID.pack), "br", FAILED),
        (packfile(VALID.pack), "gzip, gzip", FAILED),
    ],
    ids=["bomb", "no-gzip", "cut-off", "unknown", "twice"],
)
def test_rejects_bad_content_encoding(
    body: bytes, encoding: str, reason: Reason, server: ScriptedServer
) -> None:
    server.answer = encoded(body, encoding)
    error = fetch_error(server.url, COMMIT_ID, limits=SizeLimits(archive=MIB))
    assert error.reason is reason


@pytest.mark.parametrize("kind", [b"\1", b"\2"], ids=["data", "progress"])
def test_limits_endless_response(kind: bytes, server: ScriptedServer) -> None:
    def answer(request: Request) -> None:
        if request.command == "GET":
            request.reply(capabilities(), Content_Type=ADVERTISED)
            return
        piece = pkt(kind + bytes(30_000))
        request.wfile.write(HEAD % RESULT.encode())
        lines = pkt(b"packfile\n")
        try:
            while True:
                request.wfile.write(b"%x\r\n%b\r\n" % (len(lines), lines))
                lines = piece
        except OSError:
            request.close_connection = True

    server.answer = answer
    error = fetch_error(server.url, COMMIT_ID, limits=SizeLimits(archive=MIB))
    assert error.reason is Reason.ARTIFACT_TOO_LARGE


def test_limits_advertisement_size(server: ScriptedServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kagent_render.git.transport._MAX_ADVERTISEMENT_BYTES", 10_000)
    refs = pkt(*(b"%b refs/heads/%d\n" % (b"1" * 40, number) for number in range(1_000)))
    server.answer = speaking(b"", pkt(b"1" * 40 + b" HEAD\0shallow\n") + refs + b"0000")
    assert fetch_error(server.url, COMMIT_ID).reason is Reason.ARTIFACT_TOO_LARGE


@pytest.mark.parametrize("length", [1, 10_000])
def test_rejects_wrong_content_length(length: int, server: ScriptedServer) -> None:
    def answer(request: Request) -> None:
        if request.command == "GET":
            request.reply(capabilities(), Content_Type=ADVERTISED)
        else:
            request.reply(packfile(VALID.pack), length=length, Content_Type=RESULT)

    server.answer = answer
    assert "truncated" in fetch_error(server.url, COMMIT_ID, timeouts=SHORT_RETRY).message


def after_advertisement(answer: Answer) -> Answer:
    """Serve a valid advertisement, then handle the fetch with `answer`."""

    def both(request: Request) -> None:
        if request.command == "GET":
            request.reply(capabilities(), Content_Type=ADVERTISED)
        else:
            answer(request)

    return both


PACKFILE = HEAD % RESULT.encode() + b"d\r\n" + pkt(b"packfile\n") + b"\r\n"
DRIPPED_HEAD = drip(b"HTTP/1.1 200 OK\r\nX-Slow: ", b"x", 0.05, 600)


def raw(data: bytes) -> Answer:
    """Send raw bytes and close the connection."""

    def answer(request: Request) -> None:
        request.wfile.write(data)
        request.close_connection = True

    return answer


GARBAGE = {
    "another-protocol": b"SSH-2.0-OpenSSH_9.2\r\n",
    "no-header": b"HTTP/1.1 200 OK\r\nno colon here\r\n\r\n",
    "endless-line": b"HTTP/1.1 200 OK\r\nX: " + b"x" * 100_000,
    "many-headers": b"HTTP/1.1 200 OK\r\n" + b"X: y\r\n" * 1_000 + b"\r\n",
    "two-lengths": HEAD.replace(b"Transfer-Encoding: chunked", b"Content-Length: 1, 2") % ADVERTISED.encode(),
    "no-length": HEAD.replace(b"Transfer-Encoding: chunked", b"Content-Length: x") % ADVERTISED.encode(),
    "bad-chunk": HEAD % ADVERTISED.encode() + b"zz\r\n",
    "cut-off-chunk": HEAD % ADVERTISED.encode() + b"ff\r\n001e",
}


@pytest.mark.parametrize("data", GARBAGE.values(), ids=GARBAGE)
def test_rejects_invalid_http(data: bytes, server: ScriptedServer, capfd: pytest.CaptureFixture[str]) -> None:
    for answer in (raw(data), after_advertisement(raw(data))):
        server.answer = answer
        assert fetch_error(server.url, COMMIT_ID, timeouts=SHORT_RETRY).reason is FAILED
    assert capfd.readouterr().err == ""


SLOW: dict[str, Answer] = {
    "stalls": stall(30),
    "drips-a-head": DRIPPED_HEAD,
    "drips-an-advertisement": drip(HEAD % ADVERTISED.encode(), b"1\r\nf\r\n", 0.05, 600),
    "drips-a-chunk-size": drip(HEAD % ADVERTISED.encode(), b"0", 0.05, 600),
    "stalls-later": after_advertisement(stall(30)),
    "drips-later": after_advertisement(DRIPPED_HEAD),
    "drips-a-pack": after_advertisement(drip(PACKFILE, b"6\r\n0006\2x\r\n", 0.05, 600)),
}


@pytest.mark.parametrize("answer", SLOW.values(), ids=SLOW)
def test_slow_server_times_out(answer: Answer, server: ScriptedServer) -> None:
    server.answer = answer
    started = time.monotonic()
    error = fetch_error(server.url, COMMIT_ID, timeouts=QUICK)
    assert time.monotonic() - started < 20  # the server holds the connection for 30 seconds
    assert error.reason is FAILED
    assert "timed out" in error.message or "truncated" in error.message


def test_reports_refused_connection() -> None:
    error = fetch_error("http://127.0.0.1:9", COMMIT_ID, timeouts=SHORT_RETRY)
    assert "the connection failed" in error.message


def test_reports_unknown_host() -> None:
    assert (
        "the connection failed"
        in fetch_error("http://nowhere.invalid/x", COMMIT_ID, timeouts=SHORT_RETRY).message
    )


@pytest.mark.parametrize(
    "url",
    [
        "http://[::1/r",
        "http://127.0.0.1:port/r",
        "http://127.0.0.1:0/r",
        "http:///r",
        "http://a..b/r",
        f"http://{'a' * 70}.invalid/r",
        "http://a b/",
        "ftp://a/r",
    ],
)
def test_rejects_invalid_url(url: str) -> None:
    assert fetch_error(url, COMMIT_ID, timeouts=SHORT_RETRY).reason is FAILED


def redirecting(location: str, code: int = 301) -> Answer:
    def answer(request: Request) -> None:
        if "/moved/" in request.path:
            speaking(packfile(VALID.pack))(request)
        else:
            request.reply(b"", code, Location=location)

    return answer


@pytest.mark.parametrize("code", [301, 302, 303, 307, 308])
@pytest.mark.parametrize("location", ["{}", ""], ids=["absolute", "relative"])
def test_redirect_applies_to_later_requests(code: int, location: str, server: ScriptedServer) -> None:
    place = location.format(server.url) + "/moved/r.git/info/refs?service=git-upload-pack"
    server.answer = redirecting(place, code)
    assert fetch(f"{server.url}/r", COMMIT_ID).files


TAIL = "/info/refs?service=git-upload-pack"
REDIRECTS = {
    "loop": TAIL,
    "nowhere": "",
    "page": "/login",
    "other-service": "/r/info/refs?service=git-receive-pack",
    "file": "file:///etc/info/refs?service=git-upload-pack",
    "ftp": "ftp://127.0.0.1/r" + TAIL,
    "user": "http://user:secret@127.0.0.1/r" + TAIL,
    "bad-port": "http://127.0.0.1:port/r" + TAIL,
    "bad-host": "http://[::1/r" + TAIL,
}


@pytest.mark.parametrize("location", REDIRECTS.values(), ids=REDIRECTS)
def test_rejects_bad_redirect(location: str, server: ScriptedServer, snapshot: SnapshotAssertion) -> None:
    server.answer = redirecting(location)
    assert describe(fetch_error(f"{server.url}/r", COMMIT_ID, timeouts=SHORT_RETRY)) == snapshot


def test_does_not_follow_post_redirect(server: ScriptedServer) -> None:
    server.answer = after_advertisement(status(307, f"{server.url}/moved/git-upload-pack"))
    assert "HTTP 307" in fetch_error(server.url, COMMIT_ID).message


def test_timeouts_do_not_leak_threads(server: ScriptedServer) -> None:
    server.answer = SLOW["drips-a-pack"]
    before = set(threading.enumerate())
    assert "timed out" in fetch_error(server.url, COMMIT_ID, timeouts=Timeouts(body=0.4)).message
    deadline = time.monotonic() + 20
    while leaked := set(threading.enumerate()) - before:
        assert time.monotonic() < deadline, leaked
        time.sleep(0.02)
