"""Give a peer the certificate that kagent-apply uses, so that both pay for TLS."""

from __future__ import annotations

from pathlib import Path

import grpc


def read_credentials(tls_directory: str) -> grpc.ServerCredentials:
    """Read the `tls_directory` of a `ShippedSettings`."""
    key, certificate = Path(tls_directory, "tls.key"), Path(tls_directory, "tls.crt")
    return grpc.ssl_server_credentials([(key.read_bytes(), certificate.read_bytes())])
