"""Tests that a token is renewed once, before it expires, and survives a restart."""

import asyncio
from datetime import UTC, datetime

import pytest

from medmost.domain.errors import Fatal, Transient
from medmost.systems.http.tokens import IssuedToken, TokenLease, TokenManager, renewal_margin
from support.clocks import ManualSystemClock


class Issuer:
    """An issuer of the tokens t1, t2, …. Set `failure` to make it fail or `gate` to block it."""

    def __init__(self, life: float = 3600) -> None:
        self.life = life
        self.issued = 0
        self.requests = 0
        self.running = 0
        self.max_concurrent = 0
        self.failure: Exception | None = None
        self.release: asyncio.Event | None = None

    async def obtain(self) -> IssuedToken:
        self.requests += 1
        self.running += 1
        self.max_concurrent = max(self.max_concurrent, self.running)
        try:
            await (self.release.wait() if self.release else asyncio.sleep(0))
            if self.failure:
                raise self.failure
            self.issued += 1
            return IssuedToken(f"t{self.issued}", self.life)
        finally:
            self.running -= 1


class FakeVault:
    def __init__(self) -> None:
        self.secret: bytes | None = None

    async def load(self) -> bytes | None:
        return self.secret

    async def save(self, secret: bytes | None) -> None:
        self.secret = secret


def make_manager(issuer: Issuer, clock: ManualSystemClock, vault: FakeVault | None = None) -> TokenManager:
    vault = vault or FakeVault()
    return TokenManager(issuer.obtain, vault.load, vault.save, clock)


@pytest.mark.parametrize(("lifetime", "remaining"), [(3600, 720), (600, 120), (100, 50), (5, 2.5)])
def test_renewal_margin_scales_with_lifetime(lifetime: float, remaining: float) -> None:
    assert renewal_margin(lifetime) == remaining


async def test_token_is_renewed_before_it_expires() -> None:
    issuer = Issuer(3600)
    clock = ManualSystemClock(1000.0, datetime(2026, 11, 23, tzinfo=UTC))
    tokens = make_manager(issuer, clock)
    assert await tokens.token() == "t1"
    clock.seconds += 2879
    assert await tokens.token() == "t1"
    clock.seconds += 2
    assert await tokens.token() == "t2"
    assert tokens.seconds_left() == 3600


async def test_five_second_token_is_always_renewed_in_time() -> None:
    issuer = Issuer(5)
    clock = ManualSystemClock(1000.0, datetime(2026, 11, 23, tzinfo=UTC))
    tokens = make_manager(issuer, clock)
    born = {}
    for _ in range(600):
        token = await tokens.token()
        born.setdefault(token, clock.seconds)
        assert clock.seconds - born[token] <= 2.5
        clock.seconds += 0.1
    assert 20 <= issuer.issued <= 25


async def test_many_callers_cause_one_renewal() -> None:
    issuer = Issuer()
    clock = ManualSystemClock(1000.0, datetime(2026, 11, 23, tzinfo=UTC))
    tokens = make_manager(issuer, clock)
    assert set(await asyncio.gather(*(tokens.token() for _ in range(50)))) == {"t1"}
    clock.seconds += 4000
    assert set(await asyncio.gather(*(tokens.token() for _ in range(50)))) == {"t2"}
    assert (issuer.issued, issuer.max_concurrent) == (2, 1)


async def test_renewal_in_progress_does_not_block_callers() -> None:
    issuer = Issuer(3600)
    clock = ManualSystemClock(1000.0, datetime(2026, 11, 23, tzinfo=UTC))
    tokens = make_manager(issuer, clock)
    await tokens.token()
    clock.seconds += 3000
    issuer.release = asyncio.Event()
    renewing = asyncio.create_task(tokens.token())
    await asyncio.sleep(0)
    assert await tokens.token() == "t1"
    issuer.release.set()
    assert await renewing == "t2"


async def test_rejected_token_is_replaced_once() -> None:
    issuer = Issuer()
    clock = ManualSystemClock(1000.0, datetime(2026, 11, 23, tzinfo=UTC))
    tokens = make_manager(issuer, clock)
    first = await tokens.token()
    assert set(await asyncio.gather(*(tokens.replace(first) for _ in range(20)))) == {"t2"}
    assert await tokens.replace(first) == "t2"
    assert issuer.issued == 2


