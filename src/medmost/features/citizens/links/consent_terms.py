"""The terms of the consent and of its withdrawal, derived from the enabled channels and retention settings.

The consent and the withdrawal receipt use the same lists, so they cannot contradict each other.
"""

import hashlib
import time
from collections import Counter
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Final

import msgspec
import structlog

from medmost.app import TEMPLATES_DIR
from medmost.config import Config
from medmost.config.defaults import CONSENT_TEMPLATE
from medmost.config.settings import LegalSettings, RetentionSettings
from medmost.domain.consents.consent_scope import Scope
from medmost.domain.errors import Fatal
from medmost.domain.kinds import Kind
from medmost.domain.record import Side
from medmost.domain.requests.progress import REQUEST
from medmost.features.citizens.links.consent_template import (
    LANGUAGES,
    Template,
    builtin_template,
    fill,
    load_template,
)
from medmost.i18n.names import Lang
from medmost.i18n.system_titles import custom_title
from medmost.mapping.compiler import KindMapping
from medmost.operations.base import Attention
from medmost.store import settings
from medmost.store.records.consents import links
from medmost.store.transaction import Transaction
from medmost.translation import gettext as _
from medmost.translation import ngettext

log = structlog.get_logger("medmost.linking")
SERVICES: Final = {"remd": "РЭМД", "fer": "КУ ФЭР", "smev3": "СМЭВ", "ferzl": "ФЕРЗЛ"}
"""The short name of each service that can receive personal data in addition to the two systems."""
UNNAMED_RECIPIENT: Final = "MM-LINK-RECIPIENT"
GAP_CACHE_SECONDS: Final = 30.0
_DAYS_PER_YEAR: Final = 365.25


class Terms(msgspec.Struct, frozen=True, kw_only=True):
    """The facts that a consent must state. `file` is the deployment's template, which need not exist."""

    kinds: tuple[Kind, ...]
    legal: LegalSettings = LegalSettings()
    keep: RetentionSettings = RetentionSettings()
    ferzl: bool = False
    file: Path | None = None

    @property
    def sent_kinds(self) -> list[Kind]:
        """The personal kinds that have a channel to Gosuslugi."""
        return [kind for kind in self.kinds if kind.personal and kind.channel != "none"]

    @property
    def postponed_kinds(self) -> list[Kind]:
        """The kinds that a consent covers before they are sent, because their edition needs a package."""
        is_federal = any(kind.channel == "remd" for kind in self.kinds)
        return [
            kind for kind in self.kinds if is_federal and (kind.name, kind.channel) == ("vaccination", "none")
        ]

    @property
    def answers_requests(self) -> bool:
        return any(kind.name == REQUEST for kind in self.sent_kinds)

    @property
    def recipients(self) -> list[str]:
        """The keys of `SERVICES` that receive personal data."""
        used = {kind.channel for kind in self.sent_kinds} | ({"ferzl"} if self.ferzl else set())
        return [name for name in SERVICES if name in used]

    @property
    def scope(self) -> Scope:
        """The scope of a consent to the current text."""
        sent = {kind.name: kind.channel for kind in self.sent_kinds}
        return Scope(tuple(self.recipients), sent | {kind.name: "remd" for kind in self.postponed_kinds})


def terms_of(config: Config, mappings: Mapping[str, KindMapping]) -> Terms:
    return Terms(
        kinds=tuple(mapping.kind for mapping in mappings.values()),
        legal=config.legal,
        keep=config.keep,
        ferzl=bool(config.systems.ferzl.url),
        file=config.folder / TEMPLATES_DIR / CONSENT_TEMPLATE.name,
    )


class WithdrawalEffects(msgspec.Struct, frozen=True):
    """The effects of a withdrawal, in one language."""

    operator: str
    stops: list[str]
    continues: list[str]
    retained: list[str]


_RETRACTIONS = _(
    "canceling or removing records that were already sent, if they are canceled, corrected or found to "
    "be another person's. No new medical data is sent"
)
"""Not a phrase of the template, because a new phrase would change the digest of every custom template."""
_SENT = _("{records}: stored and sent")
_STORED_ONLY = _("{records}: only stored by the data controller, and not sent")
_NOT_SENT_YET = _(
    "{records}: stored, but not sent yet. They will be sent to REMD under this consent once the data "
    "controller enables that"
)
_BOOKED_ONLY = _("{records}: all are stored, but only those booked through Gosuslugi are sent to FER")
_FORWARDING = _("processing appointments that the citizen books through Gosuslugi. Legal basis: {basis}")
_REQUESTS = _("forwarding open requests from Gosuslugi and returning their statuses. Legal basis: {basis}")
_RETAINED_REQUESTS = _(
    "requests that were forwarded on that basis, until they are erased at the citizen's request"
)


