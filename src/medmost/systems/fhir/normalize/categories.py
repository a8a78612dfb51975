"""Classify a report as laboratory ("LAB") or diagnostic ("DIAG")."""

from medmost.domain.record import Doc
from medmost.systems.fhir.datatypes import codes, element, elements, label
from medmost.systems.fhir.terminology import LOINC, NSI, STUDIES, TESTS, system_name

_SECTIONS = {
    "LAB": "LAB BG BLB CH CP GE HM IMM MB MCB MYC OSL PAT PAR SP SR TX URN VR",
    "DIAG": "DIAG AU CT CTH CUS EC EN IMG NMR NMS OUS PF RAD RUS RX VUS XRC",
}
_CATEGORY_CODES = {
    "http://terminology.hl7.org/CodeSystem/v2-0074": _SECTIONS,
    "http://hl7.org/fhir/v2/0074": _SECTIONS,
    "http://terminology.hl7.org/CodeSystem/observation-category": {"LAB": "laboratory", "DIAG": "imaging"},
    "http://hl7.org/fhir/observation-category": {"LAB": "laboratory", "DIAG": "imaging"},
    "http://snomed.info/sct": {
        "LAB": "15220000 108252007 252275004 275711006 19851009 394595002 4241000179101",
        "DIAG": "394914008 363679005 4201000179104",
    },
    "http://loinc.org": {
        "LAB": "11502-2 26436-6 LP7839-6 18717-9 18718-7 18719-5 18720-3 18721-1 18722-9 18723-7 18724-5 "
        "18725-2 18727-8 18728-6 18729-4 18767-4 18768-2 18769-0 26435-8 26437-4 26438-2 26439-0",
        "DIAG": "18748-4 LP29684-5 LP29708-2",
    },
}
_CATEGORIES = {
    (system, code): category
    for system, groups in (_CATEGORY_CODES | {"": _SECTIONS}).items()
    for category, members in groups.items()
    for code in members.split()
}
_CATEGORIES["", "laboratory"] = "LAB"
_DICTIONARIES = dict.fromkeys((TESTS, f"{NSI}11.1117", f"{NSI}11.1437"), "LAB")
_DICTIONARIES |= dict.fromkeys((STUDIES, f"{NSI}11.1472"), "DIAG")
"""The dictionaries in which every code has the same category."""
_NAMES = {"LAB": "Лабораторное исследование", "DIAG": "Диагностическое исследование"}
_GENERAL_CODES = frozenset({"LAB", "laboratory", "DIAG"})
_NOTES = {(LOINC, code) for code in ("34117-2", "51847-2", "11506-3", "11488-4", "18842-5")}
"""History, assessment, progress, consultation and discharge notes."""


def _codes(resource: Doc) -> set[tuple[str, str]]:
    stated = [code for concept in elements(resource, "category") for code in codes(concept)]
    stated += [(system, code) for system, code in codes(element(resource, "code")) if system]
    return {(system_name(system), code) for system, code in stated}


def categories(*resources: Doc) -> set[str]:
    """Return the categories that the `category` and `code` of these resources imply."""
    found = (
        _CATEGORIES.get(code) or _DICTIONARIES.get(code[0]) for entry in resources for code in _codes(entry)
    )
    return set(filter(None, found))


def is_clinical_note(report: Doc) -> bool:
    """Return whether a report is a doctor's note, which is not the result of a test or a study."""
    has_results = report.get("result") or report.get("specimen") or report.get("imagingStudy")
    return not (has_results or categories(report) or _NOTES.isdisjoint(_codes(report)))


def category_name(doc: Doc) -> str:
    """Return the name of a classified report's most specific category, or "" if it has none."""
    concepts = elements(doc, "category")
    specific = (c for c in concepts if _GENERAL_CODES.isdisjoint(code for _, code in codes(c)))
    general = (_NAMES.get(code, "") for concept in concepts[:1] for _, code in codes(concept))
    return next(filter(None, (*map(label, specific), *general)), "")


def set_category(doc: Doc, observations: list[Doc]) -> None:
    """Classify a report by its categories or else by its content. An unknown code is left to the mapping."""
    stated = elements(doc, "category")
    evidence = {"LAB": doc.get("specimen"), "DIAG": doc.get("imagingStudy")}
    content = categories(*observations) | {category for category, present in evidence.items() if present}
    found = categories({"category": stated}) or categories(doc) or content
    if len(found) > 1:
        found = found & content or found
    if found:
        doc["category"] = [{"coding": [{"code": found.pop() if len(found) == 1 else ""}]}, *stated]
