"""Access token management. Tokens are renewed before they expire, one at a time, and stored encrypted."""

import asyncio
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime
from typing import Protocol

import msgspec

from medmost.domain.errors import Fatal, Transient
from medmost.domain.traffic.rate_limits import Backoff
from medmost.systems.clock import Clock
from medmost.translation import Message


class TokenLease(Protocol):
    """A lease that lets one process renew a token while the others wait for the result."""

    async def is_leader(self) -> bool:
        """Try to acquire the lease, and return whether this process holds it."""

    async def release(self) -> None: ...


class TokenVault(Protocol):
    """Persistent storage for tokens. It encrypts the values and does not interpret them."""

    def renewal_lease(self, name: str) -> TokenLease | None:
        """Return the lease for renewing a secret, or None if no other process uses the secret."""

    async def load(self, name: str) -> bytes | None: ...

    async def save(self, name: str, secret: bytes | None) -> None:
        """Store the latest value of a secret, or delete it if `secret` is None."""
        ...


class IssuedToken(msgspec.Struct, frozen=True):
    """A newly issued token and its lifetime in seconds."""

    value: str
    life: float


class _StoredToken(msgspec.Struct):
    value: str
    life: float
    received: datetime  # wall-clock time, because monotonic time does not survive a restart


class _CachedToken(msgspec.Struct):
    value: str
    life: float
    since: float  # monotonic


class _Denial(msgspec.Struct):
    """The consecutive rejections of the current credentials."""

    error: Fatal
    count: int
    until: float  # monotonic


LEASE_POLL_SECONDS = 0.2
"""The interval between checks for a token that another process has renewed."""
SIGN_IN_BACKOFF = Backoff(base=1.0, cap=60.0)
"""The pause after rejected credentials, because a system may lock an account that keeps trying."""


def renewal_margin(life: float) -> float:
    """Return how many seconds before its expiry a token is renewed.

    This is a fifth of the lifetime or one minute, whichever is longer, but at most half of the lifetime.
    """
    return max(0.2 * life, min(60.0, 0.5 * life))


class TokenManager:
    """A cache that holds and renews one system's access token.

    The token's age is measured on the local monotonic clock, so neither wall clock affects it. Only a token
    loaded from the vault is aged by the wall clock. If that estimate is wrong, the cost is one 401 response
    and one renewal.
    """

    def __init__(
        self,
        obtain: Callable[[], Awaitable[IssuedToken]],
        load: Callable[[], Awaitable[bytes | None]],
        save: Callable[[bytes | None], Awaitable[None]],
        clock: Clock,
        lease: TokenLease | None = None,
    ) -> None:
        self._lease = lease
        self._rejected = ""
        self._obtain = obtain
        self._load = load
        self._save = save
        self._clock = clock
        self._cached: _CachedToken | None = None
        self._loaded = False
        self._lock = asyncio.Lock()
        self._not_before = 0.0
        self._denial: _Denial | None = None

    def renew_secrets(self, obtain: Callable[[], Awaitable[IssuedToken]]) -> None:
        """Use new credentials for the next token. The current token stays in use until it expires."""
        self._obtain = obtain
        self._denial = None

    def ready(self) -> str | None:
        """Return the cached token, or None if it is missing or due for renewal."""
        cached = self._cached
        return (
            cached.value
            if cached is not None and self._remaining_seconds(cached) > renewal_margin(cached.life)
            else None
        )

    async def token(self) -> str:
        """Return a valid token, renewing it if necessary.

        If there is no valid token and `obtain` fails, its exception propagates.
        """
        if (ready := self.ready()) is not None:
            return ready
        cached = self._cached
        if cached is not None and self._remaining_seconds(cached) > 0 and self._should_skip_renewal():
            return cached.value  # a renewal is in progress or just failed, and this token is still valid
        async with self._lock:
            return await self._renew_locked(cached)

    async def replace(self, rejected: str) -> str:
        """Return a replacement for a rejected token. Concurrent callers share one renewal."""
        async with self._lock:
            cached = self._cached
            if cached is not None and cached.value != rejected:
                return cached.value
            self._cached = None
            self._rejected = rejected
            return await self._renew()

    def seconds_left(self) -> int | None:
        """Return the seconds until the token expires, for display. Return None if there is no token."""
        return None if self._cached is None else max(int(self._remaining_seconds(self._cached)), 0)

    def _remaining_seconds(self, cached: _CachedToken) -> float:
        return cached.since + cached.life - self._clock.monotonic()

    def _should_skip_renewal(self) -> bool:
        return self._lock.locked() or self._clock.monotonic() < self._not_before

    async def _renew_locked(self, previous: _CachedToken | None) -> str:
        if not self._loaded:
            self._loaded = True
            self._cached = self._cached or await self._load_stored_token()
        cached = self._cached
        if (
            cached is not None
            and cached is not previous
            and self._remaining_seconds(cached) > renewal_margin(cached.life)
        ):
            return cached.value  # another task renewed the token while this one waited for the lock
        try:
            return await self._renew()
        except Transient:
            if cached is None or self._remaining_seconds(cached) <= 0:
                raise
            self._not_before = self._clock.monotonic() + min(5.0, self._remaining_seconds(cached) / 4)
            return cached.value

    async def _renew(self) -> str:
        """Return a new token, either from another process or from the system."""
        if self._lease is None:
            return await self._fetch_token()
        while not await self._lease.is_leader():
            if (shared_token := await self._adopt_stored_token()) is not None:
                return shared_token
            await self._clock.sleep(LEASE_POLL_SECONDS)
        try:
            return await self._adopt_stored_token() or await self._fetch_token()
        finally:
            await self._lease.release()

    async def _adopt_stored_token(self) -> str | None:
        """Return the token that another process stored, if it is new and not due for renewal."""
        stored = await self._load_stored_token()
        cached = self._cached
        known_tokens = (self._rejected, cached.value if cached is not None else "")
        if (
            stored is None
            or stored.value in known_tokens
            or self._remaining_seconds(stored) <= renewal_margin(stored.life)
        ):
            return None
        self._cached = stored
        return stored.value

    async def _fetch_token(self) -> str:
        since = self._clock.monotonic()
        grant = await self._sign_in()
        self._cached = _CachedToken(grant.value, grant.life, since)
        await self._save(msgspec.json.encode(_StoredToken(grant.value, grant.life, self._clock.now())))
        return grant.value

    async def _sign_in(self) -> IssuedToken:
        """Request a token. During the pause after a rejection, raise the same error without a request."""
        denial = self._denial
        obtain = self._obtain
        if denial is not None and self._clock.monotonic() < denial.until:
            raise Fatal(denial.error.code, Message.of(denial.error))
        try:
            grant = await obtain()
        except Fatal as error:
            if error.code == "MM-SYS-CREDENTIALS" and obtain is self._obtain:
                count = denial.count + 1 if denial else 1
                self._denial = _Denial(error, count, self._clock.monotonic() + SIGN_IN_BACKOFF.window(count))
            raise
        self._denial = None
        return grant

    async def _load_stored_token(self) -> _CachedToken | None:
        secret = await self._load()
        if secret is None:
            return None
        try:
            stored = msgspec.json.decode(secret, type=_StoredToken)
        except msgspec.DecodeError:  # stored by a different release, and a new token is cheap to obtain
            return None
        age = (self._clock.now() - stored.received.astimezone(UTC)).total_seconds()
        if not 0 <= age < stored.life:
            return None
        return _CachedToken(stored.value, stored.life, self._clock.monotonic() - age)
