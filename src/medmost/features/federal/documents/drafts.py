"""Build the document file for a record: load the related data from the database and render a template."""

import hashlib
import re
from collections.abc import Iterable, Mapping, Sequence
from copy import copy
from datetime import date, datetime
from enum import Enum, auto
from pathlib import Path
from typing import Final

import msgspec

from medmost import __version__
from medmost.domain.errors import Fatal, Refused
from medmost.domain.kinds import Kind
from medmost.domain.organizations.branches import parent_oid
from medmost.domain.reasons import CANNOT_CANCEL_CODE, FORMER_DOCTOR_CODE, RESTRICTING, reasons_of
from medmost.domain.record import Doc, Fields, Side
from medmost.domain.results.document_facts import document_facts, sole_employer
from medmost.domain.states import Presence
from medmost.domain.summaries import CANCELLED, STATUS
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.federal.documents.cda.coder import ClinicCodes, UncodedValue
from medmost.features.federal.documents.cda.editions import (
    BUILTIN_EDITIONS_DIR,
    DRAFT_EDITION,
    Edition,
    builtin_editions,
    edition_of,
)
from medmost.features.federal.documents.cda.parse import creation_time
from medmost.features.federal.documents.cda.render import (
    DataProblem,
    RenderedDocument,
    as_time,
    codes_used,
    render,
)
from medmost.features.federal.documents.cda.source import TemplateInput
from medmost.features.federal.documents.cda.template_data import (
    DocumentNumber,
    PolicyHolder,
    document_data,
    document_titles,
)
from medmost.features.federal.documents.cda.times import parse_timestamp
from medmost.features.federal.documents.dictionaries.loader import DictionaryCache
from medmost.features.federal.documents.dictionaries.model import Dictionary
from medmost.features.federal.documents.dictionaries.own_codes import OwnCodes
from medmost.features.federal.documents.edition_choice import (
    KINDS_OF_DOCUMENTS,
    SHOWN_ON_PORTAL,
    EditionCatalog,
)
from medmost.features.federal.documents.rules.validator import Validator
from medmost.files.cda_patient import clinic_in
from medmost.mapping import load_mappings
from medmost.mapping.doctor_marks import doctor_has_left, has_several_posts, preferred_signer
from medmost.mapping.local_codes import report_codes, row_codes
from medmost.store.channels import documents
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.document_cards import current_card
from medmost.sync.pairs.registered_documents import header_of, published_clinic
from medmost.systems.fhir.normalize.patient import type_by_number
from medmost.translation import Message, join
from medmost.translation import gettext as _

EDITIONS: Final[Mapping[str, Sequence[str]]] = {
    "result": ("186", "174", "110", "75"),
    "vaccination": ("170", DRAFT_EDITION),
}
"""The built-in editions for each data type, the preferred one first. The settings can specify others."""
_PREVIOUS_EDITIONS: Final = ("75", "110")
"""Older editions, which are used only if the newer ones are hidden from citizens or cannot be registered."""
_CHOOSE_ANOTHER_EDITION: Final = _("Choose another one in gosuslugi.remd.editions")
_HAS_LEFT: Final = _(
    "the doctor has left the clinic and cannot sign; to send the document, name another doctor in the record"
)
_FORMER_DOCTOR: Final = DataProblem("", *_HAS_LEFT)
_WORKS_ELSEWHERE: Final = _(
    "the doctor works at several clinics, and the record names none of them; name the clinic in the record, "
    "or refer to the PractitionerRole instead of the Practitioner"
)

SIGNER_ROLES_OID: Final = "1.2.643.5.1.13.13.99.2.368"
"""The OID of the dictionary of signer roles."""
_DOCTOR_NAME_FIELDS: Final = ("doctor_last_name", "doctor_first_name", "doctor_patronymic")
_FULL_NAME: Final = re.compile(
    r"([А-ЯЁ-]{2,})\s+([А-ЯЁ-]{2,})(?<!ич)(?<!вна)(?<!чна)\s+([А-ЯЁ-]+(?:ич|вна|чна))", re.IGNORECASE
)
"""A last name, a first name and a patronymic. Only the patronymic's ending proves this order."""
_ABOUT_SIGNER: Final = re.compile("ФРМР|ФРМО")  # the registers of medical staff and of organizations


