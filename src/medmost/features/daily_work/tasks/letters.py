"""Letters to clinics and to the systems' support. Writing a letter starts the wait for its records.

Only a letter to the records' own clinic names patients and values.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from msgspec import UNSET, structs

from medmost.app import TEMPLATES_DIR, App
from medmost.domain.consents.consent import Suspension
from medmost.domain.errors import Fatal
from medmost.domain.kinds import Ending
from medmost.domain.merge import WHOLE_RECORD
from medmost.domain.reasons import MOVED_BOOKING, RESTRICTING, reasons_of
from medmost.domain.record import Side
from medmost.domain.rollout.double_entry import organization
from medmost.domain.states import PairState
from medmost.features.citizens.links.evidence import differing_attributes
from medmost.features.common.service import available_fields, coded_value_labels, field_title
from medmost.features.daily_work.tasks import store, titles
from medmost.features.daily_work.tasks.causes import (
    CAUSES,
    LOSS_LABELS,
    REMD_DOCTOR,
    REMD_SIGNATURE,
    REMD_WITHDRAWAL,
    SHARED_NUMBER,
    is_shared_number,
)
from medmost.features.daily_work.tasks.grouping import TaskGroups, letter_side
from medmost.features.daily_work.tasks.schemas import LetterLine, Recipient, RefGroup
from medmost.features.daily_work.tasks.store import ItemRefs, Problem, Selection
from medmost.features.federal.documents.cda.parse import organization_and_patient
from medmost.features.federal.documents.remd.error_table import load_error_actions
from medmost.features.records.pairs.choices import ATTRIBUTE_LABELS
from medmost.features.records.pairs.error_texts import impersonal_rejection, move_text, rejection_text
from medmost.features.records.pairs.labels_service import name_rows, policy_numbers
from medmost.features.records.pairs.schemas import InvalidField
from medmost.features.records.pairs.service import invalid_fields
from medmost.i18n.choices import INSURANCE_LABELS, PRESENCE_LABELS
from medmost.i18n.formatting import format_value, record_label
from medmost.i18n.labels import Label
from medmost.i18n.names import Lang, system_name
from medmost.logging import mask
from medmost.mapping.invalid_values import field_rules
from medmost.store.channels import citizen_reports, policy_checks
from medmost.store.records import conflicts, pairs
from medmost.store.records.consents import links
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.indexes.clinics import clinic_of_listed
from medmost.sync.pairs.registered_documents import registered_versions
from medmost.sync.pairs.working_set import WorkingSet
from medmost.translation import gettext as _

REPORT_CAUSES: Final = ("report", "disputed", "confirmed_error", "disowned")
_REJECTED: Final = ("refused", "correction_held")
_DOCUMENT_NUMBER: Final = "document_id"


def recipients(tx: Transaction, task: TaskGroups) -> list[Recipient]:
    """Return the clinics and systems that can act on records of a task, without their names."""
    found: dict[str, Recipient] = {}
    for side in Side:
        selection = _for_side(task, side)
        for clinic, open_count, urgent, waiting in (
            store.counts_by_clinic(tx, selection) if selection.problems else ()
        ):
            id_ = clinic if side is Side.EMIAS and clinic else side.value
            recipient = found.setdefault(id_, Recipient(id_))
            recipient.open += open_count
            recipient.urgent += urgent
            recipient.waiting += waiting
    return list(found.values())


def recipient_name(
    app: App, task: TaskGroups, recipient: str, clinic_names: Mapping[str, str], lang: Lang
) -> str:
    """Return a recipient's name. On the Gosuslugi side, only the operator of РЭМД can withdraw a document."""
    name = titles.recipient_name(recipient, clinic_names, lang)
    if recipient != Side.GOSUSLUGI:
        return name
    operator = Label("REMD operator").text(lang)
    problems = _for_side(task, Side.GOSUSLUGI).problems
    return ", ".join(
        sorted({operator if _request(app, item) == REMD_WITHDRAWAL else name for item in problems})
    )


