"""Names the specific problem of a task. Titles contain no record values."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from medmost.app import App
from medmost.domain.consents.consent import Suspension
from medmost.domain.record import Side
from medmost.features.common.service import field_title, kind_title
from medmost.features.daily_work.tasks.causes import (
    CAUSES,
    FINDING,
    FORMER_DOCTOR,
    FORMER_DOCTOR_TITLE,
    LOSS_LABELS,
    OTHER_ZONE_TITLE,
    PARTY_LABELS,
    REVIEW,
    REVIEWS,
    Party,
    administrator_rejection,
    awaits_resource,
)
from medmost.features.daily_work.tasks.grouping import IDENTITY_REVIEW, OTHER_ZONE, PER_CLINIC, TaskGroups
from medmost.features.daily_work.tasks.store import Problem
from medmost.i18n.choices import FINDING_LABELS
from medmost.i18n.field_errors import invalid_reason
from medmost.i18n.labels import Label
from medmost.i18n.names import Lang, system_name
from medmost.i18n.safety_stops import REASONS
from medmost.translation import Message

MAX_NAMED_CLINICS: Final = 2


def recipient_name(recipient: str, clinic_names: Mapping[str, str], lang: Lang) -> str:
    """Return the name of a letter's recipient, which is a clinic's OID or a system."""
    if recipient == Side.GOSUSLUGI:
        return PARTY_LABELS[lang][Party.PORTAL]
    if recipient in ("", Side.EMIAS):
        return Label("EMIAS support").text(lang)
    return clinic_names.get(recipient, recipient)


def title(
    app: App,
    task: TaskGroups,
    clinic_names: Mapping[str, str],
    lang: Lang,
    *,
    others: Iterable[Problem],
    held_clinics: Sequence[str],
) -> str:
    """Return a title that differs from those of the tasks with the keys `others`.

    `held_clinics` contains the names of the clinics that the task's safety stop or field hold covers.
    """
    if task.key == IDENTITY_REVIEW:
        return Label("A patient's details have changed: confirm that it is the same person").text(lang)
    if task.key.cause not in (*PER_CLINIC, Party.PORTAL):
        text = _problem_title(app, task.key, lang)
        details = [*_distinctions(app, task.key, others, lang), *held_clinics[:MAX_NAMED_CLINICS]]
        if (more_clinics := len(held_clinics) - MAX_NAMED_CLINICS) > 0:
            details[-1] += " " + Label("and {count} more").text(lang).format(count=more_clinics)
        return " · ".join([text[:1].upper() + text[1:], *details])
    recipient = Side.GOSUSLUGI if task.key.cause == Party.PORTAL else task.key.detail
    first, *rest = dict.fromkeys(_problem_title(app, problem, lang) for problem in task.problems)
    more = Label("and {count} more").text(lang).format(count=len(rest))
    return f"{recipient_name(recipient, clinic_names, lang)}: {first}" + (f" {more}" if rest else "")


def _distinctions(app: App, key: Problem, others: Iterable[Problem], lang: Lang) -> list[str]:
    """Return the data type and the system of a problem, if other tasks have the same title without them."""
    text = _problem_title(app, key, lang)
    namesakes = [
        other
        for other in others
        if other.cause == key.cause
        and other not in (key, IDENTITY_REVIEW)
        and _problem_title(app, other, lang) == text
    ]
    details = []
    if key.kind and any(other.kind != key.kind for other in namesakes):
        details.append(kind_title(app, key.kind)[lang])
    if key.cause != REVIEW and any(other.kind == key.kind for other in namesakes):
        is_field_error = key.cause == "invalid" and key.detail
        details.append(system_name(key.detail.partition(" ")[0], lang) if is_field_error else key.detail)
    return list(filter(None, details))


def _problem_title(app: App, problem: Problem, lang: Lang) -> str:
    if problem.cause == "went_back" or awaits_resource(problem.cause, problem.detail):
        return _detail(app, problem, lang)
    if problem.detail == FORMER_DOCTOR:
        return FORMER_DOCTOR_TITLE.text(lang)
    if problem == OTHER_ZONE:
        return OTHER_ZONE_TITLE.text(lang)
    label = CAUSES[problem.cause].label.text(lang)
    if problem.cause == "invalid" and problem.detail:
        field, reason = _invalid_field(app, problem, lang)
        if problem.detail.endswith((" date", " time")):
            return Label("“{field}” is invalid").text(lang).format(field=field)
        return Label("{problem} in “{field}”").text(lang).format(problem=reason, field=field)
    if problem.cause in ("conflict", "drift", "labels"):
        return (
            Label("{problem} in “{field}”")
            .text(lang)
            .format(problem=label, field=_detail(app, problem, lang))
        )
    if problem.cause == "brake" and problem.detail in REASONS:
        return f"{label}: {REASONS[problem.detail].text(lang)}"
    has_detail = problem.detail and (
        problem.cause in ("link", "refused", FINDING)
        or administrator_rejection(problem.cause, problem.detail)
    )
    return f"{label} ({_detail(app, problem, lang)})" if has_detail else label


def description(app: App, task: TaskGroups, lang: Lang) -> str:
    """Describe the details that distinguish problems with the same cause."""
    return "; ".join(dict.fromkeys(filter(None, (_detail(app, problem, lang) for problem in task.problems))))


def _detail(app: App, problem: Problem, lang: Lang) -> str:
    if not problem.detail or problem.cause == "brake":
        return problem.detail
    if problem.cause in REVIEWS:
        return ""
    if problem.cause == "went_back":
        return LOSS_LABELS[lang][problem.detail]
    if awaits_resource(problem.cause, problem.detail):
        return invalid_reason(problem.detail.rpartition(" ")[2], "", lang)
    if problem.cause == FINDING:
        return FINDING_LABELS[lang][problem.detail]
    if problem.cause == "link":
        return Message.of(Suspension(problem.detail)).text(lang)
    if problem.cause in ("conflict", "drift", "labels"):
        return field_title(app, problem.kind, problem.detail)[lang]
    side, __, error = problem.detail.partition(" ")
    if " " in error:
        error = ": ".join(_invalid_field(app, problem, lang))
    return ", ".join(filter(None, (system_name(side, lang), error)))


def _invalid_field(app: App, problem: Problem, lang: Lang) -> tuple[str, str]:
    """Return the field and the error of a detail in the form `SIDE FIELD REASON`."""
    field, __, reason = problem.detail.partition(" ")[2].rpartition(" ")
    name, __, member = field.partition("[].")
    text = field_title(app, problem.kind, name)[lang] if name else kind_title(app, problem.kind)[lang]
    return text + (f" ({member})" if member else ""), invalid_reason(reason, "", lang)
