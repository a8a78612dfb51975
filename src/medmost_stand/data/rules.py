"""Validation rules that both systems apply to writes, using each dialect's field names and codes.

The rules are part of the simulator's own model. Validation never modifies data.
"""

from collections.abc import Mapping
from datetime import date
from typing import Any

from medmost_stand.clock import moment
from medmost_stand.data.records import RecordCollection
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body, Dialect, Form, StatusField, at, key_of

PERSON = "person"


class WriteValidator:
    """A validator that checks writes against a system's existing records. Every error names a field."""

    def __init__(self, dialect: Dialect, collections: Mapping[str, RecordCollection]) -> None:
        self._dialect = dialect
        self._collections = collections

    def check(
        self, collection: str, body: Body, before: Body | None, own_id: str | None, client: str
    ) -> None:
        """Raise `RequestRejected` if `body` is not valid as the next version of a record.

        `before` is the current body, or None if the record is being created.
        """
        form = self._collections[collection].form
        _check_fields(form, body)
        self._check_references(form, body)
        self._check_unique(form, body, own_id)
        if form.status is not None:
            _check_transition(form.status, "Статус", body, before)
        if collection == "visits":
            _check_transition(
                StatusField(self._dialect.visit.status, self._dialect.visit.transitions),
                "Статус записи на приём",
                body,
                before,
            )
            self._check_visit_time(body, before, own_id, client)

    def _check_references(self, form: Form, body: Body) -> None:
        for field in form.fields:
            value = at(body, field.path)
            if field.refers is None or value is None:
                continue
            if not self._collections[field.refers].named(field.format.normalize(value)):
                raise RequestRejected(
                    RejectionReason.UNKNOWN_REFERENCE,
                    f"Поле «{field.path}» ссылается на запись, которой в системе нет",
                    field.path,
                )

    def _check_unique(self, form: Form, body: Body, own_id: str | None) -> None:
        if form.unique and self._collections[form.collection].by_key(body) - {own_id}:
            names = ", ".join(f"«{path}»" for path in form.key)
            raise RequestRejected(
                RejectionReason.DUPLICATE, f"Запись с таким же значением {names} уже есть", form.key[0]
            )

    def _check_visit_time(self, body: Body, before: Body | None, own_id: str | None, client: str) -> None:
        vocabulary = self._dialect.visit
        form = self._collections["visits"].form
        slot_key = key_of(form, body, (vocabulary.schedule, vocabulary.start))
        if slot_key is None or at(body, vocabulary.status) != vocabulary.booked:
            return
        if before is not None and slot_key == key_of(form, before, (vocabulary.schedule, vocabulary.start)):
            return
        visits = self._collections["visits"]
        if any(self._occupies_slot(other) for other in visits.at_time(body) - {own_id}):
            raise RequestRejected(
                RejectionReason.SLOT_TAKEN, "Это время уже занято другим пациентом", vocabulary.start
            )
        # The portal's slots lag behind those of EMIAS, so the portal checks only its users' bookings against
        # them.
        if vocabulary.keeps_grid or client == PERSON:
            self._check_slot((slot_key[0], slot_key[1]))

    def _occupies_slot(self, visit_id: str) -> bool:
        vocabulary = self._dialect.visit
        return (
            at(self._collections["visits"].records[visit_id].fields(), vocabulary.status) in vocabulary.live
        )

    def _check_slot(self, slot_key: tuple[Any, Any]) -> None:
        vocabulary = self._dialect.visit
        slots = self._collections["slots"]
        for slot_id in slots.keyed(slot_key):
            if at(slots.records[slot_id].fields(), vocabulary.slot_status) != vocabulary.free:
                raise RequestRejected(
                    RejectionReason.SLOT_TAKEN, "Это время уже занято другим пациентом", vocabulary.start
                )
            return
        schedules = self._collections["schedules"]
        for schedule_id in schedules.keyed((slot_key[0],)):
            day = moment(slot_key[1] * 1_000_000).date()
            first, last = _period(schedules.form, schedules.records[schedule_id].fields(), self._dialect)
            if not (first <= day <= last):
                raise RequestRejected(
                    RejectionReason.UNKNOWN_REFERENCE,
                    "В этот день врач не принимает: расписание не действует",
                    vocabulary.start,
                )


def _check_transition(status: StatusField, title: str, body: Body, before: Body | None) -> None:
    old = None if before is None else at(before, status.path)
    new = at(body, status.path)
    if old is None or old == new or old not in status.transitions or new in status.transitions[old]:
        return
    raise RequestRejected(
        RejectionReason.STATUS_BACKWARD,
        f"{title} не возвращается: было «{old}», стало бы «{new}»",
        status.path,
    )


def _period(form: Form, schedule: Body, dialect: Dialect) -> tuple[date, date]:
    vocabulary = dialect.visit
    bounds: list[date] = []
    for path, open_end in ((vocabulary.period_from, date.min), (vocabulary.period_to, date.max)):
        bound = key_of(form, schedule, (path,))
        bounds.append(bound[0] if bound is not None and isinstance(bound[0], date) else open_end)
    return bounds[0], bounds[1]


def _check_fields(form: Form, body: Body) -> None:
    for field in form.fields:
        value = at(body, field.path)
        if value is None:
            if field.required:
                raise RequestRejected(
                    RejectionReason.INVALID_FIELD,
                    f"Не заполнено обязательное поле «{field.path}»",
                    field.path,
                )
            continue
        try:
            field.format.normalize(value)
        except ValueError, OverflowError:
            raise RequestRejected(
                RejectionReason.INVALID_FIELD,
                f"Поле «{field.path}»: нужно {field.format.expected}",
                field.path,
            ) from None
