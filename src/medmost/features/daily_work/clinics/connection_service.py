"""Connect and disconnect clinics (rule: connected-clinics-only)."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from functools import partial
from itertools import groupby, product
from typing import Final, Literal, NamedTuple

import msgspec

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.domain.states import PairState
from medmost.features.common.clinic_names import MAX_CLINICS, clinic_names
from medmost.features.common.disconnected_clinics import (
    backlogs,
    clinic_kinds,
    clinics_in_records,
    clinics_in_tables,
    connection_tables,
)
from medmost.features.common.service import kind_heading, resolve_kinds
from medmost.features.daily_work.clinics.schemas import (
    ClinicConnection,
    ConnectClinics,
    ConnectionChange,
    ConnectionProposal,
    DisconnectClinics,
    KindConnection,
    ListClinicConnections,
    ListConnectionProposals,
    RejectConnection,
)
from medmost.operations.effects import Effect, Loss
from medmost.operations.results import WaitingRecords
from medmost.store.controls import clinic_connections, connection_scans
from medmost.store.controls.clinic_connections import (
    LATER_KINDS,
    OTHERS,
    Connections,
    Disconnection,
    KindConnections,
    Proposal,
)
from medmost.store.history import clinic_activity, journal
from medmost.store.records.indexes import clinics
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.sync.pairs.indexes.clinics import REVIEW_STATES
from medmost.sync.rereads.connections import plan_next_batch
from medmost.translation import Message, join, verbatim
from medmost.translation import gettext as _

DEPARTMENT_SEPARATOR: Final = ".0."
"""In the federal register, this separates the OID of an organization from the number of its department."""
MAX_BATCHES_WITH_SERVICE: Final = 10
"""The batches that a request plans itself, so that a small connection is complete when it returns."""
MAX_BATCHES_WITHOUT_SERVICE: Final = 50
_UNCOPIED_STATES: Final = (PairState.BEHIND, *(s for s in REVIEW_STATES if s != PairState.WITHHELD))
_SUMMARIES: Final = {
    "connect": _("Connects {clinics} ({kinds})."),
    "propose": _("Proposes to connect {clinics} ({kinds})."),
    "reject": _("Rejects the connection of {clinics} ({kinds})."),
    "disconnect": _("Disconnects {clinics} ({kinds})."),
}
_PUBLISHES: Final = _(
    "Publishes their waiting records and all later ones, unless they are restricted, invalid or recalled."
)
_NO_CLINIC_FIELD: Final = _(
    "The mapping of {kind} does not read the clinic (organization_oid), so all of its records follow "
    "the entry for others"
)


async def list_clinic_connections(app: App, _request: ListClinicConnections) -> list[ClinicConnection]:
    """Return `others`, followed by each clinic that has an entry or a proposal."""
    return await app.database.read(lambda tx: _describe_listed(tx, app, clinic_connections.load(tx)))


def _describe_listed(tx: Transaction, app: App, connections: Connections) -> list[ClinicConnection]:
    return _describe(tx, app, connections, [OTHERS, *sorted(_listed(app, connections))])


async def list_connection_proposals(app: App, _request: ListConnectionProposals) -> list[ConnectionProposal]:
    """Return the proposals, each with the waiting records that its approval would release."""

    def read(tx: Transaction) -> list[ConnectionProposal]:
        connections = clinic_connections.load(tx)
        groups = _group_proposals(_describe_listed(tx, app, connections))
        if not groups:
            return []
        by_kind = backlogs(tx, app)
        tables = connection_tables(tx, app)
        known = clinics_in_records(tx, clinic_activity.totals(tx, app.context.clock.now()))
        return [
            ConnectionProposal(
                id=_approval_id(tx, app, connections, list(names), kind),
                by=by,
                kind=kind,
                clinics=names,
                waiting={
                    name: WaitingRecords(*by_kind[name].released_by(names))
                    if name in by_kind
                    else WaitingRecords()
                    for name in kinds
                },
                departments=_count_departments([tables[name] for name in kinds], names, known),
            )
            for (by, kind), names in groups.items()
            for kinds in [[kind] if kind else clinic_kinds(app)]
        ]

    return await app.database.read(read)


def _approval_id(
    tx: Transaction, app: App, connections: Connections, oids: list[str], kind: str | None
) -> str:
    """Return the digest of a proposal's approval, which is the same for every other user."""
    steps = _plan(app, connections, oids, ConnectClinics(oids, kind, actor=""))
    return _describe_steps(tx, app, steps).digest


