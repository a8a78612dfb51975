"""Normalize an Immunization. Only a completed, fully potent dose counts as a vaccination."""

import re
from datetime import date, timedelta
from functools import lru_cache

from medmost.domain.record import Doc
from medmost.systems.fhir.datatypes import (
    codes,
    element,
    elements,
    label,
    local_day,
    string,
)
from medmost.systems.fhir.graph import ENCOUNTER, Graph, Normalized
from medmost.systems.fhir.identifiers import value_of
from medmost.systems.fhir.normalize.cards import query_of
from medmost.systems.fhir.normalize.observations import value_text
from medmost.systems.fhir.normalize.participants import (
    PRIVATE,
    clinic_of,
    describe_participants,
    set_extension,
)
from medmost.systems.fhir.terminology import VACCINE_GROUPS, VACCINES, Terminology, code_in, with_code_first

CARD = f"{PRIVATE}card"
_NO_NAMES = ("unknown", "no vaccine administered", "неизвестно", "нет данных")
_ENDING = re.compile(r"(?<=\w{2})(ого|ой|ая|ый|ий|ия|ии|[аяыиьо])$")
_FILLERS = frozenset(
    {"прививк", "против", "и", "вирусн", "инфекц", "эпидемическ", "вызванн", "вызываем", "вирусом"}
)
_SYNONYMS = {"haemophilus influenzae": "гемофильная", "covid-19": "коронавирусная sars-cov-2"}


def is_void(doc: Doc) -> bool:
    """Return whether an Immunization is no valid dose, or only states "no known immunizations"."""
    is_placeholder = any("absent-unknown" in system for system, _ in codes(element(doc, "vaccineCode")))
    is_invalid = doc.get("status") in ("not-done", "entered-in-error") or doc.get("isSubpotent") is True
    return is_invalid or is_placeholder


def immunization(record: Normalized, graph: Graph) -> None:
    doc = record.doc = graph.terms.named(record.doc)
    if is_void(doc):
        record.withdrawn = True
        return
    if doc.get("status") != "completed":
        record.unread.append("status")
    if doc.get("isSubpotent") not in (None, False):
        record.unread.append("isSubpotent")
    if occurred := string(doc, "occurrenceDateTime"):
        doc["occurrenceDateTime"] = local_day(occurred)
        tomorrow = date.fromisoformat(graph.today) + timedelta(days=1)  # it has begun in an eastern time zone
        if (
            doc["occurrenceDateTime"] > tomorrow.isoformat()
        ):  # a mistyped year, or a dose that is only planned
            record.unread.append("occurrenceDateTime")
    _merge_protocols(doc, graph.terms)
    _set_vaccine(doc, graph.terms)
    _set_performers(doc, graph)
    _set_case(doc, graph)
    _merge_reactions(record, graph)
    notes = [string(note, "text") for note in elements(doc, "note")]
    if doc.get("primarySource") is False:
        origin = label(element(doc, "reportOrigin"))
        notes.insert(0, "Записано со слов или по сторонним сведениям" + (f" ({origin})" if origin else ""))
    set_extension(doc, "remarks", "; ".join(filter(None, notes)))


def _set_vaccine(doc: Doc, terms: Terminology) -> None:
    """Set the vaccine's name and its code in 11.1078. A SNOMED code identifies a type, but not a product."""
    concept = element(doc, "vaccineCode")
    name = label(concept) or terms.attribute(concept, VACCINES, "GROUPNAME")
    # Servers that follow medmost's own conventions write this code without a system.
    is_private = any(identifier.get("system") == CARD for identifier in elements(doc, "identifier"))
    code = code_in(concept, VACCINES) or (code_in(concept, "") if is_private else "")
    is_unknown = name.lower() in _NO_NAMES and not any(
        p.get("targetDisease") for p in elements(doc, "protocolApplied")
    )
    doc["vaccineCode"] = with_code_first(concept, code) | {"text": "" if is_unknown else name}


def _set_performers(doc: Doc, graph: Graph) -> None:
    performers = elements(doc, "performer")
    performers.sort(key=lambda performer: element(performer, "actor").get("type") == "Organization")
    actors = [element(performer, "actor") for performer in performers]
    if "identifier" not in element(doc, "location") and (clinic := clinic_of(actors, doc, graph)):
        doc["location"] = element(doc, "location") | {"identifier": clinic["identifier"]}
    if actors and actors[0].get("type") == "Organization":
        performers.insert(0, {"actor": {}})  # the mapping reads the doctor from the first entry
    elif actors:
        organizations = [actor for actor in actors if actor.get("type") == "Organization"]
        describe_participants(actors, [element(doc, "location"), *organizations], doc, graph)


