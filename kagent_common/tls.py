"""Verify a server's certificate by the same rules in every client, and on every version of Python.

`ssl` is imported on demand, because most runs of kagent-render never use the network.

Python 3.13 changed which CAs it accepts, so we create every TLS context that we can ourselves. The Kubernetes
client and botocore have no setting for one, so we give the former our own connection class, and send the
latter's requests ourselves.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import ssl


def expand_ca_path(path: str) -> str:
    """Return the user's path of a CA file or directory in a form that works in any working directory.

    A leading `~` is expanded, because no shell has done that in a configuration file or between quotes.
    An empty path stays empty.
    """
    return path and str(Path(os.path.expanduser(path)).absolute())  # noqa: PTH111 - Path's method can raise


def create_tls_context(ca_file: str | None = None) -> ssl.SSLContext:
    """Create a client context for TLS 1.2 or later.

    The context trusts only `ca_file` if one is given. Otherwise it trusts the system CAs, which
    `SSL_CERT_FILE` and `SSL_CERT_DIR` can override.

    Raises:
        OSError: `ca_file` cannot be loaded.
    """
    import ssl

    context = ssl.create_default_context(cafile=ca_file or None)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    return accept_usual_authorities(context)


def accept_usual_authorities(context: ssl.SSLContext) -> ssl.SSLContext:
    """Make a context accept the same kinds of CA as kubectl and curl do, and return it."""
    import ssl

    # Python 3.13 turned both of these flags on. The strict rules refuse the CAs of many older clusters and
    # proxies, which lack some extensions. A partial chain lets a user trust an intermediate CA by itself.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    return context


def find_certificate_error(error: object) -> ssl.SSLCertVerificationError | None:
    """Return the certificate verification failure that `error` is or wraps, if there is one."""
    import ssl

    pending = [error]
    while pending:
        cause = pending.pop()
        if isinstance(cause, ssl.SSLCertVerificationError):
            return cause
        if isinstance(cause, BaseException):
            # requests and urllib3 store the original exception in `args` or `reason`.
            pending += [cause.__cause__, *cause.args, getattr(cause, "reason", None)]
    return None
