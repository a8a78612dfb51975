"""Normalize a DiagnosticReport: collect its Observations into `contained`, one for each row of the result."""

from __future__ import annotations

import base64
import re
from collections import Counter

from medmost.domain.record import Doc
from medmost.systems.fhir.contacts import full_name
from medmost.systems.fhir.datatypes import (
    UnreadableError,
    codes,
    copied,
    date_text,
    descendants,
    element,
    elements,
    fill_text,
    is_partial,
    label,
    required_label,
    string,
    trim_fractions,
)
from medmost.systems.fhir.graph import Graph, Lookup, Normalized
from medmost.systems.fhir.identifiers import current_identifier, put_first, value_of
from medmost.systems.fhir.normalize.observations import ResultRow, row_of
from medmost.systems.fhir.normalize.references import identify

DOCUMENT = "urn:medmost:document"
MAX_PANEL_DEPTH = 6
_STATUSES = dict.fromkeys(("amended", "corrected", "appended"), "final")
_STATUSES |= dict.fromkeys(("registered", "partial"), "preliminary")
_SECTIONS = {
    "LAB": "LAB BG BLB CH CP GE HM IMM MB MCB MYC OSL PAT PAR SP SR TX URN VR",
    "DIAG": "DIAG AU CT CTH CUS EC EN IMG NMR NMS OUS PF RAD RUS RX VUS XRC",
}
_CATEGORY_CODES = {
    "http://terminology.hl7.org/CodeSystem/v2-0074": _SECTIONS,
    "http://hl7.org/fhir/v2/0074": _SECTIONS,
    "http://terminology.hl7.org/CodeSystem/observation-category": {"LAB": "laboratory", "DIAG": "imaging"},
    "http://snomed.info/sct": {
        "LAB": "15220000 108252007 252275004 275711006 19851009 394595002 4241000179101",
        "DIAG": "394914008 363679005 4201000179104",
    },
    "http://loinc.org": {"LAB": "11502-2 26436-6 LP7839-6", "DIAG": "18748-4 LP29684-5 LP29708-2"},
}
_CATEGORIES = {
    (system, code): category
    for system, groups in (_CATEGORY_CODES | {"": _SECTIONS}).items()
    for category, members in groups.items()
    for code in members.split()
}
_CHARSET = re.compile(r"charset=\"?([\w-]+)", re.IGNORECASE)


def diagnostic_report(record: Normalized, graph: Graph) -> None:
    doc = record.doc
    status = string(doc, "status")
    if status == "entered-in-error":
        record.withdrawn = True
        return
    doc["status"] = _STATUSES.get(status, status)
    put_first(doc, DOCUMENT, current_identifier(doc, DOCUMENT, graph.today) or {"value": doc.get("id")})
    fill_text(element(doc, "code"))
    _name_participants(doc, graph)
    collector = _Collector(record, graph)
    rows = collector.rows()
    _set_category(doc, collector.observations)
    doc["contained"] = [row.doc | {"code": row.doc["code"] | {"text": row.name}} for row in rows]
    lines = [string(doc, "conclusion")]
    concepts = enumerate(elements(doc, "conclusionCode"))
    lines += [required_label(concept, f"conclusionCode[{index}]") for index, concept in concepts]
    doc.pop("conclusionCode", None)
    lines += _presented_text(doc, has_content=bool(rows) or any(lines))
    lines += [f"{row.name}: {'; '.join(row.remarks)}" for row in rows if row.remarks]
    lines += _set_times(doc)
    if any(lines):
        doc["conclusion"] = "\n".join(dict.fromkeys(filter(None, lines)))


