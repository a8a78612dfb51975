"""Test a system's declared capabilities by creating, finding, listing, changing and deleting one record.

A server may report success while it ignores an unknown search parameter, a precondition or a start time. Each
step therefore checks the system's behavior rather than its response status.
"""

import asyncio
import secrets
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from medmost.domain.errors import MedmostError, Refused, Stale
from medmost.domain.record import POLICY, Fields, Observation
from medmost.features.common.search_filters import unknown_placeholder_message, unknown_placeholders
from medmost.features.rollout.mappings.coverage import SAMPLE_SIZE, Sample
from medmost.features.rollout.mappings.schemas import Coverage
from medmost.features.setup.acceptance.sample_records import CHANGES, TestRecords
from medmost.features.setup.connect.schemas import Step
from medmost.features.setup.connect.trace import Tracer
from medmost.mapping.compiler import KindMapping
from medmost.systems.adapter.definition.capabilities import repeats_creates_safely, reports_deletes
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.kind_router import KindRouter
from medmost.systems.adapter.templates import names_in_body
from medmost.systems.contract import Cursor, System, Write, complete_record, no_records, reading
from medmost.systems.error_mapping import GatewayError, is_rejection
from medmost.systems.fhir.system import FhirSystem
from medmost.translation import EMPTY, Message, verbatim
from medmost.translation import gettext as _

NO_ACCESS_CODES: Final = ("MM-SYS-UNREACHABLE", "MM-SYS-LOST", "MM-SYS-CREDENTIALS", "MM-SYS-TOKEN")
MAX_PAGES: Final = 50
PAGE_SIZE: Final = 3
"""The page size for pagination tests. It is small because few systems have enough records for a full page."""
FIRST_PAGES: Final = 4
"""The number of pages to read when testing pagination."""
OVERLAP: Final = timedelta(minutes=2)
"""How long before the test the change feed is read from, to allow for clock skew."""
MAX_RECORD_AGE: Final = timedelta(hours=6)
"""A feed that returns records this much older than the requested start time is ignoring that time."""


