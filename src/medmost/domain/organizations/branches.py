"""The OID of a branch extends that of its clinic."""

import re
from typing import Final

_BRANCH: Final = re.compile(r"\.0\.\d+$")


def parent_oid(oid: str | None) -> str | None:
    """Return the OID of the organization that a subdivision belongs to."""
    return _BRANCH.sub("", oid) if oid else None
