"""The HTTP APIs of the EMIAS and Gosuslugi models: routes, error formats, pagination and validation rules."""

import json
import math
from datetime import datetime, timedelta, timezone
from typing import Any, NoReturn

import orjson

from simulation.documents import CLOSED_HOUR, RARE_FIELD, RENAMED
from simulation.request_statuses import with_portal_row
from simulation.system_model import Doc, Response, StoredRecord, SystemModel, iso, moscow, parts

MOSCOW = timezone(timedelta(hours=3))
FORWARD = {
    "BOOKED": {"ARRIVED", "FULFILLED", "NOSHOW", "CANCELLED", "REJECTED"},
    "ARRIVED": {"FULFILLED", "NOSHOW"},
}
STATUS_CODES = {
    "Записан": "BOOKED",
    "Прибыл": "ARRIVED",
    "Завершён": "FULFILLED",
    "Не явился": "NOSHOW",
    "Отменена": "CANCELLED",
    "Отклонена": "REJECTED",
}
PATIENT_COLLECTIONS = ("visits", "results", "vaccinations", "requests")


def _rename_field(doc: Doc, old: str, new: str) -> Doc:
    """Return a copy of the document with one field renamed."""
    return {new if name == old else name: value for name, value in doc.items()}


class Emias(SystemModel):
    side = "emias"
    origin_field = "originId"
    uppercase_fields = ("lastName", "comment")
    token_generation = 0  # page tokens of earlier generations have expired

    def error_response(
        self, status: int, code: str, message: str, headers: dict[str, str] | None = None
    ) -> Response:
        error = {
            "code": "SIM_" + code,
            "description": message,
            "type": "BUSINESS",
            "origin": "SIM",
            "field": None,
        }
        return Response(status, {"error": error}, headers)

    def not_found(self) -> Response:
        return self.error_response(404, "NOT_FOUND", "Нет такой записи")

    def gone(self) -> Response:
        return self.error_response(410, "GONE", "Запись удалена")

    def stale(self) -> Response:
        return self.error_response(412, "VERSION_MISMATCH", "Версия другая")

    def serialize(self, collection: str, stored: StoredRecord) -> Doc:
        self.first_served.setdefault(stored.ref, self._loop_now())
        header: Doc = {"id": stored.ref, "version": stored.version, "updatedAt": iso(stored.stamp)}
        if stored.origin is not None:
            header["originId"] = stored.origin
        if stored.doc is None:
            return {**header, "deletedAt": iso(stored.stamp)}
        return {
            **header,
            **(_rename_field(stored.doc, RARE_FIELD["emias"], RENAMED) if self.renames_field else stored.doc),
        }

    def _to_stored(self, body: Doc) -> Doc:
        """Convert a request body to the stored format. After the rename, the old field name is ignored."""
        known = {
            name: value
            for name, value in body.items()
            if not (self.renames_field and name == RARE_FIELD["emias"])
        }
        return _rename_field(known, RENAMED, RARE_FIELD["emias"])

    def _create(self, collection: str, body: Doc, key: str | None, origin: str | None) -> None:
        super()._create(collection, self._to_stored(body), key, origin)

    def _update(
        self, collection: str, ref: str, body: Doc | None, key: str | None, expected: str | None
    ) -> None:
        body = None if body is None else self._to_stored(body)
        super()._update(collection, ref, body, key, expected)

    # ------------------------------------------------------------ requests
    def _route(
        self, method: str, path: str, query: dict[str, str], headers: dict[str, str], body: bytes | None
    ) -> NoReturn:
        if path == "/oauth/token":
            token, lifetime = self._new_token()
            raise Response(200, {"access_token": token, "token_type": "Bearer", "expires_in": lifetime})
        self._authenticate(headers.get("Authorization"))
        segments = parts(path, "/api/v1")
        collection, _, verb = segments[0].partition(":")
        payload = orjson.loads(body) if body else None
        if collection == "subscriptions":
            self.subscription = (payload["url"], payload["secret"])
            raise Response(201, {"id": "s1"})
        if verb == "search":
            raise Response(
                200,
                {
                    "items": self._by_key(collection, payload),
                    "nextPageToken": None,
                    "serverTime": self._time(),
                },
            )
        if verb == "batch":
            responses = self._handle_batch(collection, payload["items"], "idempotencyKey", "version")
            raise Response(
                207, {"items": [result | (result.pop("error", None) or {}) for result in responses]}
            )
        if len(segments) == 2:
            self._handle_record(method, collection, segments[1], headers, payload)
        if method == "POST":
            origin = payload.pop(self.origin_field, None)
            self._create(collection, payload, headers.get("Idempotency-Key"), origin)
        if "origin" in query:
            items = self._by_origin(collection, query["origin"])
            raise Response(200, {"items": items, "nextPageToken": None, "serverTime": self._time()})
        self._list(collection, query)

    def _time(self) -> str:
        return iso(self.now())

    def _handle_record(
        self, method: str, collection: str, ref: str, headers: dict[str, str], payload: Any
    ) -> None:
        if method == "GET":
            stored = self.records_in(collection).get(ref)
            if stored is None:
                raise self.not_found()
            raise Response(200, self.serialize(collection, stored), {"ETag": f'"{stored.version}"'})
        body = None if method == "DELETE" else payload
        self._update(collection, ref, body, headers.get("Idempotency-Key"), headers.get("If-Match"))

    def _list(self, collection: str, query: dict[str, str]) -> NoReturn:
        after = None
        since = None
        if token := query.get("pageToken"):
            stamp, ref, generation = token.split("~")
            if int(generation) != self.token_generation:
                raise self.error_response(400, "BAD_PAGE_TOKEN", "Страница устарела")
            after = (float(stamp), ref)
        elif text := query.get("updatedSince"):
            since = datetime.fromisoformat(text).timestamp()
        size = int(query.get("pageSize", "100"))
        if after is None and size > 1:
            self._record_list_request(collection, since)
        rows = self._rows(collection, since, after)
        size = min(size, self.rules.max_page_size)
        page = rows[:size]
        token = f"{page[-1].stamp!r}~{page[-1].ref}~{self.token_generation}" if len(rows) > size else None
        items = [self.serialize(collection, stored) for stored in page]
        raise Response(200, {"items": items, "nextPageToken": token, "serverTime": self._time()})

    # ------------------------------------------------------------ validation
    def _validate(self, collection: str, body: Doc, stored: StoredRecord | None) -> None:
        if collection in PATIENT_COLLECTIONS and not self._has_policy(body.get("policyNumber")):
            raise self.error_response(422, "UNKNOWN_REFERENCE", "Нет такого полиса")
        if (
            self.rules.unique
            and self.find_duplicate(collection, body, stored.ref if stored else None) is not None
        ):
            raise self.error_response(409, "DUPLICATE", "Такая запись уже есть")
        if collection == "visits":
            self._validate_visit(body, stored)

    def _validate_visit(self, body: Doc, stored: StoredRecord | None) -> None:
        previous_status = (stored.doc or {}).get("status") if stored else None
        if (
            previous_status is not None
            and body.get("status") != previous_status
            and body.get("status") not in FORWARD.get(previous_status, ())
        ):
            self.backward_transitions.append((stored.ref if stored else "", self._loop_now()))
            raise self.error_response(409, "STATUS_BACKWARD", "Состояние не может вернуться")
        if stored is None and body.get("status") == "BOOKED" and self.is_slot_taken(body):
            raise self.error_response(409, "SLOT_TAKEN", "Время уже занято")
        if body["startTime"][11:13] == str(CLOSED_HOUR) and body["status"] == "BOOKED":
            raise self.error_response(422, "UNKNOWN_REFERENCE", "В это время врач не принимает")

    def is_slot_taken(self, body: Doc) -> bool:
        """Return whether another patient has booked this doctor at the same time."""
        for stored in self.records_in("visits").values():
            other = stored.doc or {}
            same_hour = all(other.get(name) == body.get(name) for name in ("startTime", "doctor"))
            another = other.get("policyNumber") != body.get("policyNumber")
            if other.get("status") == "BOOKED" and same_hour and another:
                return True
        return False

    def _has_policy(self, number: Any) -> bool:
        return any(
            (stored.doc or {}).get("policyNumber") == number
            for stored in self.records_in("policies").values()
        )


