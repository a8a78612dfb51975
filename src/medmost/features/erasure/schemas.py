"""Request and response types for erasure operations."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from medmost.operations.base import Request, WriteOperation, operation
from medmost.operations.rights import Right


class ErasedPerson(Struct):
    """`act`: its file.

    `clear_from`: from that day on no copy of the state shows the person, but for the older ones.
    """

    act: str
    id: str
    records: dict[str, int]
    clear_from: str
    destroy_copies_before: str | None


@operation("person.erase", Right.LINKS)
class ErasePerson(WriteOperation[ErasedPerson]):
    """Erase a patient's data

    `file`: where the act is written; without one it lies in the folder `acts` beside the settings.
    `reason`: why, for the act.
    """

    policy: str
    file: str = ""
    reason: str = ""


@operation("person.act", Right.LINKS)
class ShowErasureAct(Request[str]):
    """Get an erasure certificate

    `id`: its number.
    """

    id: Annotated[str, Meta(pattern=r"^[\w-]+\Z")]
