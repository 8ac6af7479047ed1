"""Mask the credentials in the copy of a plugin's files, by rules that are a part of the lock's format.

A lock pins the digest of the masked copy, and `verify` makes the copy again to compare the two. If a later
release masked one character more, it would call an honest copy forged. So this module does not use the
scanners in `redaction`, which may improve in any release.

A new `FORMAT` is not enough to change a rule here, because `render` reuses the copies in the output and in
the cache. That release must also make the copies again, and raise `_FORMAT_VERSION` in `artifacts/cache.py`.

A mask must not hide code. It therefore never covers a quote or a bracket, and a name such as `key` is not
enough: the value must look generated too.
"""

from __future__ import annotations

import re
from typing import Final

_MASK: Final = "(not shown)"

_PRIVATE_KEY_PARTS: Final = re.compile(
    r"-----BEGIN [A-Z ]{0,20}PRIVATE KEY(?: BLOCK)?-----"
    r"|[A-Za-z0-9+/=]{40,}"
    r"""|[A-Za-z0-9+/=]{2,39}(?=(?:\\n|[\s"']){0,80}-----END )"""
)
"""A key's header, full lines and last line. Hiding all that follows a header would let it hide code."""

_TOKEN: Final = re.compile(
    r"""
    (?<![A-Za-z0-9]) (?:
        sk- (?=[\w-]{0,80}[A-Za-z0-9]{16}) [\w-]{20,}       # OpenAI, Anthropic
      | (?:AKIA|ASIA)[0-9A-Z]{16} | ABSK[A-Za-z0-9+/=]{40,} # AWS
      | (?:gh[oprsu]|hf|npm|gsk)_[A-Za-z0-9]{30,}           # GitHub, Hugging Face, npm, Groq
      | github_pat_\w{50,} | glpat-[\w-]{20,}
      | (?:xox[abeoprs]|xapp)-\d[A-Za-z0-9-]{9,}            # Slack
      | (?<=hooks\.slack\.com/services/) T\w+/B\w+/\w{20,}
      | AIza[\w-]{35,} | ya29\.[\w-]{20,}                   # Google
      | [sr]k_live_[A-Za-z0-9]{20,}                         # Stripe
      | eyJ[\w-]{10,1000}\.eyJ[\w-]{10,4000}\.[\w-]{10,}    # JWT
    )
    """,
    re.VERBOSE | re.ASCII,
)
_CANDIDATES: Final = (
    # The password in `postgres://app:VALUE@db`.
    re.compile(r"(?a)(://[\w.%+-]{0,200}:)([\w.~+/=:%!#$^*?-]{10,200})(?=@)"),
    # A token in place of the user, as in `https://VALUE@git.example.com`.
    re.compile(r"(?a)(://)([\w.~+=%-]{10,200})(?=@)"),
    # The password in `curl -u app:VALUE` or `mysql -pVALUE`.
    re.compile(
        r"""
        ( (?<!\S) (?:-u|--user) [ =] ["']? [\w.@-]{1,80} :
        | \b (?:mysql|sshpass) .{0,200}? \ -p \ ? ["']? )
        ( [\w.~+/%!@\#$^*?-]{10,} =* )
        """,
        re.VERBOSE | re.ASCII,
    ),
    # The last segment of `https://chat.example.com/api/webhooks/1/VALUE`.
    re.compile(r"(?a)(/webhooks?/(?:[\w-]{1,80}/){0,4})([\w-]{16,})"),
    # The same in `SLACK_WEBHOOK = "https://chat.example.com/hooks/VALUE"`, where only the name says so.
    re.compile(r"(?ai)(webhook\w{0,20}\W{1,12}https?://(?:[\w.:@-]{1,100}/){1,8})([\w-]{16,})"),
    # `API_KEY = "VALUE"`, `"token": "VALUE"`, `secret: str = "VALUE"`, `Bearer VALUE` or `the key is VALUE`.
    re.compile(
        r"""
        ( (?: key|token|secret|pass|pwd|cred|auth|hmac|cookie | (?<![a-z])pat(?![a-z])
            | bearer|basic|splunk|ssws ) \w{0,27}
          (?: :\ str | \ is )? [] \t"'`:=,]{1,12} )
        ( (?!\w+://) [\w.~+/%!@\#$^*?-]{10,} =* )
        """,
        re.VERBOSE | re.IGNORECASE | re.ASCII,
    ),
)
"""Each captures what announces a credential, and then its value."""

_IRREGULARITY: Final = re.compile(
    r"(?=[0-9][A-Za-z]|[A-Za-z][0-9]|[a-z][A-Z]{2}|[A-Z]{2}[a-z]|[A-Z][a-z][A-Z])"
)
"""Matches a change between letters and digits, either end of a run of capitals, or a word of two letters."""
_MIN_IRREGULARITIES: Final = 4
"""Twenty random letters and digits have about nine, while `getPodLogsByNameV2` has two."""
_LOWERCASE_KEY: Final = re.compile(r"[a-z]{16,}")
"""Matches a key without any irregularity, such as a mail provider's app password. Names have separators."""


def mask_credentials(text: str) -> str:
    """Return a file's text without its private keys, well-known tokens and generated passwords."""
    if re.search("PRIVATE KEY( BLOCK)?-----", text):
        text = _PRIVATE_KEY_PARTS.sub(_MASK, text)
    text = _TOKEN.sub(_MASK, text)
    for pattern in _CANDIDATES:
        for _, value in dict.fromkeys(pattern.findall(text)):
            # The same value may appear again, where nothing announces it.
            if len(_IRREGULARITY.findall(value)) >= _MIN_IRREGULARITIES or _LOWERCASE_KEY.fullmatch(value):
                text = text.replace(value, _MASK)
    return text
