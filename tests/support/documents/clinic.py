"""A town whose results and vaccinations go to Gosuslugi as signed documents, with one linked patient."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from medmost.domain.record import Side
from medmost.domain.states import DocumentState
from medmost.features.documents import signing_queue
from medmost.features.documents.channel import RemdChannel
from medmost.features.documents.dictionaries.loader import import_dictionary
from medmost.features.documents.drafts import DraftBuilder
from medmost.features.documents.remd.callbacks import apply_result
from medmost.features.documents.remd.client import RemdClient
from medmost.features.documents.remd.registration import Registration
from medmost.store.channels import documents
from medmost.store.channels.documents import StoredDocument
from medmost.store.records import deliveries
from medmost.systems.channels import ChannelRouter
from medmost.systems.contract import HandsOverDocuments
from medmost.systems.signing.signer import make_signer
from support.documents.samples import EDITIONS, samples
from support.memory.app import HandClock, Town, mappings, town
from support.memory.systems import MemorySystem
from support.memory.visits import ANNA, anna_arrives
from support.signing_keys import ecdsa_files

G, E = Side.GOSUSLUGI, Side.EMIAS
DOCTOR = "08765430300"
CHANNELS = {"result": "remd", "vaccination": "remd"}
NEWEST = {"result": ("186", "174"), "vaccination": ("170",)}
"""The editions that most tests configure. With `editions={}`, medmost chooses from the dictionaries."""


@asynccontextmanager
async def clinic(
    folder: Path,
    *command: str,
    clock: HandClock | None = None,
    remd: RemdClient | None = None,
    systems: dict[Side, MemorySystem] | None = None,
    emias: HandsOverDocuments | None = None,
    editions: Mapping[str, Sequence[str]] = NEWEST,
) -> AsyncIterator[Town]:
    """`command`: signs for doctors. `remd`: where documents are registered.

    `systems`: those of a clinic whose medmost has ended; it starts again over the same state.

    `emias`: where documents are made and signed, if not here.
    """
    about: dict[str, Any] = {"channels": CHANNELS, "clock": clock or HandClock(), "people": True}
    async with town(folder, systems=systems, **about) as here:
        drafts = DraftBuilder(here.context, EDITIONS, editions)
        signer = make_signer("ecdsa", *map(str, ecdsa_files(folder)))
        registration = (
            Registration(here.context, here.database, drafts.shelf, remd, apply_result) if remd else None
        )
        channel = RemdChannel(here.context, here.database, drafts, signer, command, registration, emias)
        there = ChannelRouter(here.gosuslugi, dict.fromkeys(CHANNELS, channel))
        here.engine.deliverers[G].system = here.engine.pollers[G].system = there
        if systems is not None:
            await here.database.write(deliveries.release_in_flight)
            yield here
            return
        for one in samples().values():
            await here.database.write(lambda tx, one=one: import_dictionary(tx, here.context, one, "anna"))
        organization = mappings()["organization"]
        clinic = {field.name: field.example for field in organization.rule.fields}
        clinic |= {"oid": "1.2.643.5.1.13.13.12.2.77.10425", "parent_oid": None}
        here.emias.put("organization", organization.write(E, clinic, None))
        await anna_arrives(here)
        yield here


def record(kind: str, **other: Any) -> dict[str, Any]:
    mapping = mappings()[kind]
    fields = mapping.read(E, mapping.rule.sample.shown(E)).fields
    return mapping.write(E, fields | {"policy_number": ANNA} | other, None)


async def deliver(here: Town) -> None:
    await here.engine.poll_once()
    while await here.engine.deliverers[G]._run_once():
        pass


async def waiting(here: Town) -> list[StoredDocument]:
    cipher = here.context.cipher
    return await here.database.read(lambda tx: documents.in_state(tx, cipher, DocumentState.UNSIGNED, 10))


async def signature(folder: Path, file: bytes, snils: str = DOCTOR) -> bytes:
    return await make_signer("ecdsa", *map(str, ecdsa_files(folder, snils))).sign_cms(file)


async def sign(here: Town, document: StoredDocument, given: bytes) -> StoredDocument | None:
    return await signing_queue.sign(here.database, here.context, document, given, "anna")


async def sign_all(here: Town, folder: Path) -> None:
    """The doctor signs whatever waits, and it goes on its way."""
    for document in await waiting(here):
        await sign(here, document, await signature(folder, document.contents.file, document.contents.doctor))
    await deliver(here)