class Wording(Enum):
    """The templates that render a draft. Earlier ones stay, because signed files cannot be rewritten."""

    CURRENT = auto()
    UNEXPLAINED = auto()  # until 0.12.0, without the title, the linked file and the rows' specimens
    RELEASED = auto()  # 0.10.0
    RELEASED_BUILTIN = auto()


class Draft(msgspec.Struct, frozen=True):
    """A record's rendered file or its validation errors. `doctor` is the СНИЛС of the required signer."""

    edition: str
    number: DocumentNumber
    body: bytes
    doctor: str
    doctor_name: str
    problems: tuple[DataProblem, ...]
    ready: bool  # the record is final, so its document can be signed
    cancels: bool  # this version cancels a registered document
    clinic: str = ""  # the OID of the clinic or branch whose own codes apply
    header: Fields | None = None  # see `DocumentContents.header`
    uncoded: tuple[UncodedValue, ...] = ()
    used: TemplateInput = TemplateInput()
    has_unconfirmed_defaults: bool = False
    inputs: bytes = b""  # see `DocumentContents.inputs`


class DraftBuilder:
    """A builder of document files for the editions configured in this installation.

    Args:
        systems: A mapping from an organization's OID to its system number.
        samples: Whether the simulator's sample dictionaries may be used.
        own_codes: The official codes for the clinics' own codes and spellings.
        defaults_confirmed: Whether the organization has confirmed the built-in assumed values.
        signed_in_emias: Whether EMIAS creates the files, so that an edition needs no template.
        rules_folder: The directory with the ministry's packages. Close `validator` after using them.
    """

    def __init__(
        self,
        context: Context,
        editions: Mapping[str, Edition],
        chosen: Mapping[str, Sequence[str]] | None = None,
        systems: Mapping[str, str] | None = None,
        *,
        samples: bool = True,
        own_codes: OwnCodes | None = None,
        defaults_confirmed: bool = False,
        signed_in_emias: bool = False,
        rules_folder: Path | None = None,
    ) -> None:
        self.dictionary_cache = DictionaryCache()
        self.validator = Validator(rules_folder, logs_errors=True)
        self.editions = editions
        self.own_codes = own_codes or OwnCodes()
        self._context = context
        self._systems = systems or {}
        self._configured: dict[str, Sequence[str]] = dict(chosen or {})
        # Custom templates were written for the newest editions, and switching would silently bypass them.
        customized = any(
            not (path.is_relative_to(BUILTIN_EDITIONS_DIR) or path.parent.name == DRAFT_EDITION)
            for edition in editions.values()
            for path in edition.files.paths.values()
        )
        self._numbers_by_kind: Mapping[str, Sequence[str]] = {
            kind: tuple(number for number in numbers if not (customized and number in _PREVIOUS_EDITIONS))
            for kind, numbers in EDITIONS.items()
        } | self._configured
        self._allow_samples = samples
        self._defaults_confirmed = defaults_confirmed
        self._settings_digest = _digest(__version__, self.own_codes.entries, defaults_confirmed)
        self._signed_in_emias = signed_in_emias
        for edition in editions.values():
            if not edition.is_builtin:  # report errors in custom templates at startup
                codes_used(edition)

    def check_editions(self, tx: Transaction, kinds: Iterable[str]) -> None:
        """Verify that the editions for these data types can be registered today.

        Raises:
            Fatal MM-DOC-EDITION: An edition has no template, has expired, or is not listed in the official
                dictionary of editions.
        """
        for kind in kinds:
            catalog = self.catalog(tx)
            today = self._time(None).date()
            in_use = [edition.number for edition in self.in_use(tx, kind)]
            for number in self._configured.get(kind, in_use):
                if obstacle := catalog.rejection_reason(number, today):
                    raise _edition_error(number, obstacle, self._edition_advice(number, catalog, today))

    def _edition_advice(self, number: str, catalog: EditionCatalog, day: date) -> Message:
        """Return what to do about an edition that РЭМД would reject on `day`."""
        rejected = self.editions[number]
        has_alternative = any(
            (other.kind, other.when) == (rejected.kind, rejected.when)
            and catalog.rejection_reason(other.number, day) is None
            for other in self.editions.values()
        )
        if has_alternative:
            return _CHOOSE_ANOTHER_EDITION
        cause = _("medmost has no template for another edition that REMD accepts")
        return _(
            t'{cause}. To send the other data types meanwhile, set {rejected.kind} = "none" under '
            t"gosuslugi.channels"
        )

    def catalog(self, tx: Transaction) -> EditionCatalog:
        """Return the official status of the editions."""
        return EditionCatalog.of(self._dictionaries(tx, (KINDS_OF_DOCUMENTS, SHOWN_ON_PORTAL)))

    def in_use(self, tx: Transaction, kind: str) -> list[Edition]:
        """Return the editions that new documents of this data type get today."""
        today = self._time(None).date()
        chosen = (self._edition(tx, kind, dict(edition.when), today) for edition in self._candidates(kind))
        return list({edition.number: edition for edition in chosen if edition is not None}.values())

    def limited_to(self, edition: Edition) -> DraftBuilder:
        """Return a builder that previews all records of an edition's data type in that edition."""
        builder = copy(self)
        builder.editions = {edition.number: edition}
        builder._configured = {edition.kind: (edition.number,)}
        builder._numbers_by_kind = builder._configured
        return builder

    def editions_of(self, kind: str) -> Sequence[str]:
        """Return the edition numbers configured for a data type."""
        return self._numbers_by_kind.get(kind, ())

    def templates_digest(self) -> str:
        """Return a hash of the templates, and of the settings that choose and fill them."""
        files = [(number, edition.files.digest) for number, edition in self.editions.items()]
        inputs = (files, self._numbers_by_kind, self._systems, self._defaults_confirmed)
        return hashlib.sha256(repr(inputs).encode()).hexdigest()

    def _candidates(self, kind: str) -> list[Edition]:
        """Return the editions of a data type. Raise Fatal MM-DOC-EDITION if one has no template."""
        for number in self.editions_of(kind):
            if number not in self.editions:
                raise _edition_error(number, _("it has no template"), _CHOOSE_ANOTHER_EDITION)
        return [self.editions[number] for number in self.editions_of(kind)]

    def was_valid(self, tx: Transaction, number: str, created_at: float) -> bool:
        """Return whether РЭМД accepts an edition for a document of this date, in UTC seconds."""
        return self.catalog(tx).rejection_reason(number, self._time(created_at).date()) is None

    def _dictionaries(self, tx: Transaction, oids: Iterable[str]) -> dict[str, Dictionary]:
        loaded = self.dictionary_cache.get_many(tx, oids)
        return {oid: item for oid, item in loaded.items() if self._allow_samples or not item.sample}

    def _time(self, timestamp: float | None) -> datetime:
        return datetime.fromtimestamp(self._context.clock.now() if timestamp is None else timestamp, MOSCOW)

    def _edition(
        self, tx: Transaction, kind: str, fields: Fields, day: date, previous: str | None = None
    ) -> Edition | None:
        """Return the edition for a record, or None if none applies.

        An explicit setting is followed in its own order. Otherwise, a registered document stays in its
        `previous` edition while that is valid, and a new document gets the best edition in the catalog.
        """
        editions = self._candidates(kind)
        if kind in self._configured:
            return edition_of(editions, kind, fields)
        catalog = self.catalog(tx)
        candidates = [
            edition
            for edition in editions
            if edition.applies_to(kind, fields)
            and (edition.number not in _PREVIOUS_EDITIONS or self._is_usable(tx, edition))
        ]
        for edition in candidates:
            if edition.number == previous and catalog.rejection_reason(edition.number, day) is None:
                return edition
        # A draft needs the ministry's package, so it is chosen only if REMD accepts nothing else.
        verified = [
            e for e in candidates if e.is_verified and catalog.rejection_reason(e.number, day) is None
        ]
        return catalog.best(verified or candidates, day)

    def _is_usable(self, tx: Transaction, edition: Edition) -> bool:
        """Return whether all dictionaries of an edition are loaded."""
        oids = set(codes_used(edition))
        return oids == set(self._dictionaries(tx, oids))

    def time_of(self, row: PairRow, edition: Edition) -> str:
        """Return the time of the study or vaccination, in CDA format."""
        doc = row.pair.emias.doc
        fields = self._context.mappings[row.pair.kind].read(Side.EMIAS, doc).fields if doc is not None else {}
        return as_time(fields.get(edition.at))

    def build(
        self,
        tx: Transaction,
        row: PairRow,
        version: int,
        sent_fields: Fields | None = None,
        created_at: float | None = None,
        *,
        signed_edition: str | None = None,
        has_signature: bool = False,
        wording: Wording = Wording.CURRENT,
        stored: documents.DocumentContents | None = None,
    ) -> Draft:
        """Render the file for the current EMIAS version of a record.

        Args:
            sent_fields: The field values that are being sent. They override the values read from EMIAS.
            created_at: The date of the document, in UTC seconds. The default is the current time.
            signed_edition: The edition in which a doctor has already signed this version. It is used while
                it is valid, whatever the settings are.
            has_signature: Whether the doctor has signed the file that this draft is compared with.
            stored: A file that is returned without rendering if it was made from the same inputs.

        Raises:
            Refused MM-DOC-NONE: No edition applies to the record, or its contents are not stored.
        """
        kind = row.pair.kind
        doc, source = self._source_of(tx, row)
        record = with_doctor_names(_empty_record(kind) | source | (sent_fields or {}))
        signed = stored if signed_edition else None
        # An earlier release's file keeps its signer and clinic, unless РЭМД has rejected it because of them.
        is_kept = wording is not Wording.CURRENT and stored and not _ABOUT_SIGNER.search(stored.rejection)
        signer = {} if is_kept else preferred_signer(doc)
        # A file that another performer has signed is not signed again only because a doctor is preferred.
        if signed is None or _digits(signed.doctor) == _digits(signer.get("doctor_snils")):
            record |= signer
        clinic = str(record.get("organization_oid") or sole_employer(doc))
        kept = published_clinic(tx, self._context, row.pair) if version > 1 else ""
        kept = clinic_in(signed.file) if signed else kept
        employer = record["organization_oid"] = _clinic_of_document({} if is_kept else doc, record, kept)
        created = self._time(created_at)
        registered = documents.registered_edition(tx, row.pair.id) if version > 1 else None
        edition = self.editions.get(signed_edition or "")
        if not (
            edition is not None
            and edition.applies_to(kind, record)
            and self.was_valid(tx, edition.number, created.timestamp())
        ):
            edition = self._edition(tx, kind, record, created.date(), registered)
        if edition is None:
            if missing := self._missing_for_edition(kind, record):
                raise missing_data_error(missing)
            raise _no_document_error(_("no edition applies to it"))
        if self._signed_in_emias and edition.has_empty_template:
            raise _no_document_error(_("EMIAS creates the files of this edition"))
        if wording is Wording.RELEASED_BUILTIN:
            edition = builtin_editions().get(edition.number, edition)
        number = DocumentNumber(str(row.pair.id), version)
        data = document_data(
            edition,
            record,
            self.holder(tx, row),
            organization=self._load_organization(tx, record),
            number=number,
            systems=self._systems,
            created=created,
            facts=document_facts(doc) if wording is Wording.CURRENT else None,
        )
        dictionaries = self._dictionaries(tx, codes_used(edition))
        clinic_codes = ClinicCodes(self.own_codes.of_clinic(clinic), _foreign_codes(doc, record, source))
        inputs = self._digest_of_inputs(edition, data, dictionaries, clinic_codes, wording)
        if stored is not None and stored.source and stored.inputs == _digest_with_file(inputs, stored.file):
            used = TemplateInput(data, stored.source.fields, stored.source.codes)
            rendered = RenderedDocument(stored.file, used=used)
        else:
            titles = document_titles(self._kinds(), kind)
            as_released = wording in (Wording.RELEASED, Wording.RELEASED_BUILTIN)
            rendered = render(edition, data, dictionaries, titles, clinic_codes, as_released=as_released)
        has_unconfirmed_defaults = (
            rendered.uses_assumed_values and edition.has_builtin_defaults and not self._defaults_confirmed
        )
        if not has_signature and doctor_has_left(doc):
            problems: tuple[DataProblem, ...] = (_FORMER_DOCTOR,)
        elif employer is None and "employers" in document_facts(doc):
            problems = (DataProblem("organization_oid", *_WORKS_ELSEWHERE),)
        else:
            problems = _with_reason_for_post(rendered.problems, doc, record)
            problems = problems or self._date_errors(tx, edition, rendered.body)
        doctor = " ".join(str(record[name]) for name in _DOCTOR_NAME_FIELDS if record.get(name))
        return Draft(
            edition=edition.number,
            number=number,
            body=b"" if problems else rendered.body,
            doctor=_digits(record.get("doctor_snils")),
            doctor_name=doctor,
            problems=problems,
            ready=edition.is_ready(record),
            cancels=edition.cancels(record),
            clinic=clinic,
            header=header_of(self._context.declared_kind(kind), record),
            uncoded=rendered.uncoded,
            used=rendered.used,
            has_unconfirmed_defaults=has_unconfirmed_defaults,
            inputs=b"" if has_unconfirmed_defaults else _digest_with_file(inputs, rendered.body),
        )

    def _source_of(self, tx: Transaction, row: PairRow) -> tuple[Doc, Fields]:
        """Return the clinic's record and its values. Of a deleted one, only its document's header is left."""
        context = self._context
        pair = row.pair
        if (doc := pair.emias.doc) is not None:
            reading = context.mappings[pair.kind].read(Side.EMIAS, doc)
            return doc, context.stored_form(pair, Side.EMIAS, reading).fields
        if pair.emias.presence != Presence.GONE or pair.gosuslugi.current is None:
            raise _no_document_error(_("the patient is not linked, or the record was deleted"))
        registered = documents.latest_registered(tx, context.cipher, [pair.id]).get(pair.id)
        if registered is None or registered.contents.header is None:
            raise cannot_cancel_error()
        return {}, pair.gosuslugi.current | registered.contents.header | {STATUS: CANCELLED}

    def _missing_for_edition(self, kind: str, record: Fields) -> tuple[DataProblem, ...]:
        """Return the first empty field of those that select a record's edition."""
        deciding = {name for edition in self._candidates(kind) for name in edition.when}
        empty = sorted(name for name in deciding if record.get(name) is None)
        title = self._context.kind(kind).field_title
        return tuple(
            DataProblem(name, *join(": ", (title(name), _("the value is missing")))) for name in empty[:1]
        )

    def _digest_of_inputs(
        self,
        edition: Edition,
        data: Mapping[str, Mapping[str, object]],
        dictionaries: Mapping[str, Dictionary],
        codes: ClinicCodes,
        wording: Wording,
    ) -> bytes:
        """Return a hash of everything that `render` can write into a file."""
        template = edition.number, edition.type, edition.template_id, edition.name.ru, edition.files.digest
        tables = [dictionary.digest for dictionary in dictionaries.values()]
        return _digest(self._settings_digest, wording.name, template, tables, codes.foreign, data)

    def _date_errors(self, tx: Transaction, edition: Edition, file: bytes) -> tuple[DataProblem, ...]:
        """Return the reason why РЭМД would reject the file's date. A custom template can write any date."""
        created = parse_timestamp(creation_time(file))
        if created is None:
            return (DataProblem("", *_("the document date (effectiveTime) has no time or time zone")),)
        if obstacle := self.catalog(tx).rejection_reason(edition.number, created.date()):
            return (
                DataProblem("", *_(t"edition {edition.number} cannot be used for this date: {obstacle}")),
            )
        return ()

    def previews(self, tx: Transaction, ids: Iterable[int]) -> dict[int, Draft]:
        """Render the documents of these pairs without storing them.

        Records that are restricted, are not final yet or belong to no edition are omitted.
        """
        drafts = {}
        for id_, row in self._context.load_pairs(tx, ids).items():
            if reasons_of(row.pair) & RESTRICTING:
                continue
            try:
                draft: Draft | None = self.build(tx, row, 1)
            except Refused:
                draft = self._without_edition(row)
            if draft is not None and draft.ready:
                drafts[id_] = draft
        return drafts

    def _without_edition(self, row: PairRow) -> Draft | None:
        """Return an empty draft that names the missing value if no edition can be selected without it."""
        record = row.pair.emias.current
        if record is None or not (problems := self._missing_for_edition(row.pair.kind, record)):
            return None
        return Draft(
            edition="",
            number=DocumentNumber(str(row.pair.id)),
            body=b"",
            doctor="",
            doctor_name="",
            problems=problems,
            ready=any(edition.is_ready(record) for edition in self._candidates(row.pair.kind)),
            cancels=False,
            clinic=str(record.get("organization_oid") or ""),
        )

    async def violated_rules(self, draft: Draft) -> list[Message]:
        """Return the ministry's rules that a draft's file violates. Call this outside a transaction."""
        if not draft.body:
            return []
        return (await self.validator.validate(self.editions[draft.edition], draft.body)).obstacles

    async def packages(self) -> dict[str, str]:
        """Return the digest of each edition's package of rules, for the editions that have one."""
        return {number: digest for number in self.editions if (digest := await self.validator.digest(number))}

    def _kinds(self) -> dict[str, Kind]:
        return {name: mapping.kind for name, mapping in self._context.mappings.items()}

    def holder(self, tx: Transaction, row: PairRow) -> PolicyHolder:
        """Return the patient's current policy. The record itself may refer to a previous policy."""
        if (card := current_card(tx, self._context, row.patient_index)) is None:
            return PolicyHolder("", {})
        return PolicyHolder(str(card.pair.id), _with_policy_type(card.pair.emias.current or {}))

    def _load_organization(self, tx: Transaction, record: Fields) -> Fields | None:
        """Return the parent organization, or else the subdivision, which has the same identifiers."""
        oid = record.get("organization_oid")
        return load_organization(tx, self._context, parent_oid(oid)) or load_organization(
            tx, self._context, oid
        )


