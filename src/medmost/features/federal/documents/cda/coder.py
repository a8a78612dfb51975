"""Find the official codes for a document. A code is written only if it is certain."""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any

import msgspec
from markupsafe import Markup

from medmost.features.federal.documents.cda.values import TemplateMistake, Value
from medmost.features.federal.documents.dictionaries.model import Coding, Dictionary
from medmost.translation import Message
from medmost.translation import gettext as _

POSITIONS = "1.2.643.5.1.13.13.11.1002"
"""Clinics often store a position by its official title instead of its code."""


class ClinicCodes(msgspec.Struct, frozen=True):
    """The clinic's own codes for one record.

    Attributes:
        entries: Dictionary OID -> the clinic's code or spelling -> the official code.
        foreign: The path of a field -> its codes in other code systems. Only an entry can translate them,
            because a local number can coincide with an official one.
    """

    entries: Mapping[str, Mapping[str, str]] = {}
    foreign: Mapping[str, Sequence[str]] = {}


class UncodedValue(msgspec.Struct, frozen=True, order=True):
    """A record's code or spelling that has no certain code in a dictionary.

    `text` is empty if the record has none. `name` is the laboratory's name for a test.
    """

    dictionary: str
    text: str
    name: str = ""


class Coder:
    """Template functions that output a code's XML attributes, with its name and dictionary version.

    Args:
        declared: The OIDs that are literals in the template. Only these dictionaries are looked up.

    Attributes:
        uncoded: The record's values for which no code was found, in order of appearance.
        found: The code of each value that was looked up, or an empty string if it has no certain code.
    """

    def __init__(
        self,
        dictionaries: Mapping[str, Dictionary],
        clinic_codes: ClinicCodes,
        report: Callable[[str, Message], None],
        declared: Collection[str],
    ) -> None:
        self._declared = declared
        self._dictionaries = dictionaries
        self._clinic_codes = clinic_codes
        self._report = report
        self.uncoded: dict[UncodedValue, None] = {}
        self.found: dict[str, str] = {}

    def code(self, oid: str, value: Any) -> Markup:
        """Return the attributes for a code from the record or the template."""
        return self._required(oid, value, by_name=False)

    def code_of(self, oid: str, value: Any) -> Markup:
        """Return the attributes for the code with this display name, which must be unique."""
        return self._required(oid, value, by_name=True)

    def has_code(self, oid: str, value: Any) -> bool:
        """Return whether `code` would succeed. A dictionary that is not loaded is still an error."""
        return len(self._matches(oid, value, by_name=False)) == 1

    def has_code_of(self, oid: str, value: Any) -> bool:
        """Return whether `code_of` would succeed. A dictionary that is not loaded is still an error."""
        return len(self._matches(oid, value, by_name=True)) == 1

    def _required(self, oid: str, value: Any, *, by_name: bool) -> Markup:
        matches = self._matches(oid, value, by_name=by_name)
        if len(matches) == 1:
            return _attributes(matches[0])
        text = self._stated_text(value)
        if not text and isinstance(value, Value):
            value.report_missing()
        elif text and oid in self._dictionaries:
            self._report_no_match(self._dictionaries[oid], value, text, len(matches))
        return Markup()

    def _matches(self, oid: str, value: Any, *, by_name: bool) -> list[Coding]:
        """Return the candidate codes, and record a value that does not have exactly one."""
        dictionary = self._dictionaries.get(oid)
        if dictionary is None and oid not in self._declared:
            raise TemplateMistake(_("write the dictionary's OID as a quoted literal, not as an expression"))
        if dictionary is None:
            message = _(t"the dictionary {oid} is not loaded: medmost dictionaries load")
            self._report("", message)
            return []
        text = _text(value)
        if not isinstance(value, Value):  # entries do not apply to the template's own constants
            return _official(dictionary, text, by_name=by_name)
        entries = self._clinic_codes.entries.get(oid, {})
        if entries.get(text):
            matches = _official(dictionary, entries[text], by_name=False)
        else:
            matches = _official(dictionary, text, by_name=by_name) or self._translated(dictionary, value)
        self.found[f"{value.path} {oid} {by_name:d}"] = matches[0].code if len(matches) == 1 else ""
        if len(matches) != 1:
            self.uncoded[UncodedValue(oid, self._stated_text(value), value.row_name)] = None
        return matches

    def _translated(self, dictionary: Dictionary, value: Value) -> list[Coding]:
        """Return the official codes that the entries give to a field's codes in other code systems."""
        entries = self._clinic_codes.entries.get(dictionary.oid, {})
        codes = {entries.get(code, "") for code in self._clinic_codes.foreign.get(value.path, ())}
        return [coding for code in sorted(codes) for coding in _official(dictionary, code, by_name=False)]

    def _stated_text(self, value: Any) -> str:
        """Return a value as text, or else its first code in another code system."""
        foreign = self._clinic_codes.foreign.get(value.path, ()) if isinstance(value, Value) else ()
        return _text(value) or next(iter(foreign), "")

    def _report_no_match(self, dictionary: Dictionary, value: Any, text: str, match_count: int) -> None:
        label = f"{dictionary.oid} «{dictionary.name}» {dictionary.version}"
        message = _(t"the dictionary {label} does not contain «{text}»")
        if match_count:
            message = _(t"«{text}» matches {match_count} codes in the dictionary {label}")
        if isinstance(value, Value):
            advice = _("{reason} (map it to an official code in gosuslugi.remd.codes)")
            value.report_error(advice.format(reason=message))
        else:
            self._report("", message)


def _text(value: Any) -> str:
    """Return a value as text, without reporting an empty value as missing."""
    return "" if isinstance(value, Value) and value.is_empty else str(value).strip()


def _official(dictionary: Dictionary, text: str, *, by_name: bool) -> list[Coding]:
    if not text:
        return []
    if by_name:
        return dictionary.named(text)
    coding = dictionary.coding(text)
    if coding is None and dictionary.oid == POSITIONS:  # a remark in parentheses may mean another position
        return [each for each in dictionary.named(text) if each.name.casefold() == text.casefold()]
    return [coding] if coding else []


def _attributes(coding: Coding) -> Markup:
    return Markup(
        'code="{}" codeSystem="{}" codeSystemName="{}" codeSystemVersion="{}" displayName="{}"'
    ).format(coding.code, coding.oid, coding.dictionary, coding.version, coding.name)
