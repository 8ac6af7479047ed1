"""Recognize well-known token formats, and redact text that does not come from the repository.

Logs, tool pins and a remote plugin's `mcp.json` may hold credentials that are nowhere in Git, so these
functions remove anything doubtful. `evidence.py` decides what `render` says about a value in a manifest.
"""

from __future__ import annotations

import functools
import math
import re
from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import replace
from typing import Any, Final
from urllib.parse import parse_qsl

from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document

NOT_SHOWN: Final = "(not shown)"

# kagent 0.x manifests are not validated, so a URL may lack its scheme or contain a Flux variable.
_URL: Final = re.compile(
    r"""
    (?P<scheme> \w+:// )?
    (?: [^/?\#]* @ )?                                                       # user and password
    (?P<host> (?: [\w.${}-]+ | \[ [\w:.%]+ \] ) (?: :\d+ | :\$\{\w+\} )? )
    (?P<path> (?: /@? [^/?\#;&@]* )* )                                      # any other `@` may end a password
    (?: [?\#;&] .* )?                                                       # query, fragment or parameters
    """,
    re.VERBOSE,
)

_KNOWN_FORMATS: Final = re.compile(
    r"""
      (?<![A-Za-z0-9])(?:
        sk-[A-Za-z0-9_-]{20,}                               # OpenAI, Anthropic
      | (?:AKIA|ASIA)[0-9A-Z]{16}                           # AWS access key id
      | ABSK[A-Za-z0-9+/=]{40,}                             # Bedrock API key
      | gh[oprsu]_[A-Za-z0-9]{36,} | github_pat_[A-Za-z0-9_]{22,}
      | glpat-[A-Za-z0-9_-]{20,}
      | xox[abeoprs]-[A-Za-z0-9-]{10,} | xapp-[A-Za-z0-9-]{10,}
      | hooks\.slack\.com/services/T\w+/B\w+/\w{20,}
      | AIza[0-9A-Za-z_-]{35} | ya29\.[0-9A-Za-z_-]{20,}    # Google
      | [sr]k_live_[A-Za-z0-9]{20,}                         # Stripe
      | hf_[A-Za-z0-9]{30,} | npm_[A-Za-z0-9]{36} | gsk_[A-Za-z0-9]{40,}
      | eyJ[A-Za-z0-9_-]{10,1000}\.eyJ[A-Za-z0-9_-]{10,1000}\.[A-Za-z0-9_-]{10}
      )
    | -----BEGIN\ (?:[A-Z]+\ )*PRIVATE\ KEY
    | (?<![A-Za-z0-9+.-])[A-Za-z][A-Za-z0-9+.-]{0,20}://[^\s/?\#:@]{0,200}:[^\s/?\#@$]{1,200}@  # URL password
    """,
    re.VERBOSE,
)
_FULL_TOKEN: Final = re.compile(rf"(?:{_KNOWN_FORMATS.pattern})[A-Za-z0-9_=-]*", re.VERBOSE)
"""Matches a known format up to the end of the token, so that redaction leaves no tail behind."""
_PRIVATE_KEY_BLOCK: Final = re.compile(
    "-----BEGIN (?:[A-Z]+ )*PRIVATE KEY.*?(?:-----END (?:[A-Z]+ )*PRIVATE KEY-----|\\Z)", re.DOTALL
)
"""Matches a PEM private key up to its `END` line, or to the end of a text that was cut short."""
_PRIVATE_KEY_BODY: Final = re.compile(r"PRIVATE KEY-----(?:\s|\\n)+[A-Za-z0-9+/]{40}")
"""Matches a PEM header that is followed by key data, unlike one that a text only mentions."""
_SECRET_NAME: Final = re.compile(
    r"(?:^|[_-])(?:KEY|TOKEN|APIKEY)$|PASSWORD|PASSWD|SECRET|^AUTHORIZATION$|^COOKIE$", re.IGNORECASE
)
"""Matches a name that usually holds a credential, such as `API_KEY` or `DB_PASSWORD`."""
_SENSITIVE_NAME: Final = re.compile(
    r"KEY|TOKEN|PASS|PWD|SECRET|CRED|AUTH|COOKIE|SESSION|PRIVATE|SIGNATURE|SALT|DSN|CONN|WEBHOOK|BEARER",
    re.IGNORECASE,
)
"""Matches a name that might hold a credential, such as `SESSION_ID` or `DB_CONNECTION`."""
_SUSPICIOUS_NAME: Final = "KEY"
"""A name to pass to `looks_like_credential`, so that only the value decides."""
_SCHEME: Final = re.compile(r"(?:Bearer|Basic|Token|ApiKey)\s+", re.IGNORECASE)
_REFERENCE_PREFIX: Final = re.compile(r"[./~$<{%]|\$|[a-z][a-z0-9+.-]*://|arn:|ssh-|\*", re.IGNORECASE)
"""Matches the start of a path, placeholder or public value, such as `/run/key`, `${KEY}` or `arn:aws`."""
_WORD: Final = re.compile(r"[A-Za-z]+|[0-9]{1,8}|[A-Za-z0-9]{1,3}")
"""Matches each part of a name that a person chose, such as `billing-v2-20240101`."""
_TOKEN_WORD: Final = re.compile(
    r"[a-z]*+(?:[A-Z][a-z]{2,}+|API|AI)*\d{0,8}|[A-Z]+|[A-Z]{1,12}\d+|\d+|[A-Za-z0-9]{1,3}"
)
"""Matches each part of `sk-ant-api03-YourKeyHere`. It has one case or is CamelCase, and may end in digits."""
_SEPARATORS: Final = re.compile(r"[-_.:/@,]+")
_MIN_RANDOM_LENGTH: Final = 16
_MIN_SECRET_LENGTH: Final = 8
_MIN_ENTROPY_BITS: Final = 3.0
_MAX_NAME_LENGTH: Final = 253
_MAX_SCAN_LENGTH: Final = 16384


