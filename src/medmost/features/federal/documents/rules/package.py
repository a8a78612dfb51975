"""The ministry's package for one edition: its XSD and Schematron files, as they were downloaded.

Nothing outside the package's directory is read. As a program, this module takes the directory and the
edition's `template_id`. It prints a JSON line with the reason why the package is unusable, or null. It then
reads one JSON string for each document, and prints the list of its violations.
"""

import os
import re
import sys
from pathlib import Path
from typing import Any, Final, NamedTuple
from urllib.parse import quote, unquote_to_bytes

import orjson
from lxml import etree

from medmost.features.federal.documents.rules import schematron
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

_WITHOUT_VALUES: Final = ("SCHEMAV_ELEMENT_CONTENT", "SCHEMAV_CVC_COMPLEX_TYPE", "SCHEMAV_CVC_ELT_1")
"""The XSD errors whose messages contain only names. The others quote values, which can be personal data."""
_SUBJECT: Final = re.compile(r"Element '[^']*'(?:, attribute '(?P<attribute>[^']*)')?: ")
_EXPECTED: Final = re.compile(
    r"(?:(?:fixed value constraint|pattern|atomic type|union type) '[^']{0,200}'"
    r"|set \{'[^{}]{0,200}\})(?=\.$)"
)
_NAMESPACE: Final = re.compile(r"\{(?:urn|http):[^{}]*\}")


class Violation(NamedTuple):
    """The text of a violated rule. It is not certain if the rule could not be evaluated.

    `element` is the position, in document order, of the first element that violates the rule.
    """

    ru: str
    en: str
    is_certain: bool = True
    element: int = 0


def _unevaluated(message: Message, element: int = 0) -> Violation:
    return Violation(message.ru, message.en, is_certain=False, element=element)


class UnusablePackage(Exception):
    def __init__(self, reason: Message) -> None:
        self.reason = reason


class Package:
    """The rules in a directory. Raise UnusablePackage if they are invalid or are for another edition."""

    def __init__(self, folder: Path, template_id: str) -> None:
        self._folder = folder.resolve()
        files = files_of(self._folder)
        schematrons = [file for file in files if file.suffix.lower() == ".sch"]
        schemas = [file for file in files if file.name.lower() == "cda.xsd"]
        if len(schematrons) != 1 or not schemas:
            message = _(
                "expected CDA.xsd and exactly one .sch file, but found {schemas} and {schematrons}; "
                "unpack one whole package there"
            )
            raise UnusablePackage(message.format(schemas=len(schemas), schematrons=len(schematrons)))
        self._schemas = [self._load(file, etree.XMLSchema) for file in schemas]
        self._compile(schematrons[0], template_id)

    def _load(self, file: Path, build: Any) -> Any:
        """Parse a file, and return the result of `build` for its tree."""
        outside = _OutsideFiles(self._folder)
        parser = etree.XMLParser(resolve_entities=False, no_network=True)
        parser.resolvers.add(outside)
        try:
            result = build(etree.fromstring(file.read_bytes(), parser, base_url=_url_of(file)).getroottree())
        except (etree.LxmlError, OSError) as error:
            raise self._invalid(file, outside.refusal or verbatim(str(error))) from None
        if outside.refusal is not None:
            raise self._invalid(file, outside.refusal)
        return result

    def _compile(self, file: Path, template_id: str) -> None:
        root = self._load(file, lambda tree: tree.getroot())
        if names := schematron.unsupported_elements(root):
            raise self._invalid(file, _(t"unsupported elements: {', '.join(names)}"))
        if template_id and (allowed := schematron.template_ids(root)) and template_id not in allowed:
            message = _("the rules are for template_id {allowed}, but edition.yaml has {template_id}")
            raise self._invalid(file, message.format(allowed=", ".join(allowed), template_id=template_id))
        try:
            from saxonche import PySaxonApiError, PySaxonProcessor
        except ImportError:
            message = _("the rules extra is not installed; see “Installation” in the manual")
            raise UnusablePackage(message) from None
        self._saxon_error = PySaxonApiError
        self._saxon = PySaxonProcessor(license=False)
        self._saxon.set_configuration_property("http://saxon.sf.net/feature/allowedProtocols", "none")
        try:
            self._stylesheet = self._saxon.new_xslt30_processor().compile_stylesheet(
                stylesheet_text=schematron.as_xslt(root)
            )
        except PySaxonApiError as error:
            raise self._invalid(file, verbatim(" ".join(str(error).split())[:300])) from None

    def _invalid(self, file: Path, reason: Message) -> UnusablePackage:
        name = os.fsencode(file.relative_to(self._folder)).decode(errors="replace")
        return UnusablePackage(verbatim("{name}: {reason}").format(name=name, reason=reason))

    def violations(self, document: str) -> list[Violation]:
        """Return the distinct rules that a document violates. They contain none of its values."""
        tree = etree.fromstring(document.encode(), etree.XMLParser(resolve_entities=False, no_network=True))
        found = []
        for schema in self._schemas:
            schema.validate(tree)
            found += [_xsd_violation(tree, error) for error in schema.error_log]
        distinct: dict[str, Violation] = {}
        for violation in (*found, *self._schematron_violations(document)):
            distinct.setdefault(violation.en, violation)
        return list(distinct.values())

    def _schematron_violations(self, document: str) -> list[Violation]:
        try:
            node = self._saxon.parse_xml(xml_text=document)
            lines = (self._stylesheet.transform_to_string(xdm_node=node) or "").splitlines()
        except self._saxon_error:  # its text can quote the document
            return [_unevaluated(_("the Schematron rules cannot be evaluated for this document"))]
        if schematron.APPLIED not in lines:
            return [_unevaluated(_("no Schematron rule applies to this document"))]
        found = []
        for line in lines:
            element, __, rule = line[1:].partition(" ")
            if line.startswith(schematron.VIOLATED):
                found.append(Violation(rule, rule, element=int(element)))
            elif line != schematron.APPLIED:
                found.append(
                    _unevaluated(_(t"{rule} (this rule cannot be evaluated for the document)"), int(element))
                )
        return found