def _request(app: App, problem: Problem) -> str:
    """Return the key of a problem's text in `LETTER_REQUESTS`."""
    if is_shared_number(problem.cause, problem.kind):
        return SHARED_NUMBER
    is_document = (
        problem.kind in app.context.mappings and app.context.kind(problem.kind).ending is Ending.VERSION
    )
    if is_document and problem.cause == "not_withdrawn":
        return REMD_WITHDRAWAL
    if is_document and problem.cause in _REJECTED:
        action = load_error_actions(app.config.folder / TEMPLATES_DIR).get(problem.detail.partition(" ")[2])
        if action is not None and action.next == "doctor":
            return REMD_DOCTOR
        if action is not None and action.category.discards == "both":
            return REMD_SIGNATURE
    return problem.cause


def _for_side(task: TaskGroups, side: Side) -> Selection:
    problems = [problem for problem in task.problems if letter_side(problem) is side]
    return task.selection._replace(problems=problems, side=side)


def addressed_to(task: TaskGroups, recipient: str) -> Selection:
    """Return the items on which a clinic or a system's support can act.

    Raises:
        Fatal: MM-TASK-INPUT if there are none.
    """
    if recipient == Side.GOSUSLUGI:
        selection = _for_side(task, Side.GOSUSLUGI)
    else:
        selection = _for_side(task.at_clinic("" if recipient == Side.EMIAS else recipient), Side.EMIAS)
    if not selection.problems:
        raise nothing_to_write()
    return selection


def nothing_to_write() -> Fatal:
    return Fatal("MM-TASK-INPUT", _("the task has no open records on which this recipient can act"))


def ref_groups(tx: Transaction, app: App, items: list[ItemRefs]) -> list[RefGroup]:
    """Group the IDs of records that need the same action. One record per group is decrypted."""
    return [group for group, __ in _grouped(tx, app, items, {})]


def contents(tx: Transaction, app: App, items: list[ItemRefs], recipient: str, lang: Lang) -> list[RefGroup]:
    """Return the records of a letter, the most urgent first."""
    order = list(CAUSES)
    ordered = sorted(
        _once_per_request(items), key=lambda item: (item.urgency, order.index(item.problem.cause))
    )
    is_own_clinic = recipient not in tuple(Side)
    rows = pairs.by_ids(tx, app.context.cipher, {item.pair for item in ordered if is_own_clinic})
    own = {pair: row for pair, row in rows.items() if _stated_clinic(app, row) in ("", recipient)}
    named = {pair: row for pair, row in own.items() if not _may_be_restricted(app, row)}
    requests = {problem: _request(app, problem) for problem in {item.problem for item in ordered}}

    def remark(item: ItemRefs) -> str:
        if requests[item.problem] == REMD_WITHDRAWAL:
            return _registry_entries(tx, app, item.pair, lang)
        if item.pair not in named:
            return _impersonal_remark(tx, app, item.problem, item.pair, lang)
        if requests[item.problem] in ("unsigned", REMD_DOCTOR, REMD_SIGNATURE):
            return _doctor(app, named[item.pair], lang)
        return _remark(tx, app, item.problem, named[item.pair], lang)

    remarks = {item[:2]: remark(item) for item in ordered}
    names = {
        name.pair: record_label(name.person, name.about, lang) for name in name_rows(tx, app, named.values())
    }
    policies = policy_numbers(tx, app, named.values())
    groups = _grouped(tx, app, ordered, remarks)
    for group, members in groups:
        group.request = requests[members[0].problem]
        group.reply_by = members[0].waiting_until
        for item, ref in zip(members, group.refs, strict=True) if is_own_clinic else ():
            row = rows[item.pair]
            number = available_fields(app, row).get(_DOCUMENT_NUMBER) if item.pair in own else None
            line = LetterLine(ref=ref, number=str(number or ""))
            line.refused = _own_response(app, row, group.cause, is_named=item.pair in named)
            if item.pair in named:
                line.name = names.get(item.pair, "")
                line.policy = policies[item.pair]
                line.problems = _invalid_fields(app, row, group.side)
            group.lines.append(line)
        if group.lines:
            group.refused = group.lines[0].refused
    return [group for group, __ in groups]


