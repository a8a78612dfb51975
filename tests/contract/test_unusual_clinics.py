"""Tests that very different clinic APIs can be connected with YAML files alone."""

from pathlib import Path

import msgspec
import pytest

from contract.system_harness import MemoryVault, read_all
from medmost.domain.errors import Stale, Transient
from medmost.domain.record import Observation
from medmost.features.setup.connect.system_probe import SystemProbe
from medmost.mapping.load import KindFolders, load_mappings
from medmost.systems.adapter.definition.load import load_system
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.clock import MachineClock
from medmost.systems.connect import connect_emias
from medmost.systems.contract import Write
from medmost.systems.settings import EmiasSettings
from support.fakes.unusual_clinics import NAME, PASSWORD, Archive, Cabinet, Journal, Register, serving

FILES = Path(__file__).parent / "unusual_clinics"
CLINICS = {"register": Register, "cabinet": Cabinet, "journal": Journal, "archive": Archive}
ALL = 18


def connect(name: str, address: str, **changes: object) -> DeclarativeSystem:
    system = load_system(FILES / f"{name}.yaml")
    settings = {
        "base_url": address,
        "client_id": NAME,
        "client_secret": PASSWORD,
        "api_key": "",
        "webhook_secret": "",
        "environment": "stand",
        "collections": system.collections,
        **changes,
    }
    return connect_emias(
        msgspec.convert(settings, EmiasSettings), MemoryVault(), MachineClock(), system=system
    )


@pytest.mark.parametrize(
    ("name", "steps"), [("register", ALL), ("cabinet", ALL), ("journal", ALL - 1), ("archive", ALL)]
)
async def test_clinic_passes_system_trial(name: str, steps: int) -> None:
    file = FILES / f"{name}.yaml"
    assert len(file.read_text("utf-8").splitlines()) <= 80
    mappings = load_mappings(KindFolders(own=None, of_systems=(FILES / name / "kinds",), supported=None))
    clinic = CLINICS[name]()
    async with serving(clinic) as address:
        system = connect(name, address)
        trial = SystemProbe(system, mappings["policy"], file=load_system(file))
        await trial.read_only()
        await trial.check_writes()
        await system.close()
    assert [(step.en, step.why) for step in trial.steps if step.broken] == []
    assert len(trial.steps) == steps
    assert clinic.rows == {}


@pytest.mark.parametrize("name", CLINICS)
async def test_pagination_reads_every_record(name: str) -> None:
    """Use small pages in any order. A later poll returns changes and, if supported, deletes."""
    clinic = CLINICS[name]()
    numbers = [clinic.store(n, {"lastName": str(n)}) for n in (1007, 1003, 1005, 1001, 1002, 1006, 1004)]
    async with serving(clinic) as address:
        system = connect(name, address, page_size=2, overlap=0)
        latest_versions, last = await read_all(system.changes("policy", None))
        assert set(latest_versions) == set(map(str, numbers))
        clinic.store(1003, {"lastName": "changed"})
        clinic.delete(1005)
        later, _ = await read_all(system.changes("policy", last.cursor))
        assert later["1003"] > latest_versions["1003"]
        assert ("1005" in later) == (name != "journal")
        await system.close()


async def test_update_contains_only_changed_members() -> None:
    clinic = Cabinet()
    async with serving(clinic) as address:
        system = connect("cabinet", address)
        number = clinic.store(
            1001, {"lastName": "Иванова", "insurer": {"code": "1", "name": "А"}, "ext": "mm-1"}
        )
        observation = await system.read("policy", str(number))
        assert observation is not None
        assert observation.doc is not None
        doc = {**observation.doc, "insurer": {"code": "2"}}
        del doc["lastName"]
        write = Write(
            kind="policy", ref="1001", doc=doc, base=observation.doc, expected=1, key="k", origin=None
        )
        clinic.rows[number]["phone"] = "+79100000000"  # a concurrent edit, same version
        changed = await system.write(write)
        with pytest.raises(Stale):
            await system.write(write)
        await system.close()
    assert isinstance(changed, Observation)
    assert changed.version == 2
    assert clinic.rows[number] == {
        "insurer": {"code": "2", "name": None},
        "phone": "+79100000000",
        "ext": "mm-1",
    }


@pytest.mark.parametrize("name", ["register", "cabinet"])
async def test_edit_before_read_back_is_detected(name: str) -> None:
    """Neither clinic returns the record in an update response, so it is read afterward."""
    clinic = CLINICS[name]()
    async with serving(clinic) as address:
        system = connect(name, address)
        clinic.store(1001, {"lastName": "Иванова"})
        quiet = await changed_name(system, "Петрова")
        original_store = clinic.store

        def store_and_edit(number: int, row: dict[str, object]) -> int:
            original_store(number, row)
            return original_store(number, {**row, "lastName": "Сидорова"})

        clinic.store = store_and_edit  # type: ignore[method-assign]  # simulate an immediate edit by a user
        edited = await changed_name(system, "Орлова")
        await system.close()
    assert (quiet.read_back, edited.read_back) == (False, True)


@pytest.mark.parametrize("create", [True, False])
async def test_write_with_failed_read_back_counts_as_arrived(create: bool) -> None:
    """A local rate limit blocks the read-back. Treating the write as unsent would repeat it."""
    clinic = Cabinet()
    async with serving(clinic) as address:
        system = connect("cabinet", address)
        clinic.store(1001, {"lastName": "Иванова"})
        observation = await system.read("policy", "1001")
        assert observation is not None
        assert observation.doc is not None
        doc = {**observation.doc, "lastName": "Петрова"}
        write = Write(
            kind="policy", ref="1001", doc=doc, base=observation.doc, expected=1, key="k", origin=None
        )
        if create:
            write = Write(kind="policy", ref=None, doc=doc, base=None, expected=-1, key="k", origin="mm-2")
        system._http.limits.back_off("read", 300.0)
        with pytest.raises(Transient) as caught:
            await system.write(write)
        await system.close()
    assert caught.value.arrived
    assert [row["lastName"] for row in clinic.rows.values()][-1] == "Петрова"


async def changed_name(system: DeclarativeSystem, name: str) -> Observation:
    observation = await system.read("policy", "1001")
    assert observation is not None
    assert observation.doc is not None
    doc = {**observation.doc, "lastName": name}
    version = observation.version
    write = Write(
        kind="policy", ref="1001", doc=doc, base=observation.doc, expected=version, key=name, origin=None
    )
    written = await system.write(write)
    assert isinstance(written, Observation)
    return written


async def test_expired_session_is_reopened() -> None:
    """The register reports expiry with an error code in a 200 response, and the cabinet with 401."""
    for name in ("register", "cabinet"):
        clinic = CLINICS[name]()
        async with serving(clinic) as address:
            system = connect(name, address)
            for _ in range(2):
                assert await system.read("policy", "5") is None
                clinic.sessions.clear()
            await system.close()
        assert sum(call in ("auth.open", "POST /login") for call in clinic.calls) == 2