class SystemProbe:
    """A test of one kind in one system. Results accumulate in `steps`, and the test record is cleaned up."""

    def __init__(
        self,
        system: System,
        mapping: KindMapping,
        *,
        file: SystemFile | None = None,
        in_small_pages: System | None = None,
        now: datetime | None = None,
        tracer: Tracer | None = None,
    ) -> None:
        """Prepare the test.

        `file` declares which capabilities the system has. Without it, all are expected. `in_small_pages` is a
        client for the same system with a page size of `PAGE_SIZE`.
        """
        self.steps: list[Step] = []
        self._system = system
        self._mapping = mapping
        self._kind = mapping.kind.name
        self._in_small_pages = in_small_pages or system
        self._file = file.for_kind(self._kind) if file is not None else None
        self._tracer = tracer
        self._lists_changes = self._file is None or bool(self._file.python) or self._file.lists_changes
        self._per_patient = self._file is not None and self._file.lists_per_patient
        self._tag = secrets.token_hex(4)
        self._start = (now or datetime.now(UTC)) - OVERLAP
        records = TestRecords(self._tag, now or datetime.now(UTC))
        self._fields = _fields_of(self._kind, records, mapping)

    async def read_only(self) -> None:
        """Run the steps that need no test record."""
        if await self.check_health() and not self.steps[-1].broken:
            await self.check_lists()

    async def check_health(self) -> bool:
        """Make one request. Return False if it shows that no other request can succeed."""
        health = await self._system.probe()
        error = health.trouble
        reason = self._why_read_failed(error)
        self._note(
            _("the system responds and reports its time"),
            health.reachable and not error,
            reason,
        )
        if error is None:
            return health.reachable
        return isinstance(error, GatewayError) or error.code not in NO_ACCESS_CODES

    async def check_lists(self) -> None:
        await self._lists(None, _("the list of changes can be read"))
        if not self.steps[-1].broken:
            with reading(known=no_records):  # polling uses this decoder
                await self._pages_follow()
        await self._embedded_lists()
        await self._key_filters()

    async def sample(self) -> Sample:
        """Return the first records of the list, and check that one of them can be read by its ID."""
        sample = Sample(self._mapping, self._system.side)
        first = None
        pages = 0
        message = _("a listed record can be read by its ID")
        try:
            async for page in self._system.everything(self._kind):
                live = [row for row in page.observations if not row.gone][:SAMPLE_SIZE]
                records = [*filter(None, [await complete_record(self._system, row) for row in live])]
                sample.add(records)
                first = first or next(iter(records), None)
                pages = pages + 1
                if len(sample.docs) >= SAMPLE_SIZE or pages == FIRST_PAGES:
                    break
            if self._tracer is not None:
                self._tracer.exchanges.clear()  # the earlier steps show the list
            if first is not None:
                read = await self._system.read(self._kind, first.ref)
                self._note(message, *self._compare_read(first, read))
        except MedmostError as error:
            if first is not None or not any(step.broken for step in self.steps):
                self._note(message, False, self._why_read_failed(error))
        return sample

    def _compare_read(self, listed: Observation, read: Observation | None) -> tuple[bool, Message]:
        """Return whether a record is read as it was listed, and otherwise the fields that differ."""
        if read is None or read.doc is None or read.ref != listed.ref:
            return False, EMPTY
        fields, other = (
            self._mapping.read(self._system.side, row.doc or {}).fields for row in (listed, read)
        )
        names = [
            name for name in fields if fields[name] != other.get(name) and read.version == listed.version
        ]
        return not names, _(t"the list and `read` return different values: {', '.join(names)}")

    def check_required(self, coverage: Coverage) -> None:
        """Report the required fields that no record has, because every record would be held."""
        held = {problem.field for problem in self._mapping.read(self._system.side, {}).problems}
        required = {field.name for field in self._mapping.rule.fields if field.required} & held
        if names := [
            item.field
            for item in coverage.fields
            if item.field in required and item.total and not item.present
        ]:
            why = _(t"no record has {', '.join(names)}")
            self._note(_("the records have their required fields"), False, why)

    async def _embedded_lists(self) -> None:
        """List the changes to each collection in `depends`, and check that its rows name their record."""
        router = self._system if isinstance(self._system, KindRouter) else None
        embedding = router.embedding.get(self._kind) if router else None
        for config, collection, client in embedding.embedded if embedding else ():
            message = _(t"changes to {collection} can be read")
            try:
                await anext(client.raw_changes(collection, client.position_at(self._start)))
                rows = (await anext(client.raw_changes(collection, None))).observations
            except MedmostError as error:
                self._note(message, False, self._why_read_failed(error))
                continue
            path = config.parent
            is_linked = path is None or not rows or any(client.ref_at(path, row.doc) for row in rows)
            self._note(message, is_linked, _(t"no record has {path}"))

    def _why_read_failed(self, error: MedmostError | None) -> Message:
        """Describe an error. The system's own message is omitted if it may name a real patient."""
        if error is None or self._tracer is None or self._tracer.values:
            return _why(error)
        reason = Message(error.text("ru"), error.text("en"))
        if error.code == "MM-SYS-DENIED":
            reason = verbatim("{code}: {reason}").format(code=error.code, reason=_("access is denied"))
        if is_rejection(error) or error.explanation:
            return _(t"{reason}; add --values to see the system's message")
        return reason

    def _why_list_failed(self, error: MedmostError) -> Message:
        """Describe an error of a list, and name `page_size` if the rejected request contained that size."""
        reason = self._why_read_failed(error)
        if not isinstance(error, Refused) or self._file is None:
            return reason
        listing = self._file.list
        if "size" not in names_in_body(listing.ask) or isinstance(listing.pages.size, int):
            return reason
        return _("{reason}; if the system limits the page size, lower the setting {setting}").format(
            reason=reason, setting=f"systems.{self._system.side.value}.page_size"
        )

    async def check_writes(self) -> None:
        """Create, update and delete a test record, unless an earlier step failed."""
        if any(step.broken for step in self.steps):
            return
        file = self._file
        if (
            file is not None
            and not file.python
            and (file.read_only or self._per_patient or not file.can_delete)
        ):
            why = _(
                "not tested, because the data type is read-only, is listed per patient or has no `delete`"
            )
            self._note(_("a record can be created"), False, why, promised=False, explained=True)
            return
        record = await self._probe_create()
        if record is None:
            return
        try:
            record = await self._found(record)
            record = await self._probe_update(record)
            await self._probe_delete(record)
        finally:
            await self._remove(record.ref)

    async def _probe_create(self) -> Observation | None:
        system = self._system
        side = self._system.side
        doc = self._mapping.write(side, self._fields, None)
        origin = f"medmost-try-{self._tag}"
        write = Write(
            kind=self._kind, ref=None, doc=doc, base=None, expected=-1, key=f"try-{self._tag}", origin=origin
        )
        created = await self._attempt(_("a record can be created"), lambda: system.write(write), _is_record)
        if not isinstance(created, Observation):
            return None
        repeated = await self._attempt(
            _("a repeated create returns the same record"),
            lambda: system.write(write),
            lambda result: isinstance(result, Observation) and result.ref == created.ref,
            promised=self._file is None or repeats_creates_safely(self._file),
        )
        if isinstance(repeated, Observation) and repeated.ref != created.ref:
            await self._remove(repeated.ref)
        return created

    async def _found(self, record: Observation) -> Observation:
        system = self._system
        side = self._system.side
        has_origin_search = self._file is None or self._file.find.origin is not None
        unused_origin = _("a search for an unused origin ID finds nothing")
        if has_origin_search or (self._file and self._file.python):
            await self._attempt(
                unused_origin,
                lambda: system.find(self._kind, origin=f"medmost-never-{self._tag}"),
                lambda rows: rows == [],
            )
        else:
            why = _("not tested, because the system file declares no such search")
            self._note(unused_origin, False, why, promised=False, explained=True)

        def is_the_record(rows: Any) -> bool:
            return isinstance(rows, list) and [row.ref for row in rows] == [record.ref]

        if record.origin is not None:
            await self._attempt(
                _("the record can be found by its origin ID"),
                lambda: system.find(self._kind, origin=record.origin),
                is_the_record,
                promised=has_origin_search,
            )
        key = {name: self._fields.get(name) for name in self._mapping.kind.key}
        natural = self._mapping.write(side, key, None)
        key_search = self._file.find.key if self._file is not None else None
        await self._attempt(
            _("the record can be found by its key"),
            lambda: system.find(self._kind, natural=natural),
            is_the_record,
            promised=self._file is None or (key_search is not None and key_search.finds(self._kind)),
        )
        wanted = self._mapping.read(side, self._mapping.write(side, self._fields, None)).fields
        read = await self._attempt(
            _("the record is read back unchanged"),
            lambda: system.read(self._kind, record.ref),
            lambda current: _is_record(current) and self._mapping.read(side, current.doc).fields == wanted,
        )
        await self._lists(
            record.ref,
            _("the list of changes includes the record (page size 3)"),
            system=self._in_small_pages,
            since=record.stamp,
        )
        return read if isinstance(read, Observation) else record

    async def _probe_update(self, record: Observation) -> Observation:
        change = next(
            (
                {name: value}
                for name, value in CHANGES.get(self._kind, {}).items()
                if self._fields.get(name) != value
            ),
            None,
        )
        if change is None:
            return record
        await self._next_tick(record)
        system = self._system
        changed = await self._attempt(
            _("an update increases the version"),
            lambda: self._put(record, change, "change"),
            lambda result: isinstance(result, Observation) and result.version > record.version,
        )
        if not isinstance(changed, Observation) or changed.version <= record.version:
            return record
        await self._attempt(
            _("an update of an outdated version is rejected"),
            # The FHIR connector compares versions itself, which would hide a server that does not.
            lambda: (
                system.update_unchecked(record)
                if isinstance(system, FhirSystem)
                else self._put(record, change, "late")
            ),
            lambda result: isinstance(result, Stale),
        )
        await self._lists(record.ref, _("the list of changes includes the update"), version=changed.version)
        return changed

    async def _next_tick(self, made: Observation) -> None:
        """Wait for the next clock tick if versions are timestamps, so that a change gets a new version."""
        record = self._file.record if self._file is not None else None
        if record is not None and record.version.order == "time" and made.stamp is not None:
            to_the_minute = record.changed.form == "time DD.MM.YYYY HH:MM"
            if made.stamp.microsecond == 0:
                await asyncio.sleep(60.0 if to_the_minute else 1.0)

    async def _probe_delete(self, record: Observation) -> None:
        system = self._system
        now = await system.read(self._kind, record.ref)
        if now is None:
            return
        old = now.version - 1 if now.version > 0 else now.version + 1
        await self._attempt(
            _("a delete of an outdated version is rejected"),
            lambda: system.delete(self._kind, record.ref, old, f"early-{self._tag}"),
            lambda result: isinstance(result, Stale),
        )
        await self._attempt(
            _("the record can be deleted"),
            lambda: system.delete(self._kind, record.ref, now.version, f"delete-{self._tag}"),
            lambda result: isinstance(result, Observation) and result.gone,
        )
        await self._attempt(
            _("the deleted record is reported as deleted"),
            lambda: system.read(self._kind, record.ref),
            lambda current: current is None or (isinstance(current, Observation) and current.gone),
        )
        promised = self._file is None or (reports_deletes(self._file) and not self._file.infers_deletes)
        await self._lists(
            record.ref, _("the list of changes includes the deletion"), gone=True, promised=promised
        )

    async def _put(self, onto: Observation, change: Fields, name: str) -> Any:
        doc = self._mapping.write(self._system.side, change, onto.doc)
        write = Write(
            kind=self._kind,
            ref=onto.ref,
            doc=doc,
            base=onto.doc,
            expected=onto.version,
            key=f"{name}-{self._tag}",
            origin=None,
        )
        return await self._system.write(write)

    async def _lists(
        self,
        ref: str | None,
        message: Message,
        *,
        version: int = -1,
        gone: bool = False,
        promised: bool = True,
        system: System | None = None,
        since: datetime | None = None,
    ) -> None:
        """Look for the record in the change feed, starting at `since` or at the start of the test."""
        system = system or self._system
        position: Cursor = system.position_at(since or self._start)
        listed = False
        pages = 0
        try:
            async for page in system.changes(self._kind, position):
                pages += 1
                for record in page.observations:
                    if (
                        self._lists_changes
                        and record.stamp is not None
                        and record.stamp < self._start - MAX_RECORD_AGE
                    ):
                        why = _("the list ignores the requested start time")
                        self._note(message, False, why)
                        return
                    listed |= record.ref == ref and record.version >= version and (record.gone or not gone)
                if listed or ref is None or pages == MAX_PAGES:
                    break
        except MedmostError as error:
            self._note(message, False, self._why_list_failed(error))
            return
        self._note(message, listed or ref is None, _(t"{pages} pages"), promised=promised)

    async def _pages_follow(self) -> None:
        """Check that the first small pages of the full list each contain new records.

        One page may have none, either because it is the last or because it is read again after an earlier
        record changed.
        """
        message = _("paging through a list works")
        seen = set[tuple[str, int]]()
        pages = 0
        idle = 0
        reached = False
        boundary: Observation | None = None
        total: int | None = None
        warning: Message | None = None
        try:
            async for page in self._in_small_pages.changes(self._kind, None):
                pages += 1
                total = total or page.total
                warning = warning or page.warning
                boundary = boundary or next((row for row in reversed(page.observations) if row.stamp), None)
                records = {(record.ref, record.version) for record in page.observations}
                idle += bool(records) and records <= seen
                reached = reached or (bool(seen) and not records <= seen and not self._per_patient)
                if idle > 1 and not self._per_patient:
                    why = _(t"page {pages} contains only records from earlier pages")
                    self._note(message, False, why)
                    return
                seen |= records
                if pages == FIRST_PAGES:
                    total = None  # the rest of the list is not read
                    break
            is_repeated = boundary is None or not self._lists_changes or await self._is_listed_again(boundary)
        except MedmostError as error:
            self._note(message, False, self._why_read_failed(error))
            return
        if not is_repeated:
            why = _(
                "a list that starts at the time of a page's last record omits that record: check the format "
                "of {since}"
            )
            self._note(message, False, why)
            return
        if warning is not None:
            self._note(message, False, warning, promised=False, explained=True)
            return
        is_complete = len(seen) >= (total or 0)
        if is_complete and not reached:
            why = _(t"not tested, because the list had only one page (records: {len(seen)})")
            self._note(message, False, why, promised=False, explained=True)
            return
        why = _(t"only {len(seen)} of {total} records were read")
        self._note(message, is_complete, why)

    async def _is_listed_again(self, record: Observation) -> bool:
        """Return whether a list that starts at a record's own timestamp contains that record."""
        assert record.stamp is not None
        pages = 0
        async for page in self._system.changes(self._kind, self._system.position_at(record.stamp)):
            pages += 1
            if pages == MAX_PAGES or any(row.ref == record.ref for row in page.observations):
                return True
        return False

    async def _key_filters(self) -> None:
        """Search for a fictional key. A server that ignores the parameter returns other records."""
        key = self._file.find.key if self._file is not None else None
        if key is None or not key.finds(self._kind) or self._per_patient or not self._is_searched():
            return
        values = {name: self._fields.get(name) for name in self._mapping.kind.key}
        natural = self._mapping.write(self._system.side, values, None)
        if names := unknown_placeholders(self._file, self._mapping, self._system.side):
            self._note(_("the search uses its filters"), False, unknown_placeholder_message(names))
            return
        message = _("a search for a fictional key finds nothing")
        try:
            rows = await self._system.find(self._kind, natural=natural)
        except MedmostError as error:
            self._note(message, False, _why(error))
            return
        if not rows and self._searches_by_id():
            why = _("not tested, because the search needs the IDs of existing records")
            self._note(message, False, why, promised=False, explained=True)
        else:
            self._note(message, not rows)

    def _searches_by_id(self) -> bool:
        """Return whether a search first looks up the records in its key, and ends if one is missing."""
        has_ids = isinstance(self._system, FhirSystem) or bool(self._file and self._file.ids)
        return has_ids and self._kind != POLICY

    def _is_searched(self) -> bool:
        """Return whether medmost searches for records of the kind, as it does before a create or a link."""
        return self._system.side in self._mapping.kind.creates or self._kind == POLICY

    async def _attempt(
        self,
        message: Message,
        call: Callable[[], Awaitable[Any]],
        good: Callable[[Any], bool],
        *,
        promised: bool = True,
    ) -> Any:
        """Make a call, and record whether `good` accepts its result or the error that it raised."""
        try:
            result: Any = await call()
        except MedmostError as error:
            result = error
        passed = good(result)
        self._note(message, passed, _why(result), promised=promised)
        return result

    async def _remove(self, ref: str) -> None:
        """Delete a test record at its current version, with up to three attempts."""
        for __ in range(3):
            try:
                now = await self._system.read(self._kind, ref)
                if now is None or now.gone:
                    return
                await self._system.delete(self._kind, ref, now.version, f"remove-{secrets.token_hex(4)}")
            except MedmostError:
                await asyncio.sleep(0.5)

    def _note(
        self,
        message: Message,
        passed: bool,
        why: Message = EMPTY,
        *,
        promised: bool = True,
        explained: bool = False,
    ) -> None:
        """Record the result of a step. `why` is the failure reason."""
        reason = EMPTY if passed else why
        requests = []
        if self._tracer is not None:
            requests = self._tracer.take(self._kind, failed=not passed)
            reason = reason.map(self._tracer.without_secrets)
        self.steps.append(
            Step(*message, passed, reason.en, promised, reason.ru, self._kind, requests, explained)
        )