def _own_response(app: App, row: PairRow, cause: str, *, is_named: bool) -> str:
    """Return the response to a record. It can name the patient, so an unnamed record gets only advice."""
    if cause not in _REJECTED:
        return ""
    text = rejection_text(app, row.pair, values=True) if is_named else impersonal_rejection(app, row.pair)
    return mask((text or "").partition(" ")[2])


def _stated_clinic(app: App, row: PairRow) -> str:
    """Return the clinic that a record names now. The index can be older, for example if it is invalid."""
    source = row.pair.emias
    doc = source.doc if source.problems else None
    fields = app.context.mappings[row.pair.kind].read(Side.EMIAS, doc).fields if doc else None
    return organization(fields) or clinic_of_listed(app.context, row)


def _may_be_restricted(app: App, row: PairRow) -> bool:
    """Return whether a record is restricted, or has an invalid value in a field that can restrict it."""
    mapping = app.context.mappings[row.pair.kind]
    rules = (rule for problem in row.pair.emias.problems for rule in field_rules(mapping, problem.field))
    return not RESTRICTING.isdisjoint(reasons_of(row.pair)) or any(rule and rule.withhold for rule in rules)


def _once_per_request(items: Iterable[ItemRefs]) -> list[ItemRefs]:
    """Omit a suspended link if the letter makes the same request for its policy already."""
    listed = list(items)
    asked = {
        (item.pair, CAUSES[item.problem.cause].request) for item in listed if item.problem.cause != "link"
    }
    request = CAUSES["link"].request
    return [item for item in listed if item.problem.cause != "link" or (item.pair, request) not in asked]


def _grouped(
    tx: Transaction, app: App, items: list[ItemRefs], remarks: Mapping[tuple[int, Problem], str]
) -> list[tuple[RefGroup, list[ItemRefs]]]:
    """Return the groups with their items. In a letter, which has `remarks`, their reply dates differ too."""
    groups = dict[tuple[object, ...], tuple[RefGroup, list[ItemRefs]]]()
    for item in items:
        side = letter_side(item.problem) or Side.EMIAS
        side = side if item.refs[side] else side.other
        if not (ref := item.refs[side]):
            continue
        remark = remarks.get(item[:2], "")
        deadline = (item.urgency, item.waiting_until) if remarks else None
        group, members = groups.setdefault(
            (item.problem, side, item.variant, remark, deadline),
            (RefGroup(side.value, [], cause=item.problem.cause, kind=item.problem.kind, remark=remark), []),
        )
        group.refs.append(ref)
        members.append(item)
    examples = [(members[0].pair, group) for group, members in groups.values()]
    rows = pairs.by_ids(tx, app.context.cipher, {pair for pair, __ in examples})
    for pair, group in examples:
        if group.cause in _REJECTED:
            text = rejection_text(app, rows[pair].pair, values=bool(remarks))
            group.refused = mask((text or "").partition(" ")[2])
        group.problems = [
            problem if problem.reason == "unknown_code" else structs.replace(problem, value=UNSET)
            for problem in _invalid_fields(app, rows[pair], group.side)
        ]
    return list(groups.values())


def _invalid_fields(app: App, row: PairRow, side: str) -> list[InvalidField]:
    problems = invalid_fields(app, row.pair, values=True) if row.state == PairState.INVALID else []
    return [problem for problem in problems if problem.side == side]


