"""State the settings that most data types have in common once, at the top level of a draft."""

from collections.abc import Collection
from typing import Any, Final

from medmost.features.setup.connect.draft.marked_yaml import Guess

READS: Final = ("records", "record", "list", "read", "answer")
WRITES: Final = ("create", "change", "delete")


def extract_shared(kinds: dict[str, dict[str, Any]], per_patient: Collection[str]) -> dict[str, Any]:
    """Return the most common settings, and leave only the differences in each section of `kinds`."""
    models = [keys for kind, keys in kinds.items() if kind not in per_patient]
    if not models:
        return {}
    writable = [keys for keys in models if "change" in keys]
    shared: dict[str, Any] = {}
    for name in (*READS, *WRITES):
        candidates = [keys.get(name) for keys in (models if name in READS else writable)]
        plain = [_plain(value) for value in candidates]
        common = max(candidates, key=lambda value: plain.count(_plain(value)), default=None)
        if common is None:
            continue
        shared[name] = common
        for keys in kinds.values():
            if name in WRITES and "read_only" in keys:
                continue
            if _plain(keys.get(name)) == _plain(common):
                del keys[name]
            else:
                keys[name] = _override(common, keys.get(name), name)
    for keys in kinds.values():
        if not writable and "read_only" not in keys:
            keys["read_only"] = False
        elif not writable and keys["read_only"] is True:
            del keys["read_only"]
    return shared if writable else shared | {"read_only": True}


def _plain(value: Any) -> Any:
    if isinstance(value, Guess):
        return value.value
    return {name: _plain(member) for name, member in value.items()} if isinstance(value, dict) else value


def _override(shared: Any, own: Any, name: str) -> Any:
    """Return the keys that turn `shared` into `own` when they are merged. `pages` is replaced instead."""
    if isinstance(own, Guess):
        return Guess(_override(shared, own.value, name), own.note)
    base = _plain(shared)
    if not isinstance(base, dict) or not isinstance(own, dict) or name == "pages":
        return own
    changed = {
        key: _override(base.get(key), value, key)
        for key, value in own.items()
        if _plain(value) != base.get(key)
    }
    return changed | {key: None for key in base if key not in own}
