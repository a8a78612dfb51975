"""Edits that a system does not announce."""

from typing import Any

from support.memory.app import MemoryEnv


def edit_without_version(env: MemoryEnv, kind: str, ref: str, side: str, **changes: Any) -> None:
    """Change a record without creating a new version, so that polling does not detect the change."""
    doc = getattr(env, side)._records[kind][ref].doc
    doc.update(changes)
