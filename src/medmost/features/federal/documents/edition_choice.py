"""Choose the edition of a document from the official dictionaries.

РЭМД registers an edition only during its validity period, and the portal shows only some editions to
citizens. Both facts change over time, so they are read from the loaded dictionaries.
"""

from collections.abc import Mapping, Sequence
from datetime import date, datetime
from typing import Final

import msgspec

from medmost.features.federal.documents.cda.editions import Edition
from medmost.features.federal.documents.dictionaries.model import Dictionary
from medmost.translation import Message
from medmost.translation import gettext as _

KINDS_OF_DOCUMENTS: Final = "1.2.643.5.1.13.13.11.1520"
"""The OID of the dictionary of editions that РЭМД accepts, with their validity periods."""
SHOWN_ON_PORTAL: Final = "1.2.643.5.1.13.13.99.2.1253"
"""The OID of the dictionary of editions that the portal shows. It overrides `SHOW_PATIENT` in 11.1520."""
_FLAGS: Final = {"да": True, "true": True, "1": True, "нет": False, "false": False, "0": False}


class EditionCatalog(msgspec.Struct, frozen=True):
    """The official status of editions. A dictionary that is not loaded is None."""

    kinds: Dictionary | None
    portal: Dictionary | None

    @classmethod
    def of(cls, dictionaries: Mapping[str, Dictionary]) -> EditionCatalog:
        """Build the catalog from loaded dictionaries. A sample never overrides an official dictionary."""
        kinds = dictionaries.get(KINDS_OF_DOCUMENTS)
        portal = dictionaries.get(SHOWN_ON_PORTAL)
        if portal is not None and portal.sample and kinds is not None and not kinds.sample:
            portal = None
        return cls(kinds, portal)

    def rejection_reason(self, number: str, day: date) -> Message | None:
        """Return the reason (Russian, English) why РЭМД would reject this edition on `day`, or None."""
        if self.kinds is None:
            return None
        if self.kinds.coding(number) is None:
            if self.kinds.sample:  # a sample lists only a few editions
                return None
            version = self.kinds.version
            return _(t"it is not in dictionary version {version}")
        start, end = (_parse_date(self.kinds.value(number, name)) for name in ("START_DATE", "END_DATE"))
        if start is not None and day < start:
            return _(t"it is valid from {start}")
        if end is not None and end < day:
            return _(t"it was valid until {end}")
        return None

    def is_shown(self, number: str) -> bool | None:
        """Return whether the portal shows this edition to citizens, or None if no dictionary says."""
        if self.portal is not None and self.portal.coding(number) is not None:
            return _FLAGS.get(self.portal.value(number, "doc_visible").strip().lower())
        if self.kinds is None:
            return None
        return _FLAGS.get(self.kinds.value(number, "SHOW_PATIENT").strip().lower())

    def best(self, candidates: Sequence[Edition], day: date) -> Edition | None:
        """Return the first candidate that is registrable and shown.

        If there is none, return the first registrable one, or else the first, so that the caller can report
        why it cannot be used.
        """
        registrable = [
            edition for edition in candidates if self.rejection_reason(edition.number, day) is None
        ]
        shown = [edition for edition in registrable if self.is_shown(edition.number)]
        return next(iter((*shown, *registrable, *candidates)), None)


def _parse_date(text: str) -> date | None:
    """Parse a dictionary date (01.07.2025 or 2025-07-01, with an optional time). Return None if invalid."""
    day = text.strip()[: len("01.07.2025")]
    try:
        return datetime.strptime(day, "%d.%m.%Y" if "." in day else "%Y-%m-%d").date()  # noqa: DTZ007  # a date has no time zone
    except ValueError:
        return None