def _empty_record(kind: str) -> Fields:
    """Return the built-in fields without values. Templates read them even if a mapping has removed them."""
    builtin = load_mappings().get(kind)
    return dict.fromkeys(field.name for field in builtin.rule.fields) if builtin else {}


def _digits(snils: object) -> str:
    return re.sub(r"\D", "", str(snils or ""))


def _clinic_of_document(doc: Doc, record: Fields, kept: str) -> str | None:
    """Return the OID of the signer's employer. `kept` is the clinic that the ID of the set already has."""
    own = record.get("organization_oid")
    employers = document_facts(doc).get("employers", [own])
    chosen = own if parent_oid(own) in map(parent_oid, employers) else sole_employer(doc) or None
    return kept if kept and parent_oid(kept) != parent_oid(chosen) else chosen


def with_doctor_names(record: Fields) -> Fields:
    """Split the doctor's full name if the clinic's system has no separate fields for its parts."""
    match = _FULL_NAME.fullmatch(str(record.get("doctor_name") or "").strip())
    if match is None or any(record.get(name) for name in _DOCTOR_NAME_FIELDS):
        return record
    return record | dict(zip(_DOCTOR_NAME_FIELDS, match.groups(), strict=True))


def _with_policy_type(policy: Fields) -> Fields:
    """Add the type that the number's format determines if the clinic's system has no field for it."""
    if policy.get("policy_type"):
        return policy
    code = type_by_number(str(policy.get("policy_number") or ""))
    return policy | {"policy_type": {"2": "temporary", "3": "single"}.get(code)}


