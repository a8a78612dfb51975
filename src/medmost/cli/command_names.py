"""The sections of `medmost --help` and the aliases of commands."""

from __future__ import annotations

from typing import Final, NamedTuple


class Section(NamedTuple):
    """A heading in the help, with the top-level commands that are listed under it."""

    title: str
    commands: list[str]


SECTIONS: Final = (
    Section("Getting started", "demo init access check accept".split()),
    Section("Running the service", "run worker status sync pause resume".split()),
    Section("Resolving problems", "shift conflicts pairs dead brakes notify".split()),
    Section("Citizens and documents", "patient link documents dictionaries erase".split()),
    Section("Rollout and reconciliation", "stage gate entries migrate audit runs".split()),
    Section("Configuration", "config mapping system channel".split()),
    Section("Administration", "user backup restore state key journal".split()),
    Section("About", "version completion".split()),
)

ALIASES: Final = {
    "accept": "acceptance-test",
    "access": "register",
    "audit": "reconcile",
    "brakes": "safety-stops",
    "channel forget": "reset",
    "dead": "dead-letters",
    "dead drop": "discard",
    "entries": "double-entry",
    "entries judge": "review",
    "entries numbers": "stats",
    "gate": "criteria",
    "journal": "audit-log",
    "key people": "init-patient-keys",
    "link follow": "new-policy",
    "mapping try": "test",
    "notify": "notifications",
    "pairs": "records",
    "run": "serve",
    "runs": "history",
    "shift": "handover",
    "stage": "rollout",
    "state": "database",
    "state restored": "after-restore",
    "system try": "test",
    "user forget-code": "reset-2fa",
    "user passwd": "set-password",
}
"""The alias of each command, keyed by the command's full name. An alias replaces the last word."""


def aliases_in(group: list[str]) -> dict[str, str]:
    """Return the command name for each alias in a group. The path of the root group is empty."""
    return {alias: name.split()[-1] for name, alias in ALIASES.items() if name.split()[:-1] == group}
