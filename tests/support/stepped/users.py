"""User input for the systems of `world`.

Every entered value is unique, so the final state reveals which edit survived. `Lineage` records which value
replaced which, and which systems have contained each value.
"""

from collections import defaultdict
from dataclasses import dataclass, field
from typing import Any

from medmost.domain.kinds import Kind, Style
from medmost.domain.record import BOTH, Doc, Fields, Side
from medmost.mapping.compiler import KindMapping

KINDS = ("policy", "visit", "result", "request")
PATIENTS = tuple(f"77564108341{n:05d}" for n in range(4))
UNLINKED_PATIENT = PATIENTS[3]  # has no link, so personal data must never be synchronized
EDITED = {
    "policy": ("last_name", "phone", "email", "insurer_name", "clinic_oid"),
    "visit": ("comment", "room", "doctor_name"),
    "result": ("conclusion", "title"),
    "request": ("comment",),
}
CREATED_AT = {"policy": BOTH, "visit": BOTH, "result": (Side.EMIAS,), "request": (Side.GOSUSLUGI,)}


def letters(number: int) -> str:
    """Encode a number in Russian letters, for fields that reject digits."""
    text = ""
    while True:
        number, digit = divmod(number, 30)
        text = chr(ord("а") + digit) + text
        if not number:
            return "Зн" + text


def value_for(name: str, number: int) -> str:
    if name == "last_name":
        return letters(number)
    if name == "phone":
        return f"+7910{number:07d}"
    if name == "email":
        return f"n{number}@example.ru"
    if name == "clinic_oid":
        return f"1.2.643.5.1.13.13.12.2.77.{number}"
    return f"запись {number}"


def casefolded(value: Any) -> Any:
    """Return a string in case-folded form, because one system may convert values to uppercase."""
    return value.casefold() if isinstance(value, str) else value


@dataclass
class Lineage:
    """The history of each entered value: its successors, the systems that contained it and its patient."""

    count: int = 0
    children: dict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    systems_by_value: dict[str, set[Side]] = field(default_factory=lambda: defaultdict(set))
    patient: dict[str, str] = field(default_factory=dict)
    # (side, kind, ref, field, value)
    entered: list[tuple[Side, str, str, str, str]] = field(default_factory=list)

    def new(self, name: str, patient: str) -> str:
        self.count += 1
        value = value_for(name, self.count)
        self.patient[casefolded(value)] = patient
        return value

    def record_replacement(self, before: Any, after: str) -> None:
        if isinstance(before, str):
            self.children[casefolded(before)].add(casefolded(after))

    def newest(self, values: set[str]) -> set[str]:
        """Return the latest successors of these values."""
        result: set[str] = set()
        for value in values:
            later = self.children.get(value, set())
            result |= self.newest(later) if later else {value}
        return result


def snils_of(patient: str) -> str:
    """Return a valid SNILS derived from the policy number, which is stable when names are edited."""
    nine = f"{int(patient) % 997_000_000 + 2_000_000:09d}"
    control = sum(int(digit) * (9 - position) for position, digit in enumerate(nine)) % 101 % 100
    return f"{nine}{control:02d}"


