"""Fetch the current values of an audit finding from both systems, because reports store no values."""

from collections.abc import Mapping
from functools import partial

import msgspec

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.pair import Pair
from medmost.domain.record import BOTH, POLICY, Fields, Side
from medmost.domain.states import View
from medmost.features.common.service import coded_value_labels, field_title
from medmost.features.reconciliation.audit.open_findings import body_of, finding_of, tag_of
from medmost.features.reconciliation.audit.reads import read_once
from medmost.features.reconciliation.audit.repair import SIDE_EFFECTS, values_tag
from medmost.features.reconciliation.audit.schemas import AuditFinding
from medmost.features.reconciliation.runs.schemas import FieldValues, ShowFindingValues, ShowRun
from medmost.features.reconciliation.runs.service import show_run
from medmost.operations.viewer import disclose
from medmost.store.records import audit_findings, pairs
from medmost.store.records.audit_findings import StoredFinding
from medmost.store.transaction import Transaction
from medmost.sync.pairs.consents.authorization import Access, authorize
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.pairs.working_set import WorkingSet
from medmost.systems.http.limits import request_purpose
from medmost.translation import gettext as _


async def show_finding_values(app: App, request: ShowFindingValues) -> list[FieldValues]:
    """Return the current values of the differing fields, or of all fields if a record was missing.

    A report outlives a consent, so the result is empty if the consent has ended or the patient was erased.

    Raises:
        Fatal: MM-RUN-NONE if the run or the finding does not exist.
    """
    run = await show_run(app, ShowRun(request.what, request.id))
    report = run.report or {}
    findings = (report.get("compared") or report).get("findings") or []
    if not 0 <= request.number < len(findings):
        raise Fatal("MM-RUN-NONE", _("the report contains no such finding"))
    return await current_values(app, msgspec.convert(findings[request.number], AuditFinding))


async def current_values(app: App, finding: AuditFinding) -> list[FieldValues]:
    """Read the values that may be displayed, and bind the finding's repair to them."""
    values_by_side = await _permitted_values(app, finding)
    if not values_by_side:
        return []
    fields = finding.fields or [field.name for field in app.context.kind(finding.kind).fields]
    codes = coded_value_labels(app, finding.kind)
    return [
        FieldValues(
            title=field_title(app, finding.kind, name),
            codes=codes.get(name, {}),
            gosuslugi=values_by_side[Side.GOSUSLUGI].get(name),
            emias=values_by_side[Side.EMIAS].get(name),
        )
        for name in fields
        if any(name in values for values in values_by_side.values())
    ]


async def _permitted_values(app: App, finding: AuditFinding) -> dict[Side, Fields]:
    """Check the stored patient before the records are fetched, and the patients that they name afterward."""
    refs = {side: ref for side in BOTH if (ref := finding.refs.get(side.value))}
    records: dict[Side, MappedObservation] = {}
    find_pairs = partial(_permitted_pairs, context=app.context, kind=finding.kind, refs=refs, records=records)
    if await app.database.read(find_pairs) is None:
        return {}
    for side, ref in refs.items():
        with request_purpose("interactive"):  # a user is waiting for the response
            observation = await read_once(app.systems[side], finding.kind, ref)
        if observation is not None and not observation.gone:
            records[side] = app.context.map_observation(observation)
    if (ids := await app.database.read(find_pairs)) is None:
        return {}
    disclose(View.RECORD, *ids)
    await _store_tag(app, finding, values_tag(app.context, finding, records.values()))
    fetched = {side: record.reading.fields for side, record in records.items() if record.reading}
    return {side: fetched.get(side, {}) for side in BOTH}


async def _store_tag(app: App, finding: AuditFinding, tag: str) -> None:
    """Bind the repair of an open finding to the displayed values, which may be newer than its last check."""

    def outdated(tx: Transaction) -> list[StoredFinding]:
        rows = audit_findings.by_ids(tx, [finding.id])
        return [
            row._replace(body=body_of(finding_of(row), tag))
            for row in rows
            if row.what not in SIDE_EFFECTS and tag_of(row) != tag
        ]

    if await app.database.read(outdated):
        await app.database.write(lambda tx: audit_findings.save(tx, outdated(tx), keeps_basis=True))


def _permitted_pairs(
    tx: Transaction,
    context: Context,
    kind: str,
    refs: Mapping[Side, str],
    records: Mapping[Side, MappedObservation],
) -> list[int] | None:
    """Return the pairs under which the view is journaled, or None if a record must not be displayed."""
    work = WorkingSet(tx, context)
    ids = []
    for side, ref in refs.items():
        row = work.rows.get(work.alias(kind, side, ref)[0] or 0)
        if row is not None and row.patient_index is None:
            row = None  # it says nothing about the patient
        if row is not None:
            if not _is_permitted(work, kind, row.patient_index, row.pair):
                return None
            ids.append(row.pair.id)
        record = records.get(side)
        if record is None or (row is not None and record.patient_index in (None, row.patient_index)):
            continue
        if not _is_permitted(work, kind, record.patient_index, None):
            return None
        if record.patient_index is not None:
            ids += pairs.ids_of_patients(tx, work.group(record.patient_index), [POLICY])
    return ids


def _is_permitted(work: WorkingSet, kind: str, patient: bytes | None, pair: Pair | None) -> bool:
    if work.context.declared_kind(kind).personal:
        return authorize(work, patient, pair) is not Access.NO_CONSENT
    is_erased = pair is None and patient is not None and work.context.cipher.was_erased(patient)
    return not is_erased or work.linked(patient)
