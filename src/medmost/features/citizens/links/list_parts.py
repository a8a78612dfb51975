"""What the command and the console share to import a list: its division into requests, and its remarks."""

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Any, Final

import orjson

from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

if TYPE_CHECKING:
    from medmost.features.citizens.links.consent_file import ConsentList

PART_BYTES = 32 * 1024 * 1024
"""The maximum size of one request to import rows. A longer list is split."""
ROUNDED: Final = _(
    "A spreadsheet seems to have rounded all policy numbers: format the column as text and enter them again"
)
_MAX_LISTED_LINES: Final = 20


def parts_of(rows: Iterable[dict[str, Any]]) -> Iterator[list[dict[str, Any]]]:
    """Split the rows into as few parts as the size limit allows. An empty list yields one empty part."""
    part: list[dict[str, Any]] = []
    size = 0
    for row in rows:
        length = len(orjson.dumps(row)) + 1
        if part and size + length > PART_BYTES:
            yield part
            part = []
            size = 0
        part.append(row)
        size += length
    yield part


def remarks_on(consents: ConsentList) -> Iterator[Message]:
    """Yield the remarks about a file's ignored or ambiguous columns, short lines and skipped sheets."""
    if consents.unknown:
        yield _("Ignored columns: {columns}").format(
            columns=", ".join(f"«{name}»" for name in consents.unknown)
        )
    for header in consents.ambiguous:
        yield _(
            t'The column "{header}" is read as the term of the consent. If it refers to the policy, rename '
            t"it to «Срок действия полиса»"
        )
    if lines := consents.short:
        numbers = ", ".join(map(str, lines[:_MAX_LISTED_LINES])) + (" …" if lines[_MAX_LISTED_LINES:] else "")
        message = _("Lines shorter than the header, whose missing cells are treated as empty: {numbers}")
        yield message.format(numbers=numbers)
    for sheet in consents.skipped:
        message = _('Sheet "{sheet}" was skipped').format(sheet=sheet["sheet"])
        yield verbatim("{reason}: {sheet}").format(reason=message, sheet=Message.from_dict(sheet))