class Users:
    """A factory of valid documents and edits, built with the production mappings."""

    def __init__(self, mappings: dict[str, KindMapping], lineage: Lineage) -> None:
        self.mappings = mappings
        self.lineage = lineage
        self.slot_count = 0

    # ------------------------------------------------------------ new records
    def new_fields(self, kind: str, patient: str, key: Fields | None = None) -> Fields:
        """Return the canonical fields of a new record. A unique natural key is generated if `key` is None."""
        fields = dict(_example(self.mappings[kind].kind, kind))
        number = self.lineage.count + 1
        if kind == "policy":
            fields |= {"policy_number": patient, "snils": snils_of(patient)}
        else:
            fields["policy_number"] = patient
            fields |= self._unique_key(kind, number)
        fields |= key or {}
        for name in EDITED[kind]:
            fields[name] = self.lineage.new(name, fields["policy_number"])
        return fields

    def _unique_key(self, kind: str, number: int) -> Fields:
        if kind == "visit":
            return self.time_slot()
        return (
            {"document_id": f"d-{number}"} if kind == "result" else {"order_id": str(2_000_000_000 + number)}
        )

    def time_slot(self, back: int = 0) -> Fields:
        """Return the start and end of a new slot, or of the slot `back` positions before the newest one."""
        self.slot_count += not back
        at = max(1, self.slot_count - back)
        day = 1 + at // 10 % 28
        hour = 8 + at % 10
        return {
            "starts_at": f"2026-12-{day:02d}T{hour:02d}:{at // 280 % 60:02d}:00+03:00",
            "ends_at": f"2026-12-{day:02d}T{hour:02d}:{at // 280 % 60 + 12:02d}:00+03:00",
        }

    def document(self, kind: str, side: Side, fields: Fields) -> Doc:
        if kind != "request":
            return self.mappings[kind].write(side, fields, None)
        # Medmost never writes orders to Gosuslugi, so no mapping can build one.
        if side is Side.GOSUSLUGI:
            return self.with_row(side, order_document(fields, {}), 2)
        return self.with_row(side, self.mappings[kind].write(side, fields | {"history": []}, None), 2)

    # ------------------------------------------------------------ changes
    def changed(self, kind: str, side: Side, ref: str, doc: Doc, name: str) -> Doc:
        """Return the document with a new unique value in one field, and record the edit."""
        before = self.mappings[kind].read(side, doc).fields
        value = self.lineage.new(name, str(before.get("policy_number")))
        if source_side(self.mappings[kind].kind, name) in (None, side):
            self.lineage.record_replacement(before.get(name), value)
            self.lineage.entered.append((side, kind, ref, name, casefolded(value)))
        if kind == "request" and side is Side.GOSUSLUGI:
            return order_document({**before, name: value}, doc)
        return self.mappings[kind].write(side, {name: value}, doc)

    def with_row(self, side: Side, doc: Doc, status: int) -> Doc:
        """Return the document with a new history row. Each system assigns its own row IDs."""
        self.lineage.count += 1
        n = self.lineage.count
        at = f"2026-11-{20 + n // 1440:02d}T{n // 60 % 24:02d}:{n % 60:02d}:00+03:00"
        if side is Side.EMIAS:
            row: Doc = {"id": str(7000 + n), "statusId": status, "title": f"шаг {n}", "at": at}
            header = {"statusId": status, "statusName": row["title"], "statusAt": at}
            return {**doc, **header, "history": [*doc.get("history", []), row]}
        order = dict(doc["order"])
        row = {"id": 7000 + n, "statusId": status, "title": f"шаг {n}", "date": at}
        return {**doc, "order": {**order, "statuses": [*order.get("statuses", []), row]}}


def source_side(kind: Kind, name: str) -> Side | None:
    """Return the authoritative side of a one-way field, or None if both sides may edit it."""
    return kind.source or kind.field(name).source


def order_document(fields: Fields, onto: Doc) -> Doc:
    """Return an order in the Gosuslugi format."""
    order = {
        **onto.get("order", {}),
        "id": int(fields["order_id"]),
        "eserviceId": fields["service_code"],
        "serviceName": fields["service_name"],
        "orderDate": fields["submitted_at"],
        "orderAttributes": [
            {"name": "policyNumber", "value": fields["policy_number"]},
            {"name": "comment", "value": fields["comment"]},
        ],
    }
    return {**onto, "order": order}


def _example(kind: Kind, name: str) -> Fields:
    empty: Fields = {field.name: None for field in kind.fields}
    if name == "policy":
        return empty | {
            "policy_type": "single",
            "first_name": "Алёна",
            "birth_date": "1985-03-15",
            "sex": "female",
            "insurer_code": "77013",
            "status": "active",
        }
    if name == "visit":
        return empty | {
            "organization_oid": "1.2.643.5.1.13.13.12.2.77.10425",
            "doctor_snils": "08765430300",
            "status": "booked",
            "booked_by": "patient",
        }
    if name == "result":
        return empty | {
            "category": "laboratory",
            "status": "final",
            "observations": [
                {
                    "code": "1017128",
                    "name": "Гемоглобин общий",
                    "value": "134.5",
                    "unit": "г/л",
                    "low": "120",
                    "high": "160",
                    "flag": "normal",
                }
            ],
        }
    return empty | {
        "service_code": "10000000109",
        "service_name": "Прикрепление к поликлинике",
        "submitted_at": "2026-11-20T14:23:02+03:00",
    }


def synced_fields(kind: Kind) -> list[str]:
    """Return the fields that must be equal in both systems. Histories are compared separately, by row."""
    return [spec.name for spec in kind.fields if spec.only is None and spec.style is not Style.GROW]
