"""The registry's form for a test result: its doctors, its values and the record that it produces."""

import re
import uuid
from collections.abc import Iterable
from datetime import datetime
from decimal import Decimal, InvalidOperation

from medmost_stand.clock import MOSCOW
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.emias import cards
from medmost_stand.server.screens import Form
from medmost_stand.world.laboratory import PANELS, Panel, Test, flag

_INTERPRETATIONS = {"none": "N", "low": "L", "high": "H"}
_NON_NUMERIC_VALUE = re.compile(
    r"не обнаружено|отрицательно|положительно|следы|\++|[<>] ?\d+([.,]\d+)?|\d+:\d+", re.IGNORECASE
)
"""Values that a laboratory reports instead of a number."""


def panel_of(code: object) -> Panel | None:
    return next((panel for panel in PANELS if panel.code == code), None)


def doctors_for(policy: Body, schedules: Iterable[Body]) -> dict[str, Body]:
    """Return a schedule of each doctor by SNILS. The form selects the first, from the patient's clinic."""
    clinic = (policy.get("attachment") or {}).get("lpuOid")
    doctors: dict[str, Body] = {}
    for schedule in sorted(schedules, key=lambda item: (item.get("lpuOid") != clinic, item["scheduleId"])):
        if snils := (schedule.get("doctor") or {}).get("snils"):
            doctors.setdefault(snils, schedule)
    return doctors


def new_result(policy: Body, panel: Panel, schedule: Body, fields: Form, now: datetime) -> Body:
    """Return the result that the doctor of `schedule` issues, with everything that a document needs."""
    header = {
        "documentId": str(uuid.uuid4()),
        "policyNumber": policy["policyNumber"],
        "type": "LAB" if panel.category == "laboratory" else "DIAG",
        "title": panel.title,
        "serviceCode": panel.code,
        "collectedAt": _parse_local_time(fields.get("taken", "")) or now.isoformat(),
        "issuedAt": now.isoformat(),
        "lpuOid": schedule.get("lpuOid"),
        "doctorFio": cards.doctor_name(schedule),
        "doctor": schedule.get("doctor") and schedule["doctor"] | {"post": panel.post},
        "studyCode": panel.study,
        "specimen": panel.specimen,
        "device": panel.device,
    }
    return with_findings(header, panel, fields)


def values_of(result: Body) -> Form:
    """Return the form's values for a correction of a result."""
    values = {f"value-{row.get('code')}": _text_of(row) for row in result.get("observations") or ()}
    is_preliminary = result.get("status") == "PRELIMINARY"
    return values | {"conclusion": result.get("conclusion") or "", "preliminary": "yes" * is_preliminary}


def with_findings(result: Body, panel: Panel, fields: Form) -> Body:
    """Return a result with the form's status, values and conclusion. An unchanged row stays as it is."""
    stored = {(row.get("code"), _text_of(row)): row for row in result.get("observations") or ()}
    entered = [(test, text) for test in panel.tests if (text := fields.get(f"value-{test.code}"))]
    if not entered:
        raise RequestRejected(RejectionReason.INVALID_FIELD, "Впишите хотя бы одно значение")
    if panel.category != "laboratory" and not fields.get("conclusion"):
        raise RequestRejected(RejectionReason.INVALID_FIELD, "Впишите заключение", "conclusion")
    findings = {
        "status": "PRELIMINARY" if fields.get("preliminary") else "FINAL",
        "conclusion": fields.get("conclusion"),
        "observations": [stored.get((test.code, text)) or _observation(test, text) for test, text in entered],
    }
    return {name: value for name, value in (result | findings).items() if value not in (None, "")}


def _text_of(row: Body) -> str:
    return str(row.get("value", ""))


def _observation(test: Test, text: str) -> Body:
    """Return a measured value in the EMIAS format."""
    if _NON_NUMERIC_VALUE.fullmatch(text.strip()):
        return {"code": test.code, "name": test.name, "value": text.strip(), "unit": test.unit}
    try:
        value = Decimal(text.replace(",", "."))
    except InvalidOperation:
        value = Decimal("NaN")
    if not value.is_finite() or abs(value) > 10**6:
        raise RequestRejected(
            RejectionReason.INVALID_FIELD, f"{test.name}: нужно число, например 5,4", f"value-{test.code}"
        )
    low = Decimal(test.low)
    high = Decimal(test.high)
    return {
        "code": test.code,
        "name": test.name,
        "value": _number(value),
        "unit": test.unit,
        "low": _number(low),
        "high": _number(high),
        "interpretation": _INTERPRETATIONS[flag(value, low, high)],
    }


def _number(value: Decimal) -> int | float:
    return int(value) if value == value.to_integral_value() else float(value)


def _parse_local_time(text: str) -> str | None:
    """Convert a `datetime-local` form value in Moscow time to ISO 8601, or return None if it is empty."""
    if not text:
        return None
    try:
        return datetime.fromisoformat(text).replace(tzinfo=MOSCOW).isoformat()
    except ValueError:
        raise RequestRejected(
            RejectionReason.INVALID_FIELD, "Когда взят материал: нужны дата и время", "taken"
        ) from None
