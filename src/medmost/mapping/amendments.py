"""Mapping changes made in the console. They are stored in the database and override the mapping files."""

import re
from collections.abc import Sequence
from hashlib import sha256
from typing import Any, Literal

import msgspec

from medmost.domain.errors import Fatal
from medmost.domain.kinds import Style
from medmost.domain.record import Side
from medmost.mapping.compiler import KindMapping
from medmost.mapping.formats import LENSES
from medmost.mapping.language import CodeRule, FieldRule, Forms, KindRule, RowField, Wire
from medmost.translation import Message
from medmost.translation import gettext as _


class Amendment(msgspec.Struct, frozen=True, kw_only=True):
    """A proposed mapping change, which takes effect when `approved_by` is set.

    `what` selects the type of change:

    - `code`: `value` on `side` corresponds to `means` in the other system. If the dictionary contains
      neither, they become a new code. In a forward-only field, the new state follows the state that the other
      system writes as `after`.
    - `place`: the field has moved to the path `value`. The previous path is still read.
    - `format`: the field now uses the format `value`.

    For a field in the rows of a list, `field` has the form ``list[].row``.
    """

    what: Literal["code", "place", "format"]
    kind: str
    field: str
    side: Side
    value: str
    means: str = ""
    after: str = ""
    by: str = ""
    at: float = 0.0
    approved_by: str = ""

    @property
    def holds(self) -> bool:
        return bool(self.approved_by)


def amended(mapping: KindMapping, amendments: Sequence[Amendment]) -> KindMapping:
    """Return the mapping with the amendments applied.

    An amendment that the mapping files already include has no effect. Raises Fatal MM-MAP-AMEND if the field
    does not exist or the code already has a different meaning.
    """
    rule = mapping.rule
    for amendment in amendments:
        rule = _apply(rule, amendment)
    return mapping.with_rule(rule)


def _apply(rule: KindRule, amendment: Amendment) -> KindRule:
    name, __, row = amendment.field.partition("[].")
    fields = list(rule.fields)
    for number, field in enumerate(fields):
        if field.name != name:
            continue
        if not row:
            fields[number] = _apply_to_field(field, amendment)
            return msgspec.structs.replace(rule, fields=tuple(fields))
        rows = tuple(
            _apply_to_field(inner, amendment) if inner.name == row else inner for inner in field.rows
        )
        if any(inner.name == row for inner in rows):
            fields[number] = msgspec.structs.replace(field, rows=rows)
            return msgspec.structs.replace(rule, fields=tuple(fields))
    raise _amendment_error(_(t"unknown field {amendment.field}"))


def _apply_to_field[Rule: RowField](field: Rule, amendment: Amendment) -> Rule:
    if amendment.what == "code":
        return _with_code(field, amendment)
    return _with_format(field, amendment) if amendment.what == "format" else _with_path(field, amendment)


def _with_code[Rule: RowField](field: Rule, amendment: Amendment) -> Rule:
    if not field.codes:
        raise _amendment_error(_(t"the field {amendment.field} has no dictionary"))
    current_code = code_of(field, amendment.side, amendment.value)
    target_code = code_of(field, amendment.side.other, amendment.means)
    if current_code is not None and current_code != target_code:
        raise _amendment_error(_(t'"{amendment.value}" already has a different meaning'))
    if current_code is not None and amendment.value in map(
        str, field.codes[current_code].wire(amendment.side)
    ):
        return field
    return (
        _with_new_code(field, amendment)
        if target_code is None
        else _with_another_value(field, amendment, target_code)
    )


def code_of(field: RowField, side: Side, value: str) -> str | None:
    """Return the canonical code for a system's value, ignoring case, or None if there is none."""
    for code, code_rule in field.codes.items():
        if value.casefold() in (str(wire).casefold() for wire in code_rule.wire(side)):
            return code
    return None


def _with_another_value[Rule: RowField](field: Rule, amendment: Amendment, code: str) -> Rule:
    writes, *reads = field.codes[code].wire(amendment.side)
    value = _wire_value(field, amendment.side, amendment.value)
    forms: Any = {amendment.side.value: Forms(writes=writes, reads=(*reads, value))}
    changed = msgspec.structs.replace(field.codes[code], **forms)
    return msgspec.structs.replace(field, codes=field.codes | {code: changed})


def _with_new_code[Rule: RowField](field: Rule, amendment: Amendment) -> Rule:
    if not amendment.means.strip():
        raise _amendment_error(_(t'specify what "{amendment.value}" means'))
    wire: Any = {
        amendment.side.value: _wire_value(field, amendment.side, amendment.value),
        amendment.side.other.value: _wire_value(field, amendment.side.other, amendment.means),
    }
    code = _code_name(str(wire["emias"]), field)
    codes: dict[str, CodeRule] = field.codes | {code: CodeRule(**wire)}
    changed: Any = {"codes": codes}
    if isinstance(field, FieldRule) and field.style is Style.FORWARD:
        changed["order"] = _order_with(field, code, code_of(field, amendment.side.other, amendment.after))
    return msgspec.structs.replace(field, **changed)


def _wire_value(field: RowField, side: Side, value: str) -> Wire:
    """Convert an entered code to an integer if all of the system's other codes are integers."""
    all_numeric = all(isinstance(code_rule.wire(side)[0], int) for code_rule in field.codes.values())
    return int(value) if all_numeric and value.isdecimal() else value.strip()


def _code_name(value: str, field: RowField) -> str:
    """Return a canonical name for a new code, derived from the EMIAS value if possible."""
    name = re.sub(r"[^a-z0-9]+", "-", value.lower()).strip("-")
    if re.match("[a-z]", name) and name not in field.codes:
        return name
    return f"code-{sha256(value.encode()).hexdigest()[:8]}"


def _order_with(field: FieldRule, code: str, before: str | None) -> dict[str, tuple[str, ...]]:
    """Return the state order with `code` inserted between `before` and the states that follow it."""
    if before is None:
        raise _amendment_error(_("specify which state the new state follows"))
    onward = field.order.get(before, ())
    order = {
        state: (*later, code) if state == before or before in later else later
        for state, later in ({before: onward} | field.order).items()
    }
    return order | {code: onward}


def _with_path[Rule: RowField](field: Rule, amendment: Amendment) -> Rule:
    location = field.location(amendment.side)
    if location is None:
        raise _amendment_error(_(t"the field {field.name} is not mapped in this system"))
    if location.at == amendment.value:
        return field
    also = tuple(at for at in (location.at, *location.also) if at != amendment.value)
    changed: Any = {amendment.side.value: msgspec.structs.replace(location, at=amendment.value, also=also)}
    return msgspec.structs.replace(field, **changed)


def _with_format[Rule: RowField](field: Rule, amendment: Amendment) -> Rule:
    location = field.location(amendment.side)
    if location is None or amendment.value not in LENSES:
        raise _amendment_error(_(t"unknown format {amendment.value}"))
    changed: Any = {amendment.side.value: msgspec.structs.replace(location, form=amendment.value)}
    return msgspec.structs.replace(field, **changed)


def _amendment_error(message: Message) -> Fatal:
    return Fatal("MM-MAP-AMEND", _(t"invalid change to the field mapping: {message}"))