class _Writer:
    """A builder of the lists for one language."""

    def __init__(self, terms: Terms, template: Template, lang: Lang) -> None:
        self._terms = terms
        self._lang = lang
        self._phrases = template.wording(lang).phrases

    def phrase(self, name: str, **values: str) -> str:
        return fill(self._phrases[name], values)

    def records(self, *channels: str) -> list[str]:
        """Return the descriptions of the kinds that use these channels."""
        covered = self._terms.scope.sent or {}
        return [self._describe(kind) for kind in self._terms.kinds if covered.get(kind.name) in channels]

    def stored_records(self) -> list[str]:
        """Return a description of each stored kind. Unless everything is sent, each says whether it is."""
        kinds = [kind for kind in self._terms.kinds if kind.personal]
        if not any(kind.has_unsent_records for kind in kinds):
            return [self._describe(kind) for kind in kinds]
        remarks = {"none": _STORED_ONLY, "fer": _BOOKED_ONLY}
        postponed = {kind.name: _NOT_SENT_YET for kind in self._terms.postponed_kinds}
        return [
            postponed.get(kind.name, remarks.get(kind.channel, _SENT))
            .format(records=self._describe(kind))
            .text(self._lang)
            for kind in kinds
        ]

    def _describe(self, kind: Kind) -> str:
        name = f"record_{kind.name}"
        return self.phrase(name) if name in self._phrases else kind.title.text(self._lang)

    def recipients(self) -> list[str]:
        return [
            self.phrase(f"recipient_{name}", records=", ".join(self.records(name)))
            for name in (*(side.value for side in Side), *self._terms.recipients)
        ]

    def consequences(self) -> WithdrawalEffects:
        terms = self._terms
        services = self._terms.recipients
        keep = self._terms.keep
        transferred = self.records("exchange", "smev3", "remd")
        stops = [self.phrase("stops_records", records=", ".join(transferred))] if transferred else []
        stops += [self.phrase(f"stops_{name}") for name in ("remd", "ferzl") if name in services]
        stops.append(self.phrase("stops_copies"))
        policy_is_sent = any(kind.is_policy and kind.channel != "none" for kind in terms.kinds)
        policy = "continues_policy" if policy_is_sent else "continues_policy_stored"
        continues = [self.phrase(policy, basis=self._basis(terms.legal.policy_basis))]
        continues += [_RETRACTIONS.text(self._lang)] if transferred else []
        retained = [self.phrase("retained_policy")]
        if "remd" in services:
            retained.append(self.phrase("retained_documents", period=period(keep.documents, self._lang)))
        if "fer" in services:
            continues.append(self.phrase("continues_booking", basis=self._basis(terms.legal.booking_basis)))
            retained.append(self.phrase("retained_bookings"))
        elif terms.legal.unlinked_bookings == "forward":
            continues.append(_FORWARDING.format(basis=terms.legal.booking_basis).text(self._lang))
        if terms.answers_requests and terms.legal.request_basis.strip():
            continues.append(_REQUESTS.format(basis=terms.legal.request_basis).text(self._lang))
            retained.append(_RETAINED_REQUESTS.text(self._lang))
        retained += [
            self.phrase("retained_decisions", period=period(keep.decided, self._lang)),
            self.phrase("retained_journal", period=period(keep.journal, self._lang)),
            self.phrase("retained_backups"),
        ]
        return WithdrawalEffects(terms.legal.operator, stops, continues, retained)

    def _basis(self, basis: str) -> str:
        return basis or self.phrase("no_basis")


def consent_text(terms: Terms, template: Template, lang: Lang) -> str:
    """Return the text of the consent. Each list item is a line that starts with a hyphen."""
    writer = _Writer(terms, template, lang)
    consequences = writer.consequences()

    def as_list(items: Iterable[str]) -> str:
        return "\n".join(f"- {' '.join(item.split())}" for item in items) or f"- {writer.phrase('nothing')}"

    values = {
        "version": str(template.version),
        "operator": terms.legal.operator,
        "emias": writer.phrase("emias" if custom_title(Side.EMIAS) is None else "emias_replaced"),
        "records": as_list(writer.stored_records()),
        "recipients": as_list(writer.recipients()),
        "continues": as_list(consequences.continues),
        "retained": as_list(consequences.retained),
    }
    return fill(template.wording(lang).consent, values)


