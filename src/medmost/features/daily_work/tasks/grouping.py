"""Combines groups of items into one task for each party that must act, and ranks the tasks by harm."""

from collections import Counter
from collections.abc import Collection, Iterable
from hashlib import sha256
from itertools import product
from typing import Final, NamedTuple

from msgspec import structs

from medmost.auth.roles import Role
from medmost.domain.consents.consent import Suspension
from medmost.domain.kinds import DOUBLE_ENTRY_KINDS
from medmost.domain.reasons import CLINIC_FILE
from medmost.domain.record import POLICY, Side
from medmost.domain.states import Loss
from medmost.features.daily_work.tasks import store
from medmost.features.daily_work.tasks.causes import (
    CAUSES,
    CRITICAL,
    FINDING,
    FLAGGED,
    FORMER_DOCTOR,
    MINOR,
    REVIEW,
    REVIEWS,
    SERIOUS,
    SEVERITIES,
    Party,
    administrator_rejection,
    awaits_resource,
    is_for,
    is_group_visit,
    is_other_zone,
)
from medmost.features.daily_work.tasks.schemas import CauseCount, Task, TaskCounts
from medmost.features.daily_work.tasks.store import Group, Problem, Selection
from medmost.store.controls import drift
from medmost.store.filters import RecordFilter
from medmost.store.records.indexes import clinics
from medmost.store.records.indexes.causes import PairCause
from medmost.store.records.visible_records import VisibleRecords
from medmost.store.transaction import Transaction

MANY_CLINICS: Final = 10
"""An error at this many clinics probably comes from the mapping or the system, not from their staff."""
MAX_COUNTED_RECORDS: Final = 1000
"""The number of a task's records whose citizens are counted. Each of them costs a lookup."""
IDENTITY_REVIEW: Final = Problem("identity", POLICY, "review")
"""The key of the task in which an operator confirms an identity, and a consent officer then the link."""
OTHER_ZONE: Final = Problem("invalid", "", "zone")
"""The key of the task for all visits and slots outside Moscow's time zone."""
PER_CLINIC: Final = (Party.CLINIC, *FLAGGED, CLINIC_FILE)
"""The causes in the keys of the tasks that each clinic has for itself. The key's detail is the clinic."""

_MAPPING_ERRORS: Final = ("unknown_code", "unmapped", "failed")
_IDENTITY_STEPS: Final = {
    Problem("quarantined", POLICY, ""),
    Problem("identity", POLICY, ""),
    Problem("link", POLICY, Suspension.POLICY_HELD.value),
    Problem("link", POLICY, Suspension.IDENTITY_CHANGED.value),
    Problem("link", POLICY, Suspension.OTHER_PERSON.value),
}
_ACROSS_KINDS: Final = {
    "report": "report",
    "disputed": "report",
    "dead": "dead",
    "foreign": "foreign",
    "paper_recipients": "paper_recipients",
    "account": "account",
    "defaults": "defaults",
    "rules": "rules",
}
_WITH_SEVERAL_CAUSES: Final = (Party.CLINIC, Party.PORTAL, "report", REVIEW)
_ORDER: Final = {cause: position for position, cause in enumerate(CAUSES)}


class TaskFilter(NamedTuple):
    """The part of a task that a filtered list selects. An empty value matches everything."""

    kind: str = ""
    cause: str = ""
    clinic: str = ""


def task_id(key: Problem, part: TaskFilter | None = None) -> str:
    words = (*key, *part) if part and any(part) else key
    return "t" + sha256(" ".join(words).encode()).hexdigest()[:9]


