"""Receive webhooks: verify the signature, deduplicate by ID and ingest the referenced record.

A webhook is only a hint that a record has changed (rule: notice-says-where). The record in its payload is
used if its pair is known and its version is newer. If the payload is not sufficient, the record is read from
the system and the webhook is processed again with the response.
"""

import asyncio
import contextlib
import math
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import Any, Literal, NamedTuple

import msgspec
import orjson
import structlog
from standardwebhooks import Webhook, WebhookVerificationError

from medmost import failures
from medmost.domain.reads.read_purposes import WEBHOOK
from medmost.domain.record import Observation
from medmost.queue.embedded import Wakeup
from medmost.store.database import Database
from medmost.store.history import lost_webhooks
from medmost.store.records import refs as record_refs
from medmost.store.records.reads import inbox
from medmost.store.transaction import Transaction
from medmost.sync.inbound.failed_records import IsolatedIngest
from medmost.sync.inbound.ingest import IngestResult, delivery_topics, ingest_mapped
from medmost.sync.matching.patient import quarantine_ref
from medmost.sync.pairs.context import Context
from medmost.systems.contract import System
from medmost.systems.http.record_filter import parse_records
from medmost.systems.http.repeats import without_repeats

log = structlog.get_logger()
Verdict = Literal["accepted", "duplicate", "bad_signature", "malformed", "later"]
SECRET_GRACE_SECONDS = 86_400.0
MAX_MOVE_CHAIN_LENGTH = 10
"""The maximum number of predecessors of a moved visit that are read for one webhook."""
STATUS: dict[Verdict, int] = {
    "accepted": 204,
    "duplicate": 204,
    "bad_signature": 401,
    "malformed": 400,
    "later": 503,
}


class _WebhookEvent(NamedTuple):
    """A webhook about one record.

    `observation` is the record from the payload or, if `fetched` is true, from the system's response.
    """

    id: str
    kind: str
    payload: dict[str, Any]
    fetched: bool = False
    observation: Observation | None = None
    # previously unknown records that this record replaced, oldest first
    predecessors: tuple[Observation, ...] = ()

    @property
    def ref(self) -> str:
        return str(self.payload["id"])


