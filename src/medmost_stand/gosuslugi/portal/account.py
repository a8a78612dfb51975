"""The citizen's account: a model of the portal's pages, backed by the simulator's own records.

A citizen's changes go through `UserWriter` and the same validation as every other write. If a change is
rejected, the page shows the rejection's message.
"""

from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from aiohttp import web

from medmost_stand.activity.user_writes import UserWriter
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.gosuslugi.portal.booking import BookingQueries, doctor_of
from medmost_stand.gosuslugi.portal.health import health_of, orders_of, policies_of
from medmost_stand.gosuslugi.remd.registry import DocumentRegister
from medmost_stand.gosuslugi.vaccine_certificates import certificate_of
from medmost_stand.server.base import SystemState
from medmost_stand.server.call import Call
from medmost_stand.server.screens import Form, PageRenderer, see_other
from medmost_stand.world.actions.base import CANCEL_REASONS
from medmost_stand.world.orders import SERVICES

TEMPLATES = Path(__file__).parents[1] / "templates"
HOME = "/cabinet"


class Cabinet:
    """The pages of a signed-in citizen, whose login is `call.client`. URLs contain no personal data."""

    def __init__(
        self,
        state: SystemState,
        user_writer: UserWriter,
        register: DocumentRegister,
        screens: PageRenderer,
        console_url: str,
    ) -> None:
        self._state = state
        self._user_writer = user_writer
        self._register = register
        self._screens = screens
        self._console_url = console_url.rstrip("/")
        self._booking = BookingQueries(state.system)

    # ------------------------------------------------------------ pages
    async def policies(self, call: Call) -> web.Response:
        """Show «Мои полисы», with a link to medmost's linking page."""
        citizen = self._current_citizen(call)
        records = policies_of(self._state.system, citizen["policy_number"])
        link = f"{self._console_url}/link?" + urlencode({"return": self._state.address + HOME})
        connected = citizen["policy_number"] in self._state.connected
        values: dict[str, Any] = {"policies": records, "link": link, "connected": connected}
        return self._screens.render(call, "policies.html", citizen=citizen, **values)

    async def health(self, call: Call) -> web.Response:
        """Show «Моё здоровье»: visits, test results, vaccinations, registered documents and orders."""
        citizen = self._current_citizen(call)
        health = health_of(self._state.system, citizen["policy_number"])
        orders = orders_of(self._state.system, citizen["policy_number"])
        values: dict[str, Any] = {"health": health, "orders": orders, "reasons": CANCEL_REASONS}
        values["certificate_of"] = certificate_of
        values["documents"] = self._register.shown_to(citizen["policy_number"])
        return self._screens.render(call, "health.html", citizen=citizen, **values)

    async def orders(self, call: Call) -> web.Response:
        """Show the orders with their history, and the form for a new order."""
        citizen = self._current_citizen(call)
        orders = orders_of(self._state.system, citizen["policy_number"])
        return self._screens.render(call, "orders.html", citizen=citizen, orders=orders, services=SERVICES)

    async def clinics(self, call: Call) -> web.Response:
        """Show the first booking step: choose a clinic."""
        citizen = self._current_citizen(call)
        records = self._state.system.collections["policies"].equal({"Номер полиса": citizen["policy_number"]})
        attached = records[0].fields().get("Поликлиника прикрепления", "") if records else ""
        choices = self._booking.clinics(attached)
        return self._screens.render(call, "booking.html", citizen=citizen, step="clinic", choices=choices)

    async def doctors(self, call: Call) -> web.Response:
        """Show the second booking step: choose a doctor."""
        citizen = self._current_citizen(call)
        oid = call.request.match_info["oid"]
        values: dict[str, Any] = {"oid": oid, "clinic": self._booking.clinic(oid), "step": "speciality"}
        return self._screens.render(
            call, "booking.html", citizen=citizen, choices=self._booking.doctors(oid), **values
        )

    async def times(self, call: Call) -> web.Response:
        """Show the third booking step: choose a slot."""
        return self._render_slots(call)

    def _render_slots(
        self, call: Call, status: int = 200, problem: str | None = None, comment: str = ""
    ) -> web.Response:
        citizen = self._current_citizen(call)
        oid = call.request.match_info["oid"]
        schedule = self._booking.schedule(oid, call.id)
        return self._screens.render(
            call,
            "booking.html",
            status,
            citizen=citizen,
            step="time",
            oid=oid,
            clinic=self._booking.clinic(oid),
            schedule=call.id,
            speciality=schedule.get("Специальность") or "Врач",
            doctor=doctor_of(schedule),
            choices=self._booking.days(call.id),
            comment=comment,
            problem=problem,
        )

    # ------------------------------------------------------------ actions
    async def book(self, call: Call) -> web.Response:
        """Book the selected slot. If the booking is rejected, show the slots again with the error."""
        citizen = self._current_citizen(call)
        fields = {}
        try:
            fields = await self._screens.form(call)
            schedule = self._booking.schedule(call.request.match_info["oid"], call.id)
            visit = self._booking.visit(
                citizen["policy_number"], schedule, fields.get("starts", ""), fields.get("comment", "")
            )
            await self._write("POST", "visits", None, visit)
        except RequestRejected as rejection:
            return self._render_slots(call, 409, rejection.text, fields.get("comment", ""))
        text = (
            f"Вы записаны: {visit['Начало приёма']}, {visit['Врач']}, "
            f"{self._booking.clinic(visit['OID организации'])}"
        )
        return self._screens.redirect_with_message(call, f"{HOME}/health", text)

    async def cancel(self, call: Call, fields: Form) -> web.Response:
        """Cancel one of the citizen's upcoming visits."""
        visit = self._citizen_record(call, "visits")
        reason = fields.get("reason") or CANCEL_REASONS[0]
        await self._write(
            "PUT", "visits", call.id, visit | {"Статус записи": "Отменена", "Причина отмены": reason}
        )
        return self._screens.redirect_with_message(
            call, f"{HOME}/health", f"Запись отменена: {visit.get('Начало приёма', '')}"
        )

    async def contacts(self, call: Call, fields: Form) -> web.Response:
        """Update the phone number and email address on the citizen's policy."""
        policy = self._citizen_record(call, "policies")
        changed = {"Телефон": fields.get("phone", ""), "Электронная почта": fields.get("email", "")}
        updated = {name: value for name, value in (policy | changed).items() if value != ""}
        await self._write("PUT", "policies", call.id, updated)
        return self._screens.redirect_with_message(call, HOME, "Контакты сохранены")

    async def submit(self, call: Call, fields: Form) -> web.Response:
        """Create an order for the citizen's policy."""
        citizen = self._current_citizen(call)
        services = dict(SERVICES)
        code = fields.get("service", "")
        if code not in services:
            raise RequestRejected(RejectionReason.INVALID_FIELD, "Выберите услугу из списка")
        order = {"serviceCode": code, "serviceName": services[code], "policyNumber": citizen["policy_number"]}
        if fields.get("comment"):
            order["comment"] = fields["comment"][:500]
        await self._write("POST", "requests", None, order)
        return self._screens.redirect_with_message(
            call, f"{HOME}/orders", f"Заявление подано: {services[code]}"
        )

    async def withdraw(self, call: Call, _: Form) -> web.Response:
        """Withdraw one of the citizen's orders if its status allows that."""
        own_orders = orders_of(self._state.system, self._current_citizen(call)["policy_number"])
        if call.id not in {str(order["id"]) for order in own_orders}:
            raise RequestRejected(RejectionReason.NOT_FOUND, "Такого заявления у вас нет")
        await self._write("PUT", "requests", call.id, {"cancel": True})
        return self._screens.redirect_with_message(call, f"{HOME}/orders", "Заявление отозвано")

    async def home(self, _: Call) -> web.Response:
        """Redirect from the portal's root URL to the account."""
        return see_other(HOME)

    # ------------------------------------------------------------ helpers
    async def _write(self, method: str, collection: str, record_id: str | None, body: Body) -> None:
        self._user_writer.do(method, collection, record_id, body, None)
        await self._state.system.storage.committed()

    def _citizen_record(self, call: Call, collection: str) -> Body:
        """Return the record in the URL, or raise `RequestRejected` (NOT_FOUND) if it is not the citizen's."""
        record = self._state.system.collections[collection].records.get(call.id)
        body = {} if record is None or record.deleted else record.fields()
        if body.get("Номер полиса") != self._current_citizen(call)["policy_number"]:
            raise RequestRejected(RejectionReason.NOT_FOUND, "Такой записи у вас нет")
        return body

    def _current_citizen(self, call: Call) -> dict[str, Any]:
        citizen = self._state.population.by_login(call.client)
        if citizen is None:
            raise RequestRejected(RejectionReason.NOT_ALLOWED, "Учётная запись не найдена")
        self._state.reserved_patients.add(citizen["policy_number"])
        return citizen
