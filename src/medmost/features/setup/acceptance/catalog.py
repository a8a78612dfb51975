"""The requirements in execution order (GOST 19.301-79: «Требования к программе», «Методы»)."""

from collections.abc import Collection, Iterator, Mapping, Sequence

import msgspec

from medmost.domain.kinds import BUILTIN_KINDS, Kind
from medmost.domain.record import Side
from medmost.features.setup.acceptance import requirements
from medmost.features.setup.acceptance.requirements import CheckFunction, MakeFields, Requirement
from medmost.features.setup.acceptance.sandbox import AFFECTED_KINDS, Sandbox
from medmost.mapping.compiler import KindMapping
from medmost.systems.channels import EXCHANGE_CHANNELS
from medmost.translation import Message, pgettext
from medmost.translation import gettext as _

APPEARS = (
    _("{kind}: a record entered in {side} appears in the other system"),
    _("create a record, wait for synchronization, compare every field"),
    _("each system has one record, and all fields match"),
)
FOLLOWS = (
    _("{kind}: a change in {side} is transferred to the other system"),
    _("change fields, wait for synchronization, compare every field"),
    _("all fields match, and there are no extra records"),
)
NAMES = {Side.GOSUSLUGI: pgettext("acceptance", "Gosuslugi"), Side.EMIAS: _("EMIAS")}

ENTERED: list[tuple[Side, str, MakeFields]] = [
    (Side.EMIAS, "organization", lambda sandbox: sandbox.objects.organization()),
    (Side.EMIAS, "schedule", lambda sandbox: sandbox.objects.schedule()),
    (Side.EMIAS, "slot", lambda sandbox: sandbox.objects.slot(1)),
    (Side.EMIAS, "policy", lambda sandbox: sandbox.objects.policy(sandbox.objects.patient)),
    (Side.GOSUSLUGI, "policy", lambda sandbox: sandbox.objects.policy(sandbox.objects.other_patient)),
    (Side.EMIAS, "visit", lambda sandbox: sandbox.objects.visit(sandbox.objects.patient, 1)),
    (Side.GOSUSLUGI, "visit", lambda sandbox: sandbox.objects.visit(sandbox.objects.other_patient, 3)),
    (Side.EMIAS, "result", lambda sandbox: sandbox.objects.result()),
    (Side.EMIAS, "vaccination", lambda sandbox: sandbox.objects.vaccination()),
]
"""The system in which each test record is created. Requests are omitted because only applicants file them."""
ENTERED_KINDS = tuple(dict.fromkeys(kind for _side, kind, _make_fields in ENTERED))


async def _linked(sandbox: Sandbox) -> list[Message]:
    """Record consent for the two test patients, which is required before personal data is sent."""
    await sandbox.link(sandbox.objects.patient, sandbox.objects.other_patient)
    return []


BEFORE = [
    Requirement(
        "1.1",
        _("Both systems respond and accept the signature, keys and tokens"),
        _("get tokens, read a page of each data type"),
        _("all requests succeed, and the samples match the field mappings"),
        requirements.check_access,
    ),
    Requirement(
        "2.0",
        _("The test patients' consents are recorded"),
        _("link the policies of two patients"),
        _("their personal data may be transferred"),
        _linked,
        ("visit", "result", "vaccination"),
    ),
]
AFTER = [
    Requirement(
        "3.10",
        _("A change in Gosuslugi to a field that EMIAS owns is reverted"),
        _("change an organization's short name in Gosuslugi, wait for synchronization"),
        _("the EMIAS value is restored"),
        requirements.check_overwrite_is_reverted,
        ("organization",),
    ),
    Requirement(
        "4.1",
        _("Service requests can be read and are unchanged by a round trip"),
        _("read a page of requests, convert it to the canonical form and back"),
        _("no field has changed"),
        requirements.check_requests,
        ("request",),
    ),
    Requirement(
        "4.2",
        _("The change lists include all test records"),
        _("read the change lists from the start of the tests"),
        _("the lists contain every test record"),
        requirements.check_listed,
        ENTERED_KINDS,
    ),
    Requirement(
        "5.1",
        _("Repeated polling sends nothing and creates no duplicates"),
        _("poll both systems twice, count records by key"),
        _("no writes, one record per key"),
        requirements.check_no_duplicates,
        ENTERED_KINDS,
    ),
    Requirement(
        "5.2",
        _("A request repeated with the same key creates no duplicate"),
        _("send the same create request twice"),
        _("both systems return the same record"),
        requirements.check_same_key,
        ("policy",),
    ),
    Requirement(
        "6.1",
        _("Gosuslugi rejects an incomplete record with a clear error"),
        _("enter a policy without surname and birth date"),
        _("rejected with a code and a description"),
        requirements.check_rejection(Side.GOSUSLUGI),
        ("policy",),
    ),
    Requirement(
        "6.2",
        _("EMIAS rejects an incomplete record with a clear error"),
        _("enter a policy without surname and birth date"),
        _("rejected with a code and a description"),
        requirements.check_rejection(Side.EMIAS),
        ("policy",),
    ),
    Requirement(
        "6.3",
        _("A Gosuslugi appointment for a taken slot is rejected with a reason"),
        _("close a slot in EMIAS, book it in Gosuslugi"),
        _("the appointment is rejected with a reason"),
        requirements.check_slot_taken,
        ("visit",),
    ),
    Requirement(
        "7.1",
        _("Personal data is not transferred without consent"),
        _("create a visit in EMIAS for a patient without consent, wait for synchronization"),
        _("the visit does not appear in Gosuslugi"),
        requirements.check_no_consent,
        ("visit",),
    ),
    Requirement(
        "8.1",
        _("After an outage, everything is delivered exactly once"),
        _("disconnect EMIAS, enter a visit in Gosuslugi, reconnect EMIAS"),
        _("EMIAS has one visit, and all fields match"),
        requirements.check_outage,
        ("visit",),
    ),
    Requirement(
        "9.1",
        _("A deletion in EMIAS is transferred to Gosuslugi"),
        _("delete a vaccination in EMIAS, wait for synchronization"),
        _("the vaccination is not in Gosuslugi"),
        requirements.check_delete,
        ("vaccination",),
    ),
    Requirement(
        "9.2",
        _("Both systems changed a field: an operator decides, nothing is overwritten"),
        _("enter different surnames in one policy"),
        _("nothing is sent, and the conflict needs review"),
        requirements.check_conflict,
        ("policy",),
    ),
]


