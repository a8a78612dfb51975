"""View models for the citizen's pages, in Russian and English."""

import re
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from itertools import groupby
from types import MappingProxyType
from typing import Any, Final

import msgspec

from medmost.domain.consents.consent_scope import Scope
from medmost.domain.record import Side
from medmost.domain.values.moscow_time import MOSCOW, moscow_time
from medmost.features.citizens.citizen.choices import (
    FIELD_VALUE_LABELS,
    RECORD_KIND_LABELS,
    RECORD_STATE_LABELS,
    RECORD_WARNING_LABELS,
    SENT_KIND_LABELS,
    STATUS_LABELS,
)
from medmost.features.citizens.citizen.export import CLINIC_FIELDS, PolicyCopy
from medmost.features.citizens.citizen.history import MissingReason, PolicyHistory, SentRecord
from medmost.features.citizens.citizen.misleading_copies import MisleadingCopies
from medmost.features.citizens.citizen.policies import PolicyChoice, can_renew, replaces_representative
from medmost.features.citizens.citizen.receipts import Receipt
from medmost.features.citizens.citizen.reports_service import OwnReport
from medmost.features.citizens.links.consent_terms import (
    SERVICES,
    Terms,
    WithdrawalEffects,
    uncovered_kinds,
    unnamed_recipients,
)
from medmost.i18n.labels import CitizenLabel
from medmost.i18n.names import Lang, Titles, kind_name
from medmost.mapping.compiler import KindMapping
from medmost.mapping.language import RowField
from medmost.store.records.consents.links import StoredLink
from medmost.systems.gosuslugi.policy_holders import EsiaPolicyHolder

_ISO_DATE: Final = re.compile(r"\d{4}-\d\d-\d\d(T|$)")
_DAY: Final = re.compile(r"\d\d\.\d\d\.\d{4}")
_INTERNAL_FIELDS: Final = ("doctor_snils", "doctor_post", "schedule_id")
_INTERNAL_COLUMNS: Final = ("id", "origin", "status_id", "final")
"""Fields and history columns that mean nothing to a reader. The JSON export includes them."""


class ChoiceView(msgspec.Struct, frozen=True, kw_only=True):
    at: int
    id: str
    number: str  # masked to protect it from onlookers, or empty if the citizen must type it
    insurer: str
    holder: str
    child: bool
    state: str  # linked, free, other, unverified, or the obstacle of the choice
    withdrawable: bool
    renewable: bool  # a new consent can replace the link
    since: str
    paper: bool  # the consent was given online, so it can be printed
    unnamed: str  # the recipients that get data although the consent does not name them
    uncovered: str  # the data types whose new records wait for a consent that covers them
    updatable: bool  # this account can accept the current text in place of the link's consent
    replaces_representative: bool
    progress: tuple[int, int] | None


def choices_of(choices: list[PolicyChoice], lang: Lang, terms: Terms) -> list[ChoiceView]:
    return [
        ChoiceView(
            at=choice.at,
            id=choice.id,
            number=choice.number and part_of(choice.number),
            insurer=choice.insurer,
            holder=choice.holder.name,
            child=choice.holder.child,
            state=_state(choice),
            withdrawable=choice.link is not None,
            renewable=choice.of_age
            and not choice.concealed
            and choice.obstacle in ("ended", "too_young", "expired", "withdrawn"),
            since=moscow_time(choice.link.created_at, lang) if choice.link and not choice.obstacle else "",
            paper=bool(choice.link and choice.link.consent.get("by") == "esia"),
            unnamed=_unnamed(terms, choice.link.scope) if choice.link else "",
            uncovered=", ".join(kind.title.text(lang) for kind in uncovered_kinds(terms, choice.link.scope))
            if choice.link
            else "",
            updatable=can_renew(choice),
            replaces_representative=replaces_representative(choice),
            progress=choice.progress,
        )
        for choice in choices
    ]


def _unnamed(terms: Terms, scope: Scope | None) -> str:
    waiting = {kind.channel for kind in uncovered_kinds(terms, scope)}
    return ", ".join(SERVICES[name] for name in unnamed_recipients(terms, scope) if name not in waiting)


def part_of(number: str) -> str:
    """Mask a number except for its last four characters and, if it is long, its first four."""
    return f"{number[:4]} ···· ···· {number[-4:]}" if len(number) > 8 else f"···· {number[-4:]}"


def describe_sent_kinds(terms: Terms, lang: Lang) -> list[str]:
    """Return a sentence about each built-in kind that is sent, according to its channel."""
    sentences = (
        SENT_KIND_LABELS[lang].get(f"{kind.name}_{kind.channel}") or SENT_KIND_LABELS[lang].get(kind.name)
        for kind in (*terms.sent_kinds, *terms.postponed_kinds)
    )
    return [sentence for sentence in sentences if sentence]


