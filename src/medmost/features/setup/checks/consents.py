"""Checks that the consent is complete, and that existing consents are in effect and name every recipient."""

from collections.abc import Iterator

from medmost.crypto.cipher import Cipher
from medmost.domain.consents.consent import Suspension
from medmost.domain.errors import Fatal
from medmost.domain.horizon import DAY_SECONDS
from medmost.features.citizens.citizen.consent import is_version_reused
from medmost.features.citizens.links.consent_template import load_template
from medmost.features.citizens.links.consent_terms import SERVICES, UNNAMED_RECIPIENT, Terms, find_gaps
from medmost.features.citizens.links.earlier_consents import recreated_links
from medmost.features.citizens.links.families import is_childs_paper
from medmost.features.setup.checks.schemas import CheckFinding, Severity
from medmost.store.records.consents import links
from medmost.store.transaction import Transaction
from medmost.sync.pairs.consents.authorization import expiry_of
from medmost.sync.pairs.context import Context
from medmost.translation import Message
from medmost.translation import gettext as _

EXPIRY_WARNING_DAYS = 30
LINKS_PER_READ = 1000


def check_consents(tx: Transaction, terms: Terms) -> list[CheckFinding]:
    return [
        *_check_template(tx, terms),
        *_check_recipients(tx, terms),
        *_check_legal_bases(terms),
    ]


def check_recreated_links(tx: Transaction, cipher: Cipher) -> list[CheckFinding]:
    """Report the links with which an import by an earlier release undid a withdrawal or an erasure."""
    ids = recreated_links(tx, cipher)
    if not ids:
        return []
    message = _("links that an import recreated after a withdrawal or an erasure: {count} (IDs: {ids})")
    todo = _(
        "run medmost link revoke for each link; if the patient has consented again, then run medmost link add"
    )
    return [
        _finding(
            "MM-LINK-RECREATED", message.format(count=len(ids), ids=", ".join(map(str, ids))), todo, "problem"
        )
    ]


def check_expiring_consents(tx: Transaction, context: Context) -> list[CheckFinding]:
    """Warn about the consents whose term ends soon."""
    now = context.clock.now()
    soon = now + EXPIRY_WARNING_DAYS * DAY_SECONDS
    valid = (link for link in _limited_links(tx, context) if expiry_of(link, context.ages, now) is None)
    count = sum(expiry_of(link, context.ages, soon) is Suspension.EXPIRED for link in valid)
    if not count:
        return []
    message = _("consents that expire within {days} days: {count}")
    todo = _("collect new consents and import them before the last day, or sending will stop")
    return [_finding("MM-LINK-EXPIRING", message.format(days=EXPIRY_WARNING_DAYS, count=count), todo)]


def count_represented_links(tx: Transaction, context: Context) -> int:
    """Count the active links whose consent a representative has given, online or on paper."""
    return sum(
        bool(link.consent.get("representative")) or is_childs_paper(link, context.ages)
        for link in _limited_links(tx, context)
    )


def _limited_links(tx: Transaction, context: Context) -> Iterator[links.StoredLink]:
    after = 0
    while batch := links.age_limited(tx, context.cipher, after, LINKS_PER_READ):
        yield from batch
        after = batch[-1].id


def _check_template(tx: Transaction, terms: Terms) -> Iterator[CheckFinding]:
    try:
        template = load_template(terms.file)
    except Fatal as error:
        yield _finding(
            error.code,
            _(t"citizens cannot link a policy: {error}"),
            _("correct templates/consent.yaml"),
            "problem",
        )
        return
    if is_version_reused(tx, template):
        yield _finding(
            "MM-LINK-VERSION",
            _(t"the text of the consent has changed, but its version is still {template.version}"),
            _("change version in templates/consent.yaml"),
        )


def _check_recipients(tx: Transaction, terms: Terms) -> Iterator[CheckFinding]:
    gaps = find_gaps(tx, terms)
    if not gaps.total:
        return
    missing = {SERVICES[name]: count for name, count in gaps.by_recipient.items()} | gaps.by_kind
    counts = ", ".join(f"{name}: {count}" for name, count in missing.items())
    message = _(
        t"consents that do not cover every recipient and data type: {gaps.total} ({counts}); online: "
        t"{gaps.online}, on paper: {gaps.paper}"
    )
    if gaps.by_kind:
        message = _(
            t"{message}. Under these consents, new records of these types wait: {', '.join(gaps.by_kind)}"
        )
    yield _finding(
        UNNAMED_RECIPIENT,
        message,
        _(
            "ask the citizens to renew their consent at /link, or disable the channel; "
            "list the recipients that the paper form names in legal.paper_recipients"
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
            _("the consent states no legal basis for the processing that continues after a withdrawal"),
            _(t"state the basis in {names}"),
        )


def check_request_basis(terms: Terms) -> Iterator[CheckFinding]:
    if terms.answers_requests and not terms.legal.request_basis.strip():
        yield _finding(
            "MM-LINK-REQUESTS",
            _("requests of patients without a link do not reach the clinic"),
            _("state the basis in {names}").format(names="legal.request_basis"),
        )


def _finding(code: str, text: Message, todo: Message, severity: Severity = "warning") -> CheckFinding:
    return CheckFinding.create(
        code=code,
        severity=severity,
        system="",
        kind="",
        message=text,
        red=severity == "problem",
        todo=todo,
    )
