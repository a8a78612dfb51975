"""Deliberate bugs, each defined as a text replacement in a copy of medmost's source.

`make simulate ARGS=--planted` applies them one at a time and runs seeds until an invariant is violated. A
test fails if the original text of a patch no longer exists, so update the patch when you change that code.
Bugs that need several processes, such as applying a result after losing the lease, are covered by
tests/unit/sync/test_exchange_rules.py and `make chaos`.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

AREAS = ("merge", "deliver", "cursor", "systems", "identity", "store")


@dataclass(frozen=True)
class Mistake:
    """A patch that replaces the only occurrence of `original` in `file` with `replacement`."""

    area: str
    name: str
    file: str
    original: str
    replacement: str
    kinds: str = ""  # a collection that the runs must include
    forced_faults: tuple[str, ...] = ()  # faults and system behaviors that expose the bug


MISTAKES: tuple[Mistake, ...] = (
    # ------------------------------------------------------------ merge
    Mistake(
        "merge",
        "a manually resolved field is overwritten",
        "domain/merge.py",
        "    if field.owner is Owner.PERSON:\n        return None\n",
        "    if field.owner is Owner.PERSON:\n        return Side.GOSUSLUGI\n",
    ),
    Mistake(
        "merge",
        "the losing side wins",
        "domain/merge.py",
        "    result.add_write(winner.other, field.name, value)\n",
        "    result.add_write(winner, field.name, losing_value)\n",
    ),
    Mistake(
        "merge",
        "a change is reverted in its source",
        "domain/merge.py",
        "    elif g_changed:\n        result.add_write(Side.EMIAS, name, g_value)\n",
        "    elif g_changed:\n        result.add_write(Side.GOSUSLUGI, name, e_value)\n",
    ),
    Mistake(
        "merge",
        "a field without a baseline counts as unchanged",
        "domain/merge.py",
        "    if state.baseline is None or name not in state.baseline:\n        return True\n",
        "    if state.baseline is None or name not in state.baseline:\n        return False\n",
    ),
    Mistake(
        "merge",
        "a status moves backward",
        "domain/merge.py",
        "    if g_value is None or e_value in field.order.get(str(g_value), ()):\n",
        "    if True:\n",
        "visits",
    ),
    Mistake(
        "merge",
        "a history is merged as a scalar",
        "domain/merge.py",
        "    if field.style is Style.GROW:  # histories are merged by row and need no baseline\n",
        "    if False:\n",
        "requests",
    ),
    Mistake(
        "merge",
        "a delete ignores concurrent edits",
        "domain/merge.py",
        "        or undelivered\n        or any(changed(remaining, name) for name in names)\n",
        "",
        "visits",
    ),
    Mistake(
        "merge",
        "the read-only side is authoritative",
        "domain/merge.py",
        "        result.add_write(authority.other, name, (pair.side(authority).current or {}).get(name))\n",
        "        result.add_write(authority, name, (pair.side(authority.other).current or {}).get(name))\n",
        "results",
    ),
    Mistake(
        "merge",
        "matching fields get no baseline",
        "domain/merge.py",
        "            baseline.update(zip(merged.in_sync, map(current.get, merged.in_sync), strict=True))\n",
        "            baseline.update({name: current.get(name) for name in merged.in_sync[:1]})\n",
    ),
    Mistake(
        "merge",
        "a field missing from the schema counts as cleared",
        "sync/guards/schema_drift.py",
        "    lost = _page_losses(work, side_kind, profile, previous)\n",
        "    lost: list[tuple[MappedObservation, Loss]] = []\n",
        forced_faults=("rare field renamed",),
    ),
    # ------------------------------------------------------------ deliver
    Mistake(
        "deliver",
        "a create is retried without a search",
        "sync/outbound/send.py",
        "    existing = await _find_existing(request, system, classify) if request.search_first else None\n    if existing is not None:\n        return existing\n    if request.read_only",
        "    existing = None\n    if request.read_only",
        forced_faults=("doubles", *3 * ("webhook lost",), *5 * ("no connection",), *20 * ("entered twice",)),
    ),
    Mistake(
        "deliver",
        "any record with the key is adopted",
        "sync/outbound/deliver.py",
        'return "own" if available else "duplicate"',
        'return "own"',
        "visits",
        ("doubles", *20 * ("moved",), *5 * ("webhook lost",), *10 * ("entered twice",)),
    ),
    Mistake(
        "deliver",
        "an update omits the expected version",
        "systems/adapter/system.py",
        '            "origin": write.origin,\n            "version": version,\n',
        '            "origin": write.origin,\n',
    ),
    Mistake(
        "deliver",
        "a response updates the baseline of all fields",
        "domain/pairing.py",
        "    for name in sent.fields:\n        set_baseline(state, name, reading.fields.get(name))\n",
        "    other.baseline = dict(other.current or {})\n    state.baseline = dict(reading.fields)\n"
        "    for name in sent.fields:\n        set_baseline(state, name, reading.fields.get(name))\n",
    ),
    Mistake(
        "deliver",
        "medmost's own write counts as a change",
        "domain/pairing.py",
        "    for name in sent.fields:\n        set_baseline(state, name, reading.fields.get(name))\n"
        "        set_baseline(other, name, sent.source.get(name))\n",
        "    for name in sent.fields:\n        set_baseline(other, name, sent.source.get(name))\n",
    ),
    Mistake(
        "deliver",
        "a retried create gets a new key and origin ID",
        "sync/outbound/claim.py",
        "        sent.until = work.now + work.context.lease\n",
        '        sent.until = work.now + work.context.lease\n        sent.key = f"{sent.key}-{claimed.token}"\n'
        "        sent.origin = work.context.cipher.origin_id(pair.id, claimed.token)\n",
        "visits",
        ("doubles", "request arrives late", "request lost"),
    ),
    Mistake(
        "deliver",
        "a version conflict counts as success",
        "sync/outbound/send.py",
        "    except Stale:\n        return _checked_outcome(request, SendResult.SEEN, await system.read(request.kind, request.ref))\n",
        "    except Stale:\n        return _checked_outcome(request, SendResult.OK, await system.read(request.kind, request.ref))\n",
    ),
    Mistake(
        "deliver",
        "a document with an outdated schema is written back",
        "sync/outbound/send.py",
        "    if schema_check is not None and (request.base is not None or request.read_first):\n",
        "    if False:\n",
        forced_faults=("field renamed during a write",),
    ),
    Mistake(
        "deliver",
        "a field dropped by a write counts as cleared",
        "domain/pairing.py",
        "        *(name for name in lost if name not in state.dropped_fields),\n",
        "",
        forced_faults=("field renamed during a write",),
    ),
    Mistake(
        "deliver",
        "an accepted write counts as not sent",
        "sync/outbound/send.py",
        "    if isinstance(response, Accepted):\n        return Outcome(request=request, result=SendResult.ACCEPTED, accepted=response)\n",
        "    if isinstance(response, Accepted):\n        return Outcome(request=request, result=SendResult.NOTHING)\n",
        forced_faults=("accepts later",),
    ),
    Mistake(
        "deliver",
        "a waiting delivery is dropped",
        "sync/pairs/waits.py",
        "    delivery.state, delivery.not_before, delivery.reason = DeliveryState.WAITING, until, reason\n",
        "    delivery.state, delivery.not_before, delivery.reason = DeliveryState.WAITING, until, reason\n"
        "    del work.deliveries[row.pair.id, delivery.side]\n"
        "    work._dirty_deliveries.add((row.pair.id, delivery.side))\n    return\n",
    ),
    Mistake(
        "deliver",
        "a timeout counts as success",
        "sync/outbound/results.py",
        "    if not error.arrived and not request.unconfirmed:\n        state = row.pair.side(request.side)\n",
        "    state, other = row.pair.side(request.side), row.pair.side(request.side.other)\n"
        '    if error.arrived and request.op == "put" and state.sent is not None:\n'
        "        state.baseline = {**(state.baseline or {}), **state.sent.fields}\n"
        "        other.baseline = {**(other.baseline or {}), **state.sent.source}\n"
        "        state.sent = None\n"
        "    if not error.arrived and not request.unconfirmed:\n        state = row.pair.side(request.side)\n",
    ),
    Mistake(
        "deliver",
        "a result is appended to a replaced list",
        "sync/outbound/deliver.py",
        "            outcome = await send(\n"
        "                request, self.system, self._classify_match, self.context.clock.now, self._schema_check\n"
        "            )\n"
        "            # Access the list only after the await, because a commit may have replaced it.\n"
        "            self._results.append(outcome)",
        "            self._results.append(await send(request, self.system, self._classify_match, self.context.clock.now, self._schema_check))",
    ),
    Mistake(
        "deliver",
        "Retry-After is ignored",
        "systems/http/client.py",
        "            self.limits.back_off(call.operation, wait)\n",
        "            pass\n",
        forced_faults=("429 with seconds", "429 with a date"),
    ),
    Mistake(
        "deliver",
        "an operator's pause is ignored",
        "sync/outbound/claim.py",
        "    if side.value in paused() or not (due := fetch_due()):\n",
        "    if not (due := fetch_due()):\n",
        "visits",
        ("paused by an operator",),
    ),
    Mistake(
        "deliver",
        "a mass deletion is propagated",
        "domain/brakes.py",
        "if deleted > allowed else PASSED\n\n\ndef mass_change",
        "if deleted < 0 else PASSED\n\n\ndef mass_change",
        "visits",
        ("mass deletion",),
    ),
    Mistake(
        "deliver",
        "swapped visits block each other",
        "sync/pairs/swaps.py",
        "        return _in_cycle(work, row, side, slot_waits.waiting_for_slot_of)\n",
        "        return False\n",
        forced_faults=("swapped",),
    ),
    Mistake(
        "deliver",
        "a restored system's reused version counts as unchanged",
        "domain/restores.py",
        "    if stored_ms is None or observed_ms is None:\n",
        "    if True:\n",
        forced_faults=("system restored",),
    ),
    Mistake(
        "store",
        "a rollback of the database goes undetected",
        "sync/engine/recovery.py",
        "    await database.write(lambda tx: _check(tx, context, files, database.server_identity))\n",
        "",
        forced_faults=("database rolled back",),
    ),
    # ------------------------------------------------------------ cursor
    Mistake(
        "cursor",
        "the cursor is saved before its page",
        "sync/inbound/poll.py",
        "            cursor = (self.side.value, kind, dict(page.cursor)) if save_cursor else None\n",
        "            if save_cursor:\n                await self.database.write(\n"
        "                    partial(cursors.move_cursor, system=self.side.value, kind=kind, position=dict(page.cursor))\n"
        "                )\n"
        "            cursor = (self.side.value, kind, dict(page.cursor)) if save_cursor else None\n",
        "organizations",
        ("killed early",),
    ),
    Mistake(
        "cursor",
        "no overlap at EMIAS",
        "systems/adapter/paging/by_token.py",
        "        return (since - self._lists.overlap if since is not None else None), None, None\n",
        "        return since, None, None\n",
    ),
    Mistake(
        "cursor",
        "no overlap at Gosuslugi",
        "systems/adapter/paging/by_timestamp.py",
        "                border = read(idle.after) - self._lists.overlap\n",
        "                border = read(idle.after)\n",
    ),
    Mistake(
        "cursor",
        "the cursor is set past the end of the polling cycle",
        "systems/adapter/paging/by_token.py",
        '                yield page_of([*page.records, *deleted], {"since": text(started)})\n',
        "                later = started.fromtimestamp(page.time.timestamp() + 300, started.tzinfo)\n"
        '                yield page_of([*page.records, *deleted], {"since": text(later)})\n',
    ),
    Mistake(
        "cursor",
        "the cursor uses the local clock",
        "systems/adapter/paging/by_token.py",
        "            started = started or page.time\n",
        "            now = lists.clock.now()\n"
        "            started = started or now.fromtimestamp(now.timestamp() + 600, now.tzinfo)\n",
    ),
    Mistake(
        "cursor",
        "a late webhook replaces a newer version",
        "domain/pairing.py",
        "    if observation.version < state.version:\n        return False\n",
        "",
    ),
    Mistake(
        "cursor",
        "the last row of a polling cycle is skipped",
        "systems/adapter/paging/by_token.py",
        '                yield page_of([*page.records, *deleted], {"since": text(started)})\n',
        '                yield page_of(page.records[:-1], {"since": text(started)})\n',
    ),
    Mistake(
        "cursor",
        "a short page ends the polling cycle",
        "systems/adapter/paging/offset_scan.py",
        "    if listing.total is not None and len(stamps) < listing.size and listing.total > rows_read:\n",
        "    if False:\n",
        forced_faults=20 * ("short page",),
    ),
    Mistake(
        "cursor",
        "pagination uses only page numbers",
        "systems/adapter/paging/offset_scan.py",
        "    if first != last:\n        return ScanPosition(border=last, started=started)\n",
        "    if first != last:\n"
        "        return ScanPosition(border=position.border, started=started, page=position.page + 1, row=row, size=listing.size)\n",
    ),
    Mistake(
        "cursor",
        "the first poll starts at the current time",
        "systems/adapter/paging/by_token.py",
        "        since, token, started = self._start(cursor)\n",
        "        since, token, started = self._start(cursor)\n"
        "        since = lists.clock.now() if cursor is None else since\n",
    ),
    # ------------------------------------------------------------ systems
    Mistake(
        "systems",
        "a create omits the origin ID",
        "systems/adapter/record.py",
        "        if origin is not None and self._record.origin is not None:\n",
        "        if False and self._record.origin is not None:\n",
        forced_faults=("doubles", *5 * ("response lost",)),
    ),
    Mistake(
        "systems",
        "a tombstone counts as an existing record",
        "systems/adapter/record.py",
        "            doc=None if self._deleted(row) else row,\n",
        "            doc=row,\n",
        "visits",
    ),
    Mistake(
        "systems",
        "a rejected page token is never discarded",
        "systems/adapter/paging/by_token.py",
        "                if restarted or not token_rejected:\n",
        "                if True:\n",
        forced_faults=(*3 * ("page token expired",), *10 * ("webhook lost",)),
    ),
    Mistake(
        "systems",
        "rows that shift between pages are missed",
        "systems/adapter/paging/offset_scan.py",
        "            position_valid = not position.page or await _is_position_valid(fetch, position, listing.size)\n",
        "            position_valid = True\n",
        "requests",
        ("many pages", "rows shift between pages"),
    ),
    Mistake(
        "systems",
        "a 202 response counts as an error",
        "systems/adapter/system.py",
        "            return Accepted()\n",
        "            raise self._unknown()\n",
        forced_faults=("accepts later",),
    ),
    Mistake(
        "systems",
        "search by natural key is disabled",
        "systems/adapter/system.py",
        "        elif natural and (by_key := find.key) is not None and by_key.finds(kind):\n",
        "        elif natural and (by_key := find.key) is not None and not by_key.finds(kind):\n",
        "visits",
        ("doubles", *3 * ("webhook lost",), *5 * ("no connection",), *20 * ("entered twice",)),
    ),
    Mistake(
        "systems",
        "a delete omits the expected version",
        "systems/adapter/system.py",
        '"key": key, "version": version, "tag": tag}',
        '"key": key, "tag": tag}',
    ),
    Mistake(
        "systems",
        "error codes are not interpreted",
        "systems/adapter/definition/language.py",
        "        return RemoteError(code, reason, field, self.meaning(status, code, reason))\n",
        "        return RemoteError(code, reason, field)\n",
        "visits",
        20 * ("slot taken",),
    ),
    Mistake(
        "systems",
        "the first row of a page is skipped",
        "systems/adapter/paging/lists.py",
        "        return ListPage(listed, body, server_time)\n",
        "        return ListPage(listed[1:], body, server_time)\n",
    ),
    # ------------------------------------------------------------ identity
    Mistake(
        "identity",
        "consent is not checked",
        "sync/pairs/authorization.py",
        "    status = work.link_status(patient)\n",
        "    return Access.ALLOWED\n",
        "visits",
    ),
    Mistake(
        "identity",
        "a link belongs to a number",
        "sync/pairs/unit_of_work.py",
        "        self._review_links(changed)\n",
        "",
        forced_faults=("mistyped number corrected", "deleted number reused"),
    ),
    Mistake(
        "identity",
        "a link keeps a namesake's policy",
        "sync/pairs/link_review.py",
        "        if link.holder is None or person is None or shares",
        "        if True or shares",
        forced_faults=("namesake",),
    ),
    Mistake(
        "identity",
        "a suspended link still authorizes",
        "sync/pairs/authorization.py",
        "    if status.suspension is not None:\n",
        "    if False:\n",
        forced_faults=("card overwritten",),
    ),
    Mistake(
        "identity",
        "a citizen sees held records",
        "features/citizen/history.py",
        "    return by_access[Access.ALLOWED], ",
        "    return by_access[Access.ALLOWED] + by_access[Access.HELD], ",
        forced_faults=("mistyped number corrected", "deleted number reused"),
    ),
    Mistake(
        "identity",
        "a parent's consent never ends",
        "domain/consent.py",
        "if represented and age_now >=",
        "if False and age_now >=",
        forced_faults=("birthday",),
    ),
    Mistake(
        "identity",
        "a withdrawal does not stop deliveries",
        "sync/inbound/patient_links.py",
        "    for row in list(work.rows.values()):\n        replan(work, row)\n",
        "",
        "visits",
        forced_faults=(*10 * ("unlinked",), *5 * ("writes unavailable",)),
    ),
    Mistake(
        "identity",
        "another patient's record counts as an update",
        "sync/inbound/ingest.py",
        "    if other_patient:\n",
        "    if False:\n",
        "visits",
        forced_faults=8 * ("wrong patient's record",),
    ),
    Mistake(
        "identity",
        "a corrected record stays with the wrong patient",
        "sync/inbound/ingest.py",
        "    if other_patient and is_correction(work, row, record):\n",
        "    if False:\n",
        "results",
        ("patient corrected",),
    ),
    Mistake(
        "identity",
        "the wrong patient's copy is not deleted",
        "domain/merge.py",
        '    if (target := side_to_delete(pair, kind)) is not None:\n        result.writes[target] = PlannedWrite("delete", {})\n        return result\n    if pair.hold not in (None, Hold.REASSIGNED)',
        "    if pair.hold is not None",
        "results",
        ("patient corrected",),
    ),
    Mistake(
        "identity",
        "a response with another patient's record is stored",
        "sync/outbound/results.py",
        "    elif _quarantine_if_wrong_patient(work, row, request, observed):\n        return\n",
        "",
        "visits",
        forced_faults=8 * ("wrong patient's record",),
    ),
    Mistake(
        "identity",
        "key collisions are ignored",
        "sync/pairs/replan.py",
        "    if not row.key_live:\n        return False\n",
        "    return False\n",
        "visits",
        forced_faults=("doubles", *10 * ("entered twice",)),
    ),
    Mistake(
        "identity",
        "no pair is found by its key",
        "sync/inbound/find_pair.py",
        "        if state.ref is None or state.presence == Presence.GONE:\n            _vacate(row.pair, observation.side)\n            return row\n",
        "",
        "visits",
    ),
    Mistake(
        "identity",
        "origin IDs are not recognized",
        "crypto/cipher.py",
        '        if len(parts) != 4 or parts[0] != "mm":\n',
        "        if True:\n",
        "visits",
        forced_faults=("doubles", *5 * ("response lost",)),
    ),
    Mistake(
        "identity",
        "the natural key omits the patient",
        "domain/kinds.py",
        "        parts = [fields.get(name) for name in self.key]\n",
        '        parts = [fields.get(name) for name in self.key if name != "policy_number" or len(self.key) == 1]\n',
        "visits",
    ),
    Mistake(
        "identity",
        "a response with the wrong ID is accepted",
        "sync/outbound/send.py",
        "    wrong_record = record is not None and record.ref != request.ref\n",
        "    wrong_record = False\n",
        forced_faults=8 * ("wrong patient's record",),
    ),
    Mistake(
        "identity",
        "a rescheduled visit counts as new",
        "sync/inbound/find_pair.py",
        "    row = _by_moved_visit(work, record) or match(work, record, origin_row)\n",
        "    row = match(work, record, origin_row)\n",
        "visits",
        forced_faults=10 * ("moved",),
    ),
    Mistake(
        "identity",
        "a matching policy is adopted without an identity check",
        "sync/guards/patient.py",
        "        check_same_person(work, row, mapped)\n    release_identity_hold(row)\n",
        "        pass\n    release_identity_hold(row)\n",
        forced_faults=("shared policy number",),
    ),
    Mistake(
        "identity",
        "a body can be decrypted in any row",
        "crypto/cipher.py",
        '    return f"{table}|{row}|".encode() + (keys.stable_index(patient) if patient else b"") + b"|" + kid\n',
        "    return kid\n",
    ),
    Mistake(
        "identity",
        "a released slot does not release held visits",
        "sync/pairs/slot_waits.py",
        "            release_key_duplicates(work, kind_name, key)\n",
        "            pass\n",
        "visits",
        ("webhook late",),
    ),
    Mistake(
        "identity",
        "a link does not follow a new policy",
        "sync/inbound/link_extension.py",
        "    if policies and links.any_active(work.tx):\n",
        "    if False:\n",
        "visits",
        ("new policy",),
    ),
    Mistake(
        "identity",
        "an erased patient is ingested again",
        "sync/inbound/erased_patients.py",
        "    return True\n",
        "    return False\n",
    ),
    # ------------------------------------------------------------ store
    Mistake(
        "store",
        "bodies are not encrypted with the patient's key",
        "crypto/cipher.py",
        "        if patient is None or self.patient_key_file is None:\n",
        "        if True:\n",
    ),
    Mistake(
        "store",
        "an erased patient's key is retained",
        "store/erasure.py",
        '(name, at, by, " ".join(key_paths))',
        '(name, at, by, "")',
    ),
    Mistake(
        "store",
        "baselines are not stored",
        "store/records/pairs.py",
        "pack_side(g, uncompacted=uncompacted), pack_side(e, uncompacted=uncompacted)",
        "*(_pack(msgspec.structs.replace(one, settled={})) for one in (g, e))",
    ),
    Mistake(
        "store",
        "the last pair of a batch is not saved",
        "store/records/pairs.py",
        "    for row in rows:\n        before, values",
        "    for row in rows[: max(1, len(rows) - 1)]:\n        before, values",
    ),
    Mistake(
        "store",
        "the journal's hash chain is broken",
        "store/history/journal.py",
        "text.decode(), chain(previous, text),",
        "text.decode(), chain(START, text),",
    ),
    Mistake(
        "store",
        "in-flight deliveries are dropped at startup",
        "store/records/deliveries.py",
        "UPDATE delivery SET state = 'due', lease_until = NULL, attempts = attempts - 1 \"\n        \"WHERE state = 'in_flight'",
        "DELETE FROM delivery WHERE state = 'in_flight'",
    ),
    Mistake(
        "store",
        "sent requests are not stored",
        "store/records/pairs.py",
        "pack_side(g, uncompacted=uncompacted), pack_side(e, uncompacted=uncompacted)",
        "*(_pack(msgspec.structs.replace(one, sent=None)) for one in (g, e))",
    ),
    Mistake(
        "store",
        "the journal contains policy numbers",
        "sync/pairs/unit_of_work.py",
        '        line = {"act": self.action, **entry}\n',
        '        line = {"act": self.action, "of": [(row.pair.emias.current or {}).get("policy_number") for row in changed], **entry}\n',
    ),
    Mistake(
        "store",
        "the log contains record contents",
        "sync/pairs/unit_of_work.py",
        "        entry |= self.journal_fields\n",
        '        entry |= self.journal_fields\n        __import__("structlog").get_logger().warning("written", of=[row.pair.emias.current for row in changed])\n',
    ),
    Mistake(
        "store",
        "unchanged records are not counted",
        "sync/pairs/unit_of_work.py",
        "        self._counters[system, kind, account] += number\n",
        '        self._counters[system, kind, account] += number if account != "unchanged" else 0\n',
    ),
    Mistake(
        "store",
        "deliveries are not counted",
        "sync/outbound/results.py",
        '    row.observed_at[side.value] = work.now\n    work.count(side, request.kind, "delivered")\n',
        "    row.observed_at[side.value] = work.now\n",
    ),
    Mistake(
        "store",
        "the journal omits a pair",
        "sync/pairs/unit_of_work.py",
        "                for row in changed\n            }\n",
        "                for row in changed[:1]\n            }\n",
    ),
    Mistake(
        "store",
        "decided conflicts are not recorded",
        "sync/outbound/claim.py",
        "    _record_decisions(work, row, merged, side)\n",
        "",
    ),
    Mistake(
        "store",
        "aliases are not stored",
        "store/records/refs.py",
        "            values,\n",
        "            values[:3],\n",
        "requests",
    ),
    Mistake(
        "store",
        "the incarnation is not incremented",
        "domain/pairing.py",
        "SideState(incarnation=state.incarnation + 1)",
        "SideState(incarnation=state.incarnation)",
        "results",
    ),
)


def apply(mistake: Mistake, package: Path) -> None:
    """Patch a copy of the package. Raise ValueError unless the original text occurs exactly once."""
    file = package / mistake.file
    text = file.read_text()
    if text.count(mistake.original) != 1:
        raise ValueError(
            f"{mistake.area}: {mistake.name}: the original text occurs {text.count(mistake.original)} times in {mistake.file}"
        )
    file.write_text(text.replace(mistake.original, mistake.replacement))
