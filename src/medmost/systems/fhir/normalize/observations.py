"""Convert an Observation or one of its components into one row of a result.

A row has a name, a value, a unit, two bounds and a flag. Findings that do not fit these columns become
remarks, which are appended to the report's conclusion.
"""

import re
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from medmost.domain.record import Doc
from medmost.domain.results.marks import AT_THE_CLINIC, CRITICAL
from medmost.systems.fhir.datatypes import (
    UnreadableError,
    amount_text,
    codes,
    copied,
    date_text,
    element,
    elements,
    label,
    quantity_text,
    range_text,
    required_label,
    string,
    unit_of,
)
from medmost.systems.fhir.normalize import vocabulary
from medmost.systems.fhir.normalize.vocabulary import FINDINGS, INTERPRETATION_SYSTEM
from medmost.systems.fhir.terminology import TESTS, Terminology, code_in, with_code_first

_FLAG_WORDS = {
    "N": "^(normal|норм|в норме)",
    "L": "low|низк|ниж",
    "H": "high|высок|выш",
    "A": "abnormal|отклон|патол",
}
_FLAGS = {"N": "N", "A": "A", "AA": "A"} | dict.fromkeys(("L", "LL", "LU"), "L")
_FLAGS |= dict.fromkeys(("H", "HH", "HU"), "H")
_OFF_SCALE = ("<", ">")
_STATUS_REMARKS = {
    "registered": "результат ещё не готов",
    "preliminary": "предварительное значение",
    "cancelled": "исследование отменено",
    "unknown": "статус неизвестен, значение может быть неокончательным",
    "final": "",
    "amended": "",
    "corrected": "",
}
_CONSUMED = ("component", "hasMember", "dataAbsentReason", "referenceRange", "interpretation", "contained")


class SpecimenNotes(NamedTuple):
    """The result of `notes.specimen_notes`."""

    shown: tuple[str, ...] = ()
    shared: tuple[str, ...] = ()  # all texts on a Specimen that other reports can share


@dataclass(frozen=True)
class Specimen:
    name: str = ""
    collected_at: str = ""
    stated: tuple[str, ...] = ()  # its type and body site in the source's own words
    warnings: tuple[tuple[str, str], ...] = ()  # see `specimen_conditions.warnings_of`
    notes: SpecimenNotes = field(default_factory=SpecimenNotes)
    fasting: str = field(default="", compare=False)


@dataclass(eq=False)
class ResultRow:
    doc: Doc
    name: str
    value: str = ""
    remarks: list[str] = field(default_factory=list)
    source: Doc = field(default_factory=dict)  # the Observation or component as the server has sent it
    own_name: str = ""  # the name before any context was added to it
    parent: ResultRow | None = None  # the panel, or the Observation of a component
    is_component: bool = False
    specimen: Specimen | None = None
    id: str = ""
    derived_from: tuple[str, ...] = ()  # the IDs of other rows
    notes: tuple[str, ...] = ()

    @property
    def phrases(self) -> list[str]:
        """The remarks and the single notes, any of which can state a critical value or a susceptibility."""
        return list(dict.fromkeys([*self.remarks, *self.notes]))

    @property
    def ancestors(self) -> list[ResultRow]:
        """The groups that contain this row, the closest first."""
        return [] if self.parent is None else [self.parent, *self.parent.ancestors]


def row_of(
    observation: Doc, path: str, status: Any, terms: Terminology, *, is_group: bool = False
) -> ResultRow:
    """Return the row for an Observation or a component. A group does not need a value of its own."""
    if not isinstance(status, str) or status not in _STATUS_REMARKS:
        raise UnreadableError(f"{path}.status")
    concept = element(observation, "code")
    test = terms.code(concept, TESTS)
    name = label(concept) or terms.name(TESTS, test) or terms.attribute(concept, TESTS, "SHORTNAME")
    doc = {
        member: copied(value)
        for member, value in observation.items()
        if member not in _CONSUMED and not member.startswith("value")
    }
    doc["code"] = with_code_first(concept, test or code_in(concept, ""))
    row = ResultRow(doc, name, notes=note_texts(observation))
    if status != "cancelled":
        _read_value(row, observation, path)
        _read_ranges(row, observation, path)
        _read_interpretations(row, observation, path)
    if reason := element(observation, "dataAbsentReason"):
        has_result = bool(is_group or row.value or "interpretation" in observation)
        row.remarks += filter(None, [_absence_remark(reason, has_result=has_result)])
    # A comment can have one note for each line. They form one remark, so that repeated lines are retained.
    row.remarks += filter(None, ["; ".join(row.notes)])
    is_empty = not (row.value or row.remarks or "interpretation" in doc)
    if not name and not (is_empty and is_group):  # a heading needs no name
        raise UnreadableError(f"{path}.code")
    if is_empty and not is_group and status not in ("registered", "cancelled"):
        row.remarks.append(f"значение не указано, {AT_THE_CLINIC}")
    elif element(observation, "text").get("status") == "additional" and name:
        row.remarks.append(AT_THE_CLINIC)
    if _STATUS_REMARKS[status] and not (is_empty and is_group):
        row.remarks.append(_STATUS_REMARKS[status])
    if site := label(element(observation, "bodySite")):
        row.name = f"{name} ({site})"
    row.own_name = row.name
    row.remarks = [
        remark for remark in dict.fromkeys(row.remarks) if remark != row.value or _is_critical(remark)
    ]
    return row