class Receiver:
    """The webhook receiver for one system. Concurrent webhooks are batched into one transaction."""

    def __init__(
        self, context: Context, database: Database, system: System, wakeup: Wakeup, secret: str
    ) -> None:
        self.context = context
        self.database = database
        self.system = system
        self.wakeup = wakeup
        self._verifiers = [(Webhook(secret), math.inf)]
        """The accepted signing secrets with their expiration times, newest first."""
        self._batcher = Batcher(self._process_batch)
        self._kinds = {mapping.kind.collection: name for name, mapping in context.mappings.items()}
        self._deferred_count = 0
        """The number of consecutive webhooks that could not be processed."""

    def renew_secret(self, secret: str) -> None:
        """Rotate the signing secret.

        The previous secret remains valid for a grace period, because the system may not have switched yet.
        """
        expires_at = self.context.clock.now() + SECRET_GRACE_SECONDS
        self._verifiers = [(Webhook(secret), math.inf), (self._verifiers[0][0], expires_at)]

    def _is_signed(self, headers: dict[str, str], body: bytes) -> bool:
        now = self.context.clock.now()
        for verifier, expires_at in self._verifiers:
            with contextlib.suppress(WebhookVerificationError, ValueError):
                if now < expires_at:
                    verifier.verify(body, headers, json_parse=False)
                    return True
        return False

    async def receive(self, headers: Mapping[str, str], body: bytes) -> Verdict:
        """Process one webhook. Invalid requests and errors produce a verdict, not an exception."""
        if not self._is_signed(dict(headers), body):
            return "bad_signature"
        payload = _parse_payload(body)
        kind = self._kinds.get(str(payload.get("collection"))) if payload else None
        if payload is None or kind is None or not isinstance(payload.get("id"), str):
            return "malformed"
        webhook_id = headers["webhook-id"]
        try:
            with self.context.page_lock.webhook(), without_repeats("webhook"):
                verdict = await self._ingest(webhook_id, kind, payload)
        except Exception as raised:
            error = failures.contained(raised, "a webhook failed", system=self.system.side.value, kind=kind)
            # A one-minute outage can fail hundreds of webhooks, so log only the first failure and the
            # recovery.
            if not self._deferred_count:
                log.warning(
                    "webhook processing failed, asking the sender to retry",
                    system=self.system.side.value,
                    kind=kind,
                    code=error.code,
                )
            self._deferred_count += 1
            return "later"  # the sender retries, and the next poll finds the change in any case
        if self._deferred_count:
            log.info("webhook processing resumed", system=self.system.side.value, waited=self._deferred_count)
            self._deferred_count = 0
        return verdict

    async def _ingest(self, webhook_id: str, kind: str, payload: dict[str, Any]) -> Verdict:
        webhook = _WebhookEvent(webhook_id, kind, payload)
        verdict = await self._batcher.submit(webhook)
        if verdict is not None:
            return verdict
        observation = await self.system.read(kind, webhook.ref)
        # Wrong record returned (rule: patient-stays).
        if observation is not None and observation.ref != webhook.ref:
            side = self.system.side
            await self.database.write(lambda tx: quarantine_ref(tx, self.context, kind, side, webhook.ref))
            return "later"
        predecessors = await self._read_predecessors(kind, observation)
        return (
            await self._batcher.submit(
                webhook._replace(fetched=True, observation=observation, predecessors=predecessors)
            )
            or "later"
        )

    async def _read_predecessors(self, kind: str, observation: Observation | None) -> tuple[Observation, ...]:
        """Read the unknown predecessors of a visit that was moved more than once.

        The webhook for the last move can arrive first. Without the chain of predecessors, the record would be
        treated as a different visit.
        """
        predecessors: list[Observation] = []
        ref = self.context.moved_from(observation) if observation is not None else None
        while ref is not None and len(predecessors) < MAX_MOVE_CHAIN_LENGTH:
            query = partial(record_refs.pair_id_for, kind=kind, side=self.system.side.value, ref=ref)
            if await self.database.read(query) is not None:
                break
            observation = await self.system.read(kind, ref)
            if observation is None or observation.ref != ref:
                break
            predecessors.insert(0, observation)
            ref = self.context.moved_from(observation)
        return tuple(predecessors)

    async def _process_batch(self, webhooks: Sequence[_WebhookEvent]) -> list[Verdict | None]:
        parts = await failures.in_halves(webhooks, self._commit, self._after_failure)
        return [verdict for part in parts for verdict in part]

    async def _after_failure(self, webhook: _WebhookEvent, error: Exception) -> list[Verdict | None]:
        """Discard a payload that caused an unexpected exception. If the record itself does, hold it."""
        if not webhook.fetched:
            failures.contained(error, "a webhook's payload cannot be ingested, reading the record")
            return [None]

        async def ingest(observations: Sequence[Observation]) -> IngestResult:
            records = [self.context.map_observation(observation) for observation in observations]
            return await self.database.write(
                lambda tx: ingest_mapped(tx, self.context, records, purpose=WEBHOOK)
            )

        isolated = IsolatedIngest(ingest)
        ingested = await isolated.ingest([*webhook.predecessors, *filter(None, [webhook.observation])])
        self.wakeup.notify(*delivery_topics(ingested.due_sides))
        return ["later" if isolated.skipped else "accepted"]

    async def _commit(self, webhooks: Sequence[_WebhookEvent]) -> list[Verdict | None]:
        verdicts, ingested = await self.database.write(lambda tx: self._ingest_batch(tx, webhooks))
        self.wakeup.notify(*delivery_topics(ingested.due_sides))
        return verdicts

    def _ingest_batch(
        self, tx: Transaction, webhooks: Sequence[_WebhookEvent]
    ) -> tuple[list[Verdict | None], IngestResult]:
        """Store the webhook IDs and their records in the same transaction (rule: cursor-with-page).

        As a result, no webhook is lost or processed twice.

        The verdict is None if the record must first be read from the system. No read is needed for
        duplicates, for echoes of medmost's own writes, or for known records that are included in the payload.
        """
        side = self.system.side.value
        ready = [
            self._prepare(webhook, known)
            for webhook, known in zip(webhooks, _load_known(tx, side, webhooks), strict=True)
        ]
        ids = [webhook.id for webhook, is_ready in zip(webhooks, ready, strict=True) if is_ready]
        new_ids = inbox.store_webhook_ids(tx, side, ids, self.context.clock.now()) if ids else set()
        observations_by_id = {
            webhook.id: (*webhook.predecessors, webhook.observation)
            for webhook in filter(None, ready)
            if webhook.id in new_ids
        }
        page = [
            msgspec.structs.replace(self.context.map_observation(observation), correlation=webhook_id)
            for webhook_id, observations in observations_by_id.items()
            for observation in observations
            if observation is not None
        ]
        ingested = ingest_mapped(tx, self.context, page, purpose=WEBHOOK) if page else IngestResult(0)
        if kinds := {webhook.kind for webhook in webhooks if webhook.id in new_ids}:
            lost_webhooks.record_webhooks(tx, side, kinds, self.context.clock.now())
        return [
            ("accepted" if webhook.id in new_ids else "duplicate") if webhook else None for webhook in ready
        ], ingested

    def _prepare(self, webhook: _WebhookEvent, known: _Known) -> _WebhookEvent | None:
        """Return the webhook with its record attached, if any, or None if the system must be queried."""
        if webhook.fetched or known.duplicate or known.has(webhook.payload.get("version")):
            return webhook
        observation = (
            self.system.from_webhook(webhook.kind, webhook.payload.get("record")) if known.tracked else None
        )
        return (
            webhook._replace(observation=observation)
            if observation is not None and observation.ref == webhook.ref
            else None
        )