def files_of(folder: Path) -> list[Path]:
    """Return a package's files, without the hidden ones that an archiver or an editor adds."""
    return sorted(
        file
        for file in folder.rglob("*")
        if not any(part.startswith((".", "__MACOSX")) for part in file.relative_to(folder).parts)
    )


def _xsd_violation(root: etree._Element, error: Any) -> Violation:
    """Return an XSD error with the path of its element, and without the value that it quotes."""
    prefixes = {
        prefix: uri for node in root.iter(etree.Element) for prefix, uri in node.nsmap.items() if prefix
    }
    element = next(iter(root.getroottree().xpath(error.path or "/*", namespaces=prefixes)), root)
    path = "/".join(etree.QName(node).localname for node in reversed([element, *element.iterancestors()]))
    text = _NAMESPACE.sub("", error.message)
    if subject := _SUBJECT.match(text):
        path += f"/@{subject['attribute']}" if subject["attribute"] else ""
        text = text[subject.end() :]
    reason = verbatim(text)
    if not error.type_name.startswith(_WITHOUT_VALUES):
        expected = _EXPECTED.search(text)
        reason = _("invalid value")
        reason = (
            verbatim("{reason} ({expected})").format(reason=reason, expected=expected[0])
            if expected
            else reason
        )
    message = verbatim("XSD: {path}: {reason}").format(path=path, reason=reason)
    return Violation(message.ru, message.en, element=list(root.iter(etree.Element)).index(element))


def _url_of(file: Path) -> str:
    """Escape a path for lxml, which needs UTF-8. The ministry's archives have their names in cp866."""
    return quote(os.fsencode(file))


class _OutsideFiles(etree.Resolver):  # type: ignore[misc]  # lxml has no type annotations
    """A resolver that rejects every URL, and every file outside a directory."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self.refusal: Message | None = None

    def resolve(self, url: str, _id: str, context: Any) -> Any:
        path = Path(os.fsdecode(unquote_to_bytes(url)))
        if path.is_absolute() and path.resolve().is_relative_to(self._folder):
            if not path.is_file():  # libxml2 decides whether the schema can do without it
                return self.resolve_filename(os.fsencode(path), context)
            return self.resolve_string(path.read_bytes(), context, base_url=_url_of(path))
        self.refusal = _(t"it refers to {url}, which is outside the package")
        return self.resolve_string("<rejected/>", context)


def _print(value: object) -> None:
    sys.stdout.buffer.write(orjson.dumps(value) + b"\n")
    sys.stdout.buffer.flush()


def main(folder: str, template_id: str) -> None:
    try:
        package = Package(Path(folder), template_id)
    except UnusablePackage as error:
        _print(error.reason.as_dict())
        return
    _print(None)
    for line in sys.stdin.buffer:
        _print([tuple(violation) for violation in package.violations(orjson.loads(line))])


if __name__ == "__main__":
    main(*sys.argv[1:])
