"""Writes on behalf of a system's users, for background activity and `/stand/act`.

These writes are validated by the same rules as API requests.
"""

import random

import orjson

from medmost_stand.activity.reserved_patients import ReservedPatients
from medmost_stand.data.effects import Actor
from medmost_stand.data.record import Record
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.rules import PERSON
from medmost_stand.data.schema import Body, Form, at
from medmost_stand.data.system import System
from medmost_stand.gosuslugi.orders.rules import Orders

MAX_SAMPLE_ATTEMPTS = 20


class UserWriter:
    """The operations that a simulated user can perform in one system.

    `orders` is set only for Gosuslugi, which represents a request as a portal order.
    """

    def __init__(
        self, system: System, orders: Orders | None, seed: int, reserved_patients: ReservedPatients
    ) -> None:
        self._system = system
        self._reserved_patients = reserved_patients
        self._orders = orders
        self._rng = random.Random(seed)
        self._actor = Actor(PERSON)
        self._patient_paths = {name: _patient_path(form) for name, form in system.dialect.forms.items()}

    def sample(self, collection: str) -> tuple[str, Body] | None:
        """Return the ID and body of a random live record, or None if no suitable record is found.

        This uses the object's own random generator and skips the patients in `ReservedPatients`.
        """
        path = self._patient_paths.get(collection)
        for _ in range(MAX_SAMPLE_ATTEMPTS):
            record = self._system.collections[collection].sample(self._rng)
            if record is None:
                return None
            body = record.fields()
            if path is None or at(body, path) not in self._reserved_patients:
                return record.id, body
        return None

    def find(self, collection: str, **equal: object) -> list[tuple[str, Body]]:
        """Return the ID and body of each live record that has exactly these values at these paths."""
        records = self._system.collections[collection].equal(equal)
        return [(record.id, record.fields()) for record in records]

    async def act(
        self, method: str, collection: str, record_id: str | None, body: Body | None
    ) -> tuple[int, Body]:
        """Perform and commit one action, and return its HTTP status and response body.

        A rejected action returns its error response instead of raising an exception.
        """
        dialect = self._system.dialect
        try:
            record = self.do(method, collection, record_id, body or {}, None)
        except RequestRejected as rejection:
            return dialect.rejection_status(rejection), dialect.rejection_body(rejection)
        await self._system.storage.committed()
        created = method in ("POST", "MOVE")
        return (201 if created else 200), orjson.loads(dialect.exported(record))

    def do(
        self, method: str, collection: str, record_id: str | None, body: Body, expected: int | None
    ) -> Record:
        """Perform one action, or raise `RequestRejected`. The caller must await `storage.committed()`."""
        system = self._system
        if method == "POST":
            if collection == "requests" and self._orders is not None:
                return self._orders.submit(body, self._actor)
            return system.create(collection, body, self._actor)
        if record_id is None:
            raise RequestRejected(RejectionReason.BAD_REQUEST, "Не указана запись", "id")
        if method == "PUT":
            if collection == "requests" and self._orders is not None:
                return self._orders.apply_action(record_id, body, expected, self._actor)
            return system.replace(collection, record_id, body, expected, self._actor)
        if method == "DELETE":
            return system.delete(collection, record_id, expected, self._actor)
        if method == "MOVE" and collection == "visits" and system.dialect.visit.keeps_grid:
            return system.move(record_id, body, expected, self._actor)
        raise RequestRejected(
            RejectionReason.WRONG_METHOD,
            "Можно POST, PUT, DELETE; переносит записи на приём только ЕМИАС",
            "method",
        )


def _patient_path(form: Form) -> str | None:
    """Return the path of the field that contains the patient's policy number, if there is one.

    Return None for requests, because the department processes the requests of every patient, including those
    in `ReservedPatients`.
    """
    if form.collection == "policies":
        return form.key[0]
    policy_paths = (field.path for field in form.fields if field.refers == "policies")
    return None if form.collection == "requests" else next(policy_paths, None)
