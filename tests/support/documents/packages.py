"""A small package of rules in the ministry's layout, which forbids the conclusion «Анемия»."""

from pathlib import Path

from support.documents.samples import EDITIONS

TEMPLATE_ID = EDITIONS["186"].template_id
XSD = """<schema xmlns="http://www.w3.org/2001/XMLSchema" targetNamespace="urn:hl7-org:v3">{}
<element name="ClinicalDocument"><complexType><sequence>
<any processContents="skip" maxOccurs="unbounded"/></sequence></complexType></element></schema>"""
NO_ANEMIA = """<pattern><rule context="paragraph"><let name="text" value="string(.)"/>
<assert test="$text != $forbidden">У3-1. Недопустимый текст <value-of select="."/></assert>
</rule></pattern>"""


def write_package(folder: Path, patterns: str = NO_ANEMIA, imports: str = "") -> Path:
    """Write a package with the ministry's layout and kind of file names."""
    inner = folder / "Протокол р5"
    for name in ("xsd/XSD CDA", "schematron", "__MACOSX"):
        (inner / name).mkdir(parents=True)
    (inner / "xsd/XSD CDA/CDA.xsd").write_text(XSD.format(imports), encoding="utf-8-sig")
    (inner / "__MACOSX/._186.sch").write_bytes(b"\0")
    rules = f"""<?xml version="1.0" encoding="windows-1251"?>
    <schema xmlns="http://purl.oclc.org/dsdl/schematron"><let name="forbidden" value="'Анемия'"/>
    <pattern><rule context="ClinicalDocument/templateId"><assert test="@root='{TEMPLATE_ID}'">У1-3</assert>
    </rule></pattern>{patterns}</schema>"""
    file = inner / "schematron/186 Schematron v.1.sch"
    file.write_text(rules, encoding="cp1251")
    return file
