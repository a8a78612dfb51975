"""Load the vocabulary of specimen defects. A file in `templates/` adds to the built-in one."""

from functools import cache
from pathlib import Path
from typing import Final

from medmost.domain.results.specimen_defects import DefectVocabulary, Role
from medmost.files.yaml_source import FileCodes, YamlSource
from medmost.systems.template_directory import own_file
from medmost.translation import gettext as _

BUILTIN_FILE: Final = Path(__file__).parent / "templates" / "specimen-defects.yaml"
_CODE: Final = "MM-CFG-FILE"
_ENDINGS: Final = "endings"
_LISTS: Final = (*Role, _ENDINGS)


def load_defects(templates_dir: Path) -> DefectVocabulary:
    """Return the vocabulary with the laboratory's additions. Raise Fatal MM-CFG-FILE if they are invalid."""
    own = own_file(templates_dir, BUILTIN_FILE.name)
    return _vocabulary(BUILTIN_FILE, own) if own else builtin_defects()


@cache
def builtin_defects() -> DefectVocabulary:
    return _vocabulary(BUILTIN_FILE)


def _vocabulary(*files: Path) -> DefectVocabulary:
    lists: dict[str, list[str]] = {name: [] for name in _LISTS}
    for file in files:
        source = YamlSource(file, FileCodes(_CODE, _CODE, _CODE, _("vocabulary")))
        for name, phrases in source.plain.items():
            is_list = isinstance(phrases, list) and all(isinstance(phrase, str) for phrase in phrases)
            if name not in lists or not is_list:
                message = _("expected a list of phrases under one of these keys: {keys}")
                line = source.line_of_key("$", name)
                raise source.error(_CODE, line, name, message.format(keys=", ".join(_LISTS)))
            lists[name] += phrases
    return DefectVocabulary({role: lists[role] for role in Role}, lists[_ENDINGS])
