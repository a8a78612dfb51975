"""Document validation against the Ministry of Health's XSD and Schematron rules.

The user supplies the rules in a directory. Each edition consists of `NUMBER/CDA.xsd` and `NUMBER.sch`, as
distributed by the ministry's reference data portal (НСИ).
"""

import re
from functools import cached_property
from pathlib import Path
from typing import Any, Final, NamedTuple
from xml.sax.saxutils import quoteattr

from lxml import etree

SCH: Final = "{http://purl.oclc.org/dsdl/schematron}"
XSL: Final = "http://www.w3.org/1999/XSL/Transform"


class Findings(NamedTuple):
    """The validation errors of a document. `fired` is the number of times a Schematron rule matched."""

    xsd: list[str]
    schematron: list[str]
    fired: int


class OfficialRules:
    """The rules for all editions in a directory.

    Raises:
        ValueError: The directory contains no rules, or the Schematron processor is not installed.
    """

    def __init__(self, folder: Path) -> None:
        names = sorted(
            file.stem for file in folder.glob("*.sch") if (folder / file.stem / "CDA.xsd").is_file()
        )
        if not names:
            raise ValueError(f"в папке {folder} нет правил: нужны НОМЕР/CDA.xsd и НОМЕР.sch")
        self._editions = {name: _Edition(folder, name, _processor()) for name in names}

    def check(self, edition: str, document: bytes) -> Findings | None:
        """Validate a document. Return None if there are no rules for this edition."""
        rules = self._editions.get(edition)
        return rules.check(document) if rules is not None else None


class _Edition:
    """The rules of one edition, loaded on first use."""

    def __init__(self, directory: Path, name: str, processor: Any) -> None:
        self._directory = directory
        self._name = name
        self._processor = processor

    def check(self, document: bytes) -> Findings:
        self._schema.validate(etree.fromstring(document))
        schema_errors = [str(error.message) for error in self._schema.error_log]
        node = self._processor.parse_xml(xml_text=document.decode())
        lines = str(self._stylesheet.transform_to_string(xdm_node=node)).splitlines()
        return Findings(
            schema_errors, [line[1:] for line in lines if line.startswith("!")], lines.count("fired")
        )

    @cached_property
    def _schema(self) -> etree.XMLSchema:
        return etree.XMLSchema(etree.parse(self._directory / self._name / "CDA.xsd"))

    @cached_property
    def _stylesheet(self) -> Any:
        text = _as_xslt(etree.parse(self._directory / f"{self._name}.sch").getroot())
        return self._processor.new_xslt30_processor().compile_stylesheet(stylesheet_text=text)


def _processor() -> Any:
    try:
        from saxonche import PySaxonProcessor
    except ImportError:
        raise ValueError("для Schematron нужен пакет saxonche: pip install 'medmost[rules]'") from None
    return PySaxonProcessor(license=False)


def _as_xslt(root: etree._Element) -> str:
    """Compile Schematron to XSLT. Each pattern becomes a mode in which the first matching rule applies."""
    namespaces = {element.get("prefix"): element.get("uri", "") for element in root.iter(f"{SCH}ns")}
    xmlns = " ".join(f"xmlns:{prefix}={quoteattr(uri)}" for prefix, uri in namespaces.items())
    templates = []
    modes = []
    for number, pattern in enumerate(root.iter(f"{SCH}pattern")):
        modes.append(f'<xsl:apply-templates select="/" mode="p{number}"/>')
        templates.append(f'<xsl:mode name="p{number}" on-no-match="shallow-skip"/>')
        rules = list(pattern.iter(f"{SCH}rule"))
        for index, rule in enumerate(rules):
            checks = "".join(
                _assertion_to_xslt(assertion) for assertion in rule.iter(f"{SCH}assert", f"{SCH}report")
            )
            attrs = (
                f'match={quoteattr(rule.get("context", ""))} mode="p{number}" priority="{len(rules) - index}"'
            )
            templates.append(
                f"<xsl:template {attrs}>"
                f'<xsl:text>fired&#10;</xsl:text>{checks}<xsl:apply-templates select="@*|node()" '
                'mode="#current"/>'
                "</xsl:template>"
            )
    return (
        f'<xsl:stylesheet version="3.0" xmlns:xsl="{XSL}" {xmlns} xpath-default-namespace="urn:hl7-org:v3">'
        f'<xsl:output method="text"/><xsl:template match="/">{"".join(modes)}</xsl:template>'
        f"{''.join(templates)}</xsl:stylesheet>"
    )


def _assertion_to_xslt(assertion: etree._Element) -> str:
    """Compile a check. An `assert` fails if its test is false, and a `report` if it is true."""
    condition = assertion.get("test", "")
    test = quoteattr(condition if assertion.tag == f"{SCH}report" else f"not({condition})")
    return f"<xsl:if test={test}><xsl:text>!{_assertion_message(assertion)}&#10;</xsl:text></xsl:if>"


def _assertion_message(assertion: etree._Element) -> str:
    text = re.sub(r"\s+", " ", "".join(str(part) for part in assertion.itertext())).strip()
    return text.replace("&", "&amp;").replace("<", "&lt;")
