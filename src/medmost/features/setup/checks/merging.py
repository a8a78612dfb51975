"""Merge the warnings that have one cause, such as the same limitation of a system for each data type."""

from collections.abc import Sequence

from msgspec.structs import asdict

from medmost.domain.record import SYSTEM_NAMES, Side
from medmost.features.setup.checks.schemas import CheckFinding
from medmost.translation import Message, join


class KindWarning(CheckFinding, frozen=True, kw_only=True):
    """A warning about one data type, with the parts of its message. No response contains those."""

    title: Message
    statement: Message


def merge_warnings(findings: Sequence[CheckFinding]) -> list[CheckFinding]:
    """Replace the `KindWarning`s that share a code, a system and an advice with one finding."""
    causes: dict[tuple[object, ...], list[KindWarning]] = {}
    entries: list[CheckFinding | list[KindWarning]] = []
    for finding in findings:
        if not isinstance(finding, KindWarning):
            entries.append(finding)
            continue
        group = causes.setdefault((finding.code, finding.system, finding.minor, finding.todo_en), [])
        if not group:
            entries.append(group)  # the merged finding takes the place of its first warning
        group.append(finding)
    return [_merged(entry) if isinstance(entry, list) else entry for entry in entries]


def _merged(group: list[KindWarning]) -> CheckFinding:
    """Return a finding with a line for each statement, which starts with the data types that it concerns."""
    values = asdict(group[0])
    del values["title"], values["statement"]
    titles: dict[Message, list[Message]] = {}
    for warning in group:
        titles.setdefault(warning.statement, []).append(warning.title)
    lines = [join(": ", [join(", ", names), statement]) for statement, names in titles.items()]
    values |= join(": ", [SYSTEM_NAMES[Side(group[0].system)], join("\n", lines)]).as_dict()
    if len(group) > 1:
        fields = {f"{item.kind}.{name}": count for item in group for name, count in item.fields.items()}
        values |= {"kind": None, "fields": fields}
    return CheckFinding(**values)
