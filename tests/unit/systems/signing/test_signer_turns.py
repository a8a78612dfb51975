"""The queue in front of the organization's signer."""

import asyncio
from collections import deque

import msgspec
import pytest

from medmost.domain.errors import Transient
from medmost.systems.settings import GosuslugiSettings
from medmost.systems.signing import signer as signing
from medmost.systems.signing.turns import MIN_BACKGROUND_CALLS, SignerTurns, Urgency
from support.signing_keys import ecdsa_files


async def settle() -> None:
    for _ in range(5):
        await asyncio.sleep(0)


class Program:
    """A signing program whose calls end when the test says so."""

    def __init__(self, limit: int) -> None:
        self.now = 0.0
        self.turns = SignerTurns(limit, lambda: self.now)
        self.running: deque[tuple[Urgency, asyncio.Event]] = deque()
        self.tasks: list[asyncio.Task[None]] = []

    async def request(self, urgency: Urgency, count: int = 1) -> None:
        self.tasks += [asyncio.create_task(self._call(urgency)) for _ in range(count)]
        await settle()

    async def _call(self, urgency: Urgency) -> None:
        async with self.turns.turn(urgency, 30):
            self.running.append((urgency, ended := asyncio.Event()))
            await ended.wait()

    async def finish(self, count: int, seconds: float) -> list[Urgency]:
        self.now += seconds
        calls = [self.running.popleft() for _ in range(count)]
        for _, ended in calls:
            ended.set()
        await settle()
        return [urgency for urgency, _ in calls]

    async def cancel(self) -> None:
        for task in self.tasks:
            task.cancel()
        await asyncio.wait(self.tasks)
        self.running.clear()


async def test_responses_go_first_and_the_limit_holds() -> None:
    program = Program(1)
    for urgency in (Urgency.BACKGROUND, Urgency.BACKGROUND, Urgency.SIGN_IN, Urgency.RESPONSE):
        await program.request(urgency)
    order = []
    while program.running:
        assert len(program.running) == 1
        order += await program.finish(1, 0.2)
    assert order == [Urgency.BACKGROUND, Urgency.RESPONSE, Urgency.SIGN_IN, Urgency.BACKGROUND]


async def test_backlog_puts_about_a_second_ahead_of_a_response_at_a_token() -> None:
    program = Program(32)
    await program.request(Urgency.BACKGROUND, 100)
    for _ in range(50):
        assert len(program.running) <= 6
        await program.finish(1, 0.2)
    await program.request(Urgency.RESPONSE)
    assert program.running[-1][0] is Urgency.RESPONSE
    await program.cancel()


@pytest.mark.parametrize("seconds", [0.2, 0.5, 2.0])
async def test_parallel_signer_is_used_up_to_the_limit(seconds) -> None:
    program = Program(32)
    await program.request(Urgency.BACKGROUND, 300)
    for _ in range(6):
        await program.finish(len(program.running), seconds)
    assert len(program.running) == 32
    await program.cancel()


async def test_canceled_calls_free_their_turns() -> None:
    program = Program(32)
    await program.request(Urgency.BACKGROUND, 10)
    await program.cancel()
    await program.request(Urgency.BACKGROUND, 10)
    assert (len(program.running), program.turns.signature_count) == (MIN_BACKGROUND_CALLS, 0)
    await program.cancel()


async def test_signers_of_a_process_share_the_setting(tmp_path, monkeypatch) -> None:
    started = []
    end = asyncio.Event()

    async def run(command, data, descriptors):
        started.append(data)
        await end.wait()
        return data

    monkeypatch.setattr(signing, "_run", run)
    certificate = str(ecdsa_files(tmp_path)[1])
    values = dict.fromkeys(("base_url", "api_key", "webhook_secret"), "")
    values |= {"certificate": certificate, "signer": "command"}
    settings = msgspec.convert(values | {"command": ["sign"], "signer_in_flight": 1}, GosuslugiSettings)
    documents = signing.signer_from_settings(settings)
    responses = signing.signer_from_settings(settings, Urgency.RESPONSE)
    calls = asyncio.gather(documents.sign_cms(b"1"), documents.sign_cms(b"2"), responses.sign_cms(b"3"))
    await settle()
    monkeypatch.setattr(signing, "TIMEOUT_SECONDS", 0.01)
    with pytest.raises(Transient, match="timed out"):
        await documents.sign_cms(b"4")
    end.set()
    await calls
    assert started == [b"1", b"3", b"2"]
