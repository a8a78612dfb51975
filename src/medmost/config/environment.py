"""Environment variables that look like settings and are none: people are told that they do nothing."""

from __future__ import annotations

import difflib
from collections.abc import Iterator, Mapping
from typing import Any, get_origin

from medmost.config.errors import Key
from medmost.config.settings import Config
from medmost.config.type_check import settings_in
from medmost.domain.kinds import BUILTIN_KINDS
from medmost.files.validation import bare, is_struct

_PREFIX = "MEDMOST_"
_OTHERS = {"MEDMOST_CONFIG", "MEDMOST_LANG"}
"""Variables that are read elsewhere."""
_ALIKE = 0.9


def misspelt(config: Config, environ: Mapping[str, str]) -> dict[str, str]:
    """Returns the variables that were meant as settings, each with its right name.

    A right one with a wrong section or key ends the start (`loader`); here are those that the loader passes
    by, mostly for a single ``_`` between section and key.
    """
    referred = {reference.removeprefix("env:") for reference in config.references.values()}
    passed_by = [
        variable
        for variable in sorted(set(environ) - _OTHERS - referred)
        if variable.upper().startswith(_PREFIX) and not (variable.isupper() and "__" in variable)
    ]
    if not passed_by:
        return {}
    names = {name.replace("_", ""): name for name in _variables(Config, ())}
    found: dict[str, str] = {}
    for variable in passed_by:
        near = difflib.get_close_matches(variable.upper().replace("_", ""), names, n=1, cutoff=_ALIKE)
        if near:
            found[variable] = names[near[0]]
    return found


def _variables(kind: Any, key: Key) -> Iterator[str]:
    """The name of the variable of each setting, with the kinds where a setting has one for each."""
    kind = bare(kind)
    if is_struct(kind):
        for name, field in settings_in(kind, key).items():
            yield from _variables(field.type, (*key, name))
    elif get_origin(kind) is dict and key == ("stages",):
        yield from (_variable((*key, name)) for name in BUILTIN_KINDS)
    else:
        yield _variable(key)


def _variable(key: Key) -> str:
    return _PREFIX + "__".join(str(part) for part in key).upper()
