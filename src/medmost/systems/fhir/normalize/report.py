"""Normalize a DiagnosticReport: collect its Observations into `contained`, one for each row of the result."""

from collections import Counter
from collections.abc import Callable

import msgspec

from medmost.domain.record import Doc
from medmost.domain.results.document_facts import add_document_facts
from medmost.domain.results.findings import STATED
from medmost.domain.results.marks import (
    INCOMPLETE,
    PERFORMER,
    STUDY_DATE,
    SUSCEPTIBILITIES,
    headline,
    marked_name,
)
from medmost.systems.adapter.record import ADDED
from medmost.systems.fhir.datatypes import (
    UnreadableError,
    copied,
    date_text,
    day_of,
    descendants,
    element,
    elements,
    instant,
    is_partial,
    label,
    string,
    trim_fractions,
)
from medmost.systems.fhir.graph import Graph, Lookup, Normalized
from medmost.systems.fhir.identifiers import current_identifier, put_first, value_of
from medmost.systems.fhir.normalize.attachments import read_attachments
from medmost.systems.fhir.normalize.categories import category_name, is_clinical_note, set_category
from medmost.systems.fhir.normalize.context import (
    add_context,
    earliest_time,
    effective,
    read_specimen,
    sole_organisms,
)
from medmost.systems.fhir.normalize.findings import facts_of, findings_of
from medmost.systems.fhir.normalize.notes import (
    hidden_note_digests,
    note_digests,
    note_lines,
    shared_note_digests,
)
from medmost.systems.fhir.normalize.observations import (
    ResultRow,
    Specimen,
    critical_remark,
    row_of,
)
from medmost.systems.fhir.normalize.owners import MAX_PANEL_DEPTH
from medmost.systems.fhir.normalize.participants import (
    clinic_of,
    describe_participants,
    device_name,
    organization_name,
    set_extension,
)
from medmost.systems.fhir.normalize.references import identify
from medmost.systems.fhir.normalize.specimen_conditions import condition_digests, condition_lines
from medmost.systems.fhir.normalize.vocabulary import absence_reason, answer
from medmost.systems.fhir.terminology import SERVICES, STUDIES, TESTS, Terminology, code_in, with_code_first

DOCUMENT = "urn:medmost:document"
_STATUSES = dict.fromkeys(("amended", "corrected", "appended"), "final")
_STATUSES |= dict.fromkeys(("registered", "partial"), "preliminary")
_CORRECTIONS = {"amended": "исправлен", "corrected": "исправлен", "appended": "дополнен"}


def diagnostic_report(
    record: Normalized, graph: Graph, omits: Callable[[Doc], bool] = lambda _: False
) -> None:
    """Normalize a report. `omits` selects the Observations that must not be shown in it."""
    source = record.doc
    doc = record.doc = graph.terms.named(source)
    status = string(doc, "status")
    if status == "entered-in-error" or is_clinical_note(doc):
        record.withdrawn = True
        return
    doc["status"] = _STATUSES.get(status, status)
    put_first(doc, DOCUMENT, current_identifier(doc, DOCUMENT, graph.today) or {"value": doc.get("id")})
    collector = _Collector(record, graph, omits)
    rows = collector.rows()
    observations = [entry for entry in collector.observations if entry.get("status") != "entered-in-error"]
    specimens = [read_specimen(entry, doc, record, graph) for entry in elements(doc, "specimen")]
    set_category(doc, observations)
    _set_service(doc, graph.terms)
    _set_equipment(doc, observations, graph)
    _attribute_specimens(doc, rows, collector.specimens, graph)
    performers = _set_performers(doc, graph)
    taken_at = effective(doc) or earliest_time(rows, specimens)
    context, details = add_context(rows, specimens, string(doc["code"], "text"), taken_at)
    if not any(map(effective, observations)):
        _set_collection_time(doc, [*specimens, *filter(None, (row.specimen for row in rows))], taken_at)
    doc["contained"] = [row.doc | {"code": row.doc["code"] | {"text": _marked_name(row)}} for row in rows]
    findings = [label(concept) or answer(concept) for concept in elements(doc, "conclusionCode")]
    doc.pop("conclusionCode", None)
    lines = [string(doc, "conclusion"), *findings]
    texts, attached_lines, is_incomplete = read_attachments(
        doc, graph, has_content=bool(rows) or any(lines), is_corrected=status in ("amended", "corrected")
    )
    headlines = [] if status == "cancelled" else _headlines(rows)
    correction = _correction(doc | {"status": status}, observations)
    if not record.unread:
        stated = {
            "findings": [
                list(part) for part in msgspec.to_builtins(findings_of(source, rows, specimens, texts))
            ],
            "facts": msgspec.to_builtins(facts_of(source, rows, specimens)),
            "conditions": msgspec.to_builtins(condition_digests(rows, specimens)),
            "notes": msgspec.to_builtins(note_digests(source, rows, specimens)),
            "sole_organisms": sole_organisms(rows),
            "headlines": len(headlines),
            "context": context,
            "correction": correction,
        }
        if (hidden := hidden_note_digests(rows, specimens)) or stated["notes"]:
            stated["hidden_notes"] = msgspec.to_builtins(hidden)
        if hidden:
            shared = msgspec.to_builtins(shared_note_digests(rows, specimens))
            stated["shared_notes"] = [list(part) for part in shared]
        doc.setdefault(ADDED, {})[STATED] = stated | ({"details": details} if details else {})
    remarks = _remark_lines(rows)
    lines += [*attached_lines, *remarks.values(), *note_lines(source, rows, specimens)]
    if is_incomplete or not all(findings):
        lines.append(INCOMPLETE)
    conditions = condition_lines(rows, specimens)
    lines = [*headlines, correction, *context, *conditions, *lines, *_set_times(doc, taken_at), *performers]
    if any(lines):
        doc["conclusion"] = _conclusion(lines, comments={line for row, line in remarks.items() if row.notes})