class _Known(NamedTuple):
    """The stored information about a webhook and its record, before the system is queried."""

    duplicate: bool  # this webhook ID was already processed
    tracked: bool  # a pair tracks the record, so an outdated version in a payload is detected
    version: int | None  # the stored version of the record, if its pair is in sync

    def has(self, version: object) -> bool:
        """Return whether this version is already stored, for example after medmost's own write."""
        return isinstance(version, int) and self.version is not None and version <= self.version


def _parse_payload(body: bytes) -> dict[str, Any] | None:
    try:
        payload = parse_records(body, record_depth=1)
    except orjson.JSONDecodeError:
        return None
    return payload if isinstance(payload, dict) else None


def _load_known(tx: Transaction, side: str, webhooks: Sequence[_WebhookEvent]) -> list[_Known]:
    processed_ids = inbox.known_webhooks(tx, side, [webhook.id for webhook in webhooks])
    refs: dict[str, list[str]] = {}
    for webhook in webhooks:
        refs.setdefault(webhook.kind, []).append(webhook.ref)
    known = {kind: record_refs.ref_states(tx, kind, side, kind_refs) for kind, kind_refs in refs.items()}
    records = [known[webhook.kind].get(webhook.ref) for webhook in webhooks]
    return [
        _Known(
            webhook.id in processed_ids,
            record is not None and record.tracked,
            record.synced_version if record else None,
        )
        for webhook, record in zip(webhooks, records, strict=True)
    ]


MAX_BATCH_SIZE = 100


class Batcher[Call, Result]:
    """A batcher of concurrent calls. Calls that arrive while a batch is running form the next batch.

    `process_batch` returns one result for each call, in the same order. If it raises an exception, every
    caller in that batch receives the exception.
    """

    def __init__(self, process_batch: Callable[[Sequence[Call]], Awaitable[Sequence[Result]]]) -> None:
        self._process_batch = process_batch
        self._busy = False
        self._pending: list[tuple[Call, asyncio.Future[Result]]] = []
        self._task: asyncio.Task[None] | None = None

    async def submit(self, call: Call) -> Result:
        """Process this call in a batch with the other pending calls, and return its result."""
        if self._busy:
            future: asyncio.Future[Result] = asyncio.get_running_loop().create_future()
            self._pending.append((call, future))
            return await future
        self._busy = True
        try:
            return (await self._process_batch([call]))[0]
        finally:
            if self._pending:
                self._task = asyncio.create_task(self._process_pending())
            else:
                self._busy = False

    async def _process_pending(self) -> None:
        while self._pending:
            batch = self._pending[:MAX_BATCH_SIZE]
            self._pending = self._pending[MAX_BATCH_SIZE:]
            try:
                results = await self._process_batch([call for call, _ in batch])
            except Exception as error:
                for _, future in batch:
                    if not future.done():  # the caller may have been canceled
                        future.set_exception(error)
                continue
            for (_, future), result in zip(batch, results, strict=True):
                if not future.done():
                    future.set_result(result)
        self._busy = False