class Gosuslugi(SystemModel):
    side = "gosuslugi"
    origin_field = "внешнийИд"

    def _stamp(self) -> float:
        return float(math.floor(self.now()))

    def error_response(
        self, status: int, code: str, message: str, headers: dict[str, str] | None = None
    ) -> Response:
        return Response(status, {"code": code.lower(), "message": message}, headers)

    def not_found(self) -> Response:
        return Response(204)

    def gone(self) -> Response:
        return self.error_response(409, "deleted", "Запись удалена")

    def stale(self) -> Response:
        return self.error_response(409, "version_mismatch", "Редакция другая")

    def serialize(self, collection: str, stored: StoredRecord) -> Doc:
        header: Doc = {"id": stored.ref, "редакция": stored.version, "изменено": moscow(stored.stamp)}
        if stored.origin is not None:
            header["внешнийИд"] = stored.origin
        if stored.doc is None:
            return {**header, "удалено": moscow(stored.stamp)}
        # The exchange API returns a summary, and the order API returns the details.
        if collection == "requests":
            return {
                **header,
                "orderId": str(stored.doc["order"]["id"]),
                "Номер полиса": policy_of(stored.doc),
            }
        return {**header, **stored.doc}

    def _new_ref(self, collection: str) -> str:
        return self._order_id if collection == "requests" else super()._new_ref(collection)

    def user_create(self, collection: str, doc: Doc) -> str:
        self._order_id = str(doc["order"]["id"]) if collection == "requests" else ""
        return super().user_create(collection, doc)

    # ------------------------------------------------------------ requests
    def _route(
        self, method: str, path: str, query: dict[str, str], headers: dict[str, str], body: bytes | None
    ) -> NoReturn:
        if path.startswith("/esia-rs/"):
            token, lifetime = self._new_token()
            raise Response(200, {"accessTkn": token, "expiresIn": lifetime})
        self._authenticate(headers.get("Authorization"))
        if path.startswith("/api/gusmev/order/"):
            self._order_of(path.rpartition("/")[2])
        segments = parts(path, "/api/exchange/v1")
        collection = segments[0]
        payload = orjson.loads(body) if body else None
        if collection == "subscriptions":
            self.subscription = (payload["url"], payload["secret"])
            raise Response(201, {"id": "1"})
        if len(segments) == 2 and segments[1] == "search":
            raise Response(200, self._page(self._by_key(collection, payload)))
        if len(segments) == 2 and segments[1] == "batch":
            responses = self._handle_batch(collection, payload["operations"], "requestId", "редакция")
            raise Response(200, {"results": responses})
        if len(segments) == 2:
            self._handle_record(method, collection, segments[1], headers, payload)
        if method == "POST":
            origin = payload.pop(self.origin_field, None)
            self._create(collection, payload, headers.get("X-Request-Id"), origin)
        if "origin" in query:
            raise Response(200, self._page(self._by_origin(collection, query["origin"])))
        self._list(collection, query)

    def _page(self, rows: list[Doc]) -> Doc:
        return {"content": rows, "page": 0, "size": 500, "total": len(rows), "время": moscow(self.now())}

    def shift_rows(self, collection: str, query: dict[str, str]) -> None:
        """Save the first record of a list again, so that every other row moves up by one."""
        for stored in self._rows(collection, _changed_after(query))[:1]:
            if stored.doc is not None:
                self.user_update(collection, stored.ref, stored.doc)

    def _order_of(self, ref: str) -> NoReturn:
        stored = self.records_in("requests").get(ref)
        if stored is None or stored.doc is None:
            raise Response(204)
        raise Response(200, {"order": json.dumps(stored.doc["order"], ensure_ascii=False)})

    def _handle_record(
        self, method: str, collection: str, ref: str, headers: dict[str, str], payload: Any
    ) -> None:
        if method == "GET":
            stored = self.records_in(collection).get(ref)
            if stored is None:
                raise self.not_found()
            raise Response(200, self.serialize(collection, stored), {"ETag": f'"{stored.version}"'})
        key = headers.get("X-Request-Id")
        expected = headers.get("If-Match")
        if collection == "requests":
            self._add_row(ref, payload, key, expected)
        self._update(collection, ref, None if method == "DELETE" else payload, key, expected)

    def _add_row(self, ref: str, payload: Doc, key: str | None, expected: str | None) -> NoReturn:
        """Append a history row. The write is idempotent by the row's ID in the other system."""
        self._replay(key, payload)
        stored = self.records_in("requests").get(ref)
        if stored is None or stored.doc is None:
            raise self.not_found()
        order = stored.doc["order"]
        present = [row for row in order["statuses"] if row.get("originRowId") == payload.get("originRowId")]
        if not (present and payload.get("originRowId")):
            if expected is None or expected.strip('"') != str(stored.version):
                raise self.stale()
            self._ids += 1
            row = {
                "id": 90_000 + self._ids,
                "statusId": payload["statusId"],
                "title": payload["title"],
                "date": payload["at"],
                "comment": payload.get("comment"),
                "originRowId": payload.get("originRowId"),
            }
            doc = with_portal_row(stored.doc, row)
            stored = self._store(
                "requests", ref, doc, stored.origin, by="medmost", key=key, expected=stored.version
            )
        self._respond(201, "requests", stored, key, payload)
        raise AssertionError

    def _list(self, collection: str, query: dict[str, str]) -> NoReturn:
        since = _changed_after(query)
        requested_size = int(query.get("size", "20"))
        page = int(query.get("page", "0"))
        if page == 0 and requested_size > 1:
            self._record_list_request(collection, since)
        size = min(requested_size, self.rules.max_page_size)
        rows = self._rows(collection, since)
        content = [self.serialize(collection, stored) for stored in rows[page * size : (page + 1) * size]]
        payload = {
            "content": content,
            "page": page,
            "size": size,
            "total": len(rows),
            "время": moscow(self.now()),
        }
        raise Response(200, payload)

    # ------------------------------------------------------------ validation
    def _validate(self, collection: str, body: Doc, stored: StoredRecord | None) -> None:
        if collection in PATIENT_COLLECTIONS and not self._has_policy(body.get("Номер полиса")):
            raise self.error_response(400, "unknown_reference", "Нет такого полиса")
        if (
            self.rules.unique
            and self.find_duplicate(collection, body, stored.ref if stored else None) is not None
        ):
            raise self.error_response(409, "duplicate", "Такая запись уже есть")
        previous_status = (
            (stored.doc or {}).get("Статус записи") if stored and collection == "visits" else None
        )
        new_status = body.get("Статус записи")
        if (
            previous_status is not None
            and new_status != previous_status
            and STATUS_CODES.get(str(new_status)) not in FORWARD.get(STATUS_CODES[previous_status], ())
        ):
            self.backward_transitions.append((stored.ref if stored else "", self._loop_now()))
            raise self.error_response(409, "status_backward", "Состояние не может вернуться")

    def _has_policy(self, number: Any) -> bool:
        return any(
            (stored.doc or {}).get("Номер полиса") == number
            for stored in self.records_in("policies").values()
        )


def _changed_after(query: dict[str, str]) -> float | None:
    text = query.get("changedAfter")
    return datetime.strptime(text, "%d.%m.%Y %H:%M:%S").replace(tzinfo=MOSCOW).timestamp() if text else None


def policy_of(doc: Doc) -> str:
    return str(
        next(
            attribute["value"]
            for attribute in doc["order"]["orderAttributes"]
            if attribute["name"] == "policyNumber"
        )
    )