def _count_departments(tables: Iterable[KindConnections], oids: Collection[str], known: set[str]) -> int:
    """Count the known departments that are connected with these clinics, although they are not named."""
    proposed = set(oids) - {OTHERS}
    departments = set[str]()
    for table in tables:
        after = table.with_connected(proposed)
        departments |= {
            oid for oid in known - proposed if after.is_connected(oid) and not table.is_connected(oid)
        }
    return len(departments)


def _group_proposals(connections: Iterable[ClinicConnection]) -> dict[tuple[str, str | None], dict[str, str]]:
    """Group the clinics by proposer and kind, so that one request approves a group and nothing else."""
    groups: defaultdict[tuple[str, str | None], dict[str, str]] = defaultdict(dict)
    for clinic in connections:
        covers_all_kinds = len({state.proposed_by for state in clinic.kinds.values()}) == 1
        for kind, state in clinic.kinds.items():
            if state.proposed_by:
                groups[state.proposed_by, None if covers_all_kinds else kind][clinic.oid] = clinic.name
    return groups


async def connect_clinics(app: App, request: ConnectClinics) -> ConnectionChange:
    """Propose to connect clinics, or connect them if another user has proposed it.

    As for a stage, one user is enough if the `gate.people` setting is 1. A connected clinic is skipped.

    Raises:
        Fatal: MM-CLI-CLINIC if a clinic is unknown, or MM-CLI-KIND if the kind has no clinics.
    """
    own_proposal = Proposal(request.actor, app.context.clock.now())

    def write(tx: Transaction) -> ConnectionChange:
        connections, oids = _load_for_change(tx, app, request.clinics)
        steps = _plan(app, connections, oids, request)
        request.confirm(_describe_steps(tx, app, steps))
        now = app.context.clock.now()
        for kind, of_kind in _by_kind(steps):
            table = connections[kind]
            proposed = [step.oid for step in of_kind if step.action == "propose"]
            connected = [step.oid for step in of_kind if step.action == "connect"]
            table.proposals.update(dict.fromkeys(proposed, own_proposal))
            for oid in connected:
                table.entries[oid] = True
                table.proposals.pop(oid, None)
                table.disconnections.pop(oid, None)
            if connected and kind != LATER_KINDS:
                connection_scans.start_connection(tx, kind, connected)
            _record(tx, app, "clinics.proposed", proposed, actor=request.actor, kind=kind, at=now)
            _record(tx, app, "clinics.connect", connected, actor=request.actor, kind=kind, at=now)
        return _save(tx, app, connections, oids, request.kind)

    change = await app.database.write(write)
    await _start_rechecks(app)
    return change


async def reject_connection(app: App, request: RejectConnection) -> ConnectionChange:
    """Remove the proposals to connect clinics, and leave their connections unchanged.

    Raises:
        Fatal: MM-CLI-CLINIC if a clinic is unknown, MM-CLI-KIND if the kind has no clinics, or
            MM-CLINIC-NONE if a clinic has no proposal.
    """

    def write(tx: Transaction) -> ConnectionChange:
        connections, oids = _load_for_change(tx, app, request.clinics)
        steps = _plan(app, connections, oids, request)
        request.confirm(_describe_steps(tx, app, steps))
        now = app.context.clock.now()
        for kind, of_kind in _by_kind(steps):
            proposals = connections[kind].proposals
            rejected = [step.oid for step in of_kind]
            for oid in rejected:
                del proposals[oid]
            _record(tx, app, "clinics.reject", rejected, actor=request.actor, kind=kind, at=now)
        return _save(tx, app, connections, oids, request.kind)

    return await app.database.write(write)


async def disconnect_clinics(app: App, request: DisconnectClinics) -> ConnectionChange:
    """Disconnect clinics immediately, and withdraw the proposals to connect them.

    Raises:
        Fatal: MM-CLI-CLINIC if a clinic is unknown, or MM-CLI-KIND if the kind has no clinics.
    """
    kinds = _selected_kinds(app, request.kind)
    disconnection = Disconnection(request.actor, app.context.clock.now())

    def write(tx: Transaction) -> ConnectionChange:
        connections, oids = _load_for_change(tx, app, request.clinics)
        steps = _plan(app, connections, oids, request)
        request.applied.append(_describe_steps(tx, app, steps))  # a disconnection is never refused
        now = app.context.clock.now()
        for kind, of_kind in _by_kind(steps):
            table = connections[kind]
            if kind != LATER_KINDS and any(map(table.is_connected, oids)):
                connection_scans.start_disconnection(tx, kind, oids, _UNCOPIED_STATES)
            changed = [step.oid for step in of_kind]
            for oid in changed:
                if table.entries.get(oid, True):
                    table.disconnections[oid] = disconnection
                table.entries[oid] = False
                table.proposals.pop(oid, None)
            _record(tx, app, "clinics.disconnect", changed, actor=request.actor, kind=kind, at=now)
        return _save(tx, app, connections, oids, request.kind)

    change = await app.database.write(write)
    await _start_rechecks(app)
    # The disconnection already applies, but the status and audits report the clinic's records as queued.
    is_unfinished = partial(connection_scans.is_disconnecting, kinds=kinds)
    while not app.engine.running and await app.database.read(is_unfinished):
        await plan_next_batch(app.context, app.database)
    return change


