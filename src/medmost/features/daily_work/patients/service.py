"""Operations that find a patient, explain their records and read them on demand."""

import asyncio
from collections.abc import Callable
from typing import Final

from medmost.app import App
from medmost.domain.errors import Fatal, Transient
from medmost.domain.patients.attribution import UNKNOWN_START, all_same
from medmost.domain.patients.identity import Person, person_of
from medmost.domain.record import POLICY, Side
from medmost.domain.states import View
from medmost.domain.visibility import Consent
from medmost.features.citizens.links.evidence import differing_attributes
from medmost.features.citizens.links.service import masked, paper_of
from medmost.features.common.service import available_fields
from medmost.features.daily_work.patients import store
from medmost.features.daily_work.patients.choices import explanation
from medmost.features.daily_work.patients.records import explain_records
from medmost.features.daily_work.patients.schemas import (
    Explanation,
    FindPatients,
    Patient,
    PatientLink,
    PolicyPeriod,
    ReadPatient,
    ShowPatient,
)
from medmost.features.daily_work.status.collect import status
from medmost.features.records.pairs.search import find_pair_ids
from medmost.features.records.pairs.service import pair_lines
from medmost.operations.viewer import disclose
from medmost.store.records import pairs
from medmost.store.records.consents import backlog, links
from medmost.store.records.consents.links import StoredLink
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import number_assignments, patients
from medmost.store.records.reads import cursors
from medmost.store.transaction import Transaction
from medmost.sync.pairs.consents.authorization import consent_of
from medmost.sync.pairs.working_set import WorkingSet
from medmost.sync.rereads.patient_links import personal_kinds, read_backlog
from medmost.translation import Message
from medmost.translation import gettext as _

PAGE_SIZE: Final = 50
READ_TIMEOUT_SECONDS: Final = 45
_BY_URGENCY: Final = ("wrong", "no", "notice", "previous", "yes")
_BY_LINK_STATE: Final = {"revoked": "withdrawn", "waiting": "link_waiting", "refused": "link_refused"}


async def find_patients(app: App, request: FindPatients) -> list[int]:
    """Return one matching pair of each patient, preferably a policy. See `find_pair_ids` for the errors."""

    def read(tx: Transaction) -> list[int]:
        found = []
        seen = set[bytes]()
        for id_, number in store.numbers_of(tx, find_pair_ids(tx, app, request.text)).items():
            if number is not None and number not in seen:
                seen |= patients.group(tx, number)
                found.append(id_)
        return found

    return await app.database.read(read)


async def show_patient(app: App, request: ShowPatient) -> Patient:
    """Return the patient of a pair. A page lists that record first, then wrong and invisible ones.

    The first page also has the problems of the later ones. These repeat them, so that a page skips no record
    if an operator has solved a problem meanwhile.
    """
    context = app.context
    sync_status = await status(app.engine)
    kinds = personal_kinds(context)
    display: Callable[[str], str] = str if request.values else masked

    def read(tx: Transaction) -> Patient:
        work = WorkingSet(tx, context)
        number = _number_of(tx, request.pair)
        stored = store.versions(tx, work.group(number))
        ids = sorted((id_ for id_, (kind, __) in stored.items() if kind in kinds), reverse=True)
        first = [request.pair] if request.pair in ids and not request.after else []
        problems = store.problems(tx, ids)[:PAGE_SIZE] if len(ids) > PAGE_SIZE and not request.after else []
        ids = [id_ for id_ in ids if id_ != request.pair and (not request.after or id_ < request.after)]
        policy_ids = sorted(id_ for id_ in stored if stored[id_][0] == POLICY)
        page = list(dict.fromkeys(first + problems + ids[:PAGE_SIZE]))
        rows = pairs.by_ids(tx, context.cipher, policy_ids + page)
        policies = [rows[id_] for id_ in policy_ids if id_ in rows]
        history = links.all_for_patients(tx, context.cipher, work.group(number))
        obstacle = _obstacle(work, number, history)
        polled = cursors.cycle_finish_times(tx)
        listed = [rows[id_] for id_ in page if id_ in rows]
        records = explain_records(app, work, listed, sync_status, obstacle=obstacle, values=request.values)
        records.sort(key=lambda item: item.date, reverse=True)
        records.sort(key=lambda item: (item.record.pair not in first, _BY_URGENCY.index(item.visible)))
        people = [person_of(available_fields(app, row)) for row in policies if request.values]
        if request.values:
            disclose(View.RECORD, *policy_ids)
        return Patient(
            pair=request.pair,
            name=_names(people),
            birth_dates=sorted({person.birth_date for person in people if person.birth_date}),
            obstacle=obstacle,
            links=[_link(work, link, display, values=request.values) for link in reversed(history)],
            numbers=_periods(tx, app, policies, history, display),
            policies=pair_lines(tx, app, policies, request.values),
            records=records,
            more=ids[PAGE_SIZE - 1] if len(ids) > PAGE_SIZE else None,
            polled_at=min(
                filter(None, (polled.get((Side.EMIAS.value, kind)) for kind in kinds)), default=None
            ),
        )

    return await app.database.read(read)


