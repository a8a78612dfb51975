"""The ФЕРЗЛ status tables. An installation can override them."""

from pathlib import Path
from typing import Final

import msgspec

from medmost.domain.errors import Fatal
from medmost.systems.code_tables import read_codes
from medmost.translation import gettext as _
from medmost.translation import verbatim

_ERROR_CODE: Final = "MM-FERZL-TABLE"


class Statuses(msgspec.Struct, frozen=True):
    """Whether each known status of a policy and of an attachment is valid."""

    policies: dict[str, bool]
    attachments: dict[str, bool]

    def is_valid_policy(self, status: str) -> bool | None:
        """Return None if the status is unknown."""
        return self.policies.get(_key(status))

    def is_valid_attachment(self, status: str) -> bool:
        return self.attachments.get(_key(status), False)


def load_statuses(override_dir: Path | None = None) -> Statuses:
    """Load both tables. Raise Fatal MM-FERZL-TABLE if one is invalid."""
    return Statuses(
        _load("ferzl-policy-status.csv", override_dir), _load("ferzl-attachment-status.csv", override_dir)
    )


def _load(name: str, override_dir: Path | None) -> dict[str, bool]:
    table = {}
    for status, (valid,) in read_codes(name, ("status", "valid"), override_dir, _ERROR_CODE).items():
        if valid.lower() not in ("yes", "no"):
            message = _("the valid column must be yes or no")
            raise Fatal(
                _ERROR_CODE,
                verbatim("{name}, {status}: {reason}").format(name=name, status=status, reason=message),
            )
        table[_key(status)] = valid.lower() == "yes"
    return table


def _key(status: str) -> str:
    return status.strip().casefold().replace("ё", "е")
