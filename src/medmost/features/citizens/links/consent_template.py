"""Loading and validation of `consent.yaml`, the editable text of the consent and of its withdrawal."""

import hashlib
import re
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Final

import msgspec

from medmost.config.defaults import CONSENT_TEMPLATE
from medmost.files.validation import validate_file
from medmost.files.yaml_source import FileCodes, YamlSource
from medmost.i18n.names import Lang
from medmost.i18n.system_titles import apply_system_titles
from medmost.systems.template_directory import own_file
from medmost.translation import gettext as _

INVALID: Final = "MM-LINK-TEMPLATE"
_CODES: Final = FileCodes(INVALID, INVALID, INVALID, _("consent"))
_PLACEHOLDER: Final = re.compile(r"\{(\w+)\}")
_VERSION: Final = re.compile(r"[0-9][0-9.-]{0,30}")
_OPTIONAL_PLACEHOLDERS: Final = frozenset({"emias"})
LANGUAGES: Final[tuple[Lang, ...]] = ("ru", "en")


class Wording(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The text in one language. A phrase that a deployment's file omits is taken from the built-in file."""

    consent: str
    phrases: dict[str, str] = {}


class Template(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    version: str | int
    ru: Wording
    en: Wording

    def wording(self, lang: Lang) -> Wording:
        return self.en if lang == "en" else self.ru

    @property
    def digest(self) -> str:
        """A hash of the wording, which reveals an edit that was made without a new version."""
        return hashlib.sha256(msgspec.json.encode((self.ru, self.en), order="sorted")).hexdigest()


@cache
def builtin_template() -> Template:
    return validate_file(YamlSource(CONSENT_TEMPLATE, _CODES), Template)


def load_template(path: Path | None) -> Template:
    """Return the deployment's template, or the built-in template if the file does not exist.

    Raises:
        Fatal: MM-LINK-TEMPLATE if the file is invalid or omits a placeholder.
    """
    builtin = builtin_template()
    if path is None or (path := own_file(path.parent, path.name)) is None:
        return builtin
    source = YamlSource(path, _CODES)
    custom = validate_file(source, Template)
    if not _VERSION.fullmatch(str(custom.version)):
        raise source.error(
            INVALID,
            source.line("$.version"),
            "version",
            _("a version consists of digits, periods and hyphens, such as 2027-01-1"),
        )
    ru_wording, en_wording = (
        _complete(source, lang, custom.wording(lang), builtin.wording(lang)) for lang in LANGUAGES
    )
    return Template(custom.version, ru_wording, en_wording)


def _complete(source: YamlSource, lang: Lang, custom: Wording, builtin: Wording) -> Wording:
    _check_placeholders(source, f"{lang}.consent", custom.consent, builtin.consent)
    for name, text in custom.phrases.items():
        field = f"{lang}.phrases.{name}"
        if name not in builtin.phrases and not name.startswith("record_"):
            raise source.error(INVALID, source.line(f"$.{field}"), field, _("unknown phrase"))
        _check_placeholders(source, field, text, builtin.phrases.get(name, ""))
    return Wording(custom.consent, builtin.phrases | custom.phrases)


def _check_placeholders(source: YamlSource, field: str, text: str, builtin: str) -> None:
    """Reject a text that would hide a recipient or a retention period, or show a mistyped placeholder."""
    found = set(_PLACEHOLDER.findall(text))
    known = set(_PLACEHOLDER.findall(builtin))
    if not text.strip():
        message = _("the text is empty")
    elif unknown := sorted(found - known):
        message = _(t"unknown placeholder {{{unknown[0]}}}")
    elif missing := sorted(known - found - _OPTIONAL_PLACEHOLDERS):
        message = _(t"the placeholder {{{missing[0]}}} is missing")
    else:
        return
    raise source.error(INVALID, source.line(f"$.{field}"), field, message)


def fill(text: str, values: Mapping[str, str]) -> str:
    """Substitute the system titles and the placeholders. The values are inserted verbatim."""
    return _PLACEHOLDER.sub(lambda match: values[match[1]], apply_system_titles(text))