async def read_patient(app: App, request: ReadPatient) -> list[int]:
    """Poll the personal data types, because a system need not support a search by patient.

    Raises:
        MedmostError: EMIAS could not be read in time.
    """

    def versions(tx: Transaction) -> dict[int, tuple[str, int]]:
        return (
            {}
            if request.pair is None
            else store.versions(tx, patients.group(tx, _number_of(tx, request.pair)))
        )

    def linked_numbers(tx: Transaction) -> list[bytes]:
        if request.pair is None or not backlog.count_by_kind(tx):
            return []
        numbers = patients.group(tx, _number_of(tx, request.pair))
        found = links.of_patients(tx, app.context.cipher, numbers)
        return (
            sorted(numbers) if any(link.state == "active" and not link.suspension for link in found) else []
        )

    before = await app.database.read(versions)
    try:
        async with asyncio.timeout(READ_TIMEOUT_SECONDS):
            results = await app.engine.poll_once([POLICY, *personal_kinds(app.context)])
            if numbers := await app.database.read(linked_numbers):
                await read_backlog(app.context, app.database, app.engine.pollers, numbers)
    except TimeoutError:
        raise Transient("MM-STALE", _("the read has not finished yet; try again later")) from None
    for (side, __), result in results.items():
        if side is Side.EMIAS and result.error:
            raise result.error
    after = await app.database.read(versions)
    return sorted((id_ for id_ in after if before.get(id_) != after[id_]), reverse=True)


def _number_of(tx: Transaction, pair: int) -> bytes:
    number = store.numbers_of(tx, [pair]).get(pair)
    if number is None:
        raise Fatal("MM-CLI-NOPAIR", _(t"record {pair} does not exist or has no patient"))
    return number


def _names(people: list[Person]) -> str:
    """Return every distinct name, because several people may share a number by mistake."""
    names = (
        " ".join(filter(None, (person.last_name, person.first_name, person.patronymic))) for person in people
    )
    return " / ".join(filter(None, dict.fromkeys(names)))


def _obstacle(work: WorkingSet, number: bytes, history: list[StoredLink]) -> Explanation | None:
    consent = consent_of(work, number)
    if consent is Consent.GIVEN:
        return None
    if active := next((link for link in history if link.state == "active"), None):
        return explanation(
            "suspended" if consent is Consent.SUSPENDED else "consent_ended", active.suspended_at
        )
    if not history:
        return explanation("erased" if work.context.cipher.was_erased(number) else "never_linked")
    return explanation(_BY_LINK_STATE[history[-1].state], history[-1].revoked_at or history[-1].created_at)


def _link(work: WorkingSet, link: StoredLink, display: Callable[[str], str], *, values: bool) -> PatientLink:
    return PatientLink(
        id=link.id,
        state="suspended" if link.suspension and link.state == "active" else link.state,
        account=display(link.listed_account),
        created_at=link.created_at,
        suspended_at=link.suspended_at if link.suspension else None,
        ended_at=link.revoked_at,
        reason=Message.of(link.suspension).as_dict() if link.suspension else link.rejection,
        differing=differing_attributes(work.tx, work.context, link),
        paper=paper_of(link, values=values),
    )


def _periods(
    tx: Transaction,
    app: App,
    policies: list[PairRow],
    history: list[StoredLink],
    display: Callable[[str], str],
) -> list[PolicyPeriod]:
    """Return the patient's numbers in EMIAS, the current ones first. Other people's periods are omitted."""
    cipher = app.context.cipher
    people = [person_of(available_fields(app, row)) for row in policies]
    current = {person.policy_number for person in people if person.policy_number}
    known = current | {number for link in history for number in (link.policy_number, *link.previous_numbers)}
    texts = {links.patient_index(cipher, number): number for number in sorted(known)}
    assignments = [
        item
        for item in number_assignments.of_policies(tx, cipher, [row.pair.id for row in policies])
        if item.side is Side.EMIAS and any(all_same([person], [item.person]) for person in people)
    ]
    periods = [
        PolicyPeriod(
            display(texts[item.number]) if item.number in texts else "",
            item.is_open,
            item.start / 1000 if item.start > UNKNOWN_START else None,
            None if item.is_open else item.end / 1000,
        )
        for item in assignments
    ]
    dated = {item.number for item in assignments}
    periods += [
        PolicyPeriod(display(text), text in current) for index, text in texts.items() if index not in dated
    ]
    return sorted(periods, key=lambda period: (not period.is_current, -(period.until or 0)))
