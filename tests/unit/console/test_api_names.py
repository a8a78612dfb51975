"""The operation IDs and schema names of every release remain in the OpenAPI document."""

from __future__ import annotations

import json
from pathlib import Path

from msgspec.structs import replace

from medmost.console.api_names import published_names, with_published_names
from support.console.sign_in import BusyBackend, opened
from support.console.users import csrf, sign_in

PINNED = Path(__file__).with_name("api_names.txt")


async def test_published_names_are_pinned(tmp_path: Path) -> None:
    async with opened(tmp_path) as env, env.browser() as client, client.get("/api/openapi.json") as response:
        document = await response.json(content_type=None)
    names = set(document["components"]["schemas"]) | {
        f"{operation['operationId']} {method.upper()} {path.rstrip('/')}"
        for path, methods in document["paths"].items()
        for method, operation in methods.items()
    }
    pinned = set(PINNED.read_text().splitlines())
    assert pinned - names == set(), "restore these names in console/api_names.toml"
    assert names - pinned == set(), f"add these new names to {PINNED.name}"


async def test_aliases_respond_like_their_endpoints(tmp_path: Path) -> None:
    statuses = set()
    async with opened(tmp_path, context=BusyBackend()) as env:
        for role in ("", "admin", "senior"):
            async with env.browser() as client:
                headers = {}
                if role:
                    await sign_in(client, role)
                    headers["X-CSRF-Token"] = await csrf(client)
                for endpoint in published_names().deprecated_operations:
                    method, path = endpoint.format(id_=1, act="retry").split()
                    options = {"json": {"ids": ["1.emias"]}, "headers": headers, "allow_redirects": False}
                    async with (
                        client.request(method, path, **options) as original,
                        client.request(method, f"{path}/", **options) as alias,
                    ):
                        assert alias.status == original.status, (role, endpoint)
                        statuses.add(alias.status)
    assert statuses == {401, 403, 503}  # the busy backend responds to an authorized request with 503


async def test_alias_returns_the_schema_of_its_release(tmp_path: Path) -> None:
    async with opened(tmp_path) as env:
        paths = with_published_names(env.app.openapi_schema.to_schema(), published_names())["paths"]
    assert '/schemas/Brake"' in json.dumps(paths["/api/v1/brakes/"])
    assert '/schemas/SafetyStop"' in json.dumps(paths["/api/v1/brakes"])


async def test_renamed_class_keeps_its_published_name(tmp_path: Path) -> None:
    async with opened(tmp_path) as env:
        text = json.dumps(env.app.openapi_schema.to_schema())
    renamed = json.loads(text.replace('KindStatus"', 'Renamed"'))
    assert "Renamed" in renamed["components"]["schemas"]
    names = published_names()
    restored = with_published_names(
        renamed, replace(names, schemas=names.schemas | {"Renamed": "KindStatus"})
    )
    assert restored == with_published_names(json.loads(text), names)
