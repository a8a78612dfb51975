"""A fictional clinic with a plain REST API. Records refer to each other by ID, and visits have no update."""

import tomllib
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path
from typing import Any

from aiohttp import web

TOKEN = "fictional-access-token"
CLINIC_OID = "1.2.643.5.1.13.13.12.2.77.10425"
LISTS = ("clinics", "patients", "doctors", "slots", "appointments", "lab-results")
CITIZEN = {
    "policy_number": "7756410834123459",
    "snils": "112-233-445 95",
    "last_name": "Воробьёва",
    "first_name": "Алёна",
    "patronymic": "Игоревна",
    "birth_date": "1985-03-15",
    "sex": "Ж",
}
Row = dict[str, Any]


class PlainClinic:
    """The server. Its only patient is the simulator's citizen if `citizen_file` names their details."""

    def __init__(self, citizen_file: Path | None = None) -> None:
        self._citizen_file = citizen_file
        day = datetime.now(timezone(timedelta(hours=3))).replace(hour=9, minute=0, second=0, microsecond=0)

        def time(days: int, minutes: int = 0) -> str:
            return (day + timedelta(days=days, minutes=minutes)).isoformat()

        own = {"name": "Клиника «Липа»", "oid": CLINIC_OID, "ogrn": "1027700132195", "address": "Москва"}
        doctor = {"full_name": "Зверев Артём Дмитриевич", "snils": "087-654-303 00", "position_code": 110}
        test = {"code": "1017128", "name": "Гемоглобин", "value": 131, "unit": "г/л", "norm": "120-150"}
        test["barcode"] = "4600001"
        lists: dict[str, list[Row]] = {
            "clinics": [own],
            "patients": [CITIZEN],
            "doctors": [doctor | {"specialty": "Терапевт", "clinic_id": 1}],
            "slots": [
                {"doctor_id": 1, "start": time(2, at), "end": time(2, at + 20), "is_free": at > 0}
                for at in range(0, 100, 20)
            ],
            "appointments": [{"patient_id": 1, "slot_id": 1, "status": "active"}],
            "lab-results": [
                {
                    "patient_id": 1,
                    "doctor_id": 1,
                    "clinic_id": 1,
                    "name": "Общий анализ крови",
                    "status": "done",
                    "material": "Кровь венозная",
                    "taken_at": time(-2),
                    "ready_at": time(-1),
                    "confidential": False,
                    "tests": [test],
                }
            ],
        }
        self.tables: dict[str, dict[int, Row]] = {name: {} for name in lists}
        for name, rows in lists.items():
            for row in rows:
                self.store(name, row)

    def store(self, name: str, row: Row) -> Row:
        row = {"id": len(self.tables[name]) + 1} | row | {"updated_at": self.saved_at(name, row)}
        if name == "appointments":
            row |= {key: self.tables["slots"][row["slot_id"]][key] for key in ("doctor_id", "start")}
        self.tables[name][row["id"]] = row
        return row

    def saved_at(self, _name: str, _row: Row) -> str:
        return datetime.now(UTC).isoformat()

    def page(self, name: str, /, **filters: str) -> Row:
        rows = [
            row
            for row in self.tables[name].values()
            if all(str(row[key]) == value for key, value in filters.items() if key in row)
        ]
        size = int(filters.get("per_page", 50))
        start = (int(filters.get("page", 1)) - 1) * size
        since = datetime.fromisoformat(filters.get("updated_since", "1970-01-01T00:00:00Z"))
        rows = [row for row in rows if datetime.fromisoformat(row["updated_at"]) >= since]
        return {"items": rows[start : start + size], "total": len(rows)}

    async def handle(self, request: web.Request) -> web.Response:
        if request.headers.get("Authorization") != f"Bearer {TOKEN}":
            return _error(401, "unauthorized")
        if self._citizen_file is not None:
            citizen = tomllib.loads(self._citizen_file.read_text("utf-8"))
            self.store("patients", {"id": 1} | {key: citizen[key] for key in CITIZEN})
            self._citizen_file = None
        name, ref, action, *__ = (*request.path.split("/")[1:], "", "")
        if name not in self.tables or (ref and int(ref) not in self.tables[name]):
            return _error(404, "not_found")
        if request.method == "GET":
            return web.json_response(self.tables[name][int(ref)] if ref else self.page(name, **request.query))
        if (request.method, name, action) != ("POST", "appointments", "cancel" if ref else ""):
            return _error(405, "not_allowed")
        if ref:
            visit = self.store(name, self.tables[name][int(ref)] | {"status": "canceled"})
        else:
            body = await request.json()
            if not body.keys() >= {"patient_id", "slot_id"}:
                return _error(422, "invalid")
            if not self.tables["slots"][body["slot_id"]]["is_free"]:
                return _error(409, "slot_taken")
            visit = self.store(
                name, {key: body[key] for key in ("patient_id", "slot_id")} | {"status": "active"}
            )
        self.store("slots", self.tables["slots"][visit["slot_id"]] | {"is_free": bool(ref)})
        return web.Response(status=204) if ref else web.json_response(visit, status=201)


class OwnCodesClinic(PlainClinic):
    """A clinic with departments, its own test codes, no codes of positions and times in whole seconds."""

    def __init__(self, citizen_file: Path) -> None:
        super().__init__(citizen_file)
        self.tables["departments"] = self.tables.pop("clinics")
        doctor, result = self.tables["doctors"][1], self.tables["lab-results"][1]
        for row in (doctor, result):
            row["department_id"] = row.pop("clinic_id")
        doctor["position"] = "Врач-терапевт"
        del doctor["position_code"], result["tests"][0]["barcode"]
        result["tests"][0]["code"] = "HGB"

    def saved_at(self, name: str, row: Row) -> str:
        """A visit is always canceled in the second of its booking."""
        now = datetime.now(UTC).isoformat(timespec="seconds")
        return row.get("updated_at", now) if name == "appointments" else now


def _error(status: int, code: str) -> web.Response:
    return web.json_response({"error": code}, status=status)