def _conclusion(lines: list[str], *, comments: set[str]) -> str:
    """Join the lines. Only comments may repeat, as the same drug's note does for two organisms."""
    shown: list[str] = []
    for line in filter(None, lines):
        if line in comments or line not in shown:
            shown.append(line)
    return "\n".join(shown)


def _remarks_in_name(row: ResultRow) -> list[str]:
    """Return the remarks that must be next to the value, because other rows may have the same name."""
    return [
        *filter(None, [critical_remark(row)]),
        *(text for text in row.phrases if text in SUSCEPTIBILITIES and text != row.value),
    ]


def _marked_name(row: ResultRow) -> str:
    return marked_name(row.name, ", ".join(remarks)) if (remarks := _remarks_in_name(row)) else row.name


def _remark_lines(rows: list[ResultRow]) -> dict[ResultRow, str]:
    """Return the lines with the rows' remarks. A susceptibility needs a name that identifies its row."""
    counts = Counter(row.name for row in rows)
    remarks = (
        (row, [text for text in row.remarks if counts[row.name] == 1 or text not in SUSCEPTIBILITIES])
        for row in rows
    )
    return {row: f"{row.name}: {'; '.join(texts)}" for row, texts in remarks if texts}


def _headlines(rows: list[ResultRow]) -> list[str]:
    lines = (
        headline(row.name, row.value, string(element(row.doc, "valueQuantity"), "unit"))
        for row in rows
        if critical_remark(row)
    )
    return list(dict.fromkeys(lines))


def _correction(report: Doc, observations: list[Doc]) -> str:
    """Return a line that states a correction. R4 has no time for it, so the line gives the last change."""
    corrected = [entry for entry in (*observations, report) if str(entry.get("status")) in _CORRECTIONS]
    if not corrected:
        return ""
    stamps = (
        element(entry, "meta").get("lastUpdated", element(report, "meta").get("lastUpdated"))
        for entry in corrected
    )
    latest = max(filter(None, map(instant, stamps)), default=None)
    when = f", последнее изменение {date_text(latest.isoformat())}" if latest else ""
    return f"Результат {_CORRECTIONS[corrected[0]['status']]}{when}"


