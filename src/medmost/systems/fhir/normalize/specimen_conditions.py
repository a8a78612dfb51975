"""State a laboratory's warnings about the specimens of a report."""

from medmost.domain.record import Doc
from medmost.domain.results.findings import digest
from medmost.domain.results.marks import AT_THE_CLINIC
from medmost.systems.fhir.datatypes import codes, elements, label
from medmost.systems.fhir.normalize.observations import ResultRow, Specimen
from medmost.systems.fhir.normalize.vocabulary import is_russian, stated_name
from medmost.systems.fhir.terminology import Terminology

_UNSATISFACTORY = "unsatisfactory"
_DEFECTS = {  # HL7 table 0493
    "AUT": "аутолиз",
    "CLOT": "сгусток",
    "CON": "загрязнение",
    "HEM": "гемолиз",
    "SNR": "образец не получен",
}
_HANDLING = {  # the codes of the same table that describe a normal specimen too
    "CFU": "центрифугирован",
    "COOL": "охлаждён",
    "FROZ": "заморожен",
    "LIVE": "живой материал",
    "ROOM": "комнатная температура",
}


def warnings_of(specimen: Doc, terms: Terminology) -> tuple[tuple[str, str], ...]:
    """Return each warning about a Specimen, in the source's own words and as it is shown."""
    is_unfit = specimen.get("status") == _UNSATISFACTORY
    warnings = [(_UNSATISFACTORY, "признан непригодным")] if is_unfit else []
    for concept in elements(specimen, "condition"):
        code = next((code for system, code in codes(concept) if system.endswith(("0493", ".12.493"))), "")
        text = label(terms.named(concept))
        is_only_handling = code in _HANDLING and not concept.get("text")
        if stated_name(concept) and (is_unfit or not is_only_handling):
            russian = "" if is_russian(text) else (_DEFECTS | _HANDLING).get(code, "")
            shown = " / ".join(filter(None, (russian, text))) or f"есть замечание, {AT_THE_CLINIC}"
            warnings.append((stated_name(concept), shown))
    return tuple(warnings)


def condition_lines(rows: list[ResultRow], specimens: list[Specimen]) -> list[str]:
    """Return a line for each specimen with a warning."""
    users = rows_by_specimen(rows, specimens)
    lines = []
    for specimen in users:
        if texts := dict.fromkeys(shown for _, shown in specimen.warnings):
            suffix = specimen_suffix(specimen, users)
            lines.append(f"Состояние биоматериала{suffix}: {'; '.join(texts)}")
    return lines


def specimen_suffix(specimen: Specimen, users: dict[Specimen, list[ResultRow]]) -> str:
    """Return the text that identifies one of several specimens, by its type or else by its rows."""
    is_named = bool(specimen.name) and sum(other.name == specimen.name for other in users) == 1
    subject = specimen.name if is_named else "; ".join(row.name for row in users[specimen]) or specimen.name
    return f" ({subject})" if subject and len(users) > 1 else ""


def condition_digests(rows: list[ResultRow], specimens: list[Specimen]) -> list[bytes]:
    """Return the digests for `Statement.conditions`. They are stored, so their form must not change."""
    users = rows_by_specimen(rows, specimens)
    return sorted(
        {digest([specimen.stated, stated]) for specimen in users for stated, _ in specimen.warnings}
    )


def rows_by_specimen(rows: list[ResultRow], specimens: list[Specimen]) -> dict[Specimen, list[ResultRow]]:
    """Return every specimen of a report, with the rows that refer to it directly or through a panel."""
    users: dict[Specimen, list[ResultRow]] = {specimen: [] for specimen in specimens}
    for row in rows:
        if specimen := next((entry.specimen for entry in (row, *row.ancestors) if entry.specimen), None):
            users.setdefault(specimen, []).append(row)
    return users
