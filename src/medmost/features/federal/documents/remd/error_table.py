"""The table of РЭМД's error codes. A code's category decides who must act, and what becomes of the document.

| Category                                     | Who acts      | The document                             |
|----------------------------------------------|---------------|------------------------------------------|
| `done`, `ignore`, `later`                    | Nobody        | Is registered, or is sent again          |
| `signature`, `new_signature`                 | Doctor        | Returns for a new signature              |
| `version`                                    | Doctor        | Returns as the next version              |
| `organization`, `organization_signature`     | Administrator | Is sent again while an incident is open  |
| `dictionary`, `template`, `operator`         | Administrator | Is held with a task                      |
| `forbidden_version`                          | Administrator | Is held until it is released as the next |
| `patient`, `doctor`, `department`, `content` | Clinic        | Is held with a task                      |

Only `signature` and `new_signature` discard the doctor's signature. If the wording of a `signature` error
names the organization, the error counts as `organization_signature`.
"""

import csv
import re
from collections.abc import Mapping
from functools import cache, lru_cache
from pathlib import Path
from typing import Final, Literal, NamedTuple

import msgspec

from medmost.systems.template_directory import BUILTIN_TEMPLATES_DIR, own_file
from medmost.translation import gettext as _

ERRORS: Final = "remd-errors.csv"
"""The file that maps each РЭМД error code to a category.

A file with this name in the `templates/` configuration directory overrides the built-in file.
"""
BEFORE_DETAIL: Final = ". РЭМД: "
"""The text between medmost's advice and the words of РЭМД in a rejection's reason."""
ORGANIZATION: Final = "MM-REMD-ORGANIZATION"
CERTIFICATE: Final = "MM-REMD-CERTIFICATE"
DICTIONARY: Final = "MM-REMD-DICTIONARY"
VERSION: Final = "MM-REMD-VERSION"
CONTENT: Final = "MM-REMD-CONTENT"
OTHER: Final = "MM-REMD-OTHER"
ADMINISTRATOR_CODES: Final = (ORGANIZATION, CERTIFICATE, DICTIONARY, VERSION, OTHER)

Verdict = Literal["taken", "registered", "later", "returned", "refused", "stopped"]


class Category(NamedTuple):
    """The effect of an error.

    Attributes:
        code: medmost's own code for it.
        is_for_administrator: The task of a held record is not for the clinic.
        discards: The signature that cannot be sent again.
    """

    verdict: Verdict
    code: str
    is_for_administrator: bool = False
    discards: Literal["", "organization", "both"] = ""


CATEGORIES: Final = {
    "done": Category("registered", ""),
    "ignore": Category("taken", ""),
    "later": Category("later", "MM-REMD-LATER"),
    "signature": Category("returned", "MM-REMD-SIGNATURE", discards="both"),
    "new_signature": Category("returned", "MM-REMD-SIGNATURE", discards="both"),
    "version": Category("returned", VERSION, is_for_administrator=True),
    "organization": Category("stopped", ORGANIZATION, is_for_administrator=True),
    "organization_signature": Category(
        "stopped", CERTIFICATE, is_for_administrator=True, discards="organization"
    ),
    "dictionary": Category("refused", DICTIONARY, is_for_administrator=True),
    "template": Category("refused", OTHER, is_for_administrator=True),
    "operator": Category("refused", OTHER, is_for_administrator=True),
    "forbidden_version": Category("refused", VERSION, is_for_administrator=True),
    "patient": Category("refused", "MM-REMD-PATIENT"),
    "doctor": Category("refused", "MM-REMD-DOCTOR"),
    "department": Category("refused", ORGANIZATION),
    "content": Category("refused", CONTENT),
}


class ErrorAction(msgspec.Struct, frozen=True):
    """A row of the table: the name of a category, and medmost's advice."""

    next: str
    ru: str
    en: str

    @property
    def category(self) -> Category:
        return CATEGORIES.get(self.next, CATEGORIES["operator"])

    @property
    def administrator_code(self) -> str:
        """medmost's own code if the administrator must act, and otherwise an empty string."""
        return self.category.code if self.category.is_for_administrator else ""


