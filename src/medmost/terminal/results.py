"""Confirmation messages that commands print to a terminal.

With `--json` or in a pipe, the same results are printed as JSON.
"""

from typing import Any, Final

from medmost.domain.values.pair_ids import format_pair_id
from medmost.i18n.choices import PAIR_STATE_LABELS
from medmost.terminal.formatting import display_name
from medmost.terminal.output import lang, localized, out
from medmost.translation import gettext as _

CONFIRMATIONS: Final = {
    "acknowledged": _("Acknowledged"),
    "added": _("User added"),
    "applied": _("New mappings applied"),
    "changed": _("Changed"),
    "disabled": _("Sign-in disabled"),
    "dropped": _("Delivery discarded"),
    "enabled": _("Sign-in enabled"),
    "ended": _("Fields released"),
    "file": _("File"),
    "forgotten": _("Pairings with Gosuslugi records removed"),
    "judged": _("Reviewed"),
    "let_through": _("Changes allowed"),
    "open_kind": _("Synchronization resumed"),
    "paused": _("Paused"),
    "released": _("Synchronization resumed"),
    "resolved": _("Conflict resolved"),
    "resumed": _("Resumed"),
    "retried": _("Queued for retry"),
    "revoked": _("Consent revoked, link"),
    "still_held": _("Still held, because they have changed"),
    "signed": _("Signature accepted, document"),
    "run": _("Signed off, run"),
}


def print_confirmation(result: dict[str, Any]) -> None:
    """Print a confirmation line for each known key in an operation's result."""
    for name, value in result.items():
        if name in CONFIRMATIONS:
            items = value if isinstance(value, list) else [value]
            out.print(f"{localized(CONFIRMATIONS[name])}: {', '.join(map(_format_item, items)) or '–'}")


def _format_item(item: Any) -> str:
    if isinstance(item, dict):  # a record that was checked again
        return (
            f"{format_pair_id(item['pair'])} ({PAIR_STATE_LABELS[lang()].get(item['state'], item['state'])})"
        )
    return display_name(str(item))