def note_texts(resource: Doc) -> tuple[str, ...]:
    return tuple(filter(None, (string(note, "text") for note in elements(resource, "note"))))


def _is_critical(remark: str) -> bool:
    return remark.startswith(CRITICAL)


def critical_remark(row: ResultRow) -> str:
    return next((FINDINGS[code] for code in ("LL", "HH", "AA") if FINDINGS[code] in row.phrases), "")


def _absence_remark(reason: Doc, *, has_result: bool) -> str:
    """Explain why a row has no value, unless its result consists of an interpretation or of members."""
    standard = vocabulary.absence_reason(reason)
    text = label(reason)
    if standard == vocabulary.NO_VALUE_EXPECTED and has_result:
        return ""
    if standard and not vocabulary.is_russian(text):
        own = string(reason, "text")
        repeats_code = own.casefold().replace(" ", "-") in (code.casefold() for _, code in codes(reason))
        return f"{standard} ({own})" if own and not repeats_code else standard
    return f"значение не получено ({text or ', '.join(code for _, code in codes(reason))})"


def value_text(observation: Doc, path: str) -> tuple[str, str]:
    """Return `value[x]` as text and its unit. Both are empty if there is no value."""
    members = [name for name in observation if name.startswith("value")]
    if not members:
        return "", ""
    name = members[-1]
    value = observation[members[-1]]
    path = f"{path}.{name}"
    if len(members) == 1:
        match name, value:
            case "valueQuantity", dict():
                return amount_text(value, path), unit_of(value)
            case "valueCodeableConcept", dict():
                translated = "" if label(value) else vocabulary.answer(value)
                return translated or required_label(value, path), ""
            case ("valueString" | "valueTime", str()) | ("valueInteger", int()):
                return str(value).strip(), ""
            case "valueBoolean", bool():
                return "да" if value else "нет", ""
            case "valueDateTime", str():
                return date_text(value), ""
            case "valuePeriod", dict() if value.keys() & {"start", "end"}:
                bounds = (("с", string(value, "start")), ("по", string(value, "end")))
                return " ".join(f"{prefix} {date_text(text)}" for prefix, text in bounds if text), ""
            case "valueRange", dict() if value.keys() & {"low", "high"}:
                return _range_value(value, path)
            case "valueRatio", dict():
                terms = (
                    quantity_text(element(value, t), f"{path}.{t}") for t in ("numerator", "denominator")
                )
                return ":".join(terms), ""
    raise UnreadableError(path)


def _range_value(bounds: Doc, path: str) -> tuple[str, str]:
    low = element(bounds, "low")
    high = element(bounds, "high")
    if low and high and unit_of(low) == unit_of(high):
        return f"{amount_text(low, f'{path}.low')}–{amount_text(high, f'{path}.high')}", unit_of(low)
    return range_text(bounds, path), ""


def _read_value(row: ResultRow, observation: Doc, path: str) -> None:
    members = [name for name in observation if name.startswith("value")]
    if members in (["valueAttachment"], ["valueSampledData"]):
        row.remarks.append(AT_THE_CLINIC)
        return
    if members == ["valueQuantity"] and "value" not in element(observation, "valueQuantity"):
        return
    concept = element(observation, "valueCodeableConcept")
    absence = vocabulary.absence_reason(concept, needs_system=True)
    row.remarks += filter(None, [absence or vocabulary.answer(concept)])
    if absence and not label(concept):
        return
    row.value, unit = value_text(observation, path)
    quantity = copied(element(observation, "valueQuantity"))
    if quantity and not quantity.pop("comparator", None):
        row.doc["valueQuantity"] = quantity | {"unit": unit}
    elif row.value:
        quantity.pop("value", None)
        row.doc |= {"valueString": row.value, "valueQuantity": quantity | {"unit": unit}}


