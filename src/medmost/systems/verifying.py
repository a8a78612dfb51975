"""Tell a connector that a verification pass is reading its list."""

from __future__ import annotations

from contextvars import ContextVar

IS_VERIFYING: ContextVar[bool] = ContextVar("is_verifying", default=False)
"""A pass uses only records whose own time is in its range, and needs no details of unlinked patients."""
