"""Checks that the consent is complete and that existing consents name every recipient."""

from __future__ import annotations

from collections.abc import Iterator

from medmost.domain.errors import Fatal
from medmost.features.checks.schemas import CheckFinding, Severity
from medmost.features.citizen.consent import is_version_reused
from medmost.features.links.consent_template import load_template
from medmost.features.links.consent_terms import SERVICES, UNNAMED_RECIPIENT, Terms, find_gaps
from medmost.store.transaction import Transaction


def check_consents(tx: Transaction, terms: Terms) -> list[CheckFinding]:
    return [*_check_template(tx, terms), *_check_recipients(tx, terms), *_check_legal_bases(terms)]


def _check_template(tx: Transaction, terms: Terms) -> Iterator[CheckFinding]:
    try:
        template = load_template(terms.file)
    except Fatal as error:
        yield _finding(
            error.code,
            (f"граждане не могут подключить полис: {error.ru}", f"citizens cannot link a policy: {error.en}"),
            ("исправьте templates/consent.yaml", "correct templates/consent.yaml"),
            "problem",
        )
        return
    if is_version_reused(tx, template):
        yield _finding(
            "MM-LINK-VERSION",
            (
                f"текст согласия изменён, а номер редакции остался прежним: {template.version}",
                f"the text of the consent has changed, but its version is still {template.version}",
            ),
            ("измените version в templates/consent.yaml", "change version in templates/consent.yaml"),
        )


def _check_recipients(tx: Transaction, terms: Terms) -> Iterator[CheckFinding]:
    gaps = find_gaps(tx, terms)
    if not gaps.total:
        return
    counts = ", ".join(f"{SERVICES[name]}: {count}" for name, count in gaps.by_recipient.items())
    yield _finding(
        UNNAMED_RECIPIENT,
        (
            (
                f"согласий, в которых назван не каждый получатель: {gaps.total} ({counts}); "
                f"электронных: {gaps.online}, бумажных: {gaps.paper}"
            ),
            (
                f"consents that do not name every recipient: {gaps.total} ({counts}); "
                f"online: {gaps.online}, on paper: {gaps.paper}"
            ),
        ),
        (
            (
                "попросите граждан обновить согласие на странице /link или отключите канал; "
                "получателей, названных в бумажном бланке, перечислите в legal.paper_recipients"
            ),
            (
                "ask the citizens to renew their consent at /link, or disable the channel; "
                "list the recipients that the paper form names in legal.paper_recipients"
            ),
        ),
    )


def _check_legal_bases(terms: Terms) -> Iterator[CheckFinding]:
    missing = [] if terms.legal.policy_basis else ["legal.policy_basis"]
    if "fer" in terms.recipients and not terms.legal.booking_basis:
        missing.append("legal.booking_basis")
    if missing and terms.legal.operator:
        names = ", ".join(missing)
        yield _finding(
            "MM-LINK-BASIS",
            (
                "в согласии не названо правовое основание обработки, которая продолжается после отзыва",
                "the consent states no legal basis for the processing that continues after a withdrawal",
            ),
            (f"укажите основание: {names}", f"state the basis in {names}"),
        )


def _finding(
    code: str, text: tuple[str, str], todo: tuple[str, str], severity: Severity = "warning"
) -> CheckFinding:
    return CheckFinding(
        code=code,
        severity=severity,
        system="",
        kind="",
        ru=text[0],
        en=text[1],
        red=severity == "problem",
        todo_ru=todo[0],
        todo_en=todo[1],
    )
