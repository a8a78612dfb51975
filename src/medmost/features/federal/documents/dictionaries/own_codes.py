"""The setting `gosuslugi.remd.codes`, which maps clinics' own codes and spellings to official codes."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from medmost.domain.results.hiv_names import ASSIGNED_HIV_CODES
from medmost.features.federal.documents.dictionaries.model import Dictionary
from medmost.mapping.local_codes import ALL_CLINICS, covers
from medmost.mapping.restrictions import ASSIGNING_DICTIONARIES, CodeList, assigned_codes, local_code
from medmost.translation import Message
from medmost.translation import gettext as _

SERVICES: Final = "1.2.643.5.1.13.13.11.1070"


class Entry(NamedTuple):
    """One line of the setting. `official` is empty until an operator fills it in."""

    scope: str
    dictionary: str
    own: str
    official: str


class OwnCodes:
    """The entries of the setting, which is a mapping of scope -> dictionary OID -> own code -> code."""

    def __init__(self, setting: Mapping[str, Mapping[str, Mapping[str, str]]] | None = None) -> None:
        self.entries = [
            Entry(scope, oid, own.strip(), official.strip())
            for scope, tables in (setting or {}).items()
            for oid, table in tables.items()
            for own, official in table.items()
        ]
        self._tables_by_clinic: dict[str, dict[str, dict[str, str]]] = {}

    def of_clinic(self, clinic: str) -> Mapping[str, Mapping[str, str]]:
        """Return dictionary OID -> own code -> official code. The entry with the narrowest scope applies."""
        if clinic not in self._tables_by_clinic:
            entries = [entry for entry in self.entries if covers(entry.scope, clinic)]
            entries.sort(key=lambda entry: (bool(entry.official), entry.scope != ALL_CLINICS, entry.scope))
            tables: dict[str, dict[str, str]] = {}
            for entry in entries:
                tables.setdefault(entry.dictionary, {})[entry.own] = entry.official
            self._tables_by_clinic[clinic] = tables
        return self._tables_by_clinic[clinic]

    def mistakes(self, dictionaries: Mapping[str, Dictionary]) -> Iterator[tuple[Entry, Message]]:
        """Yield the entries that have no effect or that replace an official code, with the reasons."""
        for entry in self.entries:
            dictionary = dictionaries.get(entry.dictionary)
            if dictionary is None:
                yield entry, _("the dictionary is not loaded")
            elif not entry.official:
                yield entry, _("the official code is not filled in")
            elif dictionary.coding(entry.official) is None:
                yield entry, _(t"the dictionary has no code {entry.official}")
            elif name := dictionary.name_of(entry.own):
                yield entry, _(t"the key is itself the official code of «{name}»")
            elif (named := dictionary.named(entry.own)) and entry.official not in {row.code for row in named}:
                yield (
                    entry,
                    _(t"the key is itself the official name of code {named[0].code}"),
                )

    def withheld_codes(
        self, services: Sequence[str], dictionaries: Mapping[str, Dictionary]
    ) -> tuple[str, ...]:
        """Return the listed codes, those that the dictionaries assign to them, and the clinics' own codes.

        A listed number applies in every code system. A number that only a dictionary assigns does not,
        because a service has many tests, and a laboratory's own numbers could coincide with theirs.
        """
        official = (*services, *sorted({*assigned_codes(services, dictionaries), *ASSIGNED_HIV_CODES}))
        listed = CodeList(official)
        entries = [entry for entry in self.entries if entry.dictionary in (SERVICES, *ASSIGNING_DICTIONARIES)]
        local = {local_code(entry.scope, entry.own) for entry in entries if listed.includes(entry.official)}
        local |= {local_code(ALL_CLINICS, code) for code in services if code.isdigit()}
        return (*official, *sorted(local))