NO_REASON: Final = ErrorAction("", *_("REMD rejected the request without a reason"))
UNRECOGNIZED: Final = ErrorAction(
    "",
    *_(
        "medmost did not recognize the response from REMD, so the document may be registered. Compare the "
        "element names with “REMD assumptions” in the manual"
    ),
)
SEARCH_REJECTED: Final = ErrorAction("", *_("REMD rejected the document search"))
_UNKNOWN_CODE: Final = ErrorAction("", *_("REMD returned an unknown code"))

_ORGANIZATION_SIGNATURE: Final = re.compile(
    r"\b(ЭЦ?П|подпис(ь|и|ью)|сертификат\w*)\s+(МО|(медицинской\s+)?организации)\b|\bORG_[A-Z]+ \[",
    re.IGNORECASE,
)
_WORDINGS: Final = (
    (None, re.compile(r"не\s+привязана\s+к\s+РМИС", re.IGNORECASE), "NO_RMIS"),
    ("signature", _ORGANIZATION_SIGNATURE, "ORG_SIGNATURE_OCCURRENCE_MISMATCH"),
    ("content", re.compile(r"^\s*Справочник\s+OID", re.IGNORECASE), "INVALID_DICTIONARY_VERSION"),
    ("dictionary", re.compile(r"^\s*Подразделение\b", re.IGNORECASE), "NO_DEPARTMENT"),
)
"""The causes that РЭМД reports under general codes: their category, the wording and the exact code."""
_NARROWED: Final = {
    "forbidden_version": ("version",),
    "new_signature": ("signature",),
    "organization_signature": ("signature",),
    "template": ("content", "signature"),
}
"""The categories that release 0.11.0 lacks, with those that it has for the same codes."""
_LEADING_CODE: Final = re.compile(r"[A-Z][A-Z0-9_]*: ")


def load_error_actions(own: Path | None = None) -> dict[str, ErrorAction]:
    """Load the table. A file in the directory `own` overrides the built-in table.

    The rows that an installation has copied from release 0.11.0 without a change get their current category.
    """
    builtin = _builtin_actions()
    if (file := own_file(own, ERRORS)) is None:
        return dict(builtin)
    actions = _read(file)
    unedited = set(builtin.values())
    for code, action in actions.items():
        if code in builtin and action in unedited and action.next in _NARROWED.get(builtin[code].next, ()):
            actions[code] = builtin[code]
    return actions


@cache
def _builtin_actions() -> Mapping[str, ErrorAction]:
    return _read(BUILTIN_TEMPLATES_DIR / ERRORS)


def _read(file: Path) -> dict[str, ErrorAction]:
    with file.open(encoding="utf-8-sig", newline="") as rows:
        return {row["code"]: ErrorAction(row["next"], row["ru"], row["en"]) for row in csv.DictReader(rows)}


def action_for(actions: Mapping[str, ErrorAction], code: str, detail: str) -> ErrorAction:
    """Return the action for an error, by its code and its wording."""
    action = actions.get(code, _UNKNOWN_CODE)
    for category, wording, exact_code in _WORDINGS:
        if category in (None, action.next) and wording.search(detail):
            return actions.get(exact_code) or _builtin_actions()[exact_code]
    return action


def names_organization_signature(reason: str) -> bool:
    """Return whether the words of РЭМД in a rejection's reason concern the organization's signature."""
    return _ORGANIZATION_SIGNATURE.search(reason.partition(BEFORE_DETAIL)[2]) is not None


def administrator_code(code: str) -> str:
    """Return medmost's own code for a stored rejection, or an empty string if it is for the clinic.

    A rejection is stored under the code from РЭМД only if this function then names the right party.
    """
    if code in ADMINISTRATOR_CODES:
        return code
    action = _builtin_actions().get(code)
    return action.administrator_code if action is not None else ""


def advice_in(reason: str, own: Path) -> str:
    """Return medmost's advice from the start of a rejection's reason, without the text from РЭМД."""
    start = reason.partition(BEFORE_DETAIL)[0]
    code = _LEADING_CODE.match(start)
    return start if start[code.end() if code else 0 :] in _advice_texts(own) else ""


@lru_cache(1)
def _advice_texts(own: Path) -> frozenset[str]:
    general = (_UNKNOWN_CODE, SEARCH_REJECTED, NO_REASON, UNRECOGNIZED)
    actions = (*_builtin_actions().values(), *load_error_actions(own).values(), *general)
    return frozenset(action.ru for action in actions)
