"""The small installation whose rows are multiplied: synchronized, in a pilot, and with one patient erased."""

import asyncio
from collections import Counter
from typing import Final

from benchmarks.scale.installation import PASSWORD, Installation
from medmost.dispatch import run
from medmost.features.federal.documents.schemas import ShowDocument
from medmost.store.channels import documents
from medmost.store.leader import SoleProcess
from medmost.sync.engine.housekeeping import run_housekeeping
from medmost_demo.channel_activity import export
from medmost_demo.demo import consents
from medmost_stand import doctor

PILOT_KIND: Final = "result"
ROLES: Final = ("senior", "admin", "link-officer", "security", "doctor")
"""The roles that can open every page between them. Each has a user of that name."""
UNSIGNED: Final = "SELECT id FROM document WHERE state = 'unsigned' ORDER BY id"


async def populate(town: Installation) -> None:
    await town.operate("key.people")
    for kind in ("organization", "policy"):
        await town.operate("sync", kind=kind)
    await town.operate("audit", kind="schedule")  # it finds differences, because nothing is copied yet
    await _start_pilot(town)
    *_, erased, unlinked = await town.citizens()
    await town.operate(
        "link.import", rows=consents([each for each in await town.people() if each != unlinked])
    )
    await town.operate("sync")
    await _register_documents(town)
    await town.operate("person.erase", policy=erased["policy_number"])
    await run_housekeeping(town.app.context, town.app.database, SoleProcess())
    await town.app.verification.run_due("upcoming")
    doctors_snils = await signer(town, town.sql(UNSIGNED)[-1])
    for role in ROLES:
        snils = doctors_snils if role == "doctor" else ""
        await town.operate(
            "user.add", name=role, role=role, password=PASSWORD, snils=snils, organization="all"
        )


async def _start_pilot(town: Installation) -> None:
    """Connect every clinic that has results, except the one with the most."""
    results = await export(town.emias, "results")
    _, *clinics = dict(Counter(filter(None, (result.get("lpuOid") for result in results))).most_common())
    await town.operate("clinics.disconnect", clinics=["others"], kind=PILOT_KIND)
    for actor in ("senior", "admin"):
        await town.operate("clinics.connect", clinics=clinics, kind=PILOT_KIND, actor=actor)


async def signer(town: Installation, id_: int) -> str:
    document = await town.app.database.read(lambda tx: documents.by_id(tx, town.app.context.cipher, id_))
    assert document is not None
    return document.contents.doctor


async def signature(town: Installation, id_: int) -> bytes:
    """Sign a document as its doctor."""
    document = await run(town.app, ShowDocument(id=id_))
    return doctor.sign(document.file.encode(), await signer(town, id_))


async def _register_documents(town: Installation) -> None:
    await register(town, town.sql(UNSIGNED)[:-4])


async def register(town: Installation, ids: list[int]) -> None:
    """Sign documents, and wait for the results from REMD."""
    for id_ in ids:
        await town.operate("documents.sign", id=id_, signature=await signature(town, id_))
    async with asyncio.timeout(300):
        while town.sql(f"SELECT id FROM document WHERE id = ANY(ARRAY{ids}) AND state IN ('signed', 'sent')"):
            await town.app.engine.run_until_idle(0)
            await asyncio.sleep(0.5)
    await town.app.engine.run_until_idle(0)
