"""Letters to clinics and to the systems' support. Writing a letter starts the wait for its records."""

from __future__ import annotations

from typing import Final

from msgspec import UNSET, structs

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.merge import WHOLE_RECORD
from medmost.domain.record import Side
from medmost.domain.states import PairState
from medmost.features.common.service import available_fields, coded_value_labels, field_title
from medmost.features.pairs.service import pair_line
from medmost.features.tasks import store
from medmost.features.tasks.grouping import TaskGroups, letter_side
from medmost.features.tasks.schemas import Recipient, RefGroup
from medmost.features.tasks.store import ItemRefs, Problem, Selection
from medmost.i18n.choices import INSURANCE_LABELS, PRESENCE_LABELS
from medmost.i18n.formatting import format_value
from medmost.i18n.labels import Label
from medmost.i18n.names import Lang, system_name
from medmost.logging import mask
from medmost.store.channels import citizen_reports, policy_checks
from medmost.store.records import causes, conflicts, pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.translation import gettext as _

REPORT_CAUSES: Final = ("report", "disputed", "confirmed_error", "disowned")
_WITH_REMARKS: Final = ("conflict", "unsigned", "insurance", *REPORT_CAUSES)
"""The causes for which the recipient needs a fact about each record."""


def recipients(tx: Transaction, task: TaskGroups) -> list[Recipient]:
    """Return the clinics and systems that can act on records of a task, without their names."""
    found: dict[str, Recipient] = {}
    for side in Side:
        selection = _for_side(task, side)
        for clinic, open_count, waiting in (
            store.counts_by_clinic(tx, selection) if selection.problems else ()
        ):
            id_ = clinic if side is Side.EMIAS and clinic else side.value
            recipient = found.setdefault(id_, Recipient(id_))
            recipient.open += open_count
            recipient.waiting += waiting
    return list(found.values())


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
        selection = _for_side(task.only(clinic="" if recipient == Side.EMIAS else recipient), Side.EMIAS)
    if not selection.problems:
        raise nothing_to_write()
    return selection


def nothing_to_write() -> Fatal:
    return Fatal("MM-TASK-INPUT", _("the task has no open records on which this recipient can act"))


def ref_groups(tx: Transaction, app: App, items: list[ItemRefs], lang: Lang | None) -> list[RefGroup]:
    """Group the IDs of records that need the same action. One record per group is decrypted.

    If `lang` is set, the groups also have remarks, which contain values and need every record.
    """
    cipher = app.context.cipher
    remarked = pairs.by_ids(
        tx, cipher, {item.pair for item in items if lang and item.problem.cause in _WITH_REMARKS}
    )
    groups = dict[tuple[Problem, Side, str, str], RefGroup]()
    examples = list[tuple[int, RefGroup]]()
    for item in items:
        side = letter_side(item.problem) or Side.EMIAS
        side = side if item.refs[side] else side.other
        if not (ref := item.refs[side]):
            continue
        remark = (
            _remark(tx, app, item.problem, remarked[item.pair], lang)
            if lang and item.pair in remarked
            else ""
        )
        group = groups.setdefault(
            (item.problem, side, item.variant, remark),
            RefGroup(side.value, [], cause=item.problem.cause, kind=item.problem.kind, remark=remark),
        )
        if not group.refs and item.variant != causes.UNCLASSIFIED:
            examples.append((item.pair, group))
        group.refs.append(ref)
    rows = pairs.by_ids(tx, cipher, {pair for pair, __ in examples})
    for pair, group in examples:
        line = pair_line(app, rows[pair], values=True)
        if group.cause in ("refused", "correction_held"):
            group.refused = mask((line.refused or "").partition(" ")[2])
        group.problems = [
            problem if problem.reason == "unknown_code" else structs.replace(problem, value=UNSET)
            for problem in line.problems
            if problem.side == group.side and line.state == PairState.INVALID
        ]
    return list(groups.values())


def _remark(tx: Transaction, app: App, problem: Problem, row: PairRow, lang: Lang) -> str:
    if problem.cause == "conflict":
        return _conflict_values(tx, app, problem, row, lang)
    if problem.cause == "unsigned":
        fields = available_fields(app, row)
        parts = (fields.get(f"doctor_{name}") for name in ("last_name", "first_name", "patronymic"))
        doctor = " ".join(str(part) for part in parts if part) or fields.get("doctor_name")
        return f"{Label('Doctor').text(lang)}: {doctor}" if doctor else ""
    if problem.cause == "insurance":
        check = policy_checks.of_pairs(tx, [row.pair.id]).get(row.pair.id)
        return INSURANCE_LABELS[lang].get(check.finding, "") if check else ""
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
