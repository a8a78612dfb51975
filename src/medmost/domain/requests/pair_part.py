"""What a pair remembers about a citizen's request, besides its two records."""

from enum import Enum, auto

import msgspec


class Applicant(Enum):
    """Whether the clinic is told which account has made a request."""

    NAMED = auto()
    OMITTED = auto()  # the clinic has rejected the request with the account, so it is sent without
    OMITTED_UNVERIFIED = auto()  # the same, but the account is not known to be the patient's: this has a task


class RequestPart(msgspec.Struct):
    """How a request was sent, and what the clinic's staff must be told about it."""

    # The channel through which each history row was sent to Gosuslugi, keyed by `history.row_identifier`.
    row_channels: dict[str, str] = {}
    has_replaced_cancellation: bool = False  # a decision has crossed the citizen's cancellation
    applicant: Applicant = Applicant.NAMED

    def end_tasks(self) -> None:
        """End the tasks that only inform the clinic. An omitted applicant stays omitted."""
        self.has_replaced_cancellation = False
        if self.applicant is Applicant.OMITTED_UNVERIFIED:
            self.applicant = Applicant.OMITTED
