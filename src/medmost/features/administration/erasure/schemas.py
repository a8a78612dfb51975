"""Request and response types for erasure operations."""

from typing import Annotated

from msgspec import Meta, Struct

from medmost.files.output import OutputFile
from medmost.operations.base import Request, Short, WriteOperation, operation
from medmost.operations.rights import Right


class ErasedPerson(Struct):
    """The result of an erasure. `act` is the path of the certificate.

    From the date `clear_from`, the patient's data cannot be read from any backup, except those made before
    `destroy_copies_before`. `remaining_cards` contains the pair IDs of the policies that have the patient's
    SNILS but were not erased, because they are held or have other details. `wrong_copies` names the
    copies that Gosuslugi must still stop displaying. Each has a task until then.
    """

    act: str
    id: str
    records: dict[str, int]
    clear_from: str
    destroy_copies_before: str | None
    remaining_cards: list[int]
    wrong_copies: list[str]


class ErasureLine(Struct):
    """An earlier erasure. `id` is the number of its certificate."""

    id: str
    at: str
    actor: str


class ErasurePage(Struct):
    """A page of erasures. If there are older ones, pass `next` as `before`."""

    rows: list[ErasureLine]
    next: str | None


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


@operation("person.acts", Right.LINKS)
class ListErasures(Request[ErasurePage]):
    """List the erasure certificates, newest first"""

    before: Short = ""


@operation("person.act", Right.LINKS)
class ShowErasureCertificate(Request[str]):
    """Get an erasure certificate

    `id` is the number of the certificate.
    """

    id: Annotated[str, Meta(pattern=r"^[\w-]+\Z")]
