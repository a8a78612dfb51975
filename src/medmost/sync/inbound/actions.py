"""The actions that produce observations. The journal records them, and some rules depend on them."""

from __future__ import annotations

WEBHOOK = "webhook"
READ = "read"
"""The actions for webhooks and single-record reads. A newer version may have been stored in the meantime."""
CITIZEN_REQUEST = "asked"
"""The action for a booking or cancellation that a citizen requests through medmost."""
REPAIR = "audit.repair"
"""The action for a repair that an operator requests.

It also accepts fields that were previously missing from the same version.
"""
VERIFY = "verify"
FOUND_AGAIN = "verify.found"
"""The actions for a record that verification has read, and for one that it has found after its deletion."""
