"""Classify the role in which a Practitioner takes part in an Appointment."""

import re
from enum import Enum, auto

from medmost.domain.record import Doc
from medmost.systems.fhir.datatypes import codes, elements, label
from medmost.systems.fhir.terminology import is_hl7

_MAIN_CODES = frozenset({"PPRF", "ATND"})
_ATTENDING_CODES = _MAIN_CODES | {"PRF", "PART", "REFT"}
_ASSISTING_CODES = frozenset({"SPRF", "CON"})
_BYSTANDER_CODES = frozenset(
    {"REF", "REFB", "ADM", "DIS", "CALLBCK", "ESC", "AUT", "ENT", "INF", "translator", "emergency"}
)
_BYSTANDER_WORDS = re.compile(
    r"направ(и|ля|\.)|кем направлен|^направлен\w?( врачом|$)|(выда|выписа|оформи|автор)\w* направлени"
    r"|^направление$|сопровождающ|переводчи|(рег|админ)истратор"
    r"|^referral|\b(referr(er|ing|ed by)|escort|translat|interpreter)",
    re.IGNORECASE,
)
_ASSISTING_WORDS = re.compile(
    r"ассист|помощни|консульт(ант|ирующ)|^втор(ой|ая)|^дополнительн|\bинтерн\b|ординатор|стаж[её]р|сестра"
    r"|\b(assist|consult(ant|ing)|second|resident|trainee|nurse)",
    re.IGNORECASE,
)


class Role(Enum):
    ATTENDING = auto()
    SECONDARY = auto()  # an assistant, a consultant or another standard role
    BYSTANDER = auto()  # the participant does not see the patient


def role_of(participant: Doc) -> Role:
    """Return a participant's role by its standard code or, without one, by its wording.

    Most wordings and local codes are job titles, which state no role, so an unknown one counts as none.
    """
    concepts = elements(participant, "type")
    stated = _codes(participant)
    if participant.get("required") == "information-only":
        return Role.BYSTANDER
    if not concepts or stated & _ATTENDING_CODES:
        return Role.ATTENDING
    if stated & _ASSISTING_CODES:
        return Role.SECONDARY
    wordings = [*map(label, concepts), *(code for role in concepts for _, code in codes(role))]
    if stated & _BYSTANDER_CODES or any(map(_BYSTANDER_WORDS.search, wordings)):
        return Role.BYSTANDER
    is_standard = any(_is_standard(system) for role in concepts for system, _ in codes(role))
    if is_standard or any(map(_ASSISTING_WORDS.search, wordings)):
        return Role.SECONDARY
    return Role.ATTENDING


def is_main(participant: Doc) -> bool:
    return not _MAIN_CODES.isdisjoint(_codes(participant))


def _is_standard(system: str) -> bool:
    return system.endswith("ParticipationType")


def _codes(participant: Doc) -> set[str]:
    """Return the role codes. A local code with a name is left out: its "ENT" can be an otolaryngologist."""
    return {
        code
        for role in elements(participant, "type")
        for system, code in codes(role)
        if is_hl7(system) or _is_standard(system) or not label(role)
    }
