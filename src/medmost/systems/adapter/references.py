"""References between FHIR resources: records say `Patient/17`, our kinds know a policy number.

What a record refers to is shown with the identifier and the type of the target, so that the kinds read
records of others as they are. What we write gets the reference that belongs to its identifier.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from medmost.domain.record import Doc
from medmost.systems.adapter.calls import Requests
from medmost.systems.adapter.definition.language import Reference

AT_ONCE = 50
"""Targets a call: more than this many rows some servers do not give."""


class References:
    """`words`: resource -> the system of the identifier that our kinds use, and what else they read."""

    def __init__(self, requests: Requests, words: Mapping[str, str | Reference], records: str) -> None:
        self.kept = bool(words)
        self._requests = requests
        self._identifiers = {
            name: word if isinstance(word, str) else word.identifier for name, word in words.items()
        }
        self._members = {name: word.shows for name, word in words.items() if not isinstance(word, str)}
        self._records = records

    async def shown(self, docs: list[Any], until: float) -> list[Any]:
        """Puts identifier and type into each reference of the documents and returns them.

        Nothing is remembered between calls: a number may change.
        """
        if not self.kept:
            return docs
        wanted: dict[str, set[str]] = {}
        for _, resource, ref in self._references(docs):
            wanted.setdefault(resource, set()).add(ref)
        known: dict[tuple[str, str], dict[str, Any]] = {}
        for resource, refs in wanted.items():
            listed = sorted(refs)
            for start in range(0, len(listed), AT_ONCE):
                known |= await self._read(resource, listed[start : start + AT_ONCE], until)
        for place, resource, ref in self._references(docs):
            place["type"] = resource
            place.update(known.get((resource, ref), {}))
        return docs

    async def written(self, doc: Doc, base: Doc | None, until: float) -> Doc:
        """Returns a copy of the document with a reference for each identifier whose record the system has.

        References that are as in `base`, the document that `doc` was written onto, stay.
        """
        kept = {_meant(place) for place in _objects(base)}
        copy: Doc = _copied(doc)
        for place in _objects(copy):
            resource, identifier = place.get("type"), place.get("identifier")
            if "reference" in place:
                for member in self._members.get(str(resource), ()):
                    place.pop(member, None)  # it belongs to the other resource
            if (
                not isinstance(identifier, dict)
                or not isinstance(resource, str)
                or resource not in self._identifiers
            ):
                continue
            value, system = identifier.get("value"), identifier.get("system", self._identifiers[resource])
            if (
                system != self._identifiers[resource]
                or not value
                or ("reference" in place and _meant(place) in kept)
            ):
                continue
            ref = await self._find(resource, str(value), until)
            place.pop("reference", None)
            if ref is not None:
                place["reference"] = f"{resource}/{ref}"
        return copy

    def _references(self, docs: Any) -> Iterator[tuple[dict[str, Any], str, str]]:
        for place in _objects(docs):
            reference = place.get("reference")
            if isinstance(reference, str) and reference.count("/") == 1:
                resource, _, ref = reference.partition("/")
                if resource in self._identifiers and ref:
                    yield place, resource, ref

    async def _read(
        self, resource: str, refs: list[str], until: float
    ) -> dict[tuple[str, str], dict[str, Any]]:
        """Returns what references show of each target: its identifier and the members that the kinds read."""
        form = {"_id": ",".join(refs), "_count": str(len(refs))}
        system, members = self._identifiers[resource], self._members.get(resource, ())
        found: dict[tuple[str, str], dict[str, Any]] = {}
        for target in await self._search(resource, form, until):
            shown = {name: target[name] for name in members if name in target}
            for identifier in reversed(target.get("identifier") or ()):  # a mapping reads the first one
                if identifier.get("system") == system and identifier.get("value"):
                    shown["identifier"] = {"system": system, "value": str(identifier["value"])}
            found[resource, str(target.get("id"))] = shown
        return found

    async def _find(self, resource: str, value: str, until: float) -> str | None:
        """Returns the id of the only record with that identifier.

        Other records in the answer do not count.
        """
        system = self._identifiers[resource]
        found = await self._search(resource, {"identifier": f"{system}|{value}"}, until)
        same = [
            target
            for target in found
            if any(
                one.get("system") == system and one.get("value") == value
                for one in target.get("identifier") or ()
            )
        ]
        return str(same[0]["id"]) if len(same) == 1 else None

    async def _search(self, resource: str, form: dict[str, str], until: float) -> list[dict[str, Any]]:
        path = self._records.replace("{collection}", resource) + "/_search"
        body = (await self._requests.post_form(path, form, until)).object()
        entries = body.get("entry")
        rows = (
            [entry.get("resource") for entry in entries if isinstance(entry, dict)]
            if isinstance(entries, list)
            else []
        )
        return [row for row in rows if isinstance(row, dict) and row.get("resourceType") == resource]


def _objects(value: Any) -> Iterator[dict[str, Any]]:
    """Yields every object inside a document, however deep."""
    if isinstance(value, dict):
        yield value
        for member in list(value.values()):
            yield from _objects(member)
    elif isinstance(value, list):
        for member in value:
            yield from _objects(member)


def _meant(place: dict[str, Any]) -> tuple[str, str]:
    """Returns what a place refers to, and by which identifier."""
    identifier = place.get("identifier")
    value = identifier.get("value") if isinstance(identifier, dict) else None
    return str(place.get("reference")), str(value)


def _copied(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _copied(member) for name, member in value.items()}
    return [_copied(member) for member in value] if isinstance(value, list) else value
