"""If a version is a time in whole seconds, the content shows whether an unconfirmed update was applied."""

import orjson
import pytest

from contract.system_harness import connected
from medmost.domain.errors import Transient
from medmost.systems.contract import Write
from medmost.systems.http.transport import HttpResponse
from support.memory.unannounced_clinic import WITH_VISITS

FILE = WITH_VISITS.replace("read_only: true", "change: {method: PUT, at: '{records}/{id}', guard: read}")


class Clinic:
    """An API that answers an update with a body that its file does not describe."""

    def __init__(self, *, applies: bool) -> None:
        self.applies = applies
        self.visit = {"id": "1", "saved": "2026-11-23T10:00:00Z", "status": "booked"}

    async def close(self): ...

    async def __call__(self, request):
        if request.method == "PUT" and self.applies:
            self.visit |= orjson.loads(request.body)
        return HttpResponse(200, {}, orjson.dumps(self.visit if request.method == "GET" else {"ok": 1}))


async def cancel(folder, clinic):
    system = connected(folder, FILE, clinic)
    visit = await system.read("visit", "1")
    doc = visit.doc | {"status": "cancelled"}
    return await system.write(
        Write(kind="visit", ref="1", doc=doc, base=visit.doc, expected=visit.version, key="k", origin=None)
    )


async def test_changed_member_is_returned_as_a_read(tmp_path):
    written = await cancel(tmp_path, Clinic(applies=True))
    assert (written.doc["status"], written.read_back) == ("cancelled", True)


async def test_unchanged_record_confirms_nothing(tmp_path):
    with pytest.raises(Transient, match="unchanged"):
        await cancel(tmp_path, Clinic(applies=False))