def _why(result: Any) -> Message:
    """Return an error's message in both languages, including the system's reason for a rejection."""
    if not isinstance(result, MedmostError):
        return EMPTY
    message = Message(result.text("ru"), result.text("en"))
    if isinstance(result, Refused) and result.reason:
        message = verbatim("{message}: {reason}").format(message=message, reason=result.reason)
    if isinstance(result, Refused) and result.means == "unknown_parent":
        message = _(
            t"{message}; the test record references records that do not exist. Try --kind policy, which has "
            t"no references"
        )
    return message


def _is_record(result: Any) -> bool:
    return isinstance(result, Observation) and not result.gone


def _fields_of(kind: str, records: TestRecords, mapping: KindMapping) -> Fields:
    """Return the fields of a new fictional record.

    For a custom kind, use the example values from its mapping file.
    """
    factories: dict[str, Callable[[], Fields]] = {
        # Omit the clinic so that the record does not depend on another one.
        "policy": lambda: records.policy(records.patient) | {"clinic_oid": None},
        "organization": records.organization,
        "schedule": records.schedule,
        "slot": lambda: records.slot(1),
        "visit": lambda: records.visit(records.patient, 1),
        "result": records.result,
        "vaccination": records.vaccination,
    }
    if kind in factories:
        return factories[kind]()
    return (
        {rule.name: rule.example for rule in mapping.rule.fields} if isinstance(mapping, KindMapping) else {}
    )
