"""The `System` contract for a FHIR R4 server."""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import datetime
from functools import partial
from typing import Any

import msgspec
import structlog

from medmost.domain.errors import MedmostError, Refused, Stale
from medmost.domain.placeholders import HELD
from medmost.domain.record import Doc, Observation
from medmost.systems.adapter.definition.language import FhirOptions, SystemFile
from medmost.systems.adapter.paths import path_reader
from medmost.systems.adapter.record import ADDED
from medmost.systems.adapter.record_headers import KNOWN
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.adapter.templates import filled_all, names_in
from medmost.systems.contract import Accepted, Cursor, Page, Write
from medmost.systems.error_mapping import (
    RemoteError,
    after_write,
    invalid_response_error,
    rejection_error,
    stale_error,
)
from medmost.systems.fhir.client import FhirClient, Parameters, member
from medmost.systems.fhir.datatypes import UnreadableError, copied, descendants, instant
from medmost.systems.fhir.graph import Lookup
from medmost.systems.fhir.identifiers import search_token, value_of
from medmost.systems.fhir.listing import ListScanner
from medmost.systems.fhir.reader import PART_TYPES, FhirReader
from medmost.systems.fhir.slots import OCCUPYING, UPCOMING, Slots
from medmost.systems.fhir.write_back import apply_profile, pruned, updated
from medmost.systems.http.client import Call, HttpClient, SystemResponse, encode_json
from medmost.systems.http.tokens import TokenManager
from medmost.systems.http.urls import segment
from medmost.systems.settings import SystemSettings
from medmost.translation import gettext as _

log = structlog.get_logger()
_ORGANIZATION_MEMBERS = ("managingOrganization", "partOf")


