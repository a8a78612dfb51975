"""Detection of misspelled environment variables, so that users can be warned that they have no effect."""

import difflib
from collections.abc import Iterator, Mapping
from typing import Any, get_origin

from medmost.config.errors import Key
from medmost.config.settings import Config
from medmost.config.type_check import settings_in
from medmost.domain.kinds import BUILTIN_KINDS
from medmost.files.validation import is_struct, unwrap_type

_PREFIX = "MEDMOST_"
_NON_SETTING_VARIABLES = {"MEDMOST_CONFIG", "MEDMOST_LANG"}
"""Valid variables that are not settings and are read elsewhere."""
_MIN_SIMILARITY = 0.9


def misspelled_variables(config: Config, environ: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that look like misspelled settings, each mapped to its correct name.

    The loader rejects a well-formed variable with an unknown section or key. This function finds the
    variables that the loader ignores, usually because the section and key are separated by a single ``_``.
    """
    referenced = {reference.removeprefix("env:") for reference in config.references.values()}
    ignored = [
        variable
        for variable in sorted(set(environ) - _NON_SETTING_VARIABLES - referenced)
        if variable.upper().startswith(_PREFIX) and not (variable.isupper() and "__" in variable)
    ]
    if not ignored:
        return {}
    names = {name.replace("_", ""): name for name in _variable_names(Config, ())}
    corrections: dict[str, str] = {}
    for variable in ignored:
        matches = difflib.get_close_matches(
            variable.upper().replace("_", ""), names, n=1, cutoff=_MIN_SIMILARITY
        )
        if matches:
            corrections[variable] = names[matches[0]]
    return corrections


def _variable_names(type_: Any, key: Key) -> Iterator[str]:
    """Yield the variable name of each setting under `key`. A table by kind has one per built-in kind."""
    type_ = unwrap_type(type_)
    if is_struct(type_):
        for name, field in settings_in(type_, key).items():
            yield from _variable_names(field.type, (*key, name))
    elif get_origin(type_) is dict and key in (("stages",), ("horizon",)):
        yield from (_variable_name((*key, name)) for name in BUILTIN_KINDS)
    else:
        yield _variable_name(key)


def _variable_name(key: Key) -> str:
    return _PREFIX + "__".join(str(part) for part in key).upper()
