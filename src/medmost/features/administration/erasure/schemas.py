"""Request and response types for erasure operations."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from medmost.files.output import OutputFile
from medmost.operations.base import Request, WriteOperation, operation
from medmost.operations.rights import Right


class ErasedPerson(Struct):
    """The result of an erasure. `act` is the path of the certificate.

    From the date `clear_from`, the patient's data cannot be read from any backup, except those made before
    `destroy_copies_before`. `remaining_cards` contains the pair IDs of the policies that have the patient's
    SNILS but were not erased, because they are held or have other details.
    """

    act: str
    id: str
    records: dict[str, int]
    clear_from: str
    destroy_copies_before: str | None
    remaining_cards: list[int]


@operation("person.erase", Right.LINKS)
class ErasePerson(WriteOperation[ErasedPerson]):
    """Erase a patient's data

    The erasure certificate is retained in the `acts` subdirectory of the configuration directory. `file` is
    the path for another copy. `reason` is printed on the certificate.
    """

    output_file = OutputFile("file", "MM-ERASE-ACT", existing="reject")

    policy: str
    file: str = ""
    reason: str = ""


@operation("person.act", Right.LINKS)
class ShowErasureCertificate(Request[str]):
    """Get an erasure certificate

    `id` is the number of the certificate.
    """

    id: Annotated[str, Meta(pattern=r"^[\w-]+\Z")]
