"""Request and response types for rollout stages, gates, pauses and channel resets."""

from msgspec import UNSET, Struct, UnsetType

from medmost.operations.base import LocalizedText, Request, Short, WriteOperation, operation
from medmost.operations.results import Proposal
from medmost.operations.rights import Right

ALL_KINDS = "all"
CHANGE_DETAILS = ("proposed", "by", "next", "cancels_trial")
"""The keys in the result of a stage change that are not kinds. Commas separate several values."""


class KindState(Struct, kw_only=True):
    """The rollout state of a kind.

    `brake` is the reason for an active safety stop. `pause` contains the author, start, end and reason of an
    active pause. An approval that gives `proposal_id` as `seen` applies only to this proposal.
    """

    stage: str
    brake: str
    paused: bool
    pause: dict[str, str] | None
    proposal: Proposal | None
    proposal_id: str | UnsetType = UNSET
    proposal_cancels_trial: bool = False
    can_cancel_trial: bool = False
    warnings: list[LocalizedText] | UnsetType = UNSET  # about the current or the proposed stage
    obstacles: dict[str, int] = {}  # the `errors` and `unreviewed` differences that prevent a cancellation


@operation("stage.show", Right.STATE)
class ShowStages(Request[dict[str, KindState]]):
    """Get the stage, safety stop and pause of each data type"""


@operation("stage.set", Right.SETTINGS)
class SetStage(WriteOperation[dict[str, str]]):
    """Change the stage of a data type

    `kind` is a data type, a comma-separated list or `all`. If one data type is rejected, none is changed.
    Setting the current stage only withdraws a pending proposal.
    Deletions held by a safety stop still need a second user's approval, unless the request comes from the
    command line.
    """

    kind: str
    stage: Short


@operation("stage.approve", Right.SETTINGS)
class ApproveStage(WriteOperation[dict[str, str]]):
    """Approve a stage that another user proposed

    `kind` is a data type, a comma-separated list, or `all` for every pending proposal. If `seen` is given, it
    must list the ID of each proposal, separated by spaces.
    """

    kind: str


@operation("stage.cancel", Right.SETTINGS)
class CancelTrial(WriteOperation[dict[str, str]]):
    """Propose to cancel a trial and return to the previous stage

    `kind` is a data type, a comma-separated list, or `all` for every data type in a trial stage.
    """

    kind: str


@operation("stage.restart", Right.SETTINGS)
class RestartTrial(WriteOperation[dict[str, str]]):
    """Restart a trial with the current criteria and no comparisons

    `kind` is a data type, a comma-separated list, or `all` for every data type in a trial stage.
    """

    kind: str


StageRequest = SetStage | ApproveStage | CancelTrial | RestartTrial


class GateCondition(Struct, kw_only=True):
    """A promotion criterion and its current value.

    `subject` is the field, operation or system that the criterion applies to. `present` is None if nothing
    has been measured. `lacking` is the number of additional correct comparisons needed, or None if more
    comparisons alone cannot satisfy the criterion. `forecast_days` is the time left at its own rate.
    """

    name: str
    subject: str
    threshold: float
    holds: bool
    present: float | None
    lacking: int | None
    forecast_days: float | None = None
    ru: str
    en: str

    @property
    def is_required(self) -> bool:
        """Whether the criterion can fail. A minimum of 0 is always met."""
        return self.threshold > 0 or self.name not in ("cover", "duration", "step", "outages")


class TrialCounts(Struct, kw_only=True):
    """The numbers of comparisons, errors by medmost and errors by users in the current trial round.

    `gate` and `mapping` are hashes of the thresholds and the mapping that the round is evaluated against.
    `opened_to` is the largest share reached. `ours` includes unreviewed differences, and `confirmed` only
    the reviewed errors.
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
    confirmed: int = 0
    unreviewed: int = 0


class DocumentLack(Struct):
    """A description of missing document data, and the number of records that it affects."""

    ru: str
    en: str
    records: int


class PlannedCounts(Struct, kw_only=True):
    """The numbers of complete and incomplete documents for a kind on trial.

    `lacks` lists the missing data, most frequent first.
    """

    at: float
    whole: int
    lacking: int
    lacks: list[DocumentLack]


class Gate(Struct, kw_only=True):
    """The criteria for promoting a kind to its `next` stage, with their current values."""

    kind: str
    stage: str
    next: str | None
    open: bool = False
    conditions: list[GateCondition] = []
    trial: TrialCounts | None = None
    documents: PlannedCounts | None
    proposal: Proposal | None
    forecast_days: float | UnsetType | None = UNSET
    titles: dict[str, LocalizedText] | UnsetType = UNSET
    warnings: list[LocalizedText] = []  # these do not block the promotion


@operation("gate.show", Right.STATE)
class ShowGates(Request[list[Gate]]):
    """Get the promotion criteria, current values and forecast for each data type"""

    kind: str | None = None

    def exit_code(self, response: list[Gate]) -> int:
        return 0 if all(gate.open for gate in response if gate.trial) else 1


@operation("pause", Right.WORK)
class SetPause(WriteOperation[dict[str, list[str]]]):
    """Pause or resume deliveries

    `kind` is a data type or a system. If it is omitted, the request applies to everything. If `minutes` is
    set, the pause ends automatically after that time. Retractions wait too.
    """

    paused: bool
    kind: Short | None = None
    reason: Short = ""
    minutes: int | None = None
    only_extends: bool = False  # a page did not show the pause that this one would replace


class ChannelReset(Struct):
    """The number of pairs whose Gosuslugi side a channel reset cleared."""

    kind: str
    forgotten: int


@operation("channel.forget", Right.SETTINGS)
class ResetChannel(WriteOperation[ChannelReset]):
    """Clear the stored Gosuslugi records of a data type so that it can use another channel"""

    kind: str
