"""HAPI FHIR rejects a whole search if it would return a denied resource."""

from secrets import token_hex

import pytest

from contract.fhir_harness import KINDS, open_fhir_harness
from medmost.domain.errors import Refused
from medmost.domain.record import Side
from medmost.systems.fhir.client import PER_REQUEST
from support.memory.fhir_clinic import ref, report

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]


async def test_denied_order_holds_only_its_own_results() -> None:
    allowed = f"allowed-{token_hex(4)}"
    denied = f"denied-{token_hex(4)}"
    async with open_fhir_harness() as remote:
        subject = ref(f"Patient/{(await remote.some_policy()).ref}")
        expected = {}
        for id_ in (allowed, denied):
            number = {"system": "urn:orders", "value": id_}
            await remote.store({"resourceType": "ServiceRequest", "id": id_, "identifier": [number]})
            links = {f"{id_}-literal": ref(f"ServiceRequest/{id_}"), f"{id_}-logical": {"identifier": number}}
            for name, link in links.items():
                await remote.store(report(id=name, subject=subject, conclusion="Норма", basedOn=[link]))
                expected[name] = id_ == denied
        remote.deny(f"ServiceRequest/{denied}")
        system = remote.adapter()
        with pytest.raises(Refused):
            await system._client.search_any("ServiceRequest", "_id", [allowed, denied], PER_REQUEST)
        docs = {r.ref: r.doc async for page in system.changes("result", None) for r in page.observations}
    readings = {name: KINDS["result"].read(Side.EMIAS, docs[name]) for name in expected}
    assert {name: bool(reading.doubts) for name, reading in readings.items()} == expected
    assert not any(reading.problems for reading in readings.values())


@pytest.mark.parametrize("page_size", [3, 100])
async def test_denied_report_delays_no_other(page_size: int) -> None:
    prefix = token_hex(4)
    ids = [f"{prefix}-{n}" for n in range(9)]
    denied = ids[4]
    async with open_fhir_harness() as remote:
        subject = ref(f"Patient/{(await remote.some_policy()).ref}")
        # One transaction gives all reports the same timestamp.
        await remote.store(*(report(id=id_, subject=subject, conclusion="Норма") for id_ in ids))
        remote.deny(f"DiagnosticReport/{denied}")
        system = remote.adapter(page_size=page_size)
        pages = [page async for page in system.changes("result", None)]
        assert set(ids) - {r.ref for page in pages for r in page.observations} == {denied}
        await remote._transact([("DELETE", f"DiagnosticReport/{ids[0]}", None)])
        changes = system.changes("result", pages[-1].cursor)
        assert ids[0] in {r.ref async for page in changes for r in page.observations if r.gone}
