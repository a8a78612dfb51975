"""Schema drift: renamed, missing and new fields, and unknown codes.

Each change to responses is reversed in requests, so a client that writes a record back as it received it does
not corrupt the stored data.
"""

import copy
from hashlib import blake2b
from typing import Any

import orjson

from medmost_stand.data.schema import Body
from medmost_stand.faults.distortions import Distortion, Reply, has, locations


class FieldDistortion(Distortion):
    """A distortion of one field in all returned records, or in the fraction given by `records`."""

    hooks = True

    def affects(self, reply: Reply) -> bool:
        return any(self.is_selected(record) and self.is_applicable(record) for record in reply.records())

    def apply_to_response(self, reply: Reply) -> None:
        for record in reply.records():
            if self.is_selected(record) and self.is_applicable(record):
                self.modify(record)

    def is_selected(self, record: Body) -> bool:
        """Return whether the record is affected. This depends only on its ID and the seed."""
        part: float = self.rule.arguments["records"]
        if part >= 1:
            return True
        mark = hash_of(f"{self.rule.seed}/{record.get('id')}")
        return mark < part

    def is_applicable(self, record: Body) -> bool:
        """Return whether the distortion is applicable to the record's fields."""
        return has(record, self.rule.arguments["field"])

    def modify(self, record: Body) -> None:
        """Modify one record in place."""
        raise NotImplementedError

    def stored(self, record_id: str | None) -> Body | None:
        """Return the stored fields of a record, or None if it does not exist."""
        record = (
            None if record_id is None else self.system.collections[self.collection].records.get(record_id)
        )
        return None if record is None or record.deleted else record.fields()

    def with_stored_value(self, body: Body, record_id: str | None, field: str) -> Body:
        """Return `body` with the stored value of `field`, if the stored record has one."""
        stored = self.stored(record_id)
        if stored is None or not has(stored, field):
            return body
        return transplanted(stored, body, field)


class FieldRenamed(FieldDistortion):
    """Rename `field` to `to` in responses, requests and error messages.

    The two names are swapped, so an unknown field that already has the new name is not lost.
    """

    def modify(self, record: Body) -> None:
        swap(record, self.rule.arguments["field"], self.rule.arguments["to"])

    def apply_to_record(self, body: Body, _: str | None) -> Body:
        old = self.rule.arguments["field"]
        new = self.rule.arguments["to"]
        partly = self.rule.share < 1 or self.rule.arguments["records"] < 1
        if self.rule.spent or not (has(body, new) or (has(body, old) and not partly)):
            return body  # accept both names while only some responses use the new one
        body = copy.deepcopy(body)
        if not partly and not has(body, new):  # the old name is now ignored
            for parent, step in list(locations(body, old)):
                parent.pop(step, None)
        swap(body, old, new)
        return body

    def affects(self, reply: Reply) -> bool:
        return self._names_field(reply) or super().affects(reply)

    def apply_to_response(self, reply: Reply) -> None:
        super().apply_to_response(reply)
        if self._names_field(reply):
            old = self.rule.arguments["field"]
            new = self.rule.arguments["to"]
            text = (
                orjson.dumps(reply.doc)
                .decode()
                .replace(f"«{old}»", f"«{new}»")
                .replace(f'"{old}"', f'"{new}"')
            )
            reply.doc = orjson.loads(text)

    def _names_field(self, reply: Reply) -> bool:
        return reply.status >= 400 and f"«{self.rule.arguments['field']}»" in orjson.dumps(reply.doc).decode()


class FieldMissing(FieldDistortion):
    """Omit `field` from responses. A write without the field preserves its stored value."""

    def modify(self, record: Body) -> None:
        for parent, step in locations(record, self.rule.arguments["field"]):
            parent.pop(step, None)

    def apply_to_record(self, body: Body, record_id: str | None) -> Body:
        field = self.rule.arguments["field"]
        return body if has(body, field) else self.with_stored_value(body, record_id, field)


class FieldExtra(FieldDistortion):
    """Add `field` with `value` to responses, and ignore it when it is written back."""

    def is_applicable(self, record: Body) -> bool:
        return len(record) > 1 and "id" in record and not has(record, self.rule.arguments["field"])

    def modify(self, record: Body) -> None:
        for parent, step in locations(record, self.rule.arguments["field"]):
            parent[step] = self.rule.arguments["value"]

    def apply_to_record(self, body: Body, _: str | None) -> Body:
        field = self.rule.arguments["field"]
        value = self.rule.arguments["value"]
        if not any(parent.get(step) == value for parent, step in locations(body, field)):
            return body
        body = copy.deepcopy(body)
        for parent, step in locations(body, field):
            parent.pop(step, None)
        return body


class EnumUnknown(FieldDistortion):
    """Return the unknown code `value` in `field`. Writing that code back preserves the stored value."""

    def is_applicable(self, record: Body) -> bool:
        return has(record, self.rule.arguments["field"])

    def modify(self, record: Body) -> None:
        for parent, step in locations(record, self.rule.arguments["field"]):
            if step in parent:
                parent[step] = self.rule.arguments["value"]

    def apply_to_record(self, body: Body, record_id: str | None) -> Body:
        field = self.rule.arguments["field"]
        value = self.rule.arguments["value"]
        if not any(parent.get(step) == value for parent, step in locations(body, field)):
            return body
        return self.with_stored_value(body, record_id, field)


def hash_of(text: str) -> float:
    """Hash a string to a number in [0, 1)."""
    return int.from_bytes(blake2b(text.encode(), digest_size=6).digest()) / 2**48


def swap(body: Body, first: str, other: str) -> None:
    """Swap the values at two paths in place. Paths with the same parent may pass through lists."""
    head, _, last = first.rpartition(".")
    other_head, _, other_last = other.rpartition(".")
    if head == other_head:
        for parent, _ in list(locations(body, first)):
            _exchange(parent, last, parent, other_last)
        return
    _create_parents(body, head)
    _create_parents(body, other_head)
    first_parent = next(locations(body, first), None)
    other_parent = next(locations(body, other), None)
    if first_parent is not None and other_parent is not None:
        _exchange(first_parent[0], last, other_parent[0], other_last)


def _exchange(first_parent: Body, first: str, other_parent: Body, other: str) -> None:
    missing = object()
    first_value: Any = first_parent.pop(first, missing)
    other_value: Any = other_parent.pop(other, missing)
    if first_value is not missing:
        other_parent[other] = first_value
    if other_value is not missing:
        first_parent[first] = other_value


def _create_parents(body: Body, path: str) -> None:
    parent = body
    for step in path.split(".") if path else ():
        found = parent.setdefault(step, {})
        if not isinstance(found, dict):
            return
        parent = found


def transplanted(source: Body, target: Body, path: str) -> Body:
    """Return a copy of `target` with the value that `source` has at `path`. Rows are matched by index."""
    result = copy.deepcopy(target)
    head, _, _ = path.rpartition(".")
    if not any(isinstance(parent, list) for parent in _steps(source, head)):
        _create_parents(result, head)
    for (old, step), (new, _) in zip(locations(source, path), locations(result, path), strict=False):
        if step in old:
            new[step] = old[step]
    return result


def _steps(body: Body, path: str) -> list[Any]:
    found: list[Any] = []
    parent: Any = body
    for step in path.split(".") if path else ():
        parent = parent.get(step) if isinstance(parent, dict) else None
        found.append(parent)
    return found