def registry(mappings: Mapping[str, KindMapping], unwritable: Collection[str] = ()) -> Iterator[Requirement]:
    """Yield all requirements in execution order.

    IDs are stable, so reports from different runs can be compared.
    """
    access, consents = BEFORE
    entered = [
        (side, kind, _with_known_references(kind, make, mappings, unwritable)) for side, kind, make in ENTERED
    ]
    if any(_uses_exchange(mapping.kind) for mapping in mappings.values()):
        yield access
    else:
        yield msgspec.structs.replace(access, text=_("EMIAS responds and accepts the keys and tokens"))
    for number, (side, kind, make_fields) in enumerate(entered, 1):
        if kind == "visit" and side is Side.EMIAS:
            yield consents
        check = requirements.check_create(side, kind, make_fields)
        yield _of_kind(f"2.{number}", APPEARS, side, kind, check, mappings=mappings)
    for number, (side, kind, make_fields) in enumerate(entered, 1):
        check = requirements.check_update(side, kind, make_fields)
        yield _of_kind(f"3.{number}", FOLLOWS, side, kind, check, mappings=mappings)
    yield from AFTER


def inapplicable_reason(
    kinds: Sequence[str], mappings: Mapping[str, KindMapping], unwritable: Collection[str]
) -> Message | None:
    """Return why a requirement for these kinds does not apply, or None if it does.

    The tests write records to Gosuslugi and read them back, which only the exchange API allows. The clinic's
    system must have the kinds too, and they must not be `unwritable` there.
    """
    obstacles = [_untestable(kind, mappings, unwritable) for kind in kinds]
    if not obstacles or not all(obstacles):
        return None
    names = set[str]().union(*obstacles)
    absent = names - mappings.keys()
    outside = {name for name in names - absent if not _uses_exchange(mappings[name].kind)}
    reasons = [
        text.format(kinds=", ".join(sorted(group)))
        for text, group in (
            (_("the clinic's system does not have these data types: {kinds}"), absent),
            (_("these data types do not use the exchange API: {kinds}"), outside),
            (
                _("test records of these types cannot be entered in the clinic's system: {kinds}"),
                names - absent - outside,
            ),
        )
        if group
    ]
    return Message("; ".join(reason.ru for reason in reasons), "; ".join(reason.en for reason in reasons))


def absent_kinds(mappings: Mapping[str, KindMapping]) -> list[str]:
    """Return the built-in kinds that the clinic's system does not have."""
    return [kind for kind in BUILTIN_KINDS if kind not in mappings]


def _untestable(name: str, mappings: Mapping[str, KindMapping], unwritable: Collection[str]) -> set[str]:
    """Return the kinds that a test record of this kind needs, but that cannot be tested."""
    if name not in mappings or name in unwritable:
        return {name}
    kind = mappings[name].kind
    if not _uses_exchange(kind):
        return {name}
    needed = [parent for field, parent in kind.parents.items() if kind.field(field).required]
    needed += AFFECTED_KINDS.get(name, ())
    return {
        obstacle for other in needed if other != name for obstacle in _untestable(other, mappings, unwritable)
    }


def _uses_exchange(kind: Kind) -> bool:
    return kind.channel in EXCHANGE_CHANNELS


def _with_known_references(
    kind: str, make_fields: MakeFields, mappings: Mapping[str, KindMapping], unwritable: Collection[str]
) -> MakeFields:
    """Return `make_fields` without the optional references to test records that are not created."""
    parents = mappings[kind].kind.parents if kind in mappings else {}
    omitted = {field: None for field, parent in parents.items() if _untestable(parent, mappings, unwritable)}
    return lambda sandbox: make_fields(sandbox) | omitted


def _of_kind(
    id_: str,
    texts: tuple[Message, Message, Message],
    side: Side,
    kind: str,
    check: CheckFunction,
    *,
    mappings: Mapping[str, KindMapping],
) -> Requirement:
    """Build a requirement from its text, method and result. The text takes the kind and the side."""
    text, method, expected = texts
    title = mappings[kind].kind.title if kind in mappings else kind
    return Requirement(id_, text.format(kind=title, side=NAMES[side]), method, expected, check, (kind,))
