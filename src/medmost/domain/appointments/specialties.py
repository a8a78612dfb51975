"""A schedule's specialty with the code systems of its codes."""

from collections.abc import Iterable
from typing import Final, NamedTuple

from medmost.domain.record import Fields

CODINGS: Final = "speciality_codings"
"""The field with the codings of a schedule's specialty. Only a FHIR server has it."""
POST: Final = "doctor_post"
"""The field with the code from 11.1002 or the title of the doctor's position. A system's mapping adds it."""
ROLE: Final = "role"
"""The system of the official positions that a schedule's doctor holds."""


class Specialty(NamedTuple):
    """A specialty as the index of schedules stores it.

    Attributes:
        label: The code or, without one, the name or the title of the doctor's position.
        codings: The system and the code of each coding.
    """

    label: str
    codings: tuple[tuple[str, str], ...] = ()

    @classmethod
    def parse(cls, key: str) -> Specialty:
        """Return the specialty for a result of `specialty_key`."""
        label, _, text = key.partition("\t")
        parts = (coding.partition("|") for coding in text.split())
        return cls(label, tuple((system, code) for system, _, code in parts))

    @property
    def system(self) -> str:
        """The code system of the label, or "" if it has none."""
        return next((system for system, code in self.codings if code == self.label and system != ROLE), "")

    @property
    def has_codes(self) -> bool:
        """Whether a coding has a code, and not only the title of a position."""
        return any(system != ROLE or code.isdigit() for system, code in self.codings)

    def codes_in(self, system: str) -> list[str]:
        return [code for stated, code in self.codings if stated == system]


def format_codings(codings: Iterable[tuple[str, str]]) -> str:
    """Return the value of the field `CODINGS`."""
    return " ".join("".join(f"{system}|{code}".split()) for system, code in codings)


def specialty_name(schedule: Fields) -> str:
    """Return the name of a schedule's specialty or, without one, the title of its doctor's position."""
    post = str(schedule.get(POST) or "")
    return str(schedule.get("speciality_name") or ("" if post.isdigit() else post))


def specialty_key(schedule: Fields) -> str:
    """Return a schedule's specialty as one text. It is the bare code if the schedule states no system."""
    label = " ".join(str(schedule.get("speciality_code") or specialty_name(schedule)).split())
    post = schedule.get(POST)
    codings = schedule.get(CODINGS) or format_codings([(ROLE, str(post))] if post else ())
    return f"{label}\t{codings}" if codings else label