def _digest(*values: object) -> bytes:
    return hashlib.sha256(repr(values).encode()).digest()


def _digest_with_file(inputs: bytes, file: bytes) -> bytes:
    """Include the output, because a file can be retained although its inputs now give another one."""
    return hashlib.sha256(inputs + file).digest()


def load_organization(tx: Transaction, context: Context, oid: str | None) -> Fields | None:
    """Return the fields of the organization or subdivision with this OID, or None if it is unknown."""
    kind = "organization"
    key = context.key_index(context.kind(kind), {"oid": oid}) if kind in context.mappings else None
    ids = pairs.ids_by_keys(tx, kind, [key]).get(key, []) if key else []
    rows = context.load_pairs(tx, ids).values()
    return next((row.pair.emias.current for row in rows if row.pair.emias.current is not None), None)


def _foreign_codes(doc: Doc, record: Fields, read: Fields) -> dict[str, list[str]]:
    """Return the codes of a FHIR result and of its rows, by the path of the field that they stand for.

    Args:
        record: The fields of the document.
        read: The fields that were read from `doc`. Its rows are matched by position, so a row that is sent
            with another name gets no codes.
    """
    found = {"record.study_code": report_codes(doc)}
    codes_by_row = row_codes(doc)
    read_rows = read.get("observations") or ()
    if len(codes_by_row) != len(read_rows):
        return found
    rows = zip(record.get("observations") or (), read_rows, codes_by_row, strict=False)
    for index, (row, read_row, codes) in enumerate(rows):
        if row.get("name") == read_row.get("name"):
            found[f"record.observations[{index}].code"] = codes
    return found


