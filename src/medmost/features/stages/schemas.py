"""Stages of kinds, the gate in front of them, and pauses."""

from __future__ import annotations

from msgspec import UNSET, Struct, UnsetType

from medmost.operations.base import Act, Request, Short, Words, operation
from medmost.operations.results import Proposal
from medmost.operations.rights import Right


class KindState(Struct):
    """`brake`: why it is held.

    `pause`: who has paused it, since and until when, and why. `possible`: the stages that it could have now.
    """

    stage: str
    brake: str
    paused: bool
    pause: dict[str, str] | None
    proposal: Proposal | None
    possible: list[str] | UnsetType = UNSET


@operation("stage.show", Right.STATE)
class ShowStages(Request[dict[str, KindState]]):
    """Stage, brake and pause of each kind"""

    possible: bool = False


@operation("stage.set", Right.SETTINGS)
class SetStage(Act[dict[str, str]]):
    """Change the stage of a kind

    Deletions that a safety stop holds wait for a second person, unless it is asked for by a command.
    """

    kind: str
    stage: Short


@operation("stage.approve", Right.SETTINGS)
class ApproveStage(Act[dict[str, str]]):
    """Open the stage that somebody else proposed"""

    kind: str


class GateCondition(Struct, kw_only=True):
    """`subject`: the field, operation or system that it is about. `present`: None where nothing was measured.

    `lacking`: further clean comparisons until it holds; None where those alone do not help.
    """

    name: str
    subject: str
    threshold: float
    holds: bool
    present: float | None
    lacking: int | None
    ru: str
    en: str


class TrialCounts(Struct, kw_only=True):
    """What was compared since the counting began, and how much of it was wrong by medmost or by people.

    `gate`, `mapping`: hashes of what it is judged by. `opened_to`: the share that was reached.
    """

    round: int
    since: float
    by: str
    gate: str
    mapping: str
    opened_to: int
    compared: int
    ours: int
    people: int
    settings_changed: bool


class DocumentLack(Struct):
    ru: str
    en: str
    records: int


class PlannedCounts(Struct, kw_only=True):
    """How many documents of a kind on trial could be made, and what the others lack, most frequent first."""

    at: float
    whole: int
    lacking: int
    lacks: list[DocumentLack]


class Gate(Struct, kw_only=True):
    """What a kind has to show before its `next` stage, and what it shows now."""

    kind: str
    stage: str
    next: str | None
    open: bool = False
    conditions: list[GateCondition] = []
    trial: TrialCounts | None = None
    documents: PlannedCounts | None
    proposal: Proposal | None
    forecast_days: float | UnsetType | None = UNSET
    titles: dict[str, Words] | UnsetType = UNSET


@operation("gate.show", Right.STATE)
class ShowGates(Request[list[Gate]]):
    """Every kind's gate: conditions, present values, forecast"""

    kind: str | None = None

    def exit_code(self, answer: list[Gate]) -> int:
        return 0 if all(gate.open for gate in answer if gate.trial) else 1


@operation("pause", Right.WORK)
class SetPause(Act[dict[str, list[str]]]):
    """Send nothing, or go on; without a kind everything

    `kind`: also a system. `minutes`: after so many it ends by itself.
    """

    paused: bool
    kind: Short | None = None
    reason: Short = ""
    minutes: int | None = None


class ForgottenRecords(Struct):
    kind: str
    forgotten: int


@operation("channel.forget", Right.SETTINGS)
class ForgetChannel(Act[ForgottenRecords]):
    """A kind's records at Gosuslugi, forgotten, so that it can have another channel"""

    kind: str