class FhirSystem(DeclarativeSystem):
    """The system file provides the login, headers, filters and error codes. R4 defines the rest."""

    def __init__(
        self, http: HttpClient, system: SystemFile, settings: SystemSettings, tokens: TokenManager | None
    ) -> None:
        super().__init__(http, system, settings, tokens)
        self._options = system.fhir or FhirOptions()
        self._types = settings.collections
        self._client = FhirClient(http, system, settings.base_url, self._lists.remote_clock)
        self._listing = ListScanner(self._client, self._lists.end)
        self._reader = FhirReader(self._client, system, self._types)
        self._slots = Slots(self._client, self._update_slot)

    # ------------------------------------------------------------ reading
    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        """Yield the changed records, then those whose parts changed, and finally the deleted ones.

        The cursor has the same format as that of `TimestampPaginator`.
        """
        type_, lists, text = self._types[kind], self._lists, self._form.time.text
        began = self._http.clock.monotonic()
        since, cycle_since, started, number = self._position(cursor or {})
        await self._reader.prepare(lists.end(), recheck=type_ == "Patient")
        query = partial(self._query, self._system.list.ask)
        pending: Page | None = None
        batches = self._listing.scan(type_, query, since, to_the_end=False)
        batch = await anext(batches, None)
        assert batch is not None
        if (
            started is None
            and since is not None
            and (lost := lists.remote_clock.backward_jump(kind, batch.time))
        ):
            cycle_since = since - lost
            batches = self._listing.scan(type_, query, cycle_since, to_the_end=False)
            batch = await anext(batches)
        started = started or batch.time
        progress: Cursor = {"started": text(started), "number": number}
        progress |= {"deletes": text(cycle_since)} if cycle_since else {}
        while batch is not None:
            progress = progress | {"from": text(batch.checkpoint) if batch.checkpoint else ""}
            if pending is not None:
                yield msgspec.structs.replace(pending, cursor=progress)
            pending = await self._page(kind, batch.resources, progress, batch.total)
            batch = await anext(batches, None)
        assert pending is not None
        if cycle_since is not None and self._reader.has_parts(type_):
            async for records in self._with_changed_parts(kind, cycle_since):
                if records:
                    yield pending
                    pending = Page(tuple(records), progress)
        deleted = await self._reader.deleted(kind, cycle_since, lists.end())
        lists.remote_clock.finished(kind, started, began)
        finished = {"after": text(started), "number": number}
        yield msgspec.structs.replace(
            pending, observations=(*pending.observations, *deleted), cursor=finished
        )

    async def everything(self, kind: str) -> AsyncIterator[Page]:
        await self._reader.prepare(self._lists.end(), recheck=self._types[kind] == "Patient")
        query = partial(self._query, self._system.list.ask)
        async for batch in self._listing.scan(self._types[kind], query, None, to_the_end=True):
            yield await self._page(kind, batch.resources, {}, batch.total)

    def position_at(self, at: datetime) -> Cursor:
        return {"after": self._form.time.text(at.replace(microsecond=0))}

    async def read(self, kind: str, ref: str, until: float | None = None) -> Observation | None:
        return await self._reader.read(kind, ref, until or self._end())

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]:
        find, type_, until = self._system.find, self._types[kind], self._end()
        await self._reader.prepare(until)
        if origin is not None and find.origin is not None:
            resources = await self._client.search(
                type_, filled_all(find.origin.ask, {"origin": origin}), until
            )
        elif natural and find.key is not None and (form := (find.key.fields | find.key.form).get(kind)):
            values = {name: path_reader(name)(natural) for text in form.values() for name in names_in(text)}
            parameters = filled_all(form, values)
            resources = await self._find_by_key(type_, parameters, until) if parameters else []
        else:
            return []
        found = await self._reader.records(kind, resources, until)
        if origin is not None and any(record.origin != origin for record in found):
            raise invalid_response_error(self.side, _("a search by origin ID returned unrelated records"))
        return found

    def from_webhook(self, kind: str, record: Any) -> Observation | None:  # noqa: ARG002  # the contract
        """Return None, because a record cannot be normalized without reading what it refers to."""
        return None

    async def _probe_request(self) -> None:
        type_ = self._types.get("policy") or next(iter(self._types.values()))
        query = self._query(self._system.list.ask, self._http.clock.now().replace(microsecond=0))
        await self._client.page(f"/{type_}", {**query, "_count": 1}, self._end())

    def _query(self, template: dict[str, Any], since: datetime | None) -> Parameters:
        values = {"since": since and self._form.time.write(since), "size": self._lists.page_size}
        return filled_all(template, values)

    def _position(self, cursor: Cursor) -> tuple[datetime | None, datetime | None, datetime | None, int]:
        """Return the scan's checkpoint, and the lower bound, start time and number of the cycle."""
        number = cursor.get("number")
        number = number if isinstance(number, int) else 0
        if (finished := instant(cursor.get("after") or cursor.get("since"))) is not None:
            return finished - self._lists.overlap, finished - self._lists.overlap, None, number + 1
        if (started := instant(cursor.get("started"))) is None:
            return None, None, None, 1
        return instant(cursor.get("from")), instant(cursor.get("deletes")), started, number

    async def _page(self, kind: str, resources: list[Doc], cursor: Cursor, total: int | None) -> Page:
        """Normalize the resources, except those whose version is known and does not depend on other ones."""
        changed, known = resources, KNOWN.get()
        if known is not None and not self._reader.has_parts(self._types[kind]):
            versions = {str(r.get("id")): self._reader.own_version(r) or 0 for r in resources}
            unchanged = await known(kind, versions)
            changed = [resource for resource in resources if resource.get("id") not in unchanged]
        records = await self._reader.records(kind, changed, self._lists.end())
        return Page(tuple(records), cursor, total, len(resources) - len(changed))

    async def _with_changed_parts(self, kind: str, since: datetime) -> AsyncIterator[list[Observation]]:
        type_, end = self._types[kind], self._lists.end
        if not (await self._client.capabilities(end())).has_type(PART_TYPES[type_]):
            return
        query = partial(
            self._query, {"_lastUpdated": "ge{since}", "_sort": "_lastUpdated", "_count": "{size}"}
        )
        listed = False
        try:
            async for batch in self._listing.scan(PART_TYPES[type_], query, since, to_the_end=False):
                listed = True
                owners = await self._reader.owners(type_, batch.resources, end())
                yield await self._reader.records(kind, await self._within_filter(type_, owners), end())
        except Refused:
            if listed:
                raise
            return  # without access to this type, no record can have been synchronized with such parts
        async for records in self._reader.after_deleted_parts(kind, since, end()):
            allowed = await self._within_filter(type_, [{"id": record.ref} for record in records])
            ids = {resource["id"] for resource in allowed}
            yield [record for record in records if record.ref in ids]

    async def _within_filter(self, type_: str, resources: list[Doc]) -> list[Doc]:
        """Apply the file's own search filter, such as `_tag`, to resources that were found through a part."""
        filters = {
            name: value for name, value in filled_all(self._system.list.ask, {}).items() if name != "_sort"
        }
        if not filters or not resources:
            return resources
        ids = ",".join(str(resource["id"]) for resource in resources)
        return await self._client.search(type_, filters | {"_id": ids}, self._lists.end())

    async def _find_by_key(self, type_: str, parameters: dict[str, str], until: float) -> list[Doc]:
        system, __, value = parameters.get("identifier", "").partition("|")
        if not value:
            return await self._client.search(type_, parameters, until)
        found = await self._client.search(
            type_, parameters | {"identifier": search_token(system, value)}, until
        )
        return found if found or type_ != "Patient" else await self._covered_patients(system, value, until)

    async def _covered_patients(self, system: str, number: str, until: float) -> list[Doc]:
        if not self._reader.has_coverage:
            return []
        coverages = await self._client.find(Lookup("identifier", "Coverage", number, system), until)
        valid = [coverage for coverage in coverages if coverage.get("status") in ("active", "cancelled")]
        return await self._reader.owners("Patient", valid, until)

    # ------------------------------------------------------------ writing
    async def write(self, write: Write, until: float | None = None) -> Observation | Accepted:
        until = until or self._end()
        await self._reader.prepare(until)
        stored, resource = await self._resource_to_write(write, until)
        await self._link_references(resource, stored, until)
        owner = write.origin or self._slot_owner(stored)
        reserved = await self._reserve_slot(resource, stored, owner, until)
        try:
            response = await self._send(write, resource, stored, until)
        except (Refused, Stale):
            if reserved:
                await self._release_slot(resource, owner, until)
            raise
        if response.status in (self._system.change if stored else self._system.create).later:
            return Accepted()
        is_vacated = resource.get("status") in ("cancelled", "entered-in-error")
        if stored.get("status") in OCCUPYING and (is_vacated or stored.get("slot") != resource.get("slot")):
            await self._release_slot(stored, owner, until)
        with after_write(self.side):
            return await self._written(write, response, until)

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        until = self._end()
        stored = await self._stored(kind, ref, expected, None, until)
        await self._conditional("DELETE", kind, stored, None, key, until)
        if stored.get("status") in UPCOMING:
            await self._release_slot(stored, self._slot_owner(stored), until)
        with after_write(self.side):
            record = await self.read(kind, ref)
        if record is None:
            return Observation(side=self.side, kind=kind, ref=ref, version=expected + 1, doc=None)
        if record.gone:
            return record
        if record.version != expected:
            raise stale_error(self.side)
        raise invalid_response_error(self.side, _("the record still exists after it was deleted"))

    async def update_unchecked(self, record: Observation) -> None:
        """Rewrite a test record without reading it first, to test whether the server checks `If-Match`."""
        assert record.doc is not None
        body = {name: value for name, value in record.doc.items() if name != ADDED}
        await self._conditional("PUT", record.kind, body, pruned(body), "unchecked", self._end())

    async def _resource_to_write(self, write: Write, until: float) -> tuple[Doc, Doc]:
        """Return the stored resource, which is empty for a create, and the resource to send."""
        if write.ref is None:
            resource = pruned(self._form.created(copied(write.doc), write.origin))
            if resource.get("resourceType") == "Patient":
                apply_profile(resource, self._options.profile)
            elif resource.get("status") not in ("cancelled", "noshow"):
                resource.pop("cancelationReason", None)  # R4 invariant app-4
            return {}, resource
        stored = await self._stored(write.kind, write.ref, write.expected, write.base, until)
        try:
            base = write.base or dict.fromkeys(write.doc)
            return stored, updated(stored, base, write.doc, self._reader.graph())
        except UnreadableError as error:
            reason = (
                _("The value is stored in {path} and can only be changed in the system itself")
                .format(path=error.path)
                .ru
            )
            raise rejection_error(self.side, RemoteError("not-supported", reason, error.path)) from None

    async def _stored(self, kind: str, ref: str, expected: int, base: Doc | None, until: float) -> Doc:
        """Return the resource as the server stores it. Raise `Stale` unless it has the expected version."""
        stored, response = await self._client.read(self._types[kind], ref, until)
        if stored is None:
            raise stale_error(self.side) if response.status != 404 else self._unknown()
        (record,) = await self._reader.records(kind, [stored], until)
        # A deleted part leaves no timestamp, so the version can be lower although the resource is unchanged.
        is_unchanged = (
            record.version < expected and base is not None and base.get("meta") == stored.get("meta")
        )
        if record.ref != ref or (record.version != expected and not is_unchanged):
            raise stale_error(self.side)
        return stored

    async def _link_references(self, resource: Doc, stored: Doc, until: float) -> None:
        """Add the literal reference to each new logical reference whose target the server has."""
        systems = self._reader.graph().systems
        existing = [entry for __, entry in descendants(stored)]
        for path, reference in list(descendants(resource)):
            identifier = reference.get("identifier")
            type_ = "Organization" if path in _ORGANIZATION_MEMBERS else str(reference.get("type"))
            if not isinstance(identifier, dict) or "reference" in reference or type_ not in systems:
                continue
            value = value_of(identifier)
            if (
                reference in existing
                or not value
                or identifier.get("system", systems[type_]) != systems[type_]
            ):
                continue
            if len(found := await self._targets(type_, systems[type_], value, until)) == 1:
                reference["reference"] = f"{type_}/{found[0]['id']}"

    async def _targets(self, type_: str, system: str, value: str, until: float) -> list[Doc]:
        """Return the resources that the mappings know by this value."""
        found = await self._client.find(Lookup("identifier", type_, value, system), until)
        if not found and type_ == "Patient":
            found = await self._covered_patients(system, value, until)
        elif not found and type_ == "Schedule":  # it has no business identifier, so this is its ID
            schedule, __ = await self._client.read(type_, value, until)
            found = [schedule] if schedule else []
        return [target for target in found if not _is_replaced(target)]

    async def _reserve_slot(self, resource: Doc, stored: Doc, owner: str, until: float) -> bool:
        """Reserve a Slot for a new or rescheduled appointment. Return whether one was reserved."""
        if resource.get("resourceType") != "Appointment" or not self._options.reserve_slots:
            return False
        is_same_time = instant(stored.get("start")) == instant(resource.get("start"))
        if resource.get("status") not in UPCOMING or (stored.get("status") in OCCUPYING and is_same_time):
            return False
        resource.pop("slot", None)
        slot = await self._slots.reserve(resource, owner, until)
        if slot is not None:
            resource["slot"] = [{"reference": f"Slot/{slot['id']}"}]
            resource.setdefault("end", slot.get("end"))  # R4 invariant app-2
        return slot is not None

    async def _release_slot(self, appointment: Doc, owner: str, until: float) -> None:
        """Release a Slot if possible. A failure leaves it busy, which cannot cause a double booking."""
        try:
            if self._options.reserve_slots:
                await self._slots.release(appointment, owner, until)
        except MedmostError as error:
            log.warning("FHIR Slot could not be released and stays busy", code=error.code)

    def _slot_owner(self, appointment: Doc) -> str:
        origin = path_reader(self._system.record.origin)(appointment) if self._system.record.origin else None
        return str(origin or f"Appointment/{appointment.get('id')}")

    async def _update_slot(self, slot: Doc, until: float) -> None:
        route = self._system.records.replace("{collection}", "Slot") + "/{id}"
        call = Call(
            operation="write",
            method="PUT",
            route=route,
            path=route.replace("{id}", segment(str(slot["id"]))),
            until=until,
            headers={"If-Match": f'W/"{member(slot, "meta", "versionId")}"'},
            body=encode_json(slot),
            content_type=self._system.accepts,
            ok=(200, 204, 409),
        )
        if (await self._http.call(call)).status == 409:
            raise stale_error(self.side)

    async def _send(self, write: Write, resource: Doc, stored: Doc, until: float) -> SystemResponse:
        if stored:
            return await self._conditional("PUT", write.kind, stored, resource, write.key, until)
        definition, values = self._system.create, {"key": write.key, "origin": write.origin}
        return await self._requests.on_record(
            "write",
            "POST",
            definition,
            write.kind,
            None,
            until,
            values=values,
            body=resource,
            ok=definition.expected_statuses,
        )

    async def _conditional(
        self, method: Any, kind: str, stored: Doc, body: Doc | None, key: str, until: float
    ) -> SystemResponse:
        """Update or delete a resource on the condition that its version is unchanged."""
        if body is not None and HELD in stored:  # writing a placeholder back would delete members
            raise rejection_error(
                self.side, RemoteError("too-costly", _("The resource exceeds medmost's limits").ru, None)
            )
        definition = self._system.delete if body is None else self._system.change
        ref, tag = str(stored["id"]), member(stored, "meta", "versionId")
        values = {"id": ref, "key": key, "version": tag, "tag": tag}
        ok = (*definition.expected_statuses, *((202,) if body is None else ()))
        try:
            return await self._requests.on_record(
                "write", method, definition, kind, ref, until, values=values, body=body, ok=ok
            )
        except Refused:
            # Status 409 can mean a version conflict or a business rule. The current version shows which.
            current, __ = await self._client.read(self._types[kind], ref, until)
            if member(current, "meta", "versionId") != tag:
                raise stale_error(self.side) from None
            raise

    async def _written(self, write: Write, response: SystemResponse, until: float) -> Observation:
        """Return the record from the response, or read it if the server returned no resource."""
        body = response.object() if response.body else {}
        if body.get("resourceType") == self._types[write.kind] and self._reader.own_version(body) is not None:
            return (await self._reader.records(write.kind, [body], until))[0]
        ref = write.ref or self._requests.ref_in(response.headers.get("Location"))
        record = await self.read(write.kind, ref, until)
        if record is None:
            raise invalid_response_error(self.side, _("the record was not found after it was written"))
        tag = response.headers.get("ETag")
        is_as_written = tag == f'W/"{member(record.doc, "meta", "versionId")}"' if tag else write.ref is None
        return msgspec.structs.replace(record, read_back=not is_as_written)


def _is_replaced(resource: Doc) -> bool:
    return any(member(link, "type") == "replaced-by" for link in resource.get("link") or ())