def _impersonal_remark(tx: Transaction, app: App, problem: Problem, pair: int, lang: Lang) -> str:
    """Name the field or the details that are in question, without any value."""
    if problem.cause == "conflict":
        return field_title(app, problem.kind, problem.detail)[lang]
    if problem.cause == "went_back":
        return LOSS_LABELS[lang][problem.detail]
    if problem.cause == "insurance":
        check = policy_checks.of_pairs(tx, [pair]).get(pair)
        return INSURANCE_LABELS[lang].get(check.finding, "") if check else ""
    if CAUSES[problem.cause].request != CAUSES["link"].request:
        return ""
    suspended = (links.by_id(tx, app.context.cipher, id_) for id_ in store.suspended_links(tx, [pair]))
    names = [name for link in suspended if link for name in differing_attributes(tx, app.context, link)]
    labels = ", ".join(ATTRIBUTE_LABELS[lang][name] for name in dict.fromkeys(names))
    remark = f"{Label('These details differ').text(lang)}: {labels}" if labels else ""
    if problem.detail == Suspension.OTHER_PERSON and "birth_date" in names:
        hint = Label("If a newborn's card has this policy number too, enter the child's own number there.")
        return f"{remark}. {hint.text(lang)}"
    return remark


def _registry_entries(tx: Transaction, app: App, pair: int, lang: Lang) -> str:
    """Identify each registered version of a record as РЭМД does, on one line each."""
    row = pairs.by_ids(tx, app.context.cipher, [pair])[pair]
    line = Label("REMD number: {number}, localUid: {uid}, clinic's OID: {oid}").text(lang)
    erased = row.pair.ownership.erased_copy or row.pair.result.erased_set
    entries = [(number, uid, erased.clinic) for number, uid in erased.documents] if erased else []
    entries += [
        (item.contents.emdr_id, item.uid, organization_and_patient(item.contents.file)[0])
        for item in registered_versions(WorkingSet(tx, app.context), row)
    ]
    if not entries:  # an earlier release has erased the patient, or the retention of documents has ended
        return Label("The document's setId: {id}").text(lang).format(id=row.pair.gosuslugi.ref)
    return "\n".join(line.format(number=number or "–", uid=uid, oid=oid) for number, uid, oid in entries)


def _doctor(app: App, row: PairRow, lang: Lang) -> str:
    fields = available_fields(app, row)
    parts = (fields.get(f"doctor_{name}") for name in ("last_name", "first_name", "patronymic"))
    doctor = " ".join(str(part) for part in parts if part) or fields.get("doctor_name")
    return f"{Label('Doctor').text(lang)}: {doctor}" if doctor else ""


def _remark(tx: Transaction, app: App, problem: Problem, row: PairRow, lang: Lang) -> str:
    if problem.cause == "conflict":
        return _conflict_values(tx, app, problem, row, lang)
    if problem.cause == MOVED_BOOKING:
        return move_text(row.pair).text(lang)
    if problem.cause not in REPORT_CAUSES:
        return _impersonal_remark(tx, app, problem, row.pair.id, lang)
    texts = [
        report.contents.text
        for report in citizen_reports.of_pair(tx, app.context.cipher, row.pair.id)
        if report.contents.text and report.state is not citizen_reports.ReportState.REJECTED
    ]
    return Label("The patient writes: “{text}”").text(lang).format(text="; ".join(texts)) if texts else ""


def _conflict_values(tx: Transaction, app: App, problem: Problem, row: PairRow, lang: Lang) -> str:
    conflict = conflicts.get_open(tx, app.context.cipher, row.pair.id, problem.detail)
    if conflict is None:
        return ""
    codes = coded_value_labels(app, problem.kind).get(problem.detail, {})
    values = {Side.GOSUSLUGI: conflict.gosuslugi, Side.EMIAS: conflict.emias}
    texts = {side: format_value(value, codes, lang) or "–" for side, value in values.items()}
    if problem.detail == WHOLE_RECORD:
        texts = {side: PRESENCE_LABELS[lang][row.pair.side(side).presence] for side in values}
    both = "; ".join(f"{system_name(side, lang)}: {text}" for side, text in texts.items())
    return f"{field_title(app, problem.kind, problem.detail)[lang]}. {both}"
