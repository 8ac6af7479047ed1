"""Find the user's AWS credentials, as a step of its own before any request to S3.

botocore would wait until it signs a request, and only then assume a role or refresh a login. A role that STS
refuses would then look like a refusal by the bucket, and those requests would not use our CAs. So we run the
standard credential chain in a session of its own, and give the S3 client only the resulting keys.

The text of botocore's errors can quote a token or a program's output, so we describe them by their types.
botocore is imported on first use, so that a cache hit does not load its session.
"""

from __future__ import annotations

import threading
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

from kagent_common.threads import run_with_timeout
from kagent_render.artifacts.certificates import BundleError
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.net.limits import Timeouts
from kagent_render.common.net.retries import is_transient_status
from kagent_render.common.urls import parse_origin
from kagent_render.packages.errors import ArtifactError

if TYPE_CHECKING:
    from botocore.awsrequest import AWSPreparedRequest, AWSResponse
    from botocore.exceptions import BotoCoreError, ClientError
    from botocore.session import Session

_MAX_CODE_CHARS: Final = 40
_SETTINGS_HINT: Final = "check your AWS variables and profile, for example with `aws sts get-caller-identity`"
_ROLE_HINT: Final = (
    "check the role in `AWS_ROLE_ARN` or in your AWS profile, and that it lets your identity assume it"
)
_INSTALL_HINT: Final = (
    "install `botocore[crt]` beside kagent-gitops: add `--with 'botocore[crt]'` to `uv tool install`, or list"
    " it in the hook's `additional_dependencies`"
)


@dataclass(frozen=True, slots=True)
class AwsKeys:
    """What a request is signed with. Only temporary keys have a `token`."""

    access_key: str | None = field(repr=False)
    secret_key: str | None = field(repr=False)
    token: str | None = field(repr=False)


class _Failure(NamedTuple):
    problem: str
    hint: str


class AwsCredentials:
    """The result of the AWS credential chain, which is refreshed when it is about to expire."""

    def __init__(self) -> None:
        self._session: Session | None = None
        self._found_none = False
        self._lock = threading.Lock()

    def resolve(self, timeouts: Timeouts) -> AwsKeys | None:
        """Return keys that are valid now, or None if the user has configured no credentials.

        Raises:
            ArtifactError: The configured credentials cannot be obtained.
        """
        try:
            # The chain can run programs and use the network.
            return run_with_timeout(timeouts.headers, partial(self._find_keys, timeouts))
        except Exception as error:  # botocore raises errors of any type for a malformed configuration
            failure = _explain(error)
            message = f"cannot get AWS credentials: {failure.problem}"
            raise ArtifactError(Reason.ARTIFACT_FETCH_FAILED, message, failure.hint) from None

    def _find_keys(self, timeouts: Timeouts) -> AwsKeys | None:
        with self._lock:
            # The session remembers only a success, and each search waits for EC2's metadata service.
            if self._found_none:
                return None
            if self._session is None:
                self._session = _create_session(timeouts)
            credentials = self._session.get_credentials()
            if credentials is None:
                self._found_none = True
                return None
            current = credentials.get_frozen_credentials()
        return AwsKeys(current.access_key, current.secret_key, current.token)


def _create_session(timeouts: Timeouts) -> Session:
    """Create a session whose clients, such as those for STS and SSO, send their requests as we do for S3."""
    from botocore.session import Session

    from kagent_render.artifacts.aws_transport import AwsTransport, configure_retries, load_tls_context

    session = Session()

    def send(request: AWSPreparedRequest, **_: object) -> AWSResponse:
        context = load_tls_context(request.url, session.get_config_variable("ca_bundle"))
        return AwsTransport(request.url, timeouts, context).send(request)

    session.get_component("event_emitter").register("before-send", send)
    session.set_default_client_config(configure_retries(timeouts))
    return session


def _explain(error: Exception) -> _Failure:
    from botocore import exceptions

    match error:
        case BundleError():
            return _Failure(error.message, error.hint or _SETTINGS_HINT)
        case exceptions.ClientError():
            return _explain_refusal(error)
        case exceptions.ConnectionError() | exceptions.HTTPClientError():
            return _explain_failed_connection(error)
        case TimeoutError():
            return _Failure("the search timed out", _SETTINGS_HINT)
        # Of botocore's providers, only the one for `aws login` has an optional dependency.
        case exceptions.MissingDependencyException():
            return _Failure("a profile from `aws login` needs a package that is not installed", _INSTALL_HINT)
        case exceptions.LoginInsufficientPermissions():
            return _Failure(
                "your login may not be refreshed", "have `signin:CreateOAuth2Token` allowed for you"
            )
        case exceptions.LoginError():
            return _Failure("your login is missing or has expired", "run `aws login`")
        case exceptions.SSOError() | exceptions.TokenRetrievalError():
            return _Failure("your SSO login is missing or has expired", "run `aws sso login`")
        case _:
            return _Failure(f"the search failed (`{type(error).__name__}`)", _SETTINGS_HINT)


def _explain_refusal(error: ClientError) -> _Failure:
    """Describe the answer of STS, SSO or the sign-in service to a request for credentials."""
    status = error.response["ResponseMetadata"]["HTTPStatusCode"]
    code = str(error.response.get("Error", {}).get("Code") or "")[:_MAX_CODE_CHARS]
    problem = f"`{error.operation_name}` returned HTTP {status}"
    if code.isalpha():
        problem += f" (`{code}`)"
    if is_transient_status(status):
        return _Failure(problem, "try again later")
    is_about_role = "Role" in error.operation_name  # such as `AssumeRole`, or SSO's `GetRoleCredentials`
    return _Failure(problem, _ROLE_HINT if is_about_role else _SETTINGS_HINT)


def _explain_failed_connection(error: BotoCoreError) -> _Failure:
    from kagent_render.artifacts.aws_transport import CERTIFICATE_HINT, is_certificate_error

    # The rest of the URL can name an account and a role. The error of a proxy has no URL.
    origin = parse_origin(str(error.kwargs.get("endpoint_url", "")))
    server = f"`{origin}`" if origin else "the server"
    if is_certificate_error(error):
        return _Failure(f"the certificate of {server} is not trusted", CERTIFICATE_HINT)
    problem = f"the request to {server} failed (`{type(error).__name__}`)"
    return _Failure(
        problem, "check the network, your proxy, and the region and endpoints in your AWS settings"
    )
