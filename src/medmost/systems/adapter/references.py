"""Translation between FHIR references, such as `Patient/17`, and identifiers, such as a policy number.

On a read, each reference gets the type and identifier of its target, so the mappings can read records created
by other clients. On a write, each identifier gets the matching reference.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from medmost.domain.record import Doc
from medmost.systems.adapter.calls import RequestBuilder
from medmost.systems.adapter.definition.language import Reference

BATCH_SIZE = 50
"""The number of targets per request. Some servers do not return more rows than this."""


class ReferenceExpander:
    """A FHIR reference resolver. `definition` maps each resource to its ID system and extra members."""

    def __init__(
        self, requests: RequestBuilder, definition: Mapping[str, str | Reference], records: str
    ) -> None:
        self.enabled = bool(definition)
        self._requests = requests
        self._identifiers = {
            name: config if isinstance(config, str) else config.identifier
            for name, config in definition.items()
        }
        self._members = {
            name: config.shows for name, config in definition.items() if not isinstance(config, str)
        }
        self._records = records

    async def expand(self, docs: list[Any], until: float) -> list[Any]:
        """Add the type and identifier to each reference in the documents, and return the documents.

        Results are not cached between calls because an identifier may change.
        """
        if not self.enabled:
            return docs
        refs_by_resource: dict[str, set[str]] = {}
        for _, resource, ref in self._references(docs):
            refs_by_resource.setdefault(resource, set()).add(ref)
        known: dict[tuple[str, str], dict[str, Any]] = {}
        for resource, refs in refs_by_resource.items():
            listed = sorted(refs)
            for start in range(0, len(listed), BATCH_SIZE):
                known |= await self._read(resource, listed[start : start + BATCH_SIZE], until)
        for node, resource, ref in self._references(docs):
            node["type"] = resource
            node.update(known.get((resource, ref), {}))
        return docs

    async def written(self, doc: Doc, base: Doc | None, until: float) -> Doc:
        """Return a copy of the document with a reference for each identifier that the system can resolve.

        References that are the same in `base`, the document that `doc` was derived from, are left unchanged.
        """
        unchanged = {_reference_key(node) for node in _objects(base)}
        copy: Doc = _copied(doc)
        for node in _objects(copy):
            resource = node.get("type")
            identifier = node.get("identifier")
            if "reference" in node:
                for member in self._members.get(str(resource), ()):
                    node.pop(member, None)  # it belongs to the referenced resource
            if (
                not isinstance(identifier, dict)
                or not isinstance(resource, str)
                or resource not in self._identifiers
            ):
                continue
            value = identifier.get("value")
            system = identifier.get("system", self._identifiers[resource])
            if (
                system != self._identifiers[resource]
                or not value
                or ("reference" in node and _reference_key(node) in unchanged)
            ):
                continue
            ref = await self._find(resource, str(value), until)
            node.pop("reference", None)
            if ref is not None:
                node["reference"] = f"{resource}/{ref}"
        return copy

    def _references(self, docs: Any) -> Iterator[tuple[dict[str, Any], str, str]]:
        for node in _objects(docs):
            reference = node.get("reference")
            if isinstance(reference, str) and reference.count("/") == 1:
                resource, _, ref = reference.partition("/")
                if resource in self._identifiers and ref:
                    yield node, resource, ref

    async def _read(
        self, resource: str, refs: list[str], until: float
    ) -> dict[tuple[str, str], dict[str, Any]]:
        """Return the identifier and the mapped members of each target."""
        form = {"_id": ",".join(refs), "_count": str(len(refs))}
        system = self._identifiers[resource]
        members = self._members.get(resource, ())
        found: dict[tuple[str, str], dict[str, Any]] = {}
        for target in await self._search(resource, form, until):
            details = {name: target[name] for name in members if name in target}
            for identifier in reversed(target.get("identifier") or ()):  # a mapping reads the first one
                if identifier.get("system") == system and identifier.get("value"):
                    details["identifier"] = {"system": system, "value": str(identifier["value"])}
            found[resource, str(target.get("id"))] = details
        return found

    async def _find(self, resource: str, value: str, until: float) -> str | None:
        """Return the ID of the only record with this identifier.

        Search results that do not match are ignored.
        """
        system = self._identifiers[resource]
        found = await self._search(resource, {"identifier": f"{system}|{value}"}, until)
        matches = [
            target
            for target in found
            if any(
                identifier.get("system") == system and identifier.get("value") == value
                for identifier in target.get("identifier") or ()
            )
        ]
        return str(matches[0]["id"]) if len(matches) == 1 else None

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
    """Yield every object in a document, recursively."""
    if isinstance(value, dict):
        yield value
        for member in list(value.values()):
            yield from _objects(member)
    elif isinstance(value, list):
        for member in value:
            yield from _objects(member)


def _reference_key(node: dict[str, Any]) -> tuple[str, str]:
    """Return the reference and the identifier value of an object."""
    identifier = node.get("identifier")
    value = identifier.get("value") if isinstance(identifier, dict) else None
    return str(node.get("reference")), str(value)


def _copied(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _copied(member) for name, member in value.items()}
    return [_copied(member) for member in value] if isinstance(value, list) else value