def paragraphs(text: str) -> list[tuple[bool, list[str]]]:
    """Split a consent into blocks of lines. The flag is true for a list, whose hyphens are removed."""
    return [
        (is_list, [line.removeprefix("- ") for line in lines])
        for part in text.strip().split("\n\n")
        for is_list, lines in groupby(part.splitlines(), key=lambda line: line.startswith("- "))
    ]


class SentRecordView(msgspec.Struct, frozen=True, kw_only=True):
    id: int
    kind: str
    when: str
    what: str
    remark: str  # the record's own status, such as a cancellation
    state: str
    label: str
    sent: str
    warning: str


def record_of(record: SentRecord, lang: Lang, titles: Titles) -> SentRecordView:
    return SentRecordView(
        id=record.id,
        kind=_kind(record.kind, lang, titles),
        when=_when(record.when, lang),
        what=record.what,
        remark=_remark(record, lang),
        state=record.state,
        label=RECORD_STATE_LABELS[lang]["registered_shown" if record.is_edition_shown else record.state],
        sent=moscow_time(record.sent_at, lang) if record.sent_at else "",
        warning=RECORD_WARNING_LABELS[lang].get(record.warning, ""),
    )


def _remark(record: SentRecord, lang: Lang) -> str:
    status = "cancelled" if record.warning == "canceling" else record.fields.get("status")
    parts = [FIELD_VALUE_LABELS[lang].get(f"{record.kind}_status_{status}", "")]
    if record.is_critical:
        parts.append(CitizenLabel("contains a critical value").text(lang))
    if day := _DAY.search(record.correction):
        parts.append(CitizenLabel("changed by the clinic on {date}").text(lang).format(date=day[0]))
    return ", ".join(filter(None, parts))


class MisleadingView(msgspec.Struct, frozen=True):
    """`wrong` has the data type, the time of sending and the РЭМД number of each wrong copy."""

    wrong: list[tuple[str, str, str]]
    differing: int
    moved: list[str]


def misleading_of(copies: MisleadingCopies, lang: Lang, titles: Titles) -> MisleadingView:
    wrong = [
        (_kind(copy.kind, lang, titles), moscow_time(copy.sent_at, lang) if copy.sent_at else "", copy.number)
        for copy in copies.wrong
    ]
    return MisleadingView(wrong, copies.differing, [moscow_time(start, lang) for start in copies.moved])


class MissingReasonView(msgspec.Struct, frozen=True, kw_only=True):
    """A status message. `kind` lists all the kinds to which it applies."""

    kind: str
    text: str
    good: bool


class HistoryView(msgspec.Struct, frozen=True, kw_only=True):
    flowed: list[SentRecordView]
    more: int
    why: list[MissingReasonView]
    policy: int | None  # the ID under which an error in the policy can be reported


def history_view(history: PolicyHistory, lang: Lang, titles: Titles = MappingProxyType({})) -> HistoryView:
    flowed = [record_of(item, lang, titles) for item in history.flowed]
    why: dict[tuple[str, str], list[MissingReason]] = {}
    for item in history.why:
        why.setdefault((item.code, item.detail), []).append(item)
    grouped = [
        MissingReasonView(
            kind=" · ".join(kind_name(item.kind, lang, titles) for item in items),
            text=STATUS_LABELS[lang][code if detail or code != "all" else "soon"].format(
                detail=detail or sum(item.count for item in items)
            ),
            good=code == "all",
        )
        for (code, detail), items in why.items()
    ]
    return HistoryView(
        flowed=flowed, more=history.more, why=grouped, policy=history.policy.id if history.policy else None
    )


class PaperView(msgspec.Struct, frozen=True, kw_only=True):
    holder: str
    number: str
    given: str
    withdrawn: str
    version: str  # empty for a paper consent
    sha256: str
    representative: str  # the account that consented for a child
    representative_name: str


def paper_of(
    holder: EsiaPolicyHolder,
    number: str,
    link: StoredLink,
    lang: Lang,
    family: Iterable[EsiaPolicyHolder] = (),
) -> PaperView:
    """Return the header of a printed consent: holder, policy, dates and version.

    A representative's name is not stored, so it is taken from `family`, the people of the current sign-in.
    """
    online = link.consent if link.consent.get("by") == "esia" else {}
    representative = str(online.get("representative", "")) if online else link.representative or ""
    return PaperView(
        holder=_full_name(holder),
        number=number,
        given=_when(str(online["at"]), lang) if online.get("at") else moscow_time(link.created_at, lang),
        withdrawn=moscow_time(link.revoked_at, lang) if link.revoked_at else "",
        version=str(online.get("version", "")),
        sha256=str(online.get("sha256", "")),
        representative=representative,
        representative_name=next((_full_name(item) for item in family if item.oid == representative), ""),
    )


class ReceiptView(msgspec.Struct, frozen=True):
    id: int
    masked_number: str
    paper: PaperView
    consequences: WithdrawalEffects


