"""Makes the file of a record: gathers what stands elsewhere in the state, and fills a template."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from datetime import date, datetime
from typing import Final

import msgspec

from medmost.domain.errors import Fatal, Refused
from medmost.domain.kinds import Kind
from medmost.domain.record import Fields, Side
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.documents.cda.editions import Edition, edition_of
from medmost.features.documents.cda.render import Lack, as_time, codes_used, render
from medmost.features.documents.cda.template_data import (
    DocumentNumber,
    Holder,
    document_data,
    document_titles,
    head_of,
)
from medmost.features.documents.dictionaries.loader import DictionaryShelf
from medmost.store.records import pairs, patients
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context

EDITIONS: Final[Mapping[str, Sequence[str]]] = {"result": ("186", "174"), "vaccination": ("170",)}
"""Editions that are used where the settings name none."""

KINDS_OF_DOCUMENTS: Final = "1.2.643.5.1.13.13.11.1520"
"""The dictionary of editions: what РЭМД registers, and since and until when."""
ROLES: Final = "1.2.643.5.1.13.13.99.2.368"
"""The dictionary of what people are when they sign."""
_DOCTOR: Final = ("doctor_last_name", "doctor_first_name", "doctor_patronymic")


class Draft(msgspec.Struct, frozen=True):
    """The file of a record, or what the record lacks for it. `doctor`: the СНИЛС of who has to sign it."""

    edition: str
    number: DocumentNumber
    body: bytes
    doctor: str
    doctor_name: str
    lacks: tuple[Lack, ...]
    ready: bool  # the record is final: its document may be signed
    cancels: bool  # it takes a registered document back


class Drafts:
    """Makes files by the editions of this installation.

    `systems`: OID of an organisation -> number of its system. `samples`:
    the stand's few codes are good enough.
    """

    def __init__(
        self,
        context: Context,
        editions: Mapping[str, Edition],
        chosen: Mapping[str, Sequence[str]] | None = None,
        systems: Mapping[str, str] | None = None,
        *,
        samples: bool = True,
    ) -> None:
        self.shelf = DictionaryShelf()
        self.editions = editions
        self._context, self._chosen, self._systems = context, {**EDITIONS, **(chosen or {})}, systems or {}
        self._samples = samples
        self._codes: dict[str, set[str]] = {}
        for edition in editions.values():
            if not edition.shipped:  # a mistake in a site's own template is told at the start
                self._codes_of(edition)

    def check_editions(self, tx: Transaction, kinds: Iterable[str]) -> None:
        """Looks whether the editions of these kinds can be registered today.

        Raises:
            Fatal MM-DOC-EDITION: one has no template, or the register's own list says that it is over or
            unknown.
        """
        known = self.shelf.take(tx, [KINDS_OF_DOCUMENTS]).get(KINDS_OF_DOCUMENTS)
        today = datetime.fromtimestamp(self._context.clock.now(), MOSCOW).date()
        for number in (number for kind in kinds for number in self._chosen.get(kind, ())):
            if number not in self.editions:
                raise _no_edition(number, "для неё нет шаблона", "it has no template")
            if known is None or known.sample:
                continue
            if known.coding(number) is None:
                raise _no_edition(
                    number, f"её нет в справочнике {known.version}", f"version {known.version} lacks it"
                )
            if (end := _day(known.value(number, "END_DATE"))) is not None and end < today:
                raise _no_edition(
                    number, f"она действовала до {end:%d.%m.%Y}", f"it was in force until {end}"
                )

    def editions_of(self, kind: str) -> Sequence[str]:
        """Returns the numbers of the editions that records of a kind may become."""
        return self._chosen.get(kind, ())

    def _codes_of(self, edition: Edition) -> set[str]:
        """Returns the dictionaries that an edition's template names; it is read once."""
        if edition.number not in self._codes:
            self._codes[edition.number] = set(codes_used(edition))
        return self._codes[edition.number]

    def edition(self, kind: str, fields: Fields) -> Edition | None:
        """Returns the edition that such a record becomes; None where there is none for it."""
        return edition_of([self.editions[number] for number in self._chosen.get(kind, ())], kind, fields)

    def time_of(self, row: PairRow, edition: Edition) -> str:
        """Returns the time that a document of this record has to name, as its file writes it."""
        doc = row.pair.emias.doc
        fields = self._context.mappings[row.pair.kind].read(Side.EMIAS, doc).fields if doc is not None else {}
        return as_time(fields.get(edition.at))

    def make(self, tx: Transaction, row: PairRow, version: int, carried: Fields | None = None) -> Draft:
        """Makes the file of a record as EMIAS shows it.

        `carried`: fields in the form in which they are being sent.

        Raises:
            Refused MM-DOC-NONE: records like this one become no document, or nothing is known of it.
        """
        context, kind = self._context, row.pair.kind
        doc = row.pair.emias.doc
        if doc is None:
            raise _none(
                "о ней нечего сказать: пациент не подключён или её уже нет",
                "its patient is not linked, or it is gone",
            )
        record = context.mappings[kind].read(Side.EMIAS, doc).fields | (carried or {})
        if (edition := self.edition(kind, record)) is None:
            raise _none("для таких записей нет редакции", "there is no edition for records like this one")
        number = DocumentNumber(str(row.pair.id), version)
        data = document_data(
            edition, record, self._holder(tx, row), self._organization(tx, record), number, self._systems
        )
        dictionaries = self.shelf.take(tx, self._codes_of(edition))
        if not self._samples:
            dictionaries = {oid: one for oid, one in dictionaries.items() if not one.sample}
        made = render(edition, data, dictionaries, document_titles(self._kinds(), kind))
        doctor = " ".join(str(record[name]) for name in _DOCTOR if record.get(name))
        return Draft(
            edition=edition.number,
            number=number,
            body=made.body,
            doctor=str(record.get("doctor_snils") or ""),
            doctor_name=doctor,
            lacks=made.lacks,
            ready=edition.is_ready(record),
            cancels=edition.cancels(record),
        )

    def lacks_of(self, tx: Transaction, ids: Iterable[int]) -> dict[int, tuple[Lack, ...]]:
        """Makes the documents of these pairs, keeps none of them, and returns what each lacks.

        Those that become no document, or none before their record is final, are left out.
        """
        found = {}
        for id_, row in self._context.stored(tx, ids).items():
            with suppress(Refused):
                draft = self.make(tx, row, 1)
                if draft.ready:
                    found[id_] = draft.lacks
        return found

    def _kinds(self) -> dict[str, Kind]:
        return {name: mapping.kind for name, mapping in self._context.mappings.items()}

    def _holder(self, tx: Transaction, row: PairRow) -> Holder:
        """The patient's present policy; the record may name a former one."""
        context, patient = self._context, row.patient_index
        if patient is None:
            return Holder("", {})
        numbers = [patient, *sorted(patients.group(tx, patient) - {patient})]
        for index in numbers:
            for policy in context.stored(tx, pairs.ids_of_patient(tx, index, ["policy"])).values():
                if not policy.pair.closed and policy.pair.emias.now is not None:
                    return Holder(str(policy.pair.id), policy.pair.emias.now)
        return Holder("", {})

    def _organization(self, tx: Transaction, record: Fields) -> Fields | None:
        """The organisation itself, not its subdivision; else the subdivision, which has the same numbers."""
        context, kind = self._context, "organization"
        if kind not in context.mappings:
            return None
        for oid in dict.fromkeys((head_of(record.get("organization_oid")), record.get("organization_oid"))):
            key = context.key_index(context.kind(kind), {"oid": oid})
            ids = pairs.ids_by_keys(tx, kind, [key]).get(key, []) if key else []
            for one in context.stored(tx, ids).values():
                if one.pair.emias.now is not None:
                    return one.pair.emias.now
        return None


def _day(text: str) -> date | None:
    """A day as the register writes it, 01.07.2025; None for anything else."""
    try:
        return datetime.strptime(text, "%d.%m.%Y").date()  # noqa: DTZ007  # a day has no zone
    except ValueError:
        return None


def _no_edition(number: str, ru: str, en: str) -> Fatal:
    return Fatal(
        "MM-DOC-EDITION",
        f"Редакция {number} не годится: {ru}. Выберите другую в gosuslugi.remd.editions",
        f"edition {number} cannot be used: {en}. Choose another one in gosuslugi.remd.editions",
    )


def _none(ru: str, en: str) -> Refused:
    code = "MM-DOC-NONE"
    text = f"Документа из этой записи не будет: {ru}"
    return Refused(code, text, f"this record becomes no document: {en}", said=code, reason=text)


def lacking(lacks: Sequence[Lack]) -> Refused:
    """Says what a record lacks for its document."""
    ru, en = "; ".join(lack.ru for lack in lacks), "; ".join(lack.en for lack in lacks)
    code, text = "MM-DOC-FIELD", f"Документ не составить. {ru}"
    return Refused(code, text, f"the document cannot be made. {en}", said=code, reason=ru)
