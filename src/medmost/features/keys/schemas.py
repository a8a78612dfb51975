from __future__ import annotations

from msgspec import Struct

from medmost.operations.base import Act, Request, operation
from medmost.operations.rights import Right


@operation("key.people", Right.SETTINGS)
class MakePeopleKeys(Request[dict[str, str | None]]):
    """The file of the patients' keys, for a state that has none yet"""


class RotatedKey(Struct):
    """`former_key`: where it lies now. `set`: what the configuration has to name as `state.key`."""

    done: bool
    bodies: int
    former_key: str | None
    set: str | None


@operation("key.rotate", Right.SETTINGS)
class RotateKey(Act[RotatedKey]):
    """Another key for the state, or on with a change that was cut off

    `to`: a reference to the new key; without one a new key takes the place of the one in the present file,
    and a key in a service stays.
    """

    to: str | None = None