def looks_like_credential(name: str, value: str) -> bool:
    """Return whether the value of an environment variable or HTTP header is probably a credential.

    A recognizable token, such as GitHub's `ghp_...`, always counts. Any other random-looking value counts
    only if `name` suggests a secret, as `API_KEY` does.
    """
    value = value[:_MAX_SCAN_LENGTH]
    if any(_find_tokens(value)):
        return True
    return _SECRET_NAME.search(name) is not None and _is_random(_SCHEME.sub("", value.strip(), count=1))


def find_key(text: str) -> str | None:
    """Return the first recognizable token or URL password in a text, unless it is a placeholder."""
    return next((token for token, _ in list_keys(text)), None)


def list_keys(text: str) -> Iterator[tuple[str, bool]]:
    """Yield each token or URL password in a text, with whether its format is only ever used for secrets."""
    for match in _PRIVATE_KEY_BODY.finditer(text):
        yield match[0], True
    for match in _find_tokens(text):
        token = match[0].rpartition(":")[2].partition("@")[0]  # Of a URL, only the password counts.
        if "://" in match[0]:
            is_generated = _is_random(token)
        else:
            is_generated = not _is_made_of_words(token) and _entropy(token) >= _MIN_ENTROPY_BITS
        # The sample keys in AWS's documentation contain the word `EXAMPLE`.
        if is_generated and "EXAMPLE" not in token:
            # Web pages often embed JWTs and Google's API keys on purpose.
            yield token, "://" not in match[0] and not token.startswith(("eyJ", "AIza"))


def _is_made_of_words(token: str) -> bool:
    """Return whether a person wrote something in a token's format, such as `sk-ant-api03-your-key-here`."""
    return all(_TOKEN_WORD.fullmatch(part) for part in re.split(r"[\W_]+", token))


def _is_name(token: str) -> bool:
    """Return whether something in a token's format is an ordinary name, such as `xapp-model-gateway`."""
    # Hiding a placeholder costs nothing, so only the short, lowercase words of a name are exempt.
    is_plain = len(token) <= _MAX_NAME_LENGTH and not re.search(r"[^a-z\d-]|\w{17}|\d{4}", token)
    return is_plain and _is_made_of_words(token)


def _find_tokens(text: str) -> Iterator[re.Match[str]]:
    return (match for match in _FULL_TOKEN.finditer(text) if not _is_name(match[0]))


def find_known_tokens(text: str) -> Iterator[tuple[int, int]]:
    """Yield the start and the end of each private key and recognizable token, but not of a URL's password."""
    for match in _PRIVATE_KEY_BLOCK.finditer(text):
        yield match.span()
    for match in _find_tokens(text):
        if "://" not in match[0]:
            yield match.span()


def is_opaque_key(name: str) -> bool:
    """Return whether a Secret's name or key looks like a pasted API key, even without a known prefix."""
    return re.search("[A-Za-z0-9]{32}", name) is not None and _is_random(name)


