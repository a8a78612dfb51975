"""Registry pages on which a clerk views patients, visits, schedules, test results and vaccinations."""

from typing import Any

from aiohttp import web

from medmost_stand.data.record import Record
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.emias import cards, result_form
from medmost_stand.emias.forms import VISIT
from medmost_stand.emias.staff_auth import REGISTRY, StaffAuth
from medmost_stand.server.base import SystemState
from medmost_stand.server.call import Call
from medmost_stand.server.screens import PageRenderer, read_form
from medmost_stand.world.actions.base import CANCEL_REASONS
from medmost_stand.world.laboratory import PANELS, Panel

_MAX_SEARCH_RESULTS = 30


class Registry:
    """The read-only registry pages. Patient searches are submitted in a form body, never in the URL."""

    def __init__(self, state: SystemState, screens: PageRenderer, staff_auth: StaffAuth) -> None:
        self._state = state
        self._system = state.system
        self._screens = screens
        self._staff_auth = staff_auth

    async def home(self, call: Call) -> web.Response:
        """Render the search form."""
        return self._render(call, "search.html", patients=None, query="")

    async def search(self, call: Call) -> web.Response:
        """Find patients by policy number or by last name prefix."""
        fields = await read_form(call)
        self._screens.sessions.check_form(call.request, fields.get("mark", ""))
        query = fields.get("wanted", "")
        if query.replace(" ", "").isdigit():
            records = self._system.collections["policies"].equal({"policyNumber": query.replace(" ", "")})
        else:
            records = [
                record
                for record in self._system.collections["policies"]
                if _last_name_starts_with(record, query)
            ][: _MAX_SEARCH_RESULTS + 1]
        patients = [(record.id, record.fields()) for record in records[:_MAX_SEARCH_RESULTS]]
        rows = [
            (policy_id, cards.patient_name(body), cards.format_time(body.get("birthDate")), body)
            for policy_id, body in patients
        ]
        return self._render(
            call, "search.html", patients=rows, query=query, truncated=len(records) > _MAX_SEARCH_RESULTS
        )

    async def policy(self, call: Call) -> web.Response:
        """Render a patient's policy, visits, test results and vaccinations."""
        policy = self.record("policies", call.id)
        number = str(policy["policyNumber"])
        return self._render(
            call,
            "policy.html",
            policy=policy,
            name=cards.patient_name(policy),
            visits=cards.patient_records(self._system, "visits", number, "startTime"),
            results=cards.patient_records(self._system, "results", number, "issuedAt"),
            vaccinations=cards.patient_records(self._system, "vaccinations", number, "dateVaccination"),
            clinics=cards.clinic_names(self._system),
            next_statuses={
                status: sorted(targets - {"REJECTED", "CANCELLED"})
                for status, targets in VISIT.transitions.items()
            },
            reasons=CANCEL_REASONS,
        )

    async def schedules(self, call: Call) -> web.Response:
        """Render the list of all doctors' schedules."""
        return self._render(call, "schedules.html", doctors=self._doctors(), patient=None)

    async def schedule(self, call: Call) -> web.Response:
        """Render a schedule and its upcoming slots."""
        schedule = self.record("schedules", call.id)
        days = cards.upcoming_slots(self._system, schedule["scheduleId"])
        values: dict[str, Any] = {"schedule": schedule, "doctor": cards.doctor_name(schedule), "days": days}
        return self._render(call, "schedule.html", clinics=cards.clinic_names(self._system), **values)

    async def booking(self, call: Call) -> web.Response:
        """Render the doctors with free slots, to book a visit for a patient."""
        policy = self.record("policies", call.id)
        return self._render(call, "schedules.html", doctors=self._doctors(free=True), patient=policy)

    async def times(self, call: Call) -> web.Response:
        """Render a doctor's free slots, to book a visit for a patient."""
        policy = self.record("policies", call.id)
        schedule = self.record("schedules", call.request.match_info["schedule"])
        return self._render_slots(
            call, policy, schedule, f"{REGISTRY}/policies/{call.id}/booking/{schedule['id']}"
        )

    async def move(self, call: Call) -> web.Response:
        """Render the same doctor's free slots, to reschedule a booked visit."""
        visit = self.record("visits", call.id)
        schedules = self._system.collections["schedules"].equal({"scheduleId": visit["scheduleId"]})
        if not schedules:
            raise RequestRejected(
                RejectionReason.NOT_FOUND, "У этой записи нет расписания: переносить некуда", status=404
            )
        policy = self.policy_of(visit)
        return self._render_slots(
            call, policy, cards.fields_with_id(schedules[0]), f"{REGISTRY}/visits/{call.id}/move"
        )

    async def new_result(self, call: Call) -> web.Response:
        """Render the test result form. The user first selects a panel and then enters its values."""
        policy = self.record("policies", call.id)
        panel = result_form.panel_of(call.request.query.get("panel"))
        doctors = self.doctors_for(policy)
        return self._render(call, "result.html", policy=policy, panel=panel, doctors=doctors, values={})

    async def correction(self, call: Call) -> web.Response:
        """Render the test result form with the values of an existing result."""
        result = self.record("results", call.id)
        context = {"policy": self.policy_of(result), "panel": self.panel_of(result), "corrected": call.id}
        return self._render(call, "result.html", 200, values=result_form.values_of(result), **context)

    async def new_vaccination(self, call: Call) -> web.Response:
        """Render the vaccination form."""
        today = f"{self._state.clock.now():%Y-%m-%d}"
        policy = self.record("policies", call.id)
        return self._render(call, "vaccination.html", policy=policy, values={"date": today, "dose": "1"})

    # ------------------------------------------------------------ also used by the form handlers
    def render_form_error(
        self, call: Call, page: str, rejection: RequestRejected, **values: object
    ) -> web.Response:
        """Render a rejected form with the submitted values and the error."""
        return self._render(call, page, 422, problem=rejection.text, **values)

    def record(self, collection: str, record_id: str) -> dict[str, Any]:
        """Return the fields and ID of a live record, or raise `RequestRejected` (NOT_FOUND).

        Missing fields default to an empty string.
        """
        record = self._system.collections[collection].records.get(record_id)
        if record is None or record.deleted:
            raise RequestRejected(RejectionReason.NOT_FOUND, "Такой записи нет", status=404)
        return cards.fields_with_id(record)

    def policy_of(self, body: Body) -> dict[str, Any]:
        """Return the policy that a patient's record references, or raise `RequestRejected` (NOT_FOUND)."""
        policies = self._system.collections["policies"].equal({"policyNumber": body["policyNumber"]})
        if not policies:
            raise RequestRejected(RejectionReason.NOT_FOUND, "Полиса этой записи в системе нет", status=404)
        return cards.fields_with_id(policies[0])

    def panel_of(self, result: Body) -> Panel:
        """Return a result's panel, or raise `RequestRejected` if the form has no such service."""
        if (panel := result_form.panel_of(result.get("serviceCode"))) is None:
            raise RequestRejected(RejectionReason.NOT_FOUND, "Для этой услуги нет формы", status=404)
        return panel

    def doctors_for(self, policy: Body) -> dict[str, Body]:
        """Return the doctors who can issue a patient's result, by SNILS."""
        return result_form.doctors_for(policy, self._doctors())

    def _render_slots(self, call: Call, policy: Body, schedule: Body, action: str) -> web.Response:
        days = cards.upcoming_slots(self._system, schedule["scheduleId"], free=True)
        values: dict[str, Any] = {
            "policy": policy,
            "doctor": cards.doctor_name(schedule),
            "days": days,
            "action": action,
        }
        return self._render(call, "slots.html", schedule=schedule, **values)

    def _doctors(self, *, free: bool = False) -> list[dict[str, Any]]:
        names = cards.clinic_names(self._system)
        doctors = []
        for record in self._system.collections["schedules"]:
            if record.deleted:
                continue
            body = cards.fields_with_id(record)
            filters = {"scheduleId": body["scheduleId"], "status": "FREE"}
            free_count = len(self._system.collections["slots"].equal(filters))
            if free_count or not free:
                doctors.append(
                    body
                    | {
                        "name": cards.doctor_name(body),
                        "clinic": names.get(body["lpuOid"], ""),
                        "free_slots": free_count,
                    }
                )
        return sorted(doctors, key=lambda doctor: (doctor["clinic"], doctor["name"]))

    def _render(self, call: Call, page: str, status: int = 200, **values: Any) -> web.Response:
        helpers = {
            "statuses": cards.STATUSES,
            "result_statuses": cards.RESULTS,
            "panels": PANELS,
            "format_time": cards.format_time,
        }
        return self._screens.render(
            call, page, status, user=self._staff_auth.current_user(call), **helpers, **values
        )


def _last_name_starts_with(record: Record, prefix: str) -> bool:
    if record.deleted or len(prefix) < 2:
        return False
    return str(record.fields().get("lastName", "")).lower().startswith(prefix.lower())
