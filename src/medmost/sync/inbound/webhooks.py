"""Takes in webhooks: checks their signature, remembers their id, and absorbs what they bring.

A notice only says where to look (rule: notice-says-where). First the record inside is used, where its pair is
known and it is newer. Where that is not enough, the system is read and the notice goes through once more with
what it shows.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import Any, Generic, Literal, NamedTuple, TypeVar

import msgspec
import orjson
import structlog
from standardwebhooks import Webhook, WebhookVerificationError

from medmost.domain.errors import MedmostError
from medmost.domain.record import Observation
from medmost.queue.embedded import Doorbell
from medmost.store.database import Database
from medmost.store.records import inbox
from medmost.store.records import refs as record_refs
from medmost.store.transaction import Transaction
from medmost.sync.guards.patient import quarantine_ref
from medmost.sync.inbound.ingest import WEBHOOK, AbsorbResult, absorb_page, delivery_topics
from medmost.sync.pairs.context import Context
from medmost.systems.contract import System

log = structlog.get_logger()
Verdict = Literal["accepted", "duplicate", "bad_signature", "malformed", "later"]
BOTH_SECRETS_SECONDS = 86_400.0
LONGEST_CHAIN = 10
"""Former records of one visit that are looked up for a single notice."""
STATUS: dict[Verdict, int] = {
    "accepted": 204,
    "duplicate": 204,
    "bad_signature": 401,
    "malformed": 400,
    "later": 503,
}


class _Notice(NamedTuple):
    """Holds what a notice says of one record. `shown`: the system's answer, if it was asked (`looked`)."""

    id: str
    kind: str
    content: dict[str, Any]
    looked: bool = False
    shown: Observation | None = None
    # records whose place it has taken and that we did not know, oldest first
    former: tuple[Observation, ...] = ()

    @property
    def ref(self) -> str:
        return str(self.content["id"])


class Receiver:
    """Takes the notices of one system; those that come together are one transaction."""

    def __init__(
        self, context: Context, database: Database, system: System, bell: Doorbell, secret: str
    ) -> None:
        self.context, self.database, self.system, self.bell = context, database, system, bell
        self._signed = [(Webhook(secret), math.inf)]
        """By which secrets notices may be signed, newest first, and until when."""
        self._notices = Batcher(self._take_in)
        self._kinds = {mapping.kind.collection: name for name, mapping in context.mappings.items()}
        self._waiting = 0
        """Notices in a row that could not be taken in."""

    def renew_secret(self, secret: str) -> None:
        """Takes notices by another secret, and for a while by the former one: the system may not know yet."""
        until = self.context.clock.now() + BOTH_SECRETS_SECONDS
        self._signed = [(Webhook(secret), math.inf), (self._signed[0][0], until)]

    def _is_signed(self, headers: dict[str, str], body: bytes) -> bool:
        now = self.context.clock.now()
        for webhook, until in self._signed:
            with contextlib.suppress(WebhookVerificationError, ValueError):
                if now < until:
                    webhook.verify(body, headers, json_parse=False)
                    return True
        return False

    async def take(self, headers: Mapping[str, str], body: bytes) -> Verdict:
        """Takes one notice. Returns a verdict for every way in which it can be wrong, and raises nothing."""
        if not self._is_signed(dict(headers), body):
            return "bad_signature"
        notice = _decoded(body)
        kind = self._kinds.get(str(notice.get("collection"))) if notice else None
        if notice is None or kind is None or not isinstance(notice.get("id"), str):
            return "malformed"
        id_ = headers["webhook-id"]
        try:
            verdict = await self._absorb(id_, kind, notice)
        except MedmostError as error:
            # an outage of a minute brings hundreds: it is told once, and once when it is over
            if not self._waiting:
                log.warning("webhooks wait", system=self.system.side.value, kind=kind, code=error.code)
            self._waiting += 1
            return "later"  # the sender repeats, and the next poll finds it in any case
        if self._waiting:
            log.info("webhooks are taken in again", system=self.system.side.value, waited=self._waiting)
            self._waiting = 0
        return verdict

    async def _absorb(self, id_: str, kind: str, content: dict[str, Any]) -> Verdict:
        notice = _Notice(id_, kind, content)
        verdict = await self._notices.one(notice)
        if verdict is not None:
            return verdict
        shown = await self.system.read(kind, notice.ref)
        if shown is not None and shown.ref != notice.ref:  # another record altogether (rule: patient-stays)
            side = self.system.side
            await self.database.write(lambda tx: quarantine_ref(tx, self.context, kind, side, notice.ref))
            return "later"
        former = await self._former(kind, shown)
        return await self._notices.one(notice._replace(looked=True, shown=shown, former=former)) or "later"

    async def _former(self, kind: str, shown: Observation | None) -> tuple[Observation, ...]:
        """Returns the former records of a visit that was moved more than once, where we do not know them.

        Notices of such a visit may begin with the last one;
        without its chain it would look like another visit.
        """
        found: list[Observation] = []
        ref = self.context.moved_from(shown) if shown is not None else None
        while ref is not None and len(found) < LONGEST_CHAIN:
            ask = partial(record_refs.holder, kind=kind, side=self.system.side.value, ref=ref)
            if await self.database.read(ask) is not None:
                break
            shown = await self.system.read(kind, ref)
            if shown is None or shown.ref != ref:
                break
            found.insert(0, shown)
            ref = self.context.moved_from(shown)
        return tuple(found)

    async def _take_in(self, notices: Sequence[_Notice]) -> list[Verdict | None]:
        verdicts, learned = await self.database.write(lambda tx: self._at_once(tx, notices))
        self.bell.ring(*delivery_topics(learned.owed))
        return verdicts

    def _at_once(
        self, tx: Transaction, notices: Sequence[_Notice]
    ) -> tuple[list[Verdict | None], AbsorbResult]:
        """Commits the ids of notices together with what they bring (rule: cursor-with-page).

        None is lost, and none counts twice.

        The verdict is None for a notice that needs a look into the system first. Repetitions, echoes of our
        own writes and known records that the notice shows need none.
        """
        side = self.system.side.value
        ready = [
            self._ready(one, known) for one, known in zip(notices, _known(tx, side, notices), strict=True)
        ]
        ids = [one.id for one, is_ready in zip(notices, ready, strict=True) if is_ready]
        fresh = inbox.remember_webhooks(tx, side, ids, self.context.clock.now()) if ids else set()
        seen = {one.id: (*one.former, one.shown) for one in filter(None, ready) if one.id in fresh}
        page = [
            msgspec.structs.replace(self.context.understand(observation), correlation=id_)
            for id_, observations in seen.items()
            for observation in observations
            if observation is not None
        ]
        learned = absorb_page(tx, self.context, page, act=WEBHOOK) if page else AbsorbResult(0)
        return [("accepted" if one.id in fresh else "duplicate") if one else None for one in ready], learned

    def _ready(self, notice: _Notice, known: _Known) -> _Notice | None:
        """Returns the notice with the record it shows, if any; None where the system has to be asked."""
        if notice.looked or known.notice or known.has(notice.content.get("version")):
            return notice
        shown = self.system.from_webhook(notice.kind, notice.content.get("record")) if known.record else None
        return notice._replace(shown=shown) if shown is not None and shown.ref == notice.ref else None


