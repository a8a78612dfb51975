"""Process roles. `medmost run` runs all roles, and `medmost worker --roles` runs a subset."""

from medmost.domain.errors import Fatal
from medmost.translation import gettext as _

ROLES = ("poll", "receive", "relay", "deliver", "schedule", "audit", "notify", "console")
ALL = frozenset(ROLES)


def parse(text: str) -> frozenset[str]:
    """Parse a comma-separated list of roles.

    Raise `Fatal` (MM-CLI-ROLES) if the list is empty or contains an unknown role.
    """
    roles = [part.strip() for part in text.split(",") if part.strip()]
    unknown = sorted(set(roles) - ALL)
    if unknown or not roles:
        names = ", ".join(unknown) or "–"
        raise Fatal("MM-CLI-ROLES", _(t"unknown role: {names}. Available roles: {', '.join(ROLES)}"))
    return frozenset(roles)
