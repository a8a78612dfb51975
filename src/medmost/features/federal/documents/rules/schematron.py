"""Compile the ministry's Schematron rules to an XSLT stylesheet that prints a line for each violation."""

import re
from typing import Final
from xml.sax.saxutils import escape, quoteattr

from lxml import etree

_SCH: Final = "{http://purl.oclc.org/dsdl/schematron}"
_VALUES: Final = frozenset({"value-of", "name"})
"""The parts of a message that quote the document. They are omitted, because they can be personal data."""
_SUPPORTED: Final = _VALUES | set("schema ns title p emph span pattern rule let assert report".split())
_OID: Final = re.compile(r"""['"](\d+(?:\.\d+)+)['"]""")
APPLIED: Final = "+"
"""The line that is printed whenever a rule applies to a node."""
FAILED: Final = "?"
"""The prefix of a rule that cannot be evaluated for the document."""
VIOLATED: Final = "!"


def unsupported_elements(schema: etree._Element) -> list[str]:
    """Return the names of the elements that `as_xslt` would ignore, so that their rules would not apply."""
    return sorted({element.tag.removeprefix(_SCH) for element in schema.iter(etree.Element)} - _SUPPORTED)


def template_ids(schema: etree._Element) -> list[str]:
    """Return the OIDs that the rules compare with the document's `templateId`."""
    rules = (
        rule
        for rule in schema.iter(f"{_SCH}rule")
        if re.fullmatch(r"/*(\w+:)?ClinicalDocument/(\w+:)?templateId", rule.get("context", "").strip())
    )
    tests = (check.get("test", "") for rule in rules for check in rule.iter(f"{_SCH}assert"))
    return sorted({oid for test in tests for oid in _OID.findall(test)})


def as_xslt(schema: etree._Element) -> str:
    """Return the stylesheet. Each pattern becomes a mode, in which the first matching rule applies."""
    declarations = [_step(let) for let in schema.iter(f"{_SCH}let") if let.getparent().tag != f"{_SCH}rule"]
    passes = []
    for number, pattern in enumerate(schema.iter(f"{_SCH}pattern")):
        passes.append(f'<xsl:apply-templates select="$nodes" mode="p{number}"/>')
        declarations.append(f'<xsl:mode name="p{number}" on-no-match="deep-skip"/>')
        for index, rule in enumerate(pattern.iter(f"{_SCH}rule")):
            steps = "".join(map(_step, rule.iter(f"{_SCH}let", f"{_SCH}assert", f"{_SCH}report")))
            declarations.append(
                f'<xsl:template match={quoteattr(rule.get("context", ""))} mode="p{number}" '
                f'priority="{-index}">{_line(APPLIED)}{steps}</xsl:template>'
            )
    namespaces = {"xs": "http://www.w3.org/2001/XMLSchema", "xsl": "http://www.w3.org/1999/XSL/Transform"}
    namespaces |= {ns.get("prefix", ""): ns.get("uri", "") for ns in schema.iter(f"{_SCH}ns")}
    prefixes = " ".join(f"xmlns:{prefix}={quoteattr(uri)}" for prefix, uri in namespaces.items())
    return (  # the ministry's rules omit the namespace of CDA
        f'<xsl:stylesheet version="3.0" {prefixes} xpath-default-namespace="urn:hl7-org:v3">'
        '<xsl:output method="text"/><xsl:template match="/">'
        '<xsl:variable name="nodes" select="., //*, //@*"/>'
        f"{''.join(passes)}</xsl:template>{''.join(declarations)}</xsl:stylesheet>"
    )


def _step(element: etree._Element) -> str:
    """Compile a variable or a check. An `assert` fails if its test is false, and a `report` if it is true."""
    if element.tag == f"{_SCH}let":
        name, value = (quoteattr(element.get(attribute, "")) for attribute in ("name", "value"))
        return f"<xsl:variable name={name} select={value}/>"
    test = element.get("test", "")
    condition = quoteattr(test if element.tag == f"{_SCH}report" else f"not(({test}))")
    message = " ".join(_text(element).split()) or test
    return (
        f"<xsl:try><xsl:if test={condition}>{_finding(VIOLATED, message)}</xsl:if>"
        f"<xsl:catch>{_finding(FAILED, message)}</xsl:catch></xsl:try>"
    )


def _text(element: etree._Element) -> str:
    if not isinstance(element.tag, str):  # a comment
        return ""
    if element.tag.removeprefix(_SCH) in _VALUES:
        return "…"
    return (element.text or "") + "".join(_text(child) + (child.tail or "") for child in element)


def _finding(prefix: str, message: str) -> str:
    """Print the position of the current element in document order, and a message."""
    position = '<xsl:value-of select="max((count(ancestor-or-self::* | preceding::*) - 1, 0))"/>'
    return f"<xsl:text>{prefix}</xsl:text>{position}{_line(' ' + message)}"


def _line(text: str) -> str:
    return f"<xsl:text>{escape(text)}&#10;</xsl:text>"
