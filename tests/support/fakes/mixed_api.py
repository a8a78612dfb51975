"""A fictional clinic API in which every resource has its own conventions, and its OpenAPI description."""

from datetime import UTC, datetime
from typing import Any, NamedTuple

from aiohttp import web

TOKEN = "fictional-access-token"
Row = dict[str, Any]


class Resource(NamedTuple):
    source: str  # the simulator's collection
    renamed: dict[str, str]
    items: str
    parameters: tuple[str, ...] = ()


RESOURCES = {
    "clinics": Resource("organizations", {"id": "clinicId"}, "rows"),
    "schedules": Resource("schedules", {"id": "id"}, "rows"),
    "patients": Resource(
        "policies",
        {
            "id": "patientId",
            "policyNumber": "enp",
            "lastName": "surname",
            "firstName": "givenName",
            "phone": "mobile",
        },
        "patients",
        ("modifiedSince", "limit", "cursor"),
    ),
    "appointments": Resource(
        "visits", {"id": "appointmentId", "version": "rev"}, "data", ("changed_from", "limit", "offset")
    ),
    "results": Resource("results", {"id": "resultId", "observations": "analytes"}, "items"),
}


class MixedApi:
    """The server. Results exist only under their patient's URL and do not name the patient."""

    def __init__(self, exports: dict[str, dict[str, Row]]) -> None:
        self.tables = {
            name: {
                ref: {resource.renamed.get(key, key): value for key, value in row.items()}
                | {"deletedAt": None}
                for ref, row in exports[resource.source].items()
            }
            for name, resource in RESOURCES.items()
        }
        self.cards = {row["enp"]: ref for ref, row in self.tables["patients"].items()}
        self.owners = {
            ref: self.cards.get(row.pop("policyNumber")) for ref, row in self.tables["results"].items()
        }
        self.listed_patients: set[str] = set()
        self.writes: list[str] = []

    def store(self, name: str, ref: str, row: Row) -> Row:
        renamed = RESOURCES[name].renamed
        table = self.tables[name]
        version = renamed.get("version", "version")
        metadata = {renamed["id"]: ref, version: table.get(ref, {}).get(version, 0) + 1}
        table[ref] = row | metadata | {"updatedAt": datetime.now(UTC).isoformat()}
        return table[ref]

    async def handle(self, request: web.Request) -> web.Response:
        if request.headers.get("Authorization") != f"Bearer {TOKEN}":
            return _error(401, "UNAUTHORIZED")
        parts = request.path.split("/")[2:]
        name, ref, *__ = (*(parts[2:] or parts), "")
        rows = self.tables[name]
        if name == "results":
            self.listed_patients.add(parts[1])
            rows = {ref: row for ref, row in rows.items() if self.owners[ref] == parts[1]}
        if ref == "search":
            key = await request.json()
            found = [row for row in rows.values() if _contains(row, key) and not row.get("deletedAt")]
            return web.json_response({RESOURCES[name].items: found})
        if ref and ref not in rows:
            return _error(404, "NOT_FOUND")
        if request.method == "GET":
            return web.json_response(rows[ref] if ref else _page(name, list(rows.values()), request))
        if ref and request.headers.get("If-Match") != f'"{rows[ref].get("rev", rows[ref].get("version"))}"':
            return _error(412, "CHANGED")
        self.writes.append(f"{request.method} {name}")
        row = rows[ref] | {"deletedAt": "now"} if request.method == "DELETE" else await request.json()
        return web.json_response(self.store(name, ref or f"new-{len(self.writes)}", row))

    def specification(self) -> Row:
        paths: Row = {}
        for name, resource in RESOURCES.items():
            record = {"$ref": f"#/components/schemas/{name}"}
            page = {resource.items: {"items": record}} | ({"nextCursor": {}} if name == "patients" else {})
            path = "/patients/{patientId}/results" if name == "results" else f"/{name}"
            paths[path] = {"get": _operation({"properties": page}, "query", resource.parameters)}
            paths[path + "/{id}"] = {"get": _operation(record)}
            if resource.parameters:
                paths[path]["post"] = _operation(record)
                paths[path + "/search"] = {"post": _operation({"properties": page})}
                paths[path + "/{id}"] |= dict.fromkeys(
                    ("put", "delete"), _operation(record, "header", ("If-Match",))
                )
        components = {
            "schemas": {name: _schema(list(rows.values())) for name, rows in self.tables.items()},
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
        }
        return {"openapi": "3.0.3", "servers": [{"url": "/v2"}], "paths": paths, "components": components}


def _page(name: str, rows: list[Row], request: web.Request) -> Row:
    query = request.query
    if since := query.get("modifiedSince") or query.get("changed_from"):
        rows = [
            row for row in rows if datetime.fromisoformat(row["updatedAt"]) >= datetime.fromisoformat(since)
        ]
    start = int(query.get("cursor") or query.get("offset") or 0)
    end = start + int(query.get("limit", len(rows)))
    return {RESOURCES[name].items: rows[start:end]} | (
        {"nextCursor": str(end)} if name == "patients" and rows[end:] else {}
    )


def _contains(row: Any, key: Any) -> bool:
    return (
        all(_contains(row.get(name, {}), key[name]) for name in key)
        if isinstance(key, dict)
        else bool(row == key)
    )


def _error(status: int, code: str) -> web.Response:
    return web.json_response({"code": code}, status=status)


def _operation(schema: Row, location: str = "query", parameters: tuple[str, ...] = ()) -> Row:
    bodies = {"200": schema, "404": {"properties": {"code": {}}}}
    return {
        "parameters": [{"name": name, "in": location} for name in parameters],
        "responses": {
            status: {"content": {"application/json": {"schema": body}}} for status, body in bodies.items()
        },
    }


def _schema(values: list[Any]) -> Row:
    if objects := [value for value in values if isinstance(value, dict)]:
        names = dict.fromkeys(name for value in objects for name in value)
        return {"properties": {name: _schema([value.get(name) for value in objects]) for name in names}}
    if lists := [value for value in values if isinstance(value, list)]:
        return {"items": _schema([item for value in lists for item in value])}
    return {"type": "integer" if isinstance(next(iter(values), None), int) else "string"}
