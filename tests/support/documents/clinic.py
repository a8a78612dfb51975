"""An environment with one linked patient, whose results and vaccinations are sent as signed documents."""

from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any
from weakref import WeakKeyDictionary

from medmost.domain.record import Side
from medmost.domain.states import DocumentState
from medmost.features.federal.documents import signing_queue
from medmost.features.federal.documents.cda.editions import BUILTIN_EDITIONS_DIR, load_editions
from medmost.features.federal.documents.channel import RemdChannel
from medmost.features.federal.documents.dictionaries.loader import import_dictionary
from medmost.features.federal.documents.dictionaries.model import Dictionary
from medmost.features.federal.documents.dictionaries.own_codes import OwnCodes
from medmost.features.federal.documents.drafts import DraftBuilder
from medmost.features.federal.documents.remd.callbacks import apply_result
from medmost.features.federal.documents.remd.client import RemdClient
from medmost.features.federal.documents.remd.registration import Registration
from medmost.store.channels import documents
from medmost.store.channels.documents import StoredDocument
from medmost.store.records.outbox import deliveries
from medmost.sync.inbound.last_reads import LastReads
from medmost.systems.channels import ChannelRouter
from medmost.systems.contract import HandsOverDocuments
from medmost.systems.signing.signer import make_signer
from support.documents.samples import EDITIONS, samples
from support.memory.app import ManualClock, MemoryEnv, mappings, memory_env
from support.memory.systems import MemorySystem
from support.memory.visits import ANNA, register_anna
from support.signing_keys import ecdsa_files

DOCTOR = "08765430300"
CHANNELS = {"result": "remd", "vaccination": "remd"}
NEWEST = {"result": ("186", "174"), "vaccination": ("170",)}
"""The editions that most tests configure. With `editions={}`, medmost chooses from the dictionaries."""
DRAFTS: WeakKeyDictionary[Any, DraftBuilder] = WeakKeyDictionary()
"""The document builder of each engine."""


@asynccontextmanager
async def clinic(
    folder: Path,
    *command: str,
    clock: ManualClock | None = None,
    remd: RemdClient | None = None,
    systems: dict[Side, MemorySystem] | None = None,
    emias: HandsOverDocuments | None = None,
    editions: Mapping[str, Sequence[str]] = NEWEST,
    own_codes: OwnCodes | None = None,
    overlay: Path | None = None,
) -> AsyncIterator[MemoryEnv]:
    """Create the environment, with dictionaries, an organization and Anna's linked policy.

    Args:
        command: An external command that signs documents for doctors.
        remd: The client of the registry.
        systems: The systems of a previous environment, to simulate a restart on the same database.
        emias: The source of signed documents, if medmost does not create them itself.
    """
    options: dict[str, Any] = {"channels": CHANNELS, "clock": clock or ManualClock(), "patient_keys": True}
    async with memory_env(folder, systems=systems, overlay=overlay, **options) as env:
        send_documents(env, folder, *command, remd=remd, emias=emias, editions=editions, own_codes=own_codes)
        if systems is not None:
            await env.database.write(deliveries.release_in_flight)
            yield env
            return
        await load_dictionaries(env)
        organization = mappings()["organization"]
        clinic = {field.name: field.example for field in organization.rule.fields}
        clinic |= {"oid": "1.2.643.5.1.13.13.12.2.77.10425", "parent_oid": None}
        env.emias.put("organization", organization.write(Side.EMIAS, clinic, None))
        await register_anna(env)
        yield env


def send_documents(
    env: MemoryEnv,
    folder: Path,
    *command: str,
    remd: RemdClient | None = None,
    emias: HandsOverDocuments | None = None,
    editions: Mapping[str, Sequence[str]] = NEWEST,
    own_codes: OwnCodes | None = None,
    defaults_confirmed: bool = True,
) -> None:
    """Route the writes of an environment that was created with `CHANNELS` to the channel of documents."""
    own = folder / "documents"
    templates = load_editions(own) if own.is_dir() else EDITIONS
    drafts = DraftBuilder(
        env.context,
        templates,
        editions,
        own_codes=own_codes,
        defaults_confirmed=defaults_confirmed,
        rules_folder=folder / "rules",
    )
    DRAFTS[env.engine] = drafts
    signer = make_signer("ecdsa", *map(str, ecdsa_files(folder)))
    registration = (
        Registration(env.context, env.database, drafts.dictionary_cache, remd, apply_result) if remd else None
    )
    channel = RemdChannel(
        env.context,
        env.database,
        drafts,
        signer,
        LastReads(env.context, env.database, env.engine.pollers[Side.EMIAS].system),
        doctor_command=command,
        registration=registration,
        emias=emias,
    )
    router = ChannelRouter(env.gosuslugi, dict.fromkeys(CHANNELS, channel))
    env.engine.deliverers[Side.GOSUSLUGI].system = env.engine.pollers[Side.GOSUSLUGI].system = router


async def load_dictionaries(env: MemoryEnv, dictionaries: Mapping[str, Dictionary] | None = None) -> None:
    for dictionary in (dictionaries or samples()).values():
        await env.database.write(
            lambda tx, dictionary=dictionary: import_dictionary(tx, env.context, dictionary, "anna")
        )


def record(kind: str, **overrides: Any) -> dict[str, Any]:
    mapping = mappings()[kind]
    fields = mapping.read(Side.EMIAS, mapping.rule.sample.wire_value(Side.EMIAS)).fields
    return mapping.write(Side.EMIAS, fields | {"policy_number": ANNA} | overrides, None)


async def deliver(env: MemoryEnv) -> None:
    await env.engine.poll_once()
    while await env.engine.deliverers[Side.GOSUSLUGI]._run_once():
        pass


async def waiting(env: MemoryEnv, limit: int = 10) -> list[StoredDocument]:
    cipher = env.context.cipher
    return await env.database.read(lambda tx: documents.in_state(tx, cipher, DocumentState.UNSIGNED, limit))


async def signature(folder: Path, file: bytes, snils: str = DOCTOR) -> bytes:
    return await make_signer("ecdsa", *map(str, ecdsa_files(folder, snils))).sign_cms(file)


async def sign(env: MemoryEnv, document: StoredDocument, detached_signature: bytes) -> StoredDocument | None:
    return await signing_queue.sign(
        env.database, env.context, document, detached_signature, "anna", drafts=DRAFTS[env.engine]
    )


async def sign_all(env: MemoryEnv, folder: Path) -> None:
    """Sign every unsigned document as its doctor, then run the deliveries."""
    for document in await waiting(env):
        await sign(env, document, await signature(folder, document.contents.file, document.contents.doctor))
    await deliver(env)


def edit_template(folder: Path, name: str, old: str, new: str) -> None:
    """Put an edited copy of a built-in template into a configuration."""
    text = (BUILTIN_EDITIONS_DIR / name).read_text(encoding="utf-8")
    assert old in text
    file = folder / "documents" / name
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text.replace(old, new), encoding="utf-8")


async def restart(env: MemoryEnv, folder: Path, **options: Any) -> None:
    """Load the templates as a starting service does, and run the deliveries."""
    send_documents(env, folder, **options)
    drafts = DRAFTS[env.engine]
    await env.database.write(lambda tx: signing_queue.review_waiting_files(tx, drafts, is_service=True))
    await deliver(env)