def receipt_of(receipt: Receipt, lang: Lang, family: Iterable[EsiaPolicyHolder] = ()) -> ReceiptView:
    paper = paper_of(receipt.holder, receipt.number, receipt.link, lang, family)
    return ReceiptView(receipt.link.id, part_of(receipt.number), paper, receipt.consequences[lang])


class ReportView(msgspec.Struct, frozen=True, kw_only=True):
    id: int
    topic: str
    state: str
    about: str
    sent: str
    decided: str
    text: str
    reply: str
    record: int
    is_shown: bool  # Gosuslugi still displays the record that the report blocks
    is_reply_new: bool


def reports_of(reports: Iterable[OwnReport], lang: Lang, titles: Titles) -> list[ReportView]:
    views = []
    for item in reports:
        report = item.report
        about = [item.holder.name, _kind(item.report.kind, lang, titles)]
        if item.record is not None:
            about += [item.record.what, _when(item.record.when, lang)]
        else:
            about.append(_when(report.contents.record_date, lang))
        views.append(
            ReportView(
                id=report.id,
                topic=report.topic.value,
                state=report.state.value,
                about=" · ".join(part for part in about if part),
                sent=moscow_time(report.created_at, lang),
                decided=moscow_time(report.decided_at, lang) if report.decided_at else "",
                text=report.contents.text,
                reply=report.contents.reply,
                record=report.pair,
                is_shown=item.is_shown,
                is_reply_new=item.is_reply_new,
            )
        )
    return views


class RecordCopy(msgspec.Struct, frozen=True):
    """A record with the label and the lines of each field that has a value."""

    summary: SentRecordView
    fields: list[tuple[str, list[str]]]


class CopyView(msgspec.Struct, frozen=True):
    holder: str
    consent: PaperView | None
    records: list[RecordCopy]


def copy_of(
    copy: PolicyCopy,
    lang: Lang,
    mappings: Mapping[str, KindMapping],
    titles: Titles,
    family: Iterable[EsiaPolicyHolder] = (),
) -> CopyView:
    """Return a policy and its records with translated labels, codes and dates."""
    choice = copy.choice
    records = []
    for record in (*copy.policies, *copy.records):
        fields = []
        for rule in mappings[record.kind].rule.fields:
            value = record.fields.get(rule.name)
            if value in (None, "", []) or rule.name in _INTERNAL_FIELDS:
                continue
            if rule.rows:
                fields.append(
                    (_title(rule, lang), [_row(record.kind, rule.rows, row, lang) for row in value or ()])
                )
            elif rule.name in CLINIC_FIELDS and value in copy.clinics:
                fields.append((CitizenLabel("Clinic").text(lang), [copy.clinics[value]]))
            else:
                fields.append((_title(rule, lang), [_value(record.kind, rule, value, lang)]))
        records.append(RecordCopy(record_of(record, lang, titles), fields))
    consent = paper_of(choice.holder, choice.number, choice.link, lang, family) if choice.link else None
    return CopyView(_full_name(choice.holder), consent, records)


def _row(kind: str, columns: Sequence[RowField], row: Mapping[str, Any], lang: Lang) -> str:
    return "; ".join(
        f"{_title(column, lang)}: {_value(kind, column, row[column.name], lang)}"
        for column in columns
        if row.get(column.name) not in (None, "") and column.name not in _INTERNAL_COLUMNS
    )


def _value(kind: str, rule: RowField, value: Any, lang: Lang) -> str:
    if isinstance(value, bool):
        return (CitizenLabel("yes") if value else CitizenLabel("no")).text(lang)
    if value in rule.codes:
        portal_label = str(rule.codes[value].wire(Side.GOSUSLUGI)[0])
        return FIELD_VALUE_LABELS[lang].get(f"{kind}_{rule.name}_{value}", portal_label)
    return _when(value, lang) if isinstance(value, str) else str(value)


def _title(rule: RowField, lang: Lang) -> str:
    return rule.title.en if lang == "en" else rule.title.ru


def _kind(kind: str, lang: Lang, titles: Titles) -> str:
    return RECORD_KIND_LABELS[lang].get(kind) or kind_name(kind, lang, titles)


def _full_name(holder: EsiaPolicyHolder) -> str:
    return " ".join(name for name in (holder.last_name, holder.first_name, holder.patronymic) if name)


def _state(choice: PolicyChoice) -> str:
    if choice.obstacle:
        return choice.obstacle
    if choice.link is not None:
        return "linked"
    if choice.other:
        return "other"
    return "unverified" if choice.holder.child and not choice.verified else "free"


def _when(text: str, lang: Lang) -> str:
    """Format a canonical date or time for the language. Any other text is returned unchanged."""
    try:
        at = datetime.fromisoformat(text) if _ISO_DATE.match(text) else None
        if at is None:
            return text
        formatted = moscow_time((at if at.tzinfo else at.replace(tzinfo=MOSCOW)).timestamp(), lang)
    except ValueError, OverflowError:
        return text
    return formatted.rpartition(" ")[0].rstrip(",") if len(text) == len("YYYY-MM-DD") else formatted
