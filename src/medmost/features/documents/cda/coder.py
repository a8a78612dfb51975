"""Find the official codes for a document."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from markupsafe import Markup

from medmost.features.documents.cda.values import Value
from medmost.features.documents.dictionaries.model import Coding, Dictionary
from medmost.translation import Message
from medmost.translation import gettext as _


class Coder:
    """Template functions that output a code's XML attributes, with its name and dictionary version."""

    def __init__(
        self,
        dictionaries: Mapping[str, Dictionary],
        report: Callable[[str, Message], None],
    ) -> None:
        self._dictionaries = dictionaries
        self._report = report

    def code(self, oid: str, value: Any, *, by_name: bool = False) -> Markup:
        """Return the attributes for a code from the record or the template."""
        text = str(value).strip()
        dictionary = self._dictionary(oid)
        if dictionary is None or not text:
            return Markup()
        matches = self._matches(dictionary, text, by_name=by_name)
        if len(matches) != 1:
            self._report_no_match(oid, value, text, dictionary, len(matches))
            return Markup()
        return _attributes(matches[0])

    def code_of(self, oid: str, value: Any) -> Markup:
        """Return the attributes for the code with this display name, which must be unique."""
        return self.code(oid, value, by_name=True)

    def has_code(self, oid: str, value: Any, *, by_name: bool = False) -> bool:
        """Return whether `code` would succeed. A dictionary that is not loaded is still an error."""
        dictionary = self._dictionary(oid)
        if dictionary is None or not value:
            return False
        return len(self._matches(dictionary, str(value).strip(), by_name=by_name)) == 1

    def has_code_of(self, oid: str, value: Any) -> bool:
        return self.has_code(oid, value, by_name=True)

    def _matches(self, dictionary: Dictionary, text: str, *, by_name: bool) -> list[Coding]:
        if by_name:
            return dictionary.named(text)
        coding = dictionary.coding(text)
        return [coding] if coding else []

    def _dictionary(self, oid: str) -> Dictionary | None:
        if (dictionary := self._dictionaries.get(oid)) is None:
            self._report(
                "", _("the dictionary {oid} is not loaded: medmost dictionaries load").format(oid=oid)
            )
        return dictionary

    def _report_no_match(
        self, oid: str, value: Any, text: str, dictionary: Dictionary, match_count: int = 0
    ) -> None:
        label = f"{oid} «{dictionary.name}» {dictionary.version}"
        message = _("the dictionary {label} does not contain «{text}»").format(label=label, text=text)
        if match_count:
            message = _("«{text}» matches {match_count} codes in the dictionary {label}").format(
                label=label, text=text, match_count=match_count
            )
        self._report(value.path if isinstance(value, Value) else "", message)


def _attributes(coding: Coding) -> Markup:
    return Markup(
        'code="{}" codeSystem="{}" codeSystemName="{}" codeSystemVersion="{}" displayName="{}"'
    ).format(coding.code, coding.oid, coding.dictionary, coding.version, coding.name)
