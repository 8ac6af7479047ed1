"""TLS for the gRPC and HTTP listeners.

The certificate, key and CA files are read again for each connection. If they are invalid, as they can be in
the middle of a rotation, the last valid versions stay in use.
"""

from __future__ import annotations

import ssl
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import grpc

from kagent_apply.background import FailureLog
from kagent_apply.errors import ConfigError
from kagent_apply.settings.model import Settings
from kagent_render.common.errors import describe_os_error

_RELOAD_FAILED = "cannot reload the TLS files; still using the previous certificate"


class CertificateError(ConfigError):
    """The TLS files are unreadable or malformed, or the key does not match the certificate."""


@dataclass(frozen=True, slots=True)
class ServerTls:
    """Paths of the server's TLS files. Setting `client_ca` makes client certificates mandatory."""

    certificate: Path
    key: Path
    client_ca: Path | None = None

    @classmethod
    def from_settings(cls, settings: Settings) -> ServerTls | None:
        """Return the certificate, key and client CA paths from the settings, or None if TLS is off."""
        if settings.tls_cert and settings.tls_key:
            return cls(settings.tls_cert, settings.tls_key, settings.tls_client_ca)
        return None

    def grpc_credentials(self) -> grpc.ServerCredentials:
        """Return TLS credentials for a gRPC server. Raise `CertificateError` if the files are invalid."""
        failures = FailureLog(_RELOAD_FAILED)

        def reload() -> grpc.ServerCertificateConfiguration | None:
            with failures:
                return self._load_for_grpc()
            return None

        return grpc.dynamic_ssl_server_credentials(
            self._load_for_grpc(), reload, require_client_authentication=self.client_ca is not None
        )

    def ssl_context(self) -> ssl.SSLContext:
        """Return a TLS context for an HTTP server. Raise `CertificateError` if the files are invalid."""
        contents, current = self._read(), self._load()
        failures = FailureLog(_RELOAD_FAILED)

        def reload(connection: Any, _name: str | None, _context: Any) -> None:
            nonlocal contents, current
            with failures:
                if (latest := self._read()) != contents:
                    contents, current = latest, self._load()
            connection.context = current

        current.sni_callback = reload  # OpenSSL calls this even if the client sends no server name.
        return current

    def _read(self) -> tuple[bytes, bytes, bytes | None]:
        try:
            client_ca = self.client_ca.read_bytes() if self.client_ca else None
            return self.certificate.read_bytes(), self.key.read_bytes(), client_ca
        except OSError as error:
            message = f"cannot read `{error.filename}`: {describe_os_error(error)}"
            raise CertificateError(message, "check its path and permissions") from None

    def _load(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        try:
            context.load_cert_chain(self.certificate, self.key, password="")
            if self.client_ca:
                context.load_verify_locations(self.client_ca)
                context.verify_mode = ssl.CERT_REQUIRED
        except OSError:
            hint = "use PEM files, and an unencrypted `--tls-key` that matches `--tls-cert`"
            raise CertificateError("cannot load the server's TLS files", hint) from None
        return context

    def _load_for_grpc(self) -> grpc.ServerCertificateConfiguration:
        certificate, key, client_ca = self._read()
        self._load()  # gRPC would only log invalid files.
        return grpc.ssl_server_certificate_configuration([(key, certificate)], root_certificates=client_ca)