def _set_case(doc: Doc, graph: Graph) -> None:
    """Add the numbers of the encounter and of the medical record, which only a certificate needs."""
    if not code_in(doc["vaccineCode"], VACCINES):
        return
    encounter = element(doc, "encounter")
    if "identifier" not in encounter:
        query = query_of(encounter, ENCOUNTER, graph)
        stored = next(iter(graph.lookup(query)), None) if query else graph.resolve(encounter, doc)
        for identifier in elements(stored or {}, "identifier")[:1]:
            encounter["identifier"] = dict(identifier)
    for identifier in elements(graph.resolve(element(doc, "patient"), doc) or {}, "identifier"):
        if (
            any(code == "MR" for _, code in codes(element(identifier, "type")))
            and identifier.get("use") != "old"
        ):
            doc["identifier"] = [
                *elements(doc, "identifier"),
                {"system": CARD, "value": value_of(identifier)},
            ]


def _merge_protocols(doc: Doc, terms: Terminology) -> None:
    """List all diseases and doses in the first protocol, because Gosuslugi has one field for each."""
    protocols = elements(doc, "protocolApplied") or [{}]
    first = protocols[0]
    stated = [entry for protocol in protocols for entry in elements(protocol, "targetDisease")]
    doses = [
        (protocol, protocol.get("doseNumberPositiveInt", protocol.get("doseNumberString")))
        for protocol in protocols
    ]
    if len({str(dose) for _, dose in doses}) > 1:
        texts = (
            f"{dose} ({_names(elements(entry, 'targetDisease')) or '?'})" for entry, dose in doses if dose
        )
        first["doseNumberString"] = "; ".join(texts)
        first.pop("doseNumberPositiveInt", None)
    listed = _listed_diseases(element(doc, "vaccineCode"), terms)
    # The code of one disease would misrepresent a combination.
    single = stated[0] if stated and all(entry == stated[0] for entry in stated) else {}
    group = code_in(single, VACCINE_GROUPS) or code_in(single, "")
    product = terms.attribute(element(doc, "vaccineCode"), VACCINES, "GROUPMIBP")
    if not group and product.endswith(("вакцина", "анатоксин")):  # 11.1078 also lists skin tests and serums
        group = _group_of(listed, terms)
    if (text := _names(stated) or listed) or stated:
        first["targetDisease"] = [with_code_first(single, group) | {"text": text}]
        doc["protocolApplied"] = protocols


def _names(diseases: list[Doc]) -> str:
    names = dict.fromkeys(map(label, diseases))
    text = ", ".join(filter(None, names))
    return f"{text} и др." if text and "" in names else text


def _listed_diseases(vaccine: Doc, terms: Terminology) -> str:
    """Return a vaccine's diseases from 11.1078, whose SNOMED codes are only approximate for combinations."""
    diseases = terms.attribute(vaccine, VACCINES, "DISEASEGROUP").split(";")
    is_approximate = len(diseases) > 1 and label(vaccine) and not code_in(vaccine, VACCINES)
    return "" if is_approximate else ", ".join(map(str.strip, diseases))


def _group_of(diseases: str, terms: Terminology) -> str:
    """Return the group in 99.2.848 that names exactly these diseases. No column links the dictionaries."""
    table = terms.table(VACCINE_GROUPS) if diseases else None
    found = [code for code in table.codes if _stems(table.name_of(code)) == _stems(diseases)] if table else []
    return found[0] if len(found) == 1 else ""


@lru_cache(512)
def _stems(text: str) -> frozenset[str]:
    """Return the significant words without their case endings."""
    text = text.lower()
    for name, synonym in _SYNONYMS.items():
        text = text.replace(name, synonym)
    return frozenset(_ENDING.sub("", word) for word in re.findall(r"\w+", text)) - _FILLERS


def _merge_reactions(record: Normalized, graph: Graph) -> None:
    doc = record.doc
    texts = []
    for index, reaction in enumerate(elements(doc, "reaction")):
        detail = element(reaction, "detail")
        path = f"reaction[{index}].detail"
        text = string(detail, "display")
        if "reference" in detail and (observation := graph.resolve(detail, doc)) is not None:
            if observation.get("status") == "entered-in-error":
                continue
            record.quoted.append(observation)
            observation = graph.terms.named(observation)
            value = " ".join(filter(None, value_text(observation, path)))
            text = text or ": ".join(filter(None, [label(element(observation, "code")), value]))
        texts.append(text or "Отмечена реакция, подробности можно узнать в медицинской организации")
    if "reaction" in doc:
        first = doc["reaction"][0] if texts else {}
        doc["reaction"] = [first | {"detail": element(first, "detail") | {"display": "; ".join(texts)}}]
