"""The words with which providers and gateways say why a request has failed.

Providers share no error codes, and a gateway may replace a provider's status. These patterns are therefore
guesses, which we have collected from real errors. `model_errors.py` decides what each one means.
"""

import re
from typing import Final

OVERFLOW: Final = re.compile(
    # Groq and vLLM also name the window if `max_tokens` alone exceeds it, which no shortening can cure.
    r"(?<!is less than the `)context[ _](length|window|size|limit)"  # "context_length_exceeded"
    r"|(?<!cannot be greater than )max(imum)?[ _](model|seq)[ _]len"  # "max_model_len"
    r"|max(imum)?[ _](context|(number of )?(input|prompt))"  # "maximum prompt length"
    # "prompt is too long", or "Input prompt (2664 tokens) is too long"
    r"|(prompt|input|request|payload|message)s?( \(\d+ tokens\))?( \w+){0,3}[ _]too[ _](long|large|big)"
    r"|(request|payload|message|body|input text) (size|length)\b.{0,30}exceed"  # "payload size exceeds"
    r"|(prompt|input) exceeds (the )?max|request exceeds the max\w* size"  # "Prompt exceeds max length"
    r"|too many ((input )?tokens|messages|total text bytes)"
    r"|(input|prompt) (token count|length|tokens)"  # "the input token count exceeds ..."
    r"|max message tokens|model token limit|tokens in request more than|prompt 超长|超过最大长度"
    r"|`inputs` must have less than|messages have \d+ tokens, which exceeds"
    r"|reduce the (length|number)(?! of (the |your )?(tool|function))"  # "reduce the length of the messages"
    # OpenAI names the field. It uses the same words for `tools`, a call's ID and the content of reasoning.
    r"|'(messages|input)': array too long|\]\.(content|output|text)': string too long"
    r"|max_tokens must be at least 1, got -"  # vLLM has subtracted the prompt from its window.
    r"|no user query found"  # Ollama has cut the question off to make the rest fit.
    r"|must be <= \d+\. given",  # "must be <= 4096. Given: 5000"
    re.IGNORECASE,
)
"""Matches the error messages with which model servers reject a request as too large.

`tests/runtime/test_error_wordings.py` has the providers' wordings, with their sources.
"""

EXCESS: Final = re.compile(r"(?i)exceed|too[ _](long|large|big|many)|maximum")
"""Matches a statement that something is over a limit, as opposed to a mere mention of "context window"."""


TOKEN_COUNT: Final = re.compile(r"(?i)\d (input |prompt )?tokens")
"""Matches a count such as "8192 tokens"."""


TIMED_OUT: Final = re.compile(
    r"timed[ _]out|deadline[ _]exceeded"  # "context deadline exceeded"
    r"|(took|takes|taking|ran|waited|queued)( for)? too long"  # "the request took too long"
    # The word alone may be the name of an option, as in "unknown parameter: request_timeout".
    r"|(read|request|idle|gateway|litellm)[ .]?timeout"  # "ReadTimeout"
    r"|\btimeout (while|after|during|waiting|exceeded|reached)",
    re.IGNORECASE,
)

UNKNOWN_MODEL: Final = re.compile(
    r"\bmodel\b.{0,200}(not found|does not exist)"  # "model 'qwen3' not found"
    r"|(invalid|unknown|no such) model"  # "Invalid model name passed in"
    r"|model identifier is invalid"  # Bedrock's words
    r"|^model: \S+$",  # Anthropic's whole message
    re.IGNORECASE,
)

THROTTLED: Final = re.compile(
    r"(?i)rate[ _-]?limit(ed|[ _]?(error|reached|exceeded))|exceed.{0,40}rate limit|throttling[ _]?(exc|err)"
    r"|too many requests|too many tokens, please wait|tokens per min|resource[ _]exhausted|token (rate|quota)"
)
"""Matches the ways to report a rate limit, such as "rate_limit_error" or "ThrottlingException"."""

OVER_BUDGET: Final = re.compile(
    r"\bbudget_exceeded\b"  # the error's type
    r"|\bExceededBudget\b|Budget has been exceeded"  # "ExceededBudget: End User=ann over budget."
    r"|exceeded budget for model=|Session budget exceeded|No deployments available - crossed budget"
)
"""Matches LiteLLM's ways to report a spent budget. Its status for that is a setting, 422 by default."""

OVERLOADED: Final = re.compile(
    r"(?i)overloaded|service[ _]?unavailable|server (is )?(too )?busy|(at|over) capacity|high (demand|load)"
    r"|context size has been exceeded"  # llama.cpp's parallel requests have filled the cache that they share.
)
"""Matches the ways to report overload, such as "overloaded_error" or "ServiceUnavailableException"."""

TOKEN_QUOTA: Final = re.compile(r"\b([1-9][\d,]{0,14}) (input )?tokens per min")
"""Captures the quota in a message such as "the rate limit of 30,000 input tokens per minute"."""

LIMIT_AND_REQUESTED: Final = re.compile(
    r"(?i)\blimit:? (?P<limit>\d{1,12}),(?: used:? \d+,)? requested:? ~?(?P<requested>\d{1,12})"
)
"""How OpenAI and Groq compare a request with a limit of tokens per minute."""

NEVER_FITS: Final = re.compile(
    r"(?i)(request|prompt|input)( is)?[ _]too[ _](large|long)|context_length_exceeded|maximum context length"
    r"|input text size"  # Bedrock reports the size limit of a guardrail as throttling.
)
"""Matches a rate limit that blames the size of one request, as in "Request too large"."""

FILTER: Final = re.compile(
    r"(?i)content[ _]?(filter|policy|management|safety)|usage (polic|guidelines)|moderation|guardrail|flagged"
    r"|(inappropriate|sensitive) ?content|content exists risk|safety system"
    r"|(content|prompt|response)[ _-]blocked"
)
"""Matches the mention of a content filter, as in "content_filter" or "flagged by moderation"."""

UNREADABLE_IMAGE: Final = re.compile(
    r"(?i)\bimage[ _](input|url|data|format|content)"  # "image input is not supported"
    r"|(invalid|unsupported|support|decode|process|load|identify) (the |an )?images?\b"
    r"|\bimages?:? (is |are )?(not supported|too large|exceeds|unknown format)"
)
"""Matches an objection to an image. The word alone may be in a model's name, or mean a container image."""

BAD_KEY: Final = re.compile(
    r"(?i)(api[ _-]?key|(security|access) token|credentials?)\b.{0,40}\b(expired|invalid|not valid)"
    r"|(invalid|expired|incorrect) (api[ _-]?key|credential)"  # "Incorrect API key provided"
    r"|not authorized to perform"  # AWS's words for a missing permission
)
"""Matches an objection to our credentials. The word alone may come from a filter that found a secret."""