async def test_failed_early_renewal_keeps_old_token() -> None:
    issuer = Issuer(3600)
    clock = ManualSystemClock(1000.0, datetime(2026, 11, 23, tzinfo=UTC))
    tokens = make_manager(issuer, clock)
    await tokens.token()
    clock.seconds += 3000
    issuer.failure = Transient("MM-SYS-DOWN", "", "")
    assert await tokens.token() == "t1"
    clock.seconds += 601
    with pytest.raises(Transient):
        await tokens.token()
    issuer.failure = None
    assert await tokens.token() == "t2"


async def test_rejected_credentials_raise_error() -> None:
    issuer = Issuer()
    issuer.failure = Fatal("MM-SYS-CREDENTIALS", "", "")
    with pytest.raises(Fatal):
        await make_manager(issuer, ManualSystemClock(1000.0, datetime(2026, 11, 23, tzinfo=UTC))).token()


async def test_token_survives_restart() -> None:
    issuer = Issuer(3600)
    clock = ManualSystemClock(1000.0, datetime(2026, 11, 23, tzinfo=UTC))
    vault = FakeVault()
    await make_manager(issuer, clock, vault).token()
    clock.seconds += 1000
    restarted = make_manager(issuer, clock, vault)
    assert await restarted.token() == "t1"
    assert restarted.seconds_left() == 2600


@pytest.mark.parametrize("passed", [2900, 4000, -10])
async def test_aged_or_future_dated_stored_token_is_replaced(passed: float) -> None:
    issuer = Issuer(3600)
    clock = ManualSystemClock(1000.0, datetime(2026, 11, 23, tzinfo=UTC))
    vault = FakeVault()
    await make_manager(issuer, clock, vault).token()
    clock.seconds += passed
    assert await make_manager(issuer, clock, vault).token() == "t2"


async def test_unreadable_stored_token_is_replaced() -> None:
    vault = FakeVault()
    vault.secret = b"\x00not json"
    assert (
        await make_manager(
            Issuer(), ManualSystemClock(1000.0, datetime(2026, 11, 23, tzinfo=UTC)), vault
        ).token()
        == "t1"
    )


async def test_cancelled_renewal_lets_others_renew() -> None:
    issuer = Issuer()
    clock = ManualSystemClock(1000.0, datetime(2026, 11, 23, tzinfo=UTC))
    issuer.release = asyncio.Event()
    tokens = make_manager(issuer, clock)
    first = asyncio.create_task(tokens.token())
    second = asyncio.create_task(tokens.token())
    await asyncio.sleep(0)
    first.cancel()
    issuer.release.set()
    assert await second == "t1"


class FakeLock:
    """A lease that allows one process at a time to renew the token."""

    def __init__(self) -> None:
        self.holder: object | None = None

    def of(self, owner: object) -> TokenLease:
        lock = self

        class FakeLeader:
            async def is_leader(self) -> bool:
                lock.holder = lock.holder or owner
                return lock.holder is owner

            async def release(self) -> None:
                lock.holder = None if lock.holder is owner else lock.holder

        return FakeLeader()


async def test_one_of_many_processes_renews() -> None:
    issuer = Issuer()
    clock = ManualSystemClock(1000.0, datetime(2026, 11, 23, tzinfo=UTC))
    vault = FakeVault()
    lock = FakeLock()
    processes = [TokenManager(issuer.obtain, vault.load, vault.save, clock, lock.of(n)) for n in range(1, 5)]
    for renewal in (1, 2, 3):
        assert {await process.token() for process in processes} == {f"t{renewal}"}
        assert set(await asyncio.gather(*(process.token() for process in processes))) == {f"t{renewal}"}
        clock.seconds += 3000
    assert await processes[0].replace("t3") == "t4"
    assert await processes[1].replace("t3") == "t4"  # reuses the token that the other process obtained
    assert (issuer.issued, issuer.max_concurrent, lock.holder) == (4, 1, None)


@pytest.mark.parametrize("is_replaced", [False, True])
async def test_rejected_sign_ins_back_off_with_the_same_error(is_replaced: bool) -> None:
    issuer = Issuer()
    issuer.failure = Fatal("MM-SYS-CREDENTIALS", "нет", "no")
    clock = ManualSystemClock()
    tokens = make_manager(issuer, clock)
    for _ in range(1200):
        clock.seconds += 1
        with pytest.raises(Fatal, match="MM-SYS-CREDENTIALS: no"):
            await tokens.token()
    assert issuer.requests == 25
    issuer.failure = None
    if is_replaced:
        tokens.renew_secrets(issuer.obtain)
    else:
        clock.seconds += 60
    assert await tokens.token() == "t1"
