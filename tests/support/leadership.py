"""A lease that never ends."""

from typing import Any

from medmost.store.leader import Leadership


class PermanentLeadership(Leadership):
    def holds(self, tx: Any) -> bool:
        return True
