"""A search before a create reads all of its pages."""

from datetime import UTC, datetime
from email.utils import format_datetime
from urllib.parse import parse_qsl, urlencode, urlsplit

import orjson
import pytest

from contract.system_harness import connected
from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.features.common.search_filters import unknown_placeholders
from medmost.systems.adapter.definition.load import load_system
from medmost.systems.http.transport import HttpResponse
from support.memory.app import mappings

FILE = """
system: clinic
title: {ru: Клиника, en: Clinic}
login: {by: none}
records: /{collection}
collections: {organization: clinics}
record: {id: id, version: {at: saved, order: time}, changed: {at: saved}}
find: {key: {method: GET, fields: {organization: {oid: "{oid}"}}}}
read_only: true
list: {items: rows, ask: {since: "{since}", size: "{size}"%s}, %s}
"""
STYLES = {
    "offset": (', at: "{offset}"', "pages: {by: border, total: matches}"),
    "page": (', page: "{page}"', "pages: {by: border, total: matches, first: 1}"),
    "offset without total": (', at: "{offset}"', "pages: {by: border}"),
    "link": ("", "pages: {by: link, at: next}"),
    "token": ("", 'next: {at: "{token}"}, pages: {by: token, at: token}'),
}


class Api:
    def __init__(self, count, *, has_paging=True):
        self.rows = [{"id": n, "saved": "2026-01-01T00:00:00Z"} for n in range(count)]
        self.has_paging = has_paging

    async def close(self): ...

    async def __call__(self, request):
        query = dict(parse_qsl(urlsplit(request.url).query))
        assert query["oid"] == "1.2"
        start = (int(query.get("at", 0)) + 10 * (int(query.get("page", 1)) - 1)) * self.has_paging
        token = start + 10 if start + 10 < len(self.rows) else None
        body = {"rows": self.rows[start : start + 10], "matches": len(self.rows), "token": token}
        body["next"] = token and "?" + urlencode(query | {"at": token})
        return HttpResponse(
            200, {"Date": format_datetime(datetime.now(UTC), usegmt=True)}, orjson.dumps(body)
        )


async def search(folder, style, api):
    system = connected(folder, FILE % STYLES[style], api, per_minute=6_000_000)
    return [record.ref for record in await system.find("organization", natural={"oid": "1.2"})]


@pytest.mark.parametrize("style", STYLES)
@pytest.mark.parametrize("count", [0, 10, 25])
async def test_all_pages_are_read(tmp_path, style, count):
    assert await search(tmp_path, style, Api(count)) == [str(n) for n in range(count)]


@pytest.mark.parametrize("api", [Api(25, has_paging=False), Api(501)], ids=["no paging", "too many"])
async def test_an_incomplete_search_fails(tmp_path, api):
    with pytest.raises(Transient, match="MM-SYS-PAGE"):
        await search(tmp_path, "offset", api)


@pytest.mark.parametrize(("member", "unknown"), [("oid", []), ("patient_id", ["patient_id"])])
def test_a_placeholder_must_name_a_member(tmp_path, member, unknown):
    (tmp_path / "system.yaml").write_text((FILE % STYLES["link"]).replace('"{oid}"', f'"{{{member}}}"'))
    system = load_system(tmp_path / "system.yaml")
    assert unknown_placeholders(system, mappings()["organization"], Side.EMIAS) == unknown
