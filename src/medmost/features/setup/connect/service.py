"""The operation behind `medmost system try`."""

from contextlib import suppress
from functools import partial
from typing import Any

from msgspec.structs import replace

from medmost.app import App, connect_exchanges
from medmost.config.guesses import unconfirmed_error
from medmost.config.system_files import systems_of
from medmost.domain.errors import Fatal, MedmostError
from medmost.domain.record import Side
from medmost.domain.rollout.stages import Stage
from medmost.features.common.service import append_journal_entry, resolve_kinds
from medmost.features.rollout.mappings.coverage import coverage_of
from medmost.features.setup.connect.readiness import Readiness
from medmost.features.setup.connect.schemas import Step, SystemProbeResult, TrySystem
from medmost.features.setup.connect.system_probe import PAGE_SIZE, SystemProbe
from medmost.features.setup.connect.trace import Tracer
from medmost.store.controls import stages
from medmost.sync.inbound.linked_patients import LinkedPatients
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.patients import DIRECTORY, FixedPatients, Patient
from medmost.systems.adapter.record import metadata_paths
from medmost.systems.channels import EXCHANGE, EXCHANGE_CHANNELS
from medmost.systems.http.client import TRACE
from medmost.systems.http.context_vars import set_temporarily
from medmost.translation import Message
from medmost.translation import gettext as _

SAMPLE_PATIENTS = 10
ALL = "all"


async def try_system(app: App, request: TrySystem) -> SystemProbeResult:
    """Test whether a system behaves as its system file declares.

    Raises:
        Fatal: MM-SYSTEM-TRY if writing is requested while the running engine would synchronize the test
            record, or in production without confirmation.
    """
    is_all = request.kind is None or (request.kind == ALL and ALL not in app.context.mappings)
    side = request.side
    kinds = resolve_kinds(app, None if is_all else request.kind)
    if is_all:
        kinds = (
            sorted((kind for kind in kinds if _is_exchanged(app, side, kind)), key="policy".__ne__) or kinds
        )
    if request.write:
        await _may_write(app, kinds[0], consent=request.yes)
    result = SystemProbeResult(side, kinds[0], [], kinds, {})
    for kind in kinds:
        if not await _try_kind(app, request, kind, result):
            break
    if request.kind is None and not systems_of(app.config)[side].kinds:
        statuses = await app.database.read(stages.stages)
        unused = {kind for kind in kinds[1:] if statuses[kind].stage in (Stage.STOPPED, Stage.OBSERVE)}
        result.steps = [
            _not_counted(step) if step.broken and step.kind in unused else step for step in result.steps
        ]
    entry: dict[str, Any] = {
        "act": "system.try",
        "side": side.value,
        "kind": request.kind or "",
        "write": request.write,
    }
    entry |= {"broken": sum(step.broken for step in result.steps), "actor": request.actor}
    entry |= {"values": True} if request.values else {}
    await app.database.write(lambda tx: append_journal_entry(tx, app, entry))
    return result


def _not_counted(step: Step) -> Step:
    """Exempt the failure of a kind that is not synchronized, because scripts expect a test of policies."""
    why = _(
        t"{Message(step.why_ru, step.why)} (not counted without --kind, because this data type is not "
        t"synchronized yet)"
    )
    return replace(step, promised=False, explained=True, why=why.en, why_ru=why.ru)


def _is_exchanged(app: App, side: Side, kind: str) -> bool:
    return (
        side is Side.EMIAS or app.config.systems.gosuslugi.channels.get(kind, EXCHANGE) in EXCHANGE_CHANNELS
    )


async def _try_kind(app: App, request: TrySystem, kind: str, result: SystemProbeResult) -> bool:
    """Add the steps and the coverage of one kind to `result`. Return False if the system is inaccessible.

    Each kind gets new clients, so that its failures do not open the circuit breaker for the others.
    """
    side = request.side
    mapping = app.context.mappings[kind]
    file = systems_of(app.config)[request.side]
    definition = file.for_kind(kind)
    exchanged = _is_exchanged(app, side, kind)
    tracer = Tracer(file, getattr(app.config.systems, side.value), values=request.values)
    patients = FixedPatients(await _sample_patients(app) if definition.lists_per_patient else ())
    connect = partial(connect_exchanges, app.config, app.context, app.database, app.engine.leaders)
    regular = await connect()
    small = await connect(page_size=PAGE_SIZE, overlap=1.0)
    probe = SystemProbe(
        regular[side] if exchanged else app.systems[side],
        mapping,
        file=file,
        in_small_pages=small[side] if exchanged else None,
        tracer=tracer,
    )
    try:
        with set_temporarily(TRACE, tracer.exchanges), set_temporarily(DIRECTORY, patients):
            if kind == result.kind and not await probe.check_health():
                return False
            await probe.check_lists()
            metadata = [
                *metadata_paths(definition.record),
                *(reference.id for reference in definition.ids.values()),
            ]
            docs = (await probe.sample()).docs
            result.coverage[kind] = coverage_of(mapping, side, docs, metadata)
            probe.check_required(result.coverage[kind])
            if side is Side.EMIAS and (mapping.kind.channel != "none" or mapping.kind.is_policy):
                readiness = Readiness(mapping, file, docs, shows_values=request.values)
                probe.steps += readiness.steps(_federal_channels(app, file), app.config.folder)
            if request.write and kind == result.kind:
                await probe.check_writes()
    finally:
        result.steps += probe.steps
        for system in (*regular.values(), *small.values()):
            await system.close()
    return True


def _federal_channels(app: App, file: SystemFile) -> set[str]:
    """Return the channels whose needs a system's own files must meet. A connector needs none."""
    channels: set[str] = {mapping.kind.channel for mapping in app.context.mappings.values()}
    if app.config.systems.gosuslugi.remd.documents != "medmost":
        channels.discard("remd")
    return set() if file.fhir or file.python else channels


async def _sample_patients(app: App) -> list[Patient]:
    """Return a few linked patients or, before any of them is known, the first patients of the clinic."""
    linked = (await LinkedPatients(app.context, app.database).batch("policy", 0)).patients
    if any(patient.patient_id for patient in linked):
        return linked[:SAMPLE_PATIENTS]
    read = app.context.mappings["policy"].reader(Side.EMIAS)
    with suppress(MedmostError):  # the steps for policies report it
        async for page in app.systems[Side.EMIAS].everything("policy"):
            listed = [
                Patient(row.ref, read(row.doc).fields.get("policy_number"))
                for row in page.observations
                if row.doc
            ]
            numbers = {patient.policy_number for patient in linked}
            return ([patient for patient in listed if patient.policy_number in numbers] or listed)[
                :SAMPLE_PATIENTS
            ]
    return linked[:SAMPLE_PATIENTS]


async def _may_write(app: App, kind: str, *, consent: bool) -> None:
    if app.context.guesses:
        raise unconfirmed_error(app.context.guesses)
    if app.config.environment.name == "production" and not consent:
        raise Fatal(
            "MM-SYSTEM-TRY",
            _("this is production: a test record would appear in the real system. Add --yes to confirm"),
        )
    if app.engine.running and kind in (await app.database.read(stages.stages)).open_kinds(
        app.context.mappings
    ):
        raise Fatal(
            "MM-SYSTEM-TRY",
            _(t"medmost is running and would synchronize the test record: run medmost pause {kind} first"),
        )