class _Step(NamedTuple):
    """The change of one clinic's entry for one kind, with the proposal that it approves or removes."""

    action: Literal["propose", "connect", "reject", "disconnect"]
    kind: str
    oid: str
    proposal: Proposal | None


def connection_effect(
    tx: Transaction, app: App, request: ConnectClinics | RejectConnection | DisconnectClinics
) -> Effect:
    connections, oids = _load(tx, app, request.clinics)
    return _describe_steps(tx, app, _plan(app, connections, oids, request))


def _plan(
    app: App,
    connections: Connections,
    oids: list[str],
    request: ConnectClinics | RejectConnection | DisconnectClinics,
) -> list[_Step]:
    """Return the entries that a request changes, ordered by kind."""
    kinds = _selected_kinds(app, request.kind)
    if isinstance(request, RejectConnection):
        return _plan_rejection(connections, oids, [kind for kind in kinds if kind != LATER_KINDS])
    steps = []
    # Such a clinic gets an entry for every kind, so that it stays connected if `others` is disconnected.
    unconnected = {oid for kind, oid in product(kinds, oids) if not connections[kind].is_connected(oid)}
    for kind, oid in product(kinds, oids):
        table = connections[kind]
        proposal = table.proposals.get(oid)
        if isinstance(request, DisconnectClinics):
            if proposal or table.entries.get(oid, True):
                steps.append(_Step("disconnect", kind, oid, proposal))
        elif proposal or (oid in unconnected and not table.entries.get(oid, oid == OTHERS)):
            if app.config.gate.people == 1 or (proposal and proposal.by != request.actor):
                steps.append(_Step("connect", kind, oid, proposal))
            elif proposal is None:
                steps.append(_Step("propose", kind, oid, None))
    return steps


def _plan_rejection(connections: Connections, oids: list[str], kinds: list[str]) -> list[_Step]:
    proposed = {oid for kind in kinds for oid in connections[kind].proposals}
    if missing := [oid for oid in oids if oid not in proposed]:
        message = _("there is no proposal to connect {oids}; it may have been approved or rejected")
        raise Fatal("MM-CLINIC-NONE", message.format(oids=", ".join(missing)))
    # No list shows the proposal for later kinds, so it must not outlive the rejection of any kind.
    return [
        _Step("reject", kind, oid, connections[kind].proposals[oid])
        for kind, oid in product((*kinds, LATER_KINDS), oids)
        if oid in connections[kind].proposals
    ]


def _by_kind(steps: list[_Step]) -> list[tuple[str, list[_Step]]]:
    return [(kind, list(of_kind)) for kind, of_kind in groupby(steps, lambda step: step.kind)]


def _describe_steps(tx: Transaction, app: App, steps: list[_Step]) -> Effect:
    """Return the effect of a plan. It does not cover the waiting records, which change constantly."""
    visible = [step for step in steps if step.kind != LATER_KINDS]
    names = clinic_names(tx, app, {step.oid for step in visible} - {OTHERS})
    sentences = []
    for action, sentence in _SUMMARIES.items():
        if selected := [step for step in visible if step.action == action]:
            oids = dict.fromkeys(step.oid for step in selected)
            titles = (_("Other clinics") if oid == OTHERS else verbatim(names.get(oid, oid)) for oid in oids)
            kinds = (kind_heading(app, kind) for kind in dict.fromkeys(step.kind for step in selected))
            sentences.append(sentence.format(clinics=join("; ", titles), kinds=join(", ", kinds)))
    if proposers := sorted({step.proposal.by for step in visible if step.proposal}):
        sentences.append(_(t"Proposed by {', '.join(proposers)}."))
    publishes = any(step.action == "connect" for step in visible)
    return Effect(
        targets=tuple(msgspec.json.encode(step).decode() for step in steps),
        losses=(Loss("publication", _PUBLISHES),) if publishes else (),
        summary=join(" ", sentences),
    )


