"""The columns that make an exported review list usable without the console. They contain no field values."""

from datetime import datetime
from functools import partial
from typing import Any, Final

from medmost.app import App
from medmost.domain.record import BOTH
from medmost.domain.rollout.double_entry import organization
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.common.service import available_fields
from medmost.features.records.pairs.clinics_service import list_clinics
from medmost.features.records.pairs.schemas import OUTDATED, ListClinics, OutdatedCopy, shown_state
from medmost.i18n.choices import FINDING_LABELS, HOLD_LABELS, PAIR_STATE_LABELS
from medmost.i18n.field_errors import invalid_reason
from medmost.i18n.labels import Choices, Label
from medmost.i18n.names import Lang, system_name
from medmost.store.records import pairs
from medmost.store.transaction import Transaction

REVIEW_COLUMNS: Final = Choices(
    {
        "pair": Label("Pair ID"),
        "kind": Label("Data type"),
        "key": Label("Record"),
        "state": Label("State"),
        "hold": Label("Hold code"),
        "refused": Label("Rejection code"),
        "emias_id": Label("ID in EMIAS"),
        "gosuslugi_id": Label("ID in Gosuslugi"),
        "field": Label("Field"),
        "reason": Label("Reason"),
        "clinic_oid": Label("Clinic OID"),
        "clinic": Label("Clinic"),
    }
)
OUTDATED_COLUMNS: Final = Choices(
    {"outdated_since": Label("Outdated since"), "outdated_hours": Label("Age in hours")}
)


def review_columns(state: str | None, lang: Lang) -> dict[str, str]:
    """Return the label of each column that the list of a state has."""
    return {**REVIEW_COLUMNS[lang], **(OUTDATED_COLUMNS[lang] if state == OUTDATED else {})}


async def add_review_columns(app: App, rows: list[dict[str, Any]], lang: Lang, *, labels: bool) -> None:
    """Add the source IDs, fields, reasons and clinics. `labels` also replaces the kinds and states."""
    names = {clinic.oid: clinic.name for clinic in await list_clinics(app, ListClinics())}
    for start in range(0, len(rows), pairs.READ_BATCH_SIZE):
        batch = rows[start : start + pairs.READ_BATCH_SIZE]
        clinics = await app.database.read(partial(_clinics, app=app, ids=[row["pair"] for row in batch]))
        for row in batch:
            oid = clinics.get(row["pair"], "")
            row.update(
                {f"{side}_id": row[side]["ref"] for side in BOTH}, clinic_oid=oid, clinic=names.get(oid, oid)
            )
            row["field"] = "; ".join(dict.fromkeys(problem["title"][lang] for problem in row["problems"]))
            row["reason"] = "; ".join(_reasons(row, lang))
            if (copy := row["outdated"]) and copy["since"]:
                since = datetime.fromtimestamp(copy["since"], MOSCOW)
                row["outdated_since"] = since.isoformat(timespec="seconds")
                row["outdated_hours"] = round(copy["age_seconds"] / 3600, 1)
            if labels:
                state = PAIR_STATE_LABELS[lang][
                    shown_state(row["withheld_for"] or row["state"], row["findings"])
                ]
                row.update(kind=row["kind_title"][lang], state=state)


def _clinics(tx: Transaction, app: App, ids: list[int]) -> dict[int, str]:
    """Return each pair's clinic, including that of a record which has never been valid."""
    stored = pairs.by_ids(tx, app.context.cipher, ids)
    return {id_: organization(available_fields(app, row)) for id_, row in stored.items()}


def _reasons(row: dict[str, Any], lang: Lang) -> list[str]:
    reasons = [OutdatedCopy(**row["outdated"]).describe(lang)] if row["outdated"] else []
    if row["hold"]:
        reasons.append(HOLD_LABELS[lang].get(row["hold"], row["hold"]))
    reasons += [FINDING_LABELS[lang][what] for what in row["findings"]]
    if row["refused"]:
        side, _, code = row["refused"].partition(" ")
        reasons.append(f"{system_name(side, lang)}: {code}")
    for problem in row["problems"]:
        reason = invalid_reason(problem["reason"], problem["allowed"], lang)
        reasons.append(f"{system_name(problem['side'], lang)}, {problem['title'][lang]}: {reason}")
    return reasons