def period(days: int, lang: Lang) -> str:
    """Format a retention period in years if it is a whole number of years, and in days otherwise."""
    years = round(days / _DAYS_PER_YEAR)
    if years > 0 and abs(days - years * _DAYS_PER_YEAR) < 1:
        return ngettext("{count} year", "{count} years", years).format(count=years).text(lang)
    return ngettext("{count} day", "{count} days", days).format(count=days).text(lang)


# ---------------------------------------------------------------- withdrawal receipts
def consequences_of(terms: Terms) -> dict[Lang, WithdrawalEffects]:
    """Return the effects of a withdrawal in both languages. An invalid template never prevents one."""
    try:
        template = load_template(terms.file)
    except Fatal:
        log.warning("the consent template is invalid; using the built-in withdrawal terms")
        template = builtin_template()
    return {lang: _Writer(terms, template, lang).consequences() for lang in LANGUAGES}


def store_receipt(tx: Transaction, link_id: int, consequences: Mapping[Lang, WithdrawalEffects]) -> None:
    """Record the terms of a withdrawal, so that later changes to the settings do not alter its receipt."""
    text = msgspec.json.encode(consequences)
    digest = hashlib.sha256(text).hexdigest()
    settings.set_setting(tx, f"withdrawal.{digest}", text.decode())
    links.set_receipt(tx, link_id, digest)


def stored_receipt(tx: Transaction, link: links.StoredLink) -> dict[Lang, WithdrawalEffects] | None:
    """Return the terms under which a link was withdrawn, or None if it has no receipt."""
    digest = links.receipt_of(tx, link.id)
    text = settings.setting(tx, f"withdrawal.{digest}") if digest else None
    return None if text is None else msgspec.json.decode(text, type=dict[Lang, WithdrawalEffects])


# ---------------------------------------------------------------- existing consents
class ConsentGaps(msgspec.Struct, frozen=True):
    """The active consents that do not cover a current recipient or data type.

    Attributes:
        online, paper: The number of affected consents of each type.
        by_recipient: The number of affected consents for each key of `SERVICES`.
        by_kind: The number of consents under which the new records of each data type wait.
    """

    online: int = 0
    paper: int = 0
    by_recipient: dict[str, int] = {}
    by_kind: dict[str, int] = {}

    @property
    def total(self) -> int:
        return self.online + self.paper


def find_gaps(tx: Transaction, terms: Terms) -> ConsentGaps:
    """Count the affected consents. A paper consent is taken to name `legal.paper_recipients`."""
    online = 0
    paper = 0
    by_recipient = Counter[str]()
    by_kind = Counter[str]()
    for scope, count in links.count_by_scope(tx):
        recipients = unnamed_recipients(terms, scope)
        kinds = uncovered_kinds(terms, scope)
        if recipients or kinds:
            by_recipient.update(dict.fromkeys(recipients, count))
            by_kind.update({kind.name: count for kind in kinds})
            online, paper = (online, paper + count) if scope is None else (online + count, paper)
    return ConsentGaps(online, paper, dict(by_recipient), dict(by_kind))


def unnamed_recipients(terms: Terms, scope: Scope | None) -> list[str]:
    """Return the current recipients that a consent does not name. The scope of a paper is None."""
    named = terms.legal.paper_recipients if scope is None else scope.recipients
    return [name for name in terms.recipients if name not in named]


def uncovered_kinds(terms: Terms, scope: Scope | None) -> list[Kind]:
    """Return the data types whose new records wait under a consent. The scope of a paper is None."""
    covered = scope or Scope(terms.legal.paper_recipients)
    return [kind for kind in terms.kinds if kind.belongs_to_clinic and not covered.covers(kind)]


class GapMonitor:
    """The overview's item about affected consents. It is cached because counting reads every active link."""

    def __init__(self, terms: Terms) -> None:
        self._terms = terms
        self._total = 0
        self._expires_at = 0.0

    def attention(self, tx: Transaction) -> list[Attention]:
        if time.monotonic() >= self._expires_at:
            self._total = find_gaps(tx, self._terms).total
            self._expires_at = time.monotonic() + GAP_CACHE_SECONDS
        return [{"what": "consent", "code": UNNAMED_RECIPIENT, "count": self._total}] if self._total else []
