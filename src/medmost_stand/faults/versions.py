"""Faults that return the wrong record or version, as a faulty cache or a restored backup would."""

from dataclasses import replace
from typing import Any

import orjson

from medmost_stand.data.schema import Body, at
from medmost_stand.faults.distortions import OPERATIONS, Distortion, Reply
from medmost_stand.server.call import Call


def etag(headers: dict[str, str], version: int) -> None:
    """Replace the ETag header, if there is one."""
    if "ETag" in headers:
        headers["ETag"] = f'"{version}"'


class OtherPerson(Distortion):
    """Return another patient's record, as a cache with a wrong key would.

    In a page or webhook, one record is replaced. With `keep_id`, the replacement has the ID and version of
    the original.
    """

    hooks = True

    def affects(self, reply: Reply) -> bool:
        read = reply.method in ("GET", None)
        return read and any(self._other(record) is not None for record in reply.records())

    def apply_to_response(self, reply: Reply) -> None:
        candidates = [record for record in reply.records() if self._other(record) is not None]
        record = self.rule.rng.choice(candidates)
        other = self._other(record)
        if other is None:  # twenty random samples found no other patient
            return
        server_fields = {name: record[name] for name in self.system.dialect.server_fields if name in record}
        record.clear()
        record.update(other)
        if self.rule.arguments["keep_id"]:
            record.update(server_fields)
        elif reply.rows is None:
            etag(reply.headers, record[self.system.dialect.version_field])

    def _other(self, record: Body) -> Body | None:
        """Return an existing record of the same collection that belongs to another patient, or None."""
        store = self.system.collections[self.collection]
        own = store.records.get(str(record.get("id")))
        if own is None or own.deleted or len(store) < 2:
            return None
        patient = self._patient(own.fields())
        for _ in range(20):
            candidate = store.sample(self.rule.rng)
            if (
                candidate is not None
                and candidate.id != own.id
                and (patient is None or self._patient(candidate.fields()) != patient)
            ):
                listed: Body = orjson.loads(self.system.dialect.listed(candidate))
                return listed
        return None

    def _patient(self, body: Body) -> Any:
        policy = self.system.collections["policies"].form.key[0]
        return at(body, policy)


class VersionsBack(Distortion):
    """Lower every version by `by`, as after a restore. The lowered versions are accepted in If-Match."""

    hooks = True

    def affects(self, reply: Reply) -> bool:
        return any(self._lower(record) is not None for record in reply.records())

    def apply_to_response(self, reply: Reply) -> None:
        name = self.system.dialect.version_field
        for record in reply.records():
            lower = self._lower(record)
            if lower is not None:
                record[name] = lower
                if reply.rows is None:
                    etag(reply.headers, lower)

    def call(self, call: Call) -> Call:
        request = call.request
        record = self.system.collections[self.collection].records.get(request.match_info.get("id", ""))
        if_match = request.headers.get("If-Match", "").strip('"')
        if self.rule.spent or record is None or if_match != str(self._before(record.version)):
            return call
        headers = request.headers.copy()
        headers["If-Match"] = f'"{record.version}"'
        return replace(call, request=request.clone(headers=headers))

    def apply_to_body(self, body: Body) -> Body:
        name = next((name for name in OPERATIONS if isinstance(body.get(name), list)), None)
        return body if name is None else body | {name: [self._operation(row) for row in body[name]]}

    def _operation(self, row: Any) -> Any:
        version = self.system.dialect.version_field
        record = (
            self.system.collections[self.collection].records.get(str(row.get("id")))
            if isinstance(row, dict)
            else None
        )
        if (
            self.rule.spent
            or record is None
            or str(row.get(version)).strip('"') != str(self._before(record.version))
        ):
            return row
        return row | {version: record.version}

    def _before(self, version: int) -> int:
        by: int = self.rule.arguments["by"]
        return max(1, version - by)

    def _lower(self, record: Body) -> int | None:
        version = record.get(self.system.dialect.version_field)
        return self._before(version) if isinstance(version, int) and version > 1 else None


class EtagStale(Distortion):
    """Return the previous version number in the body and the ETag, so that a conditional write fails."""

    early = True

    def matches(self, call: Call) -> bool:
        return call.request.method == "GET" and "id" in call.request.match_info

    def apply_to_response(self, reply: Reply) -> None:
        name = self.system.dialect.version_field
        if reply.status < 400 and isinstance(reply.doc.get(name), int):
            reply.doc[name] -= 1
            etag(reply.headers, reply.doc[name])
