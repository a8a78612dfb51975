"""Handlers for the forms that a registry clerk submits.

Like every other write by a user, these go through `UserWriter`, are validated and trigger webhooks.
"""

import re
import uuid
from datetime import datetime
from decimal import Decimal, InvalidOperation

from aiohttp import web

from medmost_stand.activity.user_writes import UserWriter
from medmost_stand.clock import MOSCOW
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.emias import cards
from medmost_stand.emias.registry import Registry
from medmost_stand.emias.staff_auth import REGISTRY
from medmost_stand.server.base import SystemState
from medmost_stand.server.call import Call
from medmost_stand.server.screens import Form, PageRenderer
from medmost_stand.world.laboratory import PANELS, Panel, Test, flag

_INTERPRETATIONS = {"none": "N", "low": "L", "high": "H"}


class RegistryActions:
    """The registry form handlers. Each one redirects to a page that displays the result."""

    def __init__(
        self, state: SystemState, user_writer: UserWriter, screens: PageRenderer, registry: Registry
    ) -> None:
        self._system = state.system
        self._reserved_patients = state.reserved_patients
        self._user_writer = user_writer
        self._screens = screens
        self._registry = registry

    async def contacts(self, call: Call, fields: Form) -> web.Response:
        """Update a patient's phone number and email address."""
        policy = self._fields("policies", call.id)
        changed = {"phone": fields.get("phone", ""), "email": fields.get("email", "")}
        body = {name: value for name, value in (policy | changed).items() if value != ""}
        return await self._write_and_redirect(
            call,
            "PUT",
            "policies",
            record_id=call.id,
            body=body,
            url=patient_url(call.id),
            message="Контакты сохранены",
        )

    async def book(self, call: Call, fields: Form) -> web.Response:
        """Book a visit in a free slot."""
        policy = self._registry.record("policies", call.id)
        schedule = self._registry.record("schedules", call.request.match_info["schedule"])
        slot = self._free_slot(schedule, fields.get("slot", ""))
        visit = {
            "policyNumber": policy["policyNumber"],
            "lpuOid": schedule["lpuOid"],
            "doctor": {"snils": schedule["doctor"]["snils"]},
            "startTime": slot["startTime"],
            "endTime": slot.get("endTime"),
            "scheduleId": schedule["scheduleId"],
            "roomNumber": (schedule["room"] or {}).get("number"),
            "doctorFio": cards.doctor_name(schedule),
            "specialityName": schedule["arSpecialityName"],
            "status": "BOOKED",
            "source": "REGISTRY",
        }
        body = {name: value for name, value in visit.items() if value not in (None, "")}
        message = f"Записан на {cards.format_time(slot['startTime'])}"
        return await self._write_and_redirect(
            call, "POST", "visits", record_id=None, body=body, url=patient_url(call.id), message=message
        )

    async def status(self, call: Call, fields: Form) -> web.Response:
        """Mark a visit as arrived, fulfilled or missed, or cancel it with a reason."""
        visit = self._fields("visits", call.id)
        status = fields.get("status", "")
        if status not in cards.STATUSES or status == "REJECTED":
            raise RequestRejected(RejectionReason.INVALID_FIELD, "Выберите, что произошло с записью")
        changed = visit | {"status": status}
        if status == "CANCELLED":
            changed["cancelReason"] = fields.get("reason") or "Отменено регистратурой"
        policy = self._registry.policy_of(visit)
        message = f"Запись на {cards.format_time(visit['startTime'])}: {cards.STATUSES[status].lower()}"
        return await self._write_and_redirect(
            call,
            "PUT",
            "visits",
            record_id=call.id,
            body=changed,
            url=patient_url(policy["id"]),
            message=message,
        )

    async def move(self, call: Call, fields: Form) -> web.Response:
        """Move a visit to another free slot of the same doctor."""
        visit = self._registry.record("visits", call.id)
        slot = self._free_slot(visit, fields.get("slot", ""))
        body: Body = {name: slot[name] for name in ("scheduleId", "startTime", "endTime") if name in slot}
        policy = self._registry.policy_of(visit)
        message = f"Перенесено на {cards.format_time(slot['startTime'])}"
        return await self._write_and_redirect(
            call,
            "MOVE",
            "visits",
            record_id=call.id,
            body=body,
            url=patient_url(policy["id"]),
            message=message,
        )

    async def slot(self, call: Call, fields: Form) -> web.Response:
        """Close a free slot or reopen a closed one."""
        slot = self._fields("slots", call.id)
        new_status = fields.get("status", "")
        if (slot["status"], new_status) not in (("FREE", "CLOSED"), ("CLOSED", "FREE")):
            raise RequestRejected(
                RejectionReason.STATUS_BACKWARD,
                "Закрыть можно только свободное время, открыть — только закрытое",
            )
        message = f"{cards.format_time(slot['startTime'])}: {cards.SLOTS[new_status]}"
        return await self._write_and_redirect(
            call,
            "PUT",
            "slots",
            record_id=call.id,
            body=slot | {"status": new_status},
            url=self.schedule_url_for_slot(call),
            message=message,
        )

    def patient_url_for_visit(self, call: Call) -> str:
        """Return the URL of the patient page for the visit in the request path."""
        return patient_url(self._registry.policy_of(self._registry.record("visits", call.id))["id"])

    def schedule_url_for_slot(self, call: Call) -> str:
        """Return the URL of the schedule page for the slot in the request path."""
        slot = self._registry.record("slots", call.id)
        schedules = self._system.collections["schedules"].equal({"scheduleId": slot["scheduleId"]})
        return f"{REGISTRY}/schedules/{schedules[0].id}" if schedules else f"{REGISTRY}/schedules"

    async def result(self, call: Call) -> web.Response:
        """Create a laboratory or diagnostic result. If it is invalid, redisplay the form with its values."""
        policy = self._registry.record("policies", call.id)
        fields = dict[str, str]()
        panel: Panel | None = None
        try:
            fields = await self._screens.form(call)
            panel = next((candidate for candidate in PANELS if candidate.code == fields.get("panel")), None)
            if panel is None:
                raise RequestRejected(RejectionReason.INVALID_FIELD, "Выберите анализ из списка")
            body = self._document(policy, panel, fields)
            return await self._write_and_redirect(
                call,
                "POST",
                "results",
                record_id=None,
                body=body,
                url=patient_url(call.id),
                message=f"Внесено: {panel.title}",
            )
        except RequestRejected as rejection:
            context = {"policy": policy, "panels": PANELS, "panel": panel, "values": fields}
            return self._registry.render_form_error(call, "result.html", rejection, **context)

    async def vaccination(self, call: Call) -> web.Response:
        """Record a vaccination. If it is invalid, redisplay the form with its values."""
        policy = self._registry.record("policies", call.id)
        fields = dict[str, str]()
        try:
            fields = await self._screens.form(call)
            vaccination = {
                "policyNumber": policy["policyNumber"],
                "infectionName": fields.get("infection"),
                "dateVaccination": fields.get("date"),
                "doseNumber": int(fields["dose"]) if fields.get("dose", "").isdigit() else fields.get("dose"),
                "vaccineName": fields.get("vaccine"),
                "series": fields.get("series"),
                "lpuOid": (policy["attachment"] or {}).get("lpuOid"),
                "reactionKind": fields.get("reaction"),
            }
            body = {name: value for name, value in vaccination.items() if value not in (None, "")}
            message = f"Внесена прививка: {fields.get('infection')}"
            return await self._write_and_redirect(
                call,
                "POST",
                "vaccinations",
                record_id=None,
                body=body,
                url=patient_url(call.id),
                message=message,
            )
        except RequestRejected as rejection:
            return self._registry.render_form_error(
                call, "vaccination.html", rejection, policy=policy, values=fields
            )

    def _document(self, policy: Body, panel: Panel, fields: Form) -> Body:
        now = self._system.clock.now().replace(second=0, microsecond=0)
        rows = [_observation(test, fields.get(f"value-{test.code}", "")) for test in panel.tests]
        observations = [row for row in rows if row is not None]
        if not observations:
            raise RequestRejected(RejectionReason.INVALID_FIELD, "Впишите хотя бы одно значение")
        document = {
            "documentId": str(uuid.uuid4()),
            "policyNumber": policy["policyNumber"],
            "type": "LAB" if panel.category == "laboratory" else "DIAG",
            "title": panel.title,
            "serviceCode": panel.code,
            "status": "PRELIMINARY" if fields.get("preliminary") else "FINAL",
            "collectedAt": _parse_local_time(fields.get("taken", "")),
            "issuedAt": now.isoformat(),
            "lpuOid": (policy["attachment"] or {}).get("lpuOid"),
            "doctorFio": fields.get("doctor"),
            "conclusion": fields.get("conclusion"),
            "observations": observations,
        }
        return {name: value for name, value in document.items() if value not in (None, "")}

    def _free_slot(self, schedule: Body, slot_id: str) -> Body:
        record = self._system.collections["slots"].records.get(slot_id)
        body = {} if record is None or record.deleted else record.fields()
        if body.get("scheduleId") != schedule["scheduleId"] or body.get("status") != "FREE":
            raise RequestRejected(RejectionReason.SLOT_TAKEN, "Это время уже занято: выберите другое")
        return body

    def _fields(self, collection: str, record_id: str) -> Body:
        self._registry.record(collection, record_id)
        return self._system.collections[collection].records[record_id].fields()

    async def _write_and_redirect(
        self,
        call: Call,
        method: str,
        collection: str,
        *,
        record_id: str | None,
        body: Body,
        url: str,
        message: str,
    ) -> web.Response:
        self._user_writer.do(method, collection, record_id, body, None)
        self._reserved_patients.add(body.get("policyNumber"))
        await self._system.storage.committed()
        return self._screens.redirect_with_message(call, url, message)


def patient_url(policy_id: str) -> str:
    """Return the URL of a patient's page."""
    return f"{REGISTRY}/policies/{policy_id}"


_NON_NUMERIC_VALUE = re.compile(
    r"не обнаружено|отрицательно|положительно|следы|\++|[<>] ?\d+([.,]\d+)?|\d+:\d+", re.IGNORECASE
)
"""Values that a laboratory reports instead of a number."""


def _observation(test: Test, text: str) -> Body | None:
    """Return a measured value in the EMIAS format, or None if the input is empty."""
    if not text:
        return None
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
