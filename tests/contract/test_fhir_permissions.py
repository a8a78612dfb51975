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
        for id_, problems in ((allowed, []), (denied, ["basedOn"])):
            number = {"system": "urn:orders", "value": id_}
            await remote.store({"resourceType": "ServiceRequest", "id": id_, "identifier": [number]})
            links = {f"{id_}-literal": ref(f"ServiceRequest/{id_}"), f"{id_}-logical": {"identifier": number}}
            for name, link in links.items():
                await remote.store(report(id=name, subject=subject, conclusion="Норма", basedOn=[link]))
                expected[name] = problems
        remote.deny(f"ServiceRequest/{denied}")
        system = remote.adapter()
        with pytest.raises(Refused):
            await system._client.search_any("ServiceRequest", "_id", [allowed, denied], PER_REQUEST)
        docs = {r.ref: r.doc async for page in system.changes("result", None) for r in page.observations}
    readings = {name: KINDS["result"].read(Side.EMIAS, docs[name]) for name in expected}
    assert {name: [p.field for p in reading.problems] for name, reading in readings.items()} == expected
