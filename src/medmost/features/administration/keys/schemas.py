"""Requests and responses for managing encryption keys."""

from msgspec import Struct

from medmost.operations.base import Request, WriteOperation, operation
from medmost.operations.rights import Right


@operation("key.people", Right.SETTINGS)
class CreatePatientKeys(Request[dict[str, str | None]]):
    """Create the patient key file if the database does not have one yet."""


class RotatedKey(Struct):
    """The result of a key rotation.

    `former_key` is the path of the previous key. `set` is the value to configure as `state.key`.
    """

    done: bool
    bodies: int
    former_key: str | None
    set: str | None


@operation("key.rotate", Right.SETTINGS)
class RotateKey(WriteOperation[RotatedKey]):
    """Rotate the encryption keys, or resume an interrupted rotation.

    `to` is a reference to the new master key. If it is omitted, a key in a file is replaced with a generated
    key, and a key in a key management service is not changed.
    """

    to: str | None = None