class _Collector:
    """A depth-first traversal of `result`, `hasMember` and `component`."""

    def __init__(self, record: Normalized, graph: Graph) -> None:
        self._record, self._graph = record, graph
        self._rows: list[ResultRow] = []
        self.observations: list[Doc] = []

    def rows(self) -> list[ResultRow]:
        report = self._record.doc
        references = {member.get("reference") for _, member in descendants(report) if "reference" in member}
        for index, reference in enumerate(elements(report, "result")):
            self._visit(reference, report, f"result[{index}]", None, 0)
        for index, resource in enumerate(elements(report, "contained")):
            is_observation = resource.get("resourceType", "Observation") == "Observation"
            if is_observation and f"#{resource.get('id')}" not in references:
                self._add(resource, report, f"contained[{index}]", None, 0)
        self._disambiguate()
        return self._rows

    def _visit(self, reference: Doc, container: Doc, path: str, parent: ResultRow | None, depth: int) -> None:
        """Add one referenced Observation. Continue after a problem, so that all of them are reported."""
        try:
            observation = self._load(reference, container, path)
            if depth > MAX_PANEL_DEPTH:
                raise UnreadableError(path)
            if not any(observation is known for known in self.observations):
                is_contained = string(reference, "reference").startswith("#")
                self._add(observation, container if is_contained else observation, path, parent, depth)
        except UnreadableError as error:
            self._record.unread.append(error.path if error.path.startswith(path) else f"{path}.{error.path}")

    def _load(self, reference: Doc, container: Doc, path: str) -> Doc:
        graph = self._graph
        observation, target = graph.resolve(reference, container, "Observation"), graph.target(reference)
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
        components, members = elements(observation, "component"), elements(observation, "hasMember")
        is_group = bool(components or members)
        row = row_of(observation, path, status, is_group=is_group)
        if parent is not None and parent.value:  # such as an organism and its susceptibility tests
            row.name = f"{parent.value}: {row.name}"
        elif parent is not None:
            row.panel = parent.name
        if not is_group or row.value or row.remarks or "interpretation" in row.doc:
            self._rows.append(row)
        else:  # a heading has no row, but the mapping must still see any unknown members
            self._record.unread += [f"{path}.{name}" for name in ("focus",) if name in observation]
        for index, component in enumerate(components):
            part = row_of(component, f"{path}.component[{index}]", status)
            part.name = part.name if part.name == row.name else f"{row.name}: {part.name}"
            self._rows.append(part)
        for index, member in enumerate(members):
            self._visit(member, container, f"{path}.hasMember[{index}]", row, depth + 1)

    def _check_subject(self, observation: Doc, container: Doc, path: str) -> None:
        """Reject an Observation about someone or something other than the report's patient."""
        subject, expected = copied(element(observation, "subject")), element(self._record.doc, "subject")
        if not subject.keys() & {"reference", "identifier"}:
            return
        if "reference" in subject and subject["reference"] == expected.get("reference"):
            return
        identify(subject, container, self._graph, "Patient")
        if value_of(element(subject, "identifier")) != value_of(element(expected, "identifier")):
            raise UnreadableError(f"{path}.subject")

    def _disambiguate(self) -> None:
        """Add the panel, and then the time, to the names of rows that would otherwise look the same."""
        names = Counter(row.name for row in self._rows)
        for row in self._rows:
            if names[row.name] > 1 and row.panel:
                row.name = f"{row.panel}: {row.name}"
        times: dict[str, set[str]] = {}
        for row in self._rows:
            times.setdefault(row.name, set()).add(_effective(row.doc))
        for row in self._rows:
            if len(times[row.name]) > 1 and _effective(row.doc):
                row.name = f"{row.name} ({date_text(_effective(row.doc))})"


def _effective(resource: Doc) -> str:
    period = element(resource, "effectivePeriod")
    moment = string(resource, "effectiveDateTime") or string(resource, "effectiveInstant")
    return moment or string(period, "start") or string(period, "end")


def _set_times(doc: Doc) -> list[str]:
    """Set `effectiveDateTime`. Gosuslugi has no partial dates, so return such a date as a line of text."""
    taken = _effective(doc)
    doc.pop("effectivePeriod", None)
    doc.pop("effectiveDateTime", None)
    if taken and not is_partial(taken):
        doc["effectiveDateTime"] = taken
    trim_fractions(doc, "effectiveDateTime", "issued")
    return [f"Дата исследования: {date_text(taken)}"] if is_partial(taken) else []


def _set_category(doc: Doc, observations: list[Doc]) -> None:
    """Classify the report by its own categories or else by its content. Leave it unchanged if unclear."""

    def categories(resources: list[Doc]) -> set[str]:
        concepts = (concept for resource in resources for concept in elements(resource, "category"))
        return {_CATEGORIES[code] for concept in concepts for code in codes(concept) if code in _CATEGORIES}

    stated = elements(doc, "category")
    found = categories([doc])
    if not stated:
        evidence = {"LAB": doc.get("specimen"), "DIAG": doc.get("imagingStudy")}
        found = categories(observations) | {category for category, present in evidence.items() if present}
    if len(found) == 1:
        doc["category"] = [{"coding": [{"code": found.pop()}]}, *stated]
    elif found:
        raise UnreadableError("category")


def _name_participants(doc: Doc, graph: Graph) -> None:
    """Fill in the display names of the interpreter and the specimen from the referenced resources."""
    for doctor in elements(doc, "resultsInterpreter"):
        if doctor.get("type") != "Practitioner" and "type" in doctor:
            doctor.pop("identifier", None)  # an organization's OID is not a doctor's SNILS
        if "display" not in doctor and (names := elements(doctor, "name")):
            doctor["display"] = full_name(names[0])
    for reference in elements(doc, "specimen")[:1]:
        if "display" not in reference:
            reference["display"] = label(element(graph.resolve(reference, doc) or {}, "type"))


def _presented_text(doc: Doc, *, has_content: bool) -> list[str]:
    """Return the plain-text attachments, and put the attachment with a usable link first.

    Other formats are renditions of the structured content. If there is no such content and no link, the
    attachment is the entire result, and Gosuslugi has no field for it.
    """
    forms = elements(doc, "presentedForm")
    texts = []
    for index, form in enumerate(forms):
        content_type, data = string(form, "contentType"), string(form, "data")
        if data and content_type.lower().startswith("text/plain"):
            charset = _CHARSET.search(content_type)
            try:
                content = base64.b64decode("".join(data.split()), validate=True)
                texts.append(content.decode(charset[1] if charset else "utf-8-sig").strip())
            except (ValueError, LookupError):
                raise UnreadableError(f"presentedForm[{index}].data") from None
        if not string(form, "url").startswith(("https://", "http://")):
            form.pop("url", None)  # a citizen cannot open `Binary/17`
    if forms and not (has_content or texts or any("url" in form for form in forms)):
        raise UnreadableError("presentedForm[0].data")
    if not forms and doc.get("media") and not has_content:
        raise UnreadableError("media")
    for form in forms:
        form.pop("data", None)  # not synchronized, so it is not stored either
    forms.sort(key=lambda form: "url" not in form)
    return texts