class TaskGroups(NamedTuple):
    """A task and its groups, the most urgent first. `clinic` is set if they are limited to one clinic."""

    key: Problem
    groups: dict[Group, Party]
    clinic: str | None
    now: float
    part: TaskFilter = TaskFilter()

    @property
    def id(self) -> str:
        return task_id(self.key, self.part)

    @property
    def owner(self) -> str:
        """The owner of the most urgent records that have one."""
        return next((group.owner for group in self.groups if group.owner), "")

    @property
    def problems(self) -> list[Problem]:
        return list(dict.fromkeys(group.problem for group in self.groups))

    @property
    def selection(self) -> Selection:
        return Selection(self.problems, self.now, self.clinic)

    def at_clinic(self, clinic: str) -> TaskGroups:
        """Return the task with only one clinic's groups, under the same ID. It may have no groups."""
        groups = {group: party for group, party in self.groups.items() if group.clinic == clinic}
        return self._replace(groups=groups, clinic=clinic)

    def filtered(self, chosen: TaskFilter) -> TaskGroups:
        """Return the part that matches a filter. It may have no groups.

        The part has its own ID if the filter can ever exclude a record of the task.
        """
        task = self.at_clinic(chosen.clinic) if chosen.clinic else self
        groups = {
            group: party
            for group, party in task.groups.items()
            if chosen.kind in ("", group.problem.kind or chosen.kind)
            and chosen.cause in ("", group.problem.cause)
        }
        has_one_kind = bool(self.key.kind) or self.key in self.problems
        has_one_cause = self.key != IDENTITY_REVIEW and self.key.cause not in _WITH_SEVERAL_CAUSES
        part = TaskFilter(
            kind="" if has_one_kind else chosen.kind,
            cause="" if has_one_cause else chosen.cause,
            clinic="" if self.key.cause in PER_CLINIC else chosen.clinic,
        )
        return task._replace(groups=groups, part=part)


def find(tasks: Collection[TaskGroups], id_: str) -> TaskGroups | None:
    """Return the groups that an ID selects: a task or a filtered part of one."""
    for task in tasks:
        if task.id == id_:
            return task
    for task in tasks:
        filters = {
            TaskFilter(*values)
            for group in task.groups
            for values in product(("", group.problem.kind), ("", group.problem.cause), ("", group.clinic))
        }
        for chosen in filters:
            if task_id(task.key, chosen) == id_:
                return task.filtered(chosen)
    return None


def _urgency(problem: Problem) -> tuple[int, int]:
    """Return the position of a problem's cause. Among lost changes, a restriction comes first."""
    loss = list(Loss).index(Loss(problem.detail)) if problem.cause == "went_back" else 0
    return _ORDER[problem.cause], loss


def current(tx: Transaction, kinds: Collection[str] | None, now: float) -> list[TaskGroups]:
    """Return all open and waiting tasks. The number of statements is constant."""
    groups = [group for group in store.groups(tx, now) if kinds is None or group.problem.kind in ("", *kinds)]
    groups.sort(key=lambda group: (not group.exposed, _urgency(group.problem), -group.size, group[:2]))
    clinic_counts = Counter(group.problem for group in groups)
    changed_fields = {(change.kind, f"{change.system} {change.field}") for change in drift.active(tx)}
    tasks: dict[Problem, dict[Group, Party]] = {}
    for group in groups:
        field = (group.problem.kind, group.problem.detail.rpartition(" ")[0])
        party = _party(group.problem, clinic_counts[group.problem] >= MANY_CLINICS or field in changed_fields)
        tasks.setdefault(_key(group, party), {})[group] = party
    return [
        TaskGroups(key, members, key.detail if key.cause in PER_CLINIC else None, now)
        for key, members in tasks.items()
    ]


def party_of(problem: Problem) -> Party:
    """Return who must act on a problem that does not affect many clinics."""
    return _party(problem, is_widespread=False)


