"""Issue the kinds of certificate that every client of ours must accept, and those that it must refuse.

trustme cannot issue them, because its CAs always follow the strictest rules.
"""

from __future__ import annotations

import ssl
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from tests.servers import ScriptedServer, serving

ACCEPTED = (
    "modern CA",
    "no key identifiers",  # older EKS and GKE clusters
    "no key usage",  # `openssl req -x509`
    "non-critical constraints",  # some corporate proxies
    "intermediate without its root",
)
REFUSED = {"wrong CA": "issuer", "wrong host name": "mismatch", "expired": "expired"}
"""For each kind of certificate to refuse, a word of the reason that OpenSSL gives."""
KINDS = (*ACCEPTED, *REFUSED)


class _Issued(NamedTuple):
    certificate: x509.Certificate
    key: ec.EllipticCurvePrivateKey


class Files(NamedTuple):
    """The CA that a client trusts, and the server's certificate together with its key."""

    ca: Path
    server: Path


def write_certificates(kind: str, directory: Path) -> Files:
    """Write one of the `KINDS` of certificate, for a server at `localhost`."""
    root = _issue_authority(kind, "root", None) if kind == "intermediate without its root" else None
    authority = _issue_authority(kind, "authority", root)
    trusted = _issue_authority(kind, "another", None) if kind == "wrong CA" else authority
    host = "other.example.com" if kind == "wrong host name" else "localhost"
    extensions = [(x509.SubjectAlternativeName([x509.DNSName(host)]), False)]
    server = _issue(kind, "server", authority, extensions, days=-1 if kind == "expired" else 1)

    pem = serialization.Encoding.PEM
    key = server.key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    files = Files(directory / "ca.pem", directory / "server.pem")
    files.ca.write_bytes(trusted.certificate.public_bytes(pem))
    files.server.write_bytes(server.certificate.public_bytes(pem) + key)
    return files


@contextmanager
def serving_https(files: Files) -> Iterator[ScriptedServer]:
    """Run a server that answers 404 to every request."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files.server)
    with serving(lambda request: request.reply(status=404), context) as server:
        yield server


def sends_request(kind: str, directory: Path, client: Callable[[str, Path], object]) -> bool:
    """Call `client` with a server's URL and the CA to trust. Return whether the server got a request."""
    files = write_certificates(kind, directory)
    with serving_https(files) as server:
        client(f"https://localhost:{server.server_port}", files.ca)
    return bool(server.requests)


def _issue_authority(kind: str, name: str, parent: _Issued | None) -> _Issued:
    extensions: list[tuple[x509.ExtensionType, bool]] = [
        (x509.BasicConstraints(ca=True, path_length=None), kind != "non-critical constraints")
    ]
    if kind != "no key usage":
        usage = x509.KeyUsage(
            digital_signature=True,
            content_commitment=False,
            key_encipherment=False,
            data_encipherment=False,
            key_agreement=False,
            key_cert_sign=True,
            crl_sign=True,
            encipher_only=False,
            decipher_only=False,
        )
        extensions.append((usage, True))
    return _issue(kind, name, parent, extensions)


def _issue(
    kind: str,
    name: str,
    parent: _Issued | None,
    extensions: Sequence[tuple[x509.ExtensionType, bool]],
    days: int = 1,
) -> _Issued:
    """Issue a certificate that expires in `days`. Each extension comes with whether it is critical."""
    key, subject = ec.generate_private_key(ec.SECP256R1()), x509.Name.from_rfc4514_string(f"CN={name}")
    issuer, signer = (parent.certificate.subject, parent.key) if parent else (subject, key)
    now = datetime.now(UTC)
    builder = x509.CertificateBuilder(
        issuer,
        subject,
        key.public_key(),
        x509.random_serial_number(),
        now - timedelta(2),
        now + timedelta(days),
    )
    if kind != "no key identifiers":
        own_id = x509.SubjectKeyIdentifier.from_public_key(key.public_key())
        issuer_id = x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key())
        extensions = [*extensions, (own_id, False), (issuer_id, False)]
    for extension, is_critical in extensions:
        builder = builder.add_extension(extension, is_critical)
    return _Issued(builder.sign(signer, hashes.SHA256()), key)
