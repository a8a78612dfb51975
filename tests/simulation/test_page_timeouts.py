"""A list loses no row and no position when its pages time out."""

import random
import re
from urllib.parse import parse_qsl

import orjson
import pytest

from medmost.domain.record import Side
from medmost.systems.http.transport import HttpResponse
from medmost.systems.retries import read_everything
from simulation.lasting_installation import PATIENTS, installation
from simulation.system_model import iso
from support.memory import fhir_clinic

ROWS = 1000
STYLES = {
    "link": "pages: {by: link, at: link, stable: true}",
    "page": 'next: {size: "{size}", page: "{token}"}\n  pages: {by: token, at: page, stable: true}',
    "offset": 'next: {size: "{size}", offset: "{token}"}\n  pages: {by: token, at: offset, stable: true}',
}


async def listed_refs(site, kind):
    pages = read_everything(site.app.engine.systems[Side.EMIAS], kind)
    return {record.ref async for page in pages for record in page.observations}


def read(directory, style, times_out):
    """Read a list that is sorted by ID, and return the number of distinct rows and the requested sizes."""
    with installation(directory, "file") as site:
        file = directory / "systems/silent.yaml"
        section = 'list:\n  ask: {since: "{since}", size: "{size}"}\n  items: items\n  ' + STYLES[style]
        file.write_text(re.sub(r"list:\n.*?(?=\n  clock)", section, file.read_text(), flags=re.DOTALL))
        site.configure_clinic("page_size = 48")
        ages = random.Random(0).sample(range(1, 9999), ROWS)
        rows = [{"id": f"r{n}", "updatedAt": iso(site.loop.now - age)} for n, age in enumerate(ages)]
        sizes = []

        async def serve(request):
            if "/results?" not in request.url:
                return await site.clinic.transport(request)
            query = dict(parse_qsl(request.url.partition("?")[2]))
            size = int(query["size"])
            sizes.extend([size] if size > 1 else [])
            if size > 1 and times_out(len(sizes), size):
                return HttpResponse(504, {}, b"")
            page = int(query.get("page", 0))
            start = int(query.get("offset", page * size))
            listed = [row for row in rows if row["updatedAt"] >= query.get("since", "")]
            body = {"items": listed[start : start + size], "serverTime": iso(site.loop.now)}
            if start + size < len(listed):
                link = f"{request.url.partition('&page=')[0]}&page={page + 1}"
                body |= {"link": link, "page": str(page + 1), "offset": str(start + size)}
            return HttpResponse(200, {}, orjson.dumps(body))

        site.gateways["emias"]._upstream = serve
        return len(site.run(lambda: listed_refs(site, "result"))), sizes


@pytest.mark.parametrize("style", STYLES)
def test_scattered_timeouts_keep_the_position_and_the_size(tmp_path, style):
    assert read(tmp_path, style, lambda number, _: number % 6 == 0) == (ROWS, [48] * (21 + 4))


@pytest.mark.parametrize(("style", "last_size"), [("link", 12), ("page", 12), ("offset", 48)])
def test_pages_grow_again_only_if_that_skips_no_row(tmp_path, style, last_size):
    count, sizes = read(tmp_path, style, lambda number, _: number <= 2)
    assert (count, sizes[-1]) == (ROWS, last_size)


@pytest.mark.parametrize("style", STYLES)
def test_pages_shrink_in_the_middle_of_a_list(tmp_path, style):
    assert read(tmp_path, style, lambda number, size: number > 5 and size > 12)[0] == ROWS


def test_fhir_list_with_one_timestamp_survives_scattered_timeouts(tmp_path):
    with installation(tmp_path, "fhir") as site:
        for number in range(100):
            identifier = [fhir_clinic.policy(f"77564108342{number:05d}")]
            site.clinic.server.put(fhir_clinic.patient(f"p{number}", identifier=identifier))
        site.configure_clinic("page_size = 8")
        gateway = site.gateways["emias"]
        gateway.rule = lambda _: 504 if len(gateway.requests) % 7 == 0 else None
        assert len(site.run(lambda: listed_refs(site, "policy"))) == 100 + len(PATIENTS)