def _party(problem: Problem, is_widespread: bool) -> Party:
    side = problem.detail.partition(" ")[0]
    reason = problem.detail.rpartition(" ")[2]
    if is_other_zone(problem.detail):
        return Party.SHIFT_LEAD
    if is_group_visit(problem.detail) or problem.detail == FORMER_DOCTOR:
        return Party.OPERATOR
    if awaits_resource(problem.cause, problem.detail) or administrator_rejection(
        problem.cause, problem.detail
    ):
        return Party.SHIFT_LEAD
    if problem.cause in ("invalid", "refused") and (is_widespread or reason in _MAPPING_ERRORS):
        return Party.SHIFT_LEAD
    if problem.cause == "invalid" and side == Side.GOSUSLUGI:
        return Party.PORTAL
    if problem.cause == "refused" and side == Side.EMIAS:
        return Party.OPERATOR  # the change came from a citizen, so the clinic has nothing to correct
    if problem.cause == "entry" and problem.kind not in DOUBLE_ENTRY_KINDS:
        return Party.OPERATOR  # clerks do not see samples of results and vaccinations
    return CAUSES[problem.cause].party


def _key(group: Group, party: Party) -> Problem:
    if party in (Party.CLINIC, Party.PORTAL):
        return Problem(party.value, "", group.clinic if party is Party.CLINIC else "")
    if group.problem.cause in PER_CLINIC:
        return group.problem._replace(detail=group.clinic)
    if group.problem.cause in REVIEWS:
        return Problem(REVIEW, "", group.problem.detail)
    if group.problem in _IDENTITY_STEPS:
        return IDENTITY_REVIEW
    if is_other_zone(group.problem.detail):
        return OTHER_ZONE
    if awaits_resource(group.problem.cause, group.problem.detail):
        return group.problem._replace(kind="")
    if cause := _ACROSS_KINDS.get(group.problem.cause):
        return Problem(cause, "", "")
    return group.problem


def letter_side(problem: Problem) -> Side | None:
    """Return the system whose staff can act on a problem, or None if a letter is of no use."""
    if is_other_zone(problem.detail):
        return None
    if administrator_rejection(problem.cause, problem.detail):  # only the clinic can warn the patient
        return Side.EMIAS if problem.cause == "correction_held" else None
    party = party_of(problem)
    if party is Party.PORTAL or (party is Party.SHIFT_LEAD and problem.detail.startswith(Side.GOSUSLUGI)):
        return Side.GOSUSLUGI
    is_staff_work = (problem.cause in ("invalid", "refused") and party is Party.OPERATOR) or (
        problem.cause == "link" and problem not in _IDENTITY_STEPS
    )
    return Side.EMIAS if CAUSES[problem.cause].request and not is_staff_work else None


def summarize(task: TaskGroups) -> Task:
    """Return the figures of a task that need no further query."""
    groups = list(task.groups)
    first = task.problems[0]
    open_groups = [group for group in groups if group.waiting < group.size]
    exposed = sum(group.exposed for group in groups)
    severities = {CAUSES[group.problem.cause].severity for group in open_groups or groups}
    return Task(
        id=task.id,
        part_of=task_id(task.key) if any(task.part) else "",
        cause=first.cause,
        kind=first.kind if all(group.problem.kind == first.kind for group in groups) else "",
        detail=first.detail
        if len(task.problems) == 1 or task.key in (OTHER_ZONE, first._replace(kind=""))
        else "",
        severity=CRITICAL if exposed else min(severities, key=SEVERITIES.index),
        count=sum(group.size for group in groups),
        exposed=exposed,
        since=min((group.since for group in groups if group.since is not None), default=None),
        owner=task.owner or next((group.reserved_by for group in groups if group.reserved_by), ""),
        unassigned=sum(group.unassigned for group in groups),
        waiting_until=None if open_groups else min(group.waiting_until or 0 for group in groups),
        waiting=sum(group.waiting for group in groups),
        parties=[party.value for party in dict.fromkeys(task.groups.values())],
        causes=list(dict.fromkeys(problem.cause for problem in task.problems)),
        kinds=list(dict.fromkeys(problem.kind for problem in task.problems if problem.kind)),
    )