class _Collector:
    """A depth-first traversal of `result`, `hasMember` and `component`."""

    def __init__(self, record: Normalized, graph: Graph, omits: Callable[[Doc], bool]) -> None:
        self._record = record
        self._graph = graph
        self._omits = omits
        self._rows: list[ResultRow] = []
        self.observations: list[Doc] = []
        self.specimens: dict[ResultRow, tuple[Doc, Doc]] = {}  # a row's reference, and its container

    def rows(self) -> list[ResultRow]:
        report = self._record.doc
        references = {member.get("reference") for _, member in descendants(report) if "reference" in member}
        for index, reference in enumerate(elements(report, "result")):
            self._visit(reference, report, f"result[{index}]", None, 0)
        for index, resource in enumerate(elements(report, "contained")):
            is_observation = resource.get("resourceType", "Observation") == "Observation"
            if is_observation and f"#{resource.get('id')}" not in references:
                self._add(resource, report, f"contained[{index}]", None, 0)
        return self._rows

    def _visit(self, reference: Doc, container: Doc, path: str, parent: ResultRow | None, depth: int) -> None:
        """Add one referenced Observation. Continue after a problem, so that all of them are reported."""
        try:
            observation = self._load(reference, container, path)
            if depth > MAX_PANEL_DEPTH:
                raise UnreadableError(path)
            if not any(observation is known for known in self.observations) and not self._omits(observation):
                is_contained = string(reference, "reference").startswith("#")
                self._add(observation, container if is_contained else observation, path, parent, depth)
        except UnreadableError as error:
            self._record.unread.append(error.path if error.path.startswith(path) else f"{path}.{error.path}")

    def _load(self, reference: Doc, container: Doc, path: str) -> Doc:
        graph = self._graph
        observation = graph.resolve(reference, container, "Observation")
        target = graph.target(reference)
        if observation is None:
            self._record.incomplete = True
            raise UnreadableError(path)
        if not string(reference, "reference").startswith("#"):
            self._record.parts.append(observation)
        if target and target.version and target.version != element(observation, "meta").get("versionId"):
            # The report pins an earlier version. If that was corrected since, neither is safe to show.
            if observation.get("status") in ("amended", "corrected", "cancelled", "entered-in-error"):
                raise UnreadableError(f"{path}.status")
            pinned = graph.lookup(Lookup("version", target.type, target.id, target.version))
            observation = pinned[0] if pinned else {}
            self._record.parts += pinned
        if observation.get("resourceType") != "Observation":
            raise UnreadableError(path)
        return observation

    def _add(self, observation: Doc, container: Doc, path: str, parent: ResultRow | None, depth: int) -> None:
        self.observations.append(observation)
        status = observation.get("status")
        if status == "entered-in-error":
            return
        if status == "preliminary" == self._record.doc["status"]:
            status = "final"  # the report's status already says it, so the row needs no remark
        self._check_subject(observation, container, path)
        terms = self._graph.terms
        source = observation
        observation = terms.named(source)
        components = elements(observation, "component")
        members = elements(observation, "hasMember")
        is_group = bool(components or members)
        row = row_of(observation, path, status, terms, is_group=is_group)
        row.source = source
        row.parent = parent
        row.id = string(observation, "id")
        row.derived_from = tuple(map(self._id_of, elements(observation, "derivedFrom")))
        if specimen := element(observation, "specimen"):
            row.specimen = read_specimen(specimen, container, self._record, self._graph)
            self.specimens[row] = specimen, container
        if not is_group or row.value or row.remarks or "interpretation" in row.doc:
            self._rows.append(row)
        else:  # a heading has no row, but the mapping must still see any unknown members
            self._record.unread += [f"{path}.{name}" for name in ("focus",) if name in observation]
        for index, component in enumerate(components):
            part = row_of(component, f"{path}.component[{index}]", status, terms)
            part.source = elements(source, "component")[index]
            part.parent = row
            part.is_component = True
            self._rows.append(part)
        for index, member in enumerate(members):
            self._visit(member, container, f"{path}.hasMember[{index}]", row, depth + 1)

    def _check_subject(self, observation: Doc, container: Doc, path: str) -> None:
        """Reject an Observation about someone or something other than the report's patient."""
        subject = copied(element(observation, "subject"))
        expected = element(self._record.doc, "subject")
        if not subject.keys() & {"reference", "identifier"}:
            return
        if "reference" in subject and subject["reference"] == expected.get("reference"):
            return
        identify(subject, container, self._graph, "Patient")
        if value_of(element(subject, "identifier")) != value_of(element(expected, "identifier")):
            raise UnreadableError(f"{path}.subject")

    def _id_of(self, reference: Doc) -> str:
        target = self._graph.target(reference)
        return target.id if target else string(reference, "reference").removeprefix("#")


def _set_times(doc: Doc, taken: str) -> list[str]:
    """Set `effectiveDateTime`. Gosuslugi has no partial dates, so return such a date as a line of text."""
    doc.pop("effectivePeriod", None)
    doc.pop("effectiveDateTime", None)
    if taken and not is_partial(taken):
        doc["effectiveDateTime"] = taken
    trim_fractions(doc, "effectiveDateTime", "issued")
    return [STUDY_DATE + date_text(taken)] if is_partial(taken) else []


