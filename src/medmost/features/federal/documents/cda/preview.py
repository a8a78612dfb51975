"""Extract the readable part of a document, so that a doctor can review it before signing."""

import re
from typing import Final

import msgspec
from lxml import etree

from medmost.domain.results.marks import HEADLINE
from medmost.features.federal.documents.cda.times import parse_date
from medmost.systems.soap.envelope import text_of

_ABNORMAL: Final = re.compile(
    r"(?:, референсный интервал .*)?, (?:(?P<low>ниже)|(?P<high>выше)|отклонение от) нормы\b"
)
"""The flags that `documents/narrative.xml` writes after a value and its reference range."""


class Preview(msgspec.Struct, frozen=True):
    """The patient and the sections of a document. Each section is a title and its lines of plain text."""

    patient: str
    birth_date: str
    sections: list[tuple[str, list[str]]]

    @property
    def lines(self) -> list[str]:
        return [line for _, lines in self.sections for line in lines]

    @property
    def abnormal(self) -> list[str]:
        """The lines with a value that the source system has flagged, or reported as critical."""
        return [line for line in self.lines if _ABNORMAL.search(line) or line.startswith(HEADLINE)]


def abbreviated(line: str) -> str:
    """Return a line with a symbol in place of an abnormal value's reference range and flag."""
    return _ABNORMAL.sub(lambda match: " ↓" if match["low"] else " ↑" if match["high"] else " (!)", line)


def read_preview(file: bytes) -> Preview:
    """Read the preview from the exact bytes that will be signed."""
    root = etree.fromstring(file, etree.XMLParser(resolve_entities=False, no_network=True))
    names = (
        text_of(root, f"recordTarget/patientRole/patient/name/{part}")
        for part in ("family", "given", "Patronymic")
    )
    birth_time = root.find("{*}recordTarget/{*}patientRole/{*}patient/{*}birthTime")
    born = None if birth_time is None else parse_date(birth_time.get("value", ""))
    return Preview(
        patient=" ".join(filter(None, names)),
        birth_date=f"{born:%d.%m.%Y}" if born else "",
        sections=[(text_of(section, "title"), _lines(section)) for section in root.iter("{*}section")],
    )


def _lines(section: etree._Element) -> list[str]:
    """Return each paragraph, list item or table row of a section's narrative as one line."""
    narrative = section.find("{*}text")
    if narrative is None:
        return []
    for element in narrative.iter("{*}paragraph", "{*}item", "{*}tr", "{*}br", "{*}td", "{*}th"):
        separator = " " if etree.QName(element).localname in ("td", "th") else "\u2028"
        element.tail = separator + (element.tail or "")
    lines = "".join(map(str, narrative.itertext())).split("\u2028")
    return [" ".join(line.split()) for line in lines if line.strip()]