class _Known(NamedTuple):
    """Says what the state knows about a notice before the system is asked."""

    notice: bool  # this very one was here
    record: bool  # a pair follows it, so that an older version in a notice shows as such
    version: int | None  # of the record, where its pair is level

    def has(self, version: object) -> bool:
        """Tells whether this version is known, as after our own writes: then nothing is read."""
        return isinstance(version, int) and self.version is not None and version <= self.version


def _decoded(body: bytes) -> dict[str, Any] | None:
    try:
        notice = orjson.loads(body)
    except orjson.JSONDecodeError:
        return None
    return notice if isinstance(notice, dict) else None


def _known(tx: Transaction, side: str, notices: Sequence[_Notice]) -> list[_Known]:
    been = inbox.known_webhooks(tx, side, [one.id for one in notices])
    refs: dict[str, list[str]] = {}
    for one in notices:
        refs.setdefault(one.kind, []).append(one.ref)
    known = {kind: record_refs.known(tx, kind, side, named) for kind, named in refs.items()}
    records = [known[one.kind].get(one.ref) for one in notices]
    return [
        _Known(one.id in been, record is not None and record.followed, record.level if record else None)
        for one, record in zip(notices, records, strict=True)
    ]


Call = TypeVar("Call")
Answer = TypeVar("Answer")
MOST_AT_ONCE = 100


class Batcher(Generic[Call, Answer]):
    """Answers calls in batches: those that arrive while a batch runs go into the next one.

    `answer_all` returns an answer for each call, in their order.
    What it raises reaches every caller of that batch.
    """

    def __init__(self, answer_all: Callable[[Sequence[Call]], Awaitable[Sequence[Answer]]]) -> None:
        self._answer_all = answer_all
        self._busy = False
        self._waiting: list[tuple[Call, asyncio.Future[Answer]]] = []
        self._task: asyncio.Task[None] | None = None

    async def one(self, call: Call) -> Answer:
        """Returns the answer to this call, made together with the others that wait."""
        if self._busy:
            answer: asyncio.Future[Answer] = asyncio.get_running_loop().create_future()
            self._waiting.append((call, answer))
            return await answer
        self._busy = True
        try:
            return (await self._answer_all([call]))[0]
        finally:
            if self._waiting:
                self._task = asyncio.create_task(self._answer_waiting())
            else:
                self._busy = False

    async def _answer_waiting(self) -> None:
        while self._waiting:
            batch, self._waiting = self._waiting[:MOST_AT_ONCE], self._waiting[MOST_AT_ONCE:]
            try:
                answers = await self._answer_all([call for call, _ in batch])
            except Exception as error:
                for _, future in batch:
                    if not future.done():  # a caller may have given up waiting
                        future.set_exception(error)
                continue
            for (_, future), answer in zip(batch, answers, strict=True):
                if not future.done():
                    future.set_result(answer)
        self._busy = False
