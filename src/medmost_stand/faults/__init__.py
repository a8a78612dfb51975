"""Fault injection (`PUT /stand/faults`): rules that select requests, and their effects."""

from medmost_stand.faults.rules import Rule
from medmost_stand.faults.selection import Faults, SelectedFaults
from medmost_stand.faults.table import EFFECTS, parse_rules

__all__ = ["EFFECTS", "Faults", "Rule", "SelectedFaults", "parse_rules"]