def redact_credentials(text: str, replacement: str) -> str:
    """Replace private keys and recognizable tokens, such as GitHub's `ghp_...`, with `replacement`."""
    text = _PRIVATE_KEY_BLOCK.sub(replacement, text)
    return _FULL_TOKEN.sub(lambda match: match[0] if _is_name(match[0]) else replacement, text)


@functools.lru_cache(maxsize=1024)
def public_url(url: str) -> str:
    """Return a URL's scheme, host and path, or `NOT_SHOWN` if they cannot be told from a password."""
    parts = _URL.fullmatch(url.strip())
    if parts is None:
        return NOT_SHOWN
    segments = []
    for segment in parts["path"].split("/"):
        # Some hosted MCP servers take their key as a segment of the path. In URL-safe Base64, `-` and `_`
        # can break it into short runs, but then it has capitals, unlike a Kubernetes name.
        is_key = re.search("[A-Za-z0-9]{12}|[A-Z]", segment) and looks_like_credential(
            _SUSPICIOUS_NAME, segment
        )
        segments.append(NOT_SHOWN if is_key else segment)
    origin = (parts["scheme"] or "") + parts["host"]
    shown = redact_credentials(origin + "/".join(segments), NOT_SHOWN)
    # A token's format may include the host, as that of a Slack webhook does. The host must stay visible.
    return f"{origin}/{NOT_SHOWN}" if parts["scheme"] and not shown.startswith(origin) else shown


def redact_secrets(value: Any, known: Collection[str]) -> Any:
    """Return JSON data that is safe to commit: without API keys, and without the secret values in `known`."""
    if isinstance(value, dict):
        return {redact_secrets(key, ()): redact_secrets(item, known) for key, item in value.items()}
    if isinstance(value, list):
        return [redact_secrets(item, known) for item in value]
    if not isinstance(value, str):
        return value
    for secret in sorted(known, key=len, reverse=True):
        token = _SCHEME.sub("", secret.strip(), count=1)  # A server may repeat a header without its `Bearer`.
        if len(token) >= _MIN_SECRET_LENGTH:
            value = value.replace(token, "[redacted]")
    return redact_credentials(value, "[redacted]") if find_key(value) else value


def check_no_keys(document: Document) -> Diagnostic | None:
    """Return an error for the first API key in a tool pin."""
    from kagent_render.common.formats.fields import walk_fields  # Imported late to keep --help fast.

    for field, text in walk_fields(document.value):
        if find_key(text):
            message = "the value looks like an API key, which must not be committed"
            hint = "replace it with a placeholder; revoke it if it was committed"
            error = document.diagnostic(Reason.CREDENTIAL_LITERAL, field, message, hint=hint, sensitive=True)
            return replace(error, object=None)
    return None


def may_be_credential(name: str, value: str) -> bool:
    """Return whether a value might be a credential.

    Either a name such as `API_KEY` or a random-looking value is enough. `looks_like_credential` is stricter:
    it requires both, unless the value has a known token format.
    """
    value = value[:_MAX_SCAN_LENGTH]
    query = value.partition("?")[2].partition("#")[0]
    return (
        _SENSITIVE_NAME.search(name) is not None
        or looks_like_credential(_SUSPICIOUS_NAME, value)
        or any(_SENSITIVE_NAME.search(parameter) for parameter, _ in parse_qsl(query))
    )


def contains_credential(name: str, value: object, depth: int = 8) -> bool:
    """Return whether a value, or any string nested in it, looks like a credential.

    To be safe, also return True for data that is nested more than `depth` levels deep.
    """
    if isinstance(value, str):
        return looks_like_credential(name, value)
    if depth == 0:
        return True
    if isinstance(value, dict):
        return any(contains_credential(str(key), item, depth - 1) for key, item in value.items())
    return isinstance(value, list) and any(contains_credential(name, item, depth - 1) for item in value)


def _is_random(value: str) -> bool:
    """Return whether a value has high entropy and is not a path, URL, placeholder or list of words."""
    if (
        len(value) < _MIN_RANDOM_LENGTH
        or any(character.isspace() for character in value)
        or _REFERENCE_PREFIX.match(value)
    ):
        return False
    if all(_WORD.fullmatch(part) for part in _SEPARATORS.split(value) if part):
        return False
    return _entropy(value) >= _MIN_ENTROPY_BITS


def _entropy(value: str) -> float:
    """Return the Shannon entropy in bits per character."""
    counts = Counter(value)
    return -sum(count / len(value) * math.log2(count / len(value)) for count in counts.values())
