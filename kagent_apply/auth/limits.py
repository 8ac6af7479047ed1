"""Whether a call is one too many.

How many calls each caller may make in a while.

How many calls are served at once, of each caller and of all.
"""

from __future__ import annotations

import threading
from collections import Counter
from contextlib import contextmanager
from dataclasses import dataclass
from enum import Enum
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kagent_apply.auth.model import Clock


_RETRY_AFTER_SECONDS: Final = 1.0
"""Seconds after which a call may find room; nobody knows when others end."""

MAX_TRACKED_CALLERS: Final = 10_000
"""Callers whose calls are counted apart; whoever comes beyond them shares one count."""


class LimitExceededError(Exception):
    """A call too many: `RESOURCE_EXHAUSTED`, with `retry_after` in seconds for its RetryInfo."""

    def __init__(self, message: str, hint: str, retry_after: float) -> None:
        super().__init__(message)
        self.message = message
        self.hint = hint
        self.retry_after = retry_after


@dataclass(frozen=True, slots=True)
class LimitSettings:
    """The limits of a server; what is None has none."""

    rate: Rate | None = None
    per_caller: int | None = None
    overall: int | None = None


class RequestLimiter:
    """Admits calls of known callers, by their subject; from several threads at once, and without waiting."""

    def __init__(self, settings: LimitSettings, clock: Clock) -> None:
        self._rate = RateLimiter(settings.rate, clock) if settings.rate else None
        self._concurrency = ConcurrencyLimiter(settings.per_caller, settings.overall)

    @contextmanager
    def admit(self, subject: str) -> Iterator[None]:
        """A call that is counted while it lasts; raises LimitExceededError."""
        if (scope := self._concurrency.enter(subject)) is not None:
            raise _concurrency_error(scope)
        try:
            # After the other, so that a call which is refused there takes nothing of the rate.
            self._take_token(subject)
            yield
        finally:
            self._concurrency.leave(subject)

    def _take_token(self, subject: str) -> None:
        wait = self._rate.take(subject) if self._rate else 0.0
        if wait:
            message = "you make more calls in a while than this server lets one caller make"
            raise LimitExceededError(message, "wait as long as the reply says, and try again", wait)


def _concurrency_error(scope: LimitScope) -> LimitExceededError:
    if scope is LimitScope.SERVER:
        message, hint = "the server has as many calls under way as it takes", "try again in a while"
    else:
        message = "you have as many calls under way as this server lets one caller have"
        hint = "wait until one has ended, and try again"
    return LimitExceededError(message, hint, _RETRY_AFTER_SECONDS)


@dataclass(frozen=True, slots=True)
class Rate:
    """So many calls a second for ever, and `burst` of them at once after a rest."""

    per_second: float
    burst: int

    def __post_init__(self) -> None:
        if not self.per_second > 0 or self.burst < 1:
            raise ValueError("a rate has to let calls through")


@dataclass(frozen=True, slots=True)
class TokenBucket:
    """What is left of a burst as of a time."""

    tokens: float
    updated_at: float


def refill_bucket(bucket: TokenBucket, rate: Rate, now: float) -> TokenBucket:
    """The bucket at a later time."""
    gained = (now - bucket.updated_at) * rate.per_second
    return TokenBucket(min(float(rate.burst), bucket.tokens + gained), now)


def seconds_until_token(bucket: TokenBucket, rate: Rate) -> float:
    """How long until a call may be made; 0 where one may."""
    return max(0.0, (1 - bucket.tokens) / rate.per_second)


class RateLimiter:
    """A bucket for every caller who made a call lately."""

    def __init__(self, rate: Rate, clock: Clock, max_callers: int = MAX_TRACKED_CALLERS) -> None:
        self._rate = rate
        self._clock = clock
        self._max_callers = max_callers
        self._lock = threading.Lock()
        self._now = clock()
        self._buckets: dict[str, TokenBucket] = {}
        self._shared = TokenBucket(float(rate.burst), self._now)
        self._next_sweep = self._now

    @property
    def callers(self) -> int:
        """How many buckets there are."""
        return len(self._buckets)

    def take(self, caller: str) -> float:
        """Count a call: 0 where it may be made, else the seconds until one may, and it is not counted."""
        with self._lock:
            now = self._now = max(self._now, self._clock())  # a clock that goes back adds nothing
            # The shared one is full, unless it had to serve this caller, too, a moment ago.
            bucket = refill_bucket(self._buckets.get(caller, self._shared), self._rate, now)
            wait = seconds_until_token(bucket, self._rate)
            if not wait:
                self._put(caller, TokenBucket(bucket.tokens - 1, bucket.updated_at), now)
            return wait

    def _put(self, caller: str, bucket: TokenBucket, now: float) -> None:
        if caller in self._buckets or self._has_capacity(now):
            self._buckets[caller] = bucket
        else:
            # To drop somebody's bucket would give them a new burst.
            self._shared = bucket

    def _has_capacity(self, now: float) -> bool:
        if len(self._buckets) >= self._max_callers and now >= self._next_sweep:
            self._next_sweep = now + 1
            self._buckets = {
                caller: bucket for caller, bucket in self._buckets.items() if not self._is_full(bucket, now)
            }
        return len(self._buckets) < self._max_callers

    def _is_full(self, bucket: TokenBucket, now: float) -> bool:
        """Whether it is as one that is not kept."""
        return refill_bucket(bucket, self._rate, now).tokens >= self._rate.burst


class LimitScope(Enum):
    """Whose calls are too many."""

    CALLER = "caller"
    SERVER = "server"


class ConcurrencyLimiter:
    """Counts calls under way; a bound that is None is none. Only callers with one take memory."""

    def __init__(self, per_caller: int | None, overall: int | None) -> None:
        if any(limit is not None and limit < 1 for limit in (per_caller, overall)):
            raise ValueError("a bound has to let calls through")
        self._per_caller = per_caller
        self._overall = overall
        self._lock = threading.Lock()
        self._in_flight: Counter[str] = Counter()
        self._total = 0

    @property
    def callers(self) -> int:
        """How many callers have a call under way."""
        return len(self._in_flight)

    def enter(self, caller: str) -> LimitScope | None:
        """Count a call that begins; what is full where it may not, and then it is not counted."""
        with self._lock:
            if self._overall is not None and self._total >= self._overall:
                return LimitScope.SERVER
            if self._per_caller is not None and self._in_flight[caller] >= self._per_caller:
                return LimitScope.CALLER
            self._in_flight[caller] += 1
            self._total += 1
            return None

    def leave(self, caller: str) -> None:
        """Count a call that has ended, once for every `enter` that let it begin."""
        with self._lock:
            self._total -= 1
            self._in_flight[caller] -= 1
            if not self._in_flight[caller]:
                del self._in_flight[caller]
