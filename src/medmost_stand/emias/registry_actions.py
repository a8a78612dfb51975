"""Handlers for the forms that a registry clerk submits.

Like every other write by a user, these go through `UserWriter`, are validated and trigger webhooks.
"""

from aiohttp import web

from medmost_stand.activity.user_writes import UserWriter
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.emias import cards, result_form
from medmost_stand.emias.registry import Registry
from medmost_stand.emias.staff_auth import REGISTRY
from medmost_stand.server.base import SystemState
from medmost_stand.server.call import Call
from medmost_stand.server.screens import Form, PageRenderer
from medmost_stand.world.laboratory import Panel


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

    def patient_url_for_result(self, call: Call) -> str:
        """Return the URL of the patient page for the result in the request path."""
        return patient_url(self._registry.policy_of(self._registry.record("results", call.id))["id"])

    async def result(self, call: Call) -> web.Response:
        """Create a laboratory or diagnostic result. If it is invalid, redisplay the form with its values."""
        policy = self._registry.record("policies", call.id)
        doctors = self._registry.doctors_for(policy)
        fields = dict[str, str]()
        panel: Panel | None = None
        try:
            fields = await self._screens.form(call)
            if (panel := result_form.panel_of(fields.get("panel"))) is None:
                raise RequestRejected(RejectionReason.INVALID_FIELD, "Выберите анализ из списка")
            if (schedule := doctors.get(fields.get("doctor", ""))) is None:
                raise RequestRejected(RejectionReason.INVALID_FIELD, "Выберите врача из списка", "doctor")
            now = self._system.clock.now().replace(second=0, microsecond=0)
            return await self._write_and_redirect(
                call,
                "POST",
                "results",
                record_id=None,
                body=result_form.new_result(policy, panel, schedule, fields, now),
                url=patient_url(call.id),
                message=f"Внесено: {panel.title}",
            )
        except RequestRejected as rejection:
            context = {"policy": policy, "panel": panel, "doctors": doctors, "values": fields}
            return self._registry.render_form_error(call, "result.html", rejection, **context)

    async def correct_result(self, call: Call) -> web.Response:
        """Change a result's values. If they are invalid, redisplay the form with them."""
        result = self._fields("results", call.id)
        policy = self._registry.policy_of(result)
        panel = self._registry.panel_of(result)
        fields = dict[str, str]()
        try:
            fields = await self._screens.form(call)
            return await self._write_and_redirect(
                call,
                "PUT",
                "results",
                record_id=call.id,
                body=result_form.with_findings(result, panel, fields),
                url=patient_url(policy["id"]),
                message=f"Исправлено: {panel.title}",
            )
        except RequestRejected as rejection:
            context = {"policy": policy, "panel": panel, "corrected": call.id, "values": fields}
            return self._registry.render_form_error(call, "result.html", rejection, **context)

    async def cancel_result(self, call: Call, _fields: Form) -> web.Response:
        """Cancel a result."""
        result = self._fields("results", call.id)
        return await self._write_and_redirect(
            call,
            "PUT",
            "results",
            record_id=call.id,
            body=result | {"status": "CANCELLED"},
            url=self.patient_url_for_result(call),
            message=f"Отменено: {result['title']}",
        )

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
