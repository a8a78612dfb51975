"""Merge the warnings that have one cause, such as the same limitation of a system for each data type."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from medmost.features.setup.checks.schemas import CheckFinding

_MERGED: Final = frozenset(
    f"MM-CHECK-{name}" for name in ("COVERAGE", "DELETES", "LABELS", "OWN-CODES", "PROMISE")
)


def merge_warnings(findings: Sequence[CheckFinding]) -> list[CheckFinding]:
    """Return one warning for each code, system and advice. It has a line for each original warning."""
    groups: dict[object, list[CheckFinding]] = {}
    for index, finding in enumerate(findings):
        cause = (finding.code, finding.system, finding.minor, finding.todo_en)
        is_merged = finding.severity == "warning" and finding.code in _MERGED
        groups.setdefault(cause if is_merged else index, []).append(finding)
    return [group[0] if len(group) == 1 else _merged(group) for group in groups.values()]


def _merged(group: list[CheckFinding]) -> CheckFinding:
    first = group[0]
    return replace(
        first,
        ru=_joined([finding.ru for finding in group], has_system=bool(first.system)),
        en=_joined([finding.en for finding in group], has_system=bool(first.system)),
        kind=first.kind if all(finding.kind == first.kind for finding in group) else None,
        fields={
            f"{finding.kind}.{name}": count for finding in group for name, count in finding.fields.items()
        },
    )


def _joined(texts: list[str], *, has_system: bool) -> str:
    """Join messages of the form "system: subject: statement". Equal statements list their subjects."""
    if not has_system:
        return "\n".join(texts)
    subjects: dict[str, list[str]] = {}
    for text in texts:
        subject, separator, statement = text.partition(": ")[2].partition(": ")
        subjects.setdefault(separator + statement if separator else subject, []).append(separator and subject)
    lines = (", ".join(names) + statement for statement, names in subjects.items())
    return texts[0].partition(": ")[0] + ": " + "\n".join(lines)