def _set_collection_time(doc: Doc, specimens: list[Specimen], taken_at: str) -> None:
    """State for the document when the specimens were collected, if that was on one day before the study."""
    times = {earliest_time([], [specimen]) for specimen in specimens}
    if len(set(map(day_of, times))) == 1 and not is_partial(first := min(times)):
        add_document_facts(doc, collected_at=day_of(first) != day_of(taken_at) and first)


def _set_service(doc: Doc, terms: Terminology) -> None:
    """Set the title, the service code and the study code. A foreign code is used only for its text."""
    concept = element(doc, "code")
    study = terms.code(concept, STUDIES)
    service = code_in(concept, SERVICES) or code_in(concept, "")
    service = service or terms.attribute(concept, STUDIES, "NMU") or terms.attribute(concept, TESTS, "NMU")
    title = label(concept) or terms.name(STUDIES, study) or terms.name(TESTS, terms.code(concept, TESTS))
    if absence_reason(concept, needs_system=True) or not any(map(str.isalnum, title)):
        title = category_name(doc)
    doc["code"] = with_code_first(concept, "" if ";" in service else service) | (
        {"text": title} if title else {}
    )
    set_extension(doc, "study-code", study)


def _set_performers(doc: Doc, graph: Graph) -> list[str]:
    """Put the doctor and the clinic first. Return a line with the name of a clinic that has no OID."""
    performers = elements(doc, "performer")
    interpreters = elements(doc, "resultsInterpreter")
    clinic = copied(clinic_of(performers or interpreters, doc, graph))
    doctors = [*interpreters, *(copied(entry) for entry in performers if entry.get("type") != "Organization")]
    doctors.sort(key=lambda entry: entry.get("type") == "Organization")
    organizations = [entry for entry in performers if entry.get("type") == "Organization"]
    if doctors:
        describe_participants(doctors, organizations or [clinic or {}], doc, graph)
        doc["resultsInterpreter"] = doctors
    if clinic:
        doc["performer"] = [clinic, *(entry for entry in performers if entry != clinic)]
        return []
    return [PERFORMER + name for entry in organizations if (name := organization_name(entry, doc, graph))]


def _set_equipment(doc: Doc, observations: list[Doc], graph: Graph) -> None:
    """Name the devices and the specimen. The Observations' specimen is used if they all have the same one."""

    def references(name: str) -> list[tuple[Doc, Doc]]:
        return [
            (element(entry, name), entry if "contained" in entry else doc)
            for entry in observations
            if name in entry
        ]

    devices = dict.fromkeys(device_name(*entry, graph) for entry in references("device"))
    set_extension(doc, "device", ", ".join(filter(None, devices)))
    if specimens := elements(doc, "specimen"):
        specimens[0]["display"] = _specimen_name(specimens[0], doc, graph)
    elif len(names := {_specimen_name(*entry, graph) for entry in references("specimen")}) == 1:
        doc["specimen"] = [{"display": names.pop()}]


def _specimen_name(reference: Doc, container: Doc, graph: Graph) -> str:
    specimen = graph.resolve(reference, container) or {}
    return string(reference, "display") or label(graph.terms.named(element(specimen, "type")))


def _attribute_specimens(
    doc: Doc, rows: list[ResultRow], references: dict[ResultRow, tuple[Doc, Doc]], graph: Graph
) -> None:
    """State each row's specimen for the document, unless the report's first one applies to all of them."""
    entries = elements(doc, "specimen")
    listed = [
        (specimen, _specimen_name(entry, doc, graph))
        for entry in entries
        if (specimen := graph.resolve(entry, doc) or {}).get("status") != "entered-in-error"
    ]
    # A specimen that was found unfit has been replaced if the report lists another one.
    usable = [entry for entry in listed if entry[0].get("status") != "unsatisfactory"] or listed
    kinds = list(dict.fromkeys(name for _, name in usable if name))
    names = []
    for row in rows:
        name = ""
        if own := next((references[entry] for entry in (row, *row.ancestors) if entry in references), None):
            target = graph.resolve(*own)
            name = next((text for other, text in listed if target and other is target), "")
            name = name or _specimen_name(*own, graph)
        names.append(name or (kinds[0] if len(kinds) == 1 else ""))
    first = string(entries[0], "display") if entries else ""
    if any(name != first for name in (*names, *kinds)):
        all_kinds = list(dict.fromkeys(filter(None, (*kinds, *names))))
        add_document_facts(doc, specimens=names, listed_specimens=all_kinds)