def with_citizens(tx: Transaction, task: TaskGroups, rule: VisibleRecords) -> Task:
    """Return a task with the citizens of its first records.

    It is serious if a citizen's record is missing in either system, or if a linked policy blocks the next.
    """
    summary = summarize(task)
    items = store.items(tx, task.selection, limit=MAX_COUNTED_RECORDS)
    hiding = [item for item in items if CAUSES[item.cause].hides]
    policies = {item.pair for item in hiding if item.is_linked and item.cause not in ("conflict", FINDING)}
    personal = {item.pair for item in hiding if item.kind in rule.kinds and item.patient is not None}
    invisible = rule.of_pairs(tx, personal).invisible
    # A record with a cause of its own is counted in its own task.
    invisible += [record for record in rule.of_policy_holders(tx, policies).invisible if not record.cause]
    summary.citizens = len({item.patient for item in items} - {None})
    summary.missing = min(len({record.patient for record in invisible} - {None}), summary.citizens)
    summary.more_citizens = len(items) == MAX_COUNTED_RECORDS < summary.count
    if (personal or policies) and summary.severity == MINOR:
        summary.severity = SERIOUS
    if task.key == IDENTITY_REVIEW and items and not summary.more_citizens:  # a policy can be in both steps
        summary.count = len({item.pair for item in items})
        summary.waiting = summary.count - len({item.pair for item in items if item.waiting_until is None})
    return summary


def rank(task: Task) -> tuple[bool, int, int, int, int, float, str]:
    """Sort wrong copies first, then urgent causes, then by the number of citizens who miss a record."""
    order = _ORDER[task.cause]
    first, second = (order, -task.missing) if task.severity == CRITICAL else (-task.missing, order)
    severity = SEVERITIES.index(task.severity)
    return not task.exposed, severity, first, -task.exposed, second, task.since or 0, task.id


def counts(tx: Transaction, tasks: Collection[TaskGroups], now: float, outdated_copies: int) -> TaskCounts:
    """Return the counts that the menu, the overview and `medmost status` display."""
    causes: dict[tuple[str, str], CauseCount] = {}
    groups = [group for task in tasks for group in task.groups]
    for group in sorted(groups, key=lambda group: (not group.exposed, _ORDER[group.problem.cause])):
        if group.waiting < group.size or group.exposed:
            total = causes.setdefault(group.problem[:2], CauseCount(*group.problem[:2]))
            total.count += group.size if group.exposed else group.size - group.waiting
            total.exposed += group.exposed
    open_tasks = [task for task in map(summarize, tasks) if task.waiting_until is None]
    by_role = {role: [task for task in open_tasks if is_for(role, task.parties)] for role in Role}
    waiting = Selection({group.problem for group in groups if group.waiting}, now)
    return TaskCounts(
        open=len(open_tasks),
        urgent=sum(task.severity == CRITICAL for task in open_tasks),
        waiting=len(tasks) - len(open_tasks),
        waiting_citizens=store.waiting_citizens(tx, waiting, MAX_COUNTED_RECORDS) if waiting.problems else 0,
        outdated_copies=outdated_copies,
        open_by_role={role.value: len(own) for role, own in by_role.items()},
        urgent_by_role={
            role.value: sum(task.severity == CRITICAL for task in own) for role, own in by_role.items()
        },
        causes=list(causes.values()),
    )


def ids_of_held(tx: Transaction, tasks: Iterable[TaskGroups], held: Collection[PairCause]) -> dict[int, str]:
    """Return the task of each held pair that has one."""
    ids = {group[:2]: task.id for task in tasks for group in task.groups}
    oids = clinics.of_pairs(tx, [row.pair for row in held])
    keys = {row.pair: (Problem(row.cause, row.kind, row.detail), oids.get(row.pair, "")) for row in held}
    return {pair: ids[key] for pair, key in keys.items() if key in ids}


def with_owned_tasks(chosen: RecordFilter) -> RecordFilter:
    """Complete a filter by assignee, because a task's owner is the assignee of the records that it covers."""
    if chosen.assigned_to is None:
        return chosen
    return structs.replace(chosen, owned=store.owned_pairs_query(chosen.assigned_to, chosen.now))