def _selected_kinds(app: App, kind: str | None) -> list[str]:
    allowed = clinic_kinds(app)
    if kind is None:
        return [*allowed, LATER_KINDS]  # last, because a kind without entries starts from these
    (name,) = resolve_kinds(app, kind)
    if name not in allowed:
        message = _("{kind} does not depend on the connection of a clinic; expected one of {allowed}")
        raise Fatal("MM-CLI-KIND", message.format(kind=name, allowed=", ".join(allowed)))
    return [name]


def _load_for_change(tx: Transaction, app: App, requested: Sequence[str]) -> tuple[Connections, list[str]]:
    """Return the connections and the validated OIDs.

    The lock makes other writers finish first, so the scans cover every pair that they have planned.
    """
    lock_exclusive(tx)
    return _load(tx, app, requested)


def _load(tx: Transaction, app: App, requested: Sequence[str]) -> tuple[Connections, list[str]]:
    connections = clinic_connections.load(tx)
    oids = list(dict.fromkeys(oid.strip() for oid in requested))
    if not oids:
        raise Fatal("MM-CLI-CLINIC", _("specify the OID of a clinic, or others"))
    if unknown := _unknown(tx, app, set(oids) - {OTHERS} - _listed(app, connections)):
        message = _(
            "no such clinic: {oids}; use an OID from the directory of organizations or from a record that "
            "medmost has read, or others"
        )
        raise Fatal("MM-CLI-CLINIC", message.format(oids=", ".join(sorted(unknown))))
    return connections, oids


def _unknown(tx: Transaction, app: App, oids: set[str]) -> set[str]:
    """Return the OIDs that neither the directory nor a record names. Both are read in every stage."""
    missing = oids - clinic_names(tx, app, oids).keys()
    if not missing:
        return missing
    seen = {*clinic_activity.totals(tx, app.context.clock.now()), *clinics.organizations(tx, MAX_CLINICS)}
    return missing - {name for oid in seen if oid for name in (oid, oid.partition(DEPARTMENT_SEPARATOR)[0])}


def _listed(app: App, connections: Connections) -> set[str]:
    return clinics_in_tables({kind: connections[kind] for kind in clinic_kinds(app)})


def _record(
    tx: Transaction, app: App, action: str, oids: list[str], *, actor: str, kind: str, at: float
) -> None:
    """Journal one kind's change. The shift report counts the entries with the same `at` as one action."""
    if oids and kind != LATER_KINDS:
        entry = {"act": action, "actor": actor, "kind": kind, "clinics": oids}
        journal.append(tx, app.context.writer, at, entry, [])


def _save(
    tx: Transaction, app: App, connections: Connections, oids: list[str], kind: str | None
) -> ConnectionChange:
    clinic_connections.save(tx, connections)
    prefixes = tuple(f"{oid}." for oid in oids)
    departments = sorted(oid for oid in _listed(app, connections) - set(oids) if oid.startswith(prefixes))
    return ConnectionChange(
        clinics=_describe(tx, app, connections, [*oids, *departments]),
        warnings=[warning.as_dict() for warning in _warnings(app, kind)],
    )


async def _start_rechecks(app: App) -> None:
    """Plan the first pairs again. Any service continues with the others, and so do `sync` and `migrate`."""
    for _batch in range(MAX_BATCHES_WITH_SERVICE if app.engine.running else MAX_BATCHES_WITHOUT_SERVICE):
        if not await plan_next_batch(app.context, app.database):
            break
    app.wakeup.notify("deliver.gosuslugi")


def _warnings(app: App, selected_kind: str | None) -> Iterable[Message]:
    """Yield a warning for each kind of patients' records whose mapping does not give their clinic."""
    for name in resolve_kinds(app, selected_kind):
        kind = app.context.declared_kind(name)
        fields = (field.name for field in kind.fields if field.only is not Side.GOSUSLUGI)
        if kind.belongs_to_clinic and "organization_oid" not in fields:
            yield _NO_CLINIC_FIELD.format(kind=name)


def _describe(
    tx: Transaction, app: App, connections: Connections, oids: Sequence[str]
) -> list[ClinicConnection]:
    names = clinic_names(tx, app, set(oids) - {OTHERS})
    kinds = clinic_kinds(app)

    def describe(oid: str, kind: str) -> KindConnection:
        table = connections[kind]
        proposal = table.proposals.get(oid)
        return KindConnection(
            connected=table.is_connected(oid),
            proposed_by=proposal.by if proposal else None,
            proposed_at=proposal.at if proposal else None,
        )

    return [
        ClinicConnection(
            oid=oid, name=names.get(oid, oid), kinds={kind: describe(oid, kind) for kind in kinds}
        )
        for oid in oids
    ]
