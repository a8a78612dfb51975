"""The citizen's copy of their data, as the contents of a printable page and as JSON."""

from collections.abc import Iterable
from datetime import UTC, datetime
from typing import Any, Final

import msgspec

from medmost.domain.reasons import Reason, reasons_of
from medmost.domain.record import Side
from medmost.domain.results.canceled_results import as_shown
from medmost.domain.states import Presence
from medmost.features.citizens.citizen import history
from medmost.features.citizens.citizen.history import SentRecord
from medmost.features.citizens.citizen.policies import PolicyChoice
from medmost.features.citizens.citizen.receipts import Receipt
from medmost.features.citizens.citizen.reports_service import OwnReport
from medmost.features.daily_work.status.schemas import Status
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import identifying_fields

CLINIC_FIELDS: Final = ("organization_oid", "clinic_oid")


class PolicyCopy(msgspec.Struct, frozen=True):
    """The data of one policy. Without a link, only the policy record is included."""

    choice: PolicyChoice
    policies: list[SentRecord]
    records: list[SentRecord]
    rows: dict[int, PairRow]
    clinics: dict[str, str]  # the names of the organizations that the records refer to, by OID


def collect(
    tx: Transaction,
    context: Context,
    choices: Iterable[PolicyChoice],
    sync_status: Status | None = None,
) -> list[PolicyCopy]:
    """Return the data that the citizen may see, for each policy that has any."""
    copies = []
    for choice in choices:
        if choice.obstacle:
            continue
        policies = history.policy_rows(tx, context, choice)
        (records, _) = history.visible_rows(tx, context, choice)
        if policies or choice.link is not None:
            copies.append(
                PolicyCopy(
                    choice,
                    history.describe(tx, context, policies, sync_status),
                    history.describe(tx, context, records, sync_status),
                    {row.pair.id: row for row in (*policies, *records)},
                    _clinic_names(tx, context, [*policies, *records]),
                )
            )
    return copies


def _clinic_names(tx: Transaction, context: Context, rows: Iterable[PairRow]) -> dict[str, str]:
    records = [identifying_fields(row.pair) or {} for row in rows]
    oids = {str(fields[name]) for fields in records for name in CLINIC_FIELDS if fields.get(name)}
    keys = [context.cipher.blind("key organization", oid) for oid in sorted(oids)]
    ids = [id_ for found in pairs.ids_by_keys(tx, "organization", keys).values() for id_ in found]
    clinics = (identifying_fields(row.pair) or {} for row in context.load_pairs(tx, ids).values())
    return {
        str(clinic["oid"]): str(name)
        for clinic in clinics
        if (name := clinic.get("short_name") or clinic.get("full_name"))
    }


def as_json(
    copies: Iterable[PolicyCopy],
    now: float,
    receipts: Iterable[Receipt] = (),
    reports: Iterable[OwnReport] = (),
) -> dict[str, Any]:
    """Return the data with canonical field names."""
    return {
        "medmost": 1,
        "made_at": _iso(now),
        "policies": [_policy(copy) for copy in copies],
        "withdrawals": [
            {
                "receipt": receipt.link.id,
                "policy_number": receipt.number,
                "consent": receipt.link.consent,
                "linked_at": _iso(receipt.link.created_at),
                "withdrawn_at": _iso(receipt.link.revoked_at),
            }
            for receipt in receipts
        ],
        "reports": [
            {
                "id": report.id,
                "kind": report.kind,
                "topic": report.topic,
                "state": report.state,
                "text": report.contents.text,
                "reply": report.contents.reply,
                "created_at": _iso(report.created_at),
                "decided_at": _iso(report.decided_at),
            }
            for report in (item.report for item in reports)
        ],
    }


def _policy(copy: PolicyCopy) -> dict[str, Any]:
    choice = copy.choice
    link = copy.choice.link
    return {
        "policy_number": link.policy_number if link else choice.number,
        "account": choice.holder.oid,
        "consent": link.consent if link else None,
        "linked_at": _iso(link.created_at) if link else None,
        "policy_records": [_record(record, copy.rows[record.id]) for record in copy.policies],
        "records": [_record(record, copy.rows[record.id]) for record in copy.records],
    }


def _record(record: SentRecord, row: PairRow) -> dict[str, Any]:
    sides = {
        side.value: as_shown(record.kind, fields)
        for side in Side
        if (fields := row.pair.side(side).current) is not None
    }
    if row.pair.emias.presence == Presence.GONE:  # the stored copy may have details that are not shown
        sides = dict.fromkeys(sides, record.fields)
    summary = {
        "kind": record.kind,
        "state": row.state,
        "status": record.state,
        "sent_at": _iso(record.sent_at),
    }
    is_invalid = Reason.INVALID in reasons_of(row.pair)
    return summary | sides | ({"readable_fields": record.fields} if is_invalid else {})


def _iso(at: float | None) -> str | None:
    return None if at is None else datetime.fromtimestamp(at, UTC).isoformat()