def _with_reason_for_post(
    problems: tuple[DataProblem, ...], doc: Doc, record: Fields
) -> tuple[DataProblem, ...]:
    """Explain that a FHIR doctor's position is missing because there are several."""
    if not problems or record.get("doctor_post") or not has_several_posts(doc):
        return problems
    reason = _(
        "the doctor has several positions, and the record's clinic does not decide between them; refer to "
        "the PractitionerRole instead of the Practitioner"
    )
    return tuple(
        DataProblem(item.field, *reason) if item.field == "doctor_post" else item for item in problems
    )


def _edition_error(number: str, reason: Message, advice: Message) -> Fatal:
    message = _("edition {number} cannot be used: {reason}. {advice}")
    return Fatal("MM-DOC-EDITION", message.format(number=number, reason=reason, advice=advice))


def _no_document_error(message: Message) -> Refused:
    code = "MM-DOC-NONE"
    message = _(t"cannot create a document from this record: {message}")
    return Refused(code, message, said=code, reason=message.ru)


def missing_data_error(lacks: Sequence[DataProblem]) -> Refused:
    """Return the error that lists a record's validation errors."""
    code = FORMER_DOCTOR_CODE if _FORMER_DOCTOR in lacks else "MM-DOC-FIELD"
    problems = join("; ", lacks)
    return Refused(code, _(t"cannot create the document. {problems}"), said=code, reason=problems.ru)


def cannot_cancel_error() -> Refused:
    """Return the error for a document that stays registered although its record is canceled or deleted."""
    message = _(
        "the document is registered, but its record was canceled or deleted; contact the REMD operator"
    )
    return Refused(CANNOT_CANCEL_CODE, message, said=CANNOT_CANCEL_CODE, reason=message.ru)