def _read_ranges(row: ResultRow, observation: Doc, path: str) -> None:
    """Use the only normal range for the bounds. Any other range becomes a remark with its conditions."""
    ranges = elements(observation, "referenceRange")
    normal = [entry for entry in ranges if _is_normal_range(entry)]
    for index, entry in enumerate(ranges):
        here = f"{path}.referenceRange[{index}]"
        bounds = {name: element(entry, name) for name in ("low", "high") if element(entry, name)}
        conditions = [required_label(c, f"{here}.appliesTo") for c in elements(entry, "appliesTo")]
        if age := range_text(element(entry, "age"), f"{here}.age"):
            conditions.append(f"возраст {age}")
        if not _is_normal_range(entry):
            conditions.insert(0, vocabulary.range_type(entry["type"]))
        comparable = bool(bounds) and all(_is_comparable(bound, row) for bound in bounds.values())
        if comparable and normal == [entry] and not conditions:
            row.doc["referenceRange"] = [copied(entry)]
            texts = [string(entry, "text")] if any(c.isalpha() for c in string(entry, "text")) else []
        else:
            texts = [range_text(entry, here), string(entry, "text")]
        if any(texts):
            scope = f" ({', '.join(conditions)})" if conditions else ""
            row.remarks.append(f"референсные значения{scope}: {', '.join(filter(None, texts))}")


def _is_normal_range(entry: Doc) -> bool:
    concept = element(entry, "type")
    return not concept or any(code == "normal" for _, code in codes(concept))


def _is_comparable(bound: Doc, row: ResultRow) -> bool:
    """Return whether a bound is a plain number in the unit of the row's value."""
    quantity = element(row.doc, "valueQuantity")
    same_code = bool(bound.get("code")) and bound.get("code") == quantity.get("code")
    same_unit = same_code or unit_of(bound) in ("", unit_of(quantity))
    return same_unit and "value" in bound and "comparator" not in bound


def _is_confirmed_by_text(code: str, text: str) -> bool:
    """Return whether a local code means the same as HL7's. For example, "H" can also be "hemolyzed"."""
    return code in _FLAGS and (
        text == code or bool(re.search(_FLAG_WORDS[_FLAGS[code]], text, re.IGNORECASE))
    )


def _contradicts_value(code: str, row: ResultRow) -> bool:
    """Return whether a local code cannot mean "high" or "low" like HL7's, given the value and its range."""
    name = {"H": "high", "L": "low"}.get(_FLAGS.get(code, ""), "")
    bounds = next(iter(elements(row.doc, "referenceRange")), {})
    value = element(row.doc, "valueQuantity").get("value")
    bound = element(bounds, name).get("value")
    if not (isinstance(value, int | float) and isinstance(bound, int | float)):
        return False
    return value < bound if name == "high" else value > bound


def _read_interpretations(row: ResultRow, observation: Doc, path: str) -> None:
    flags: dict[str, Doc] = {}
    for index, concept in enumerate(elements(observation, "interpretation")):
        standard = [
            code
            for system, code in codes(concept)
            if INTERPRETATION_SYSTEM.fullmatch(system)
            or _is_confirmed_by_text(code, label(concept))
            or (code in _OFF_SCALE and row.value.startswith(code))
        ]
        standard.sort(key=lambda code: (code not in ("LL", "HH", "AA"), code in _OFF_SCALE))
        code = next((code for code in standard if code in _FLAGS or code in FINDINGS), "")
        if code in FINDINGS:
            row.remarks.append(FINDINGS[code])
        if code in _FLAGS:
            flags[_FLAGS[code]] = {"coding": [{"code": _FLAGS[code]}]}
        elif not code and (answer := vocabulary.answer(concept)):
            row.remarks.append(answer)
        elif not code and not label(concept) and (local := codes(concept)):
            if _contradicts_value(local[0][1], row):
                row.remarks.append(f"отметка лаборатории: {local[0][1]}")
                continue
            flags[local[0][1]] = copied(concept)  # the mapping's dictionary decides, and may hold the record
        elif not code:
            row.remarks.append(required_label(concept, f"{path}.interpretation[{index}]"))
    letters = _uncoded_flags(observation)
    with_letters = _most_specific(
        {_FLAGS[code]: {"coding": [{"code": _FLAGS[code]}]} for code in letters} | flags
    )
    if len(with_letters) == 1:  # a letter that contradicts another flag, as "H" for "hemolyzed", is only text
        flags = with_letters
        row.remarks += [FINDINGS[code] for code in letters if code in FINDINGS]
    flags = _most_specific(flags)
    if len(flags) > 1:
        raise UnreadableError(f"{path}.interpretation")
    if flags:
        row.doc["interpretation"] = list(flags.values())


def _uncoded_flags(observation: Doc) -> list[str]:
    """Return the flags, such as "LL", that are sent as the text of an interpretation without a code."""
    concepts = elements(observation, "interpretation")
    texts = (label(concept) for concept in concepts if not any(code for _, code in codes(concept)))
    return [text for text in texts if text in _FLAGS]


def _most_specific(flags: dict[str, Doc]) -> dict[str, Doc]:
    """Omit "abnormal" if "low" or "high" already implies it."""
    return {flag: concept for flag, concept in flags.items() if flag != "A" or not flags.keys() & {"L", "H"}}
