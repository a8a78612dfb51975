"""What a pair remembers while its clinic is not connected (rule: connected-clinics-only)."""

import msgspec


class HiddenCause(msgspec.Struct, frozen=True):
    """The entry that a pair had in a task when its clinic was disconnected (`sync.pairs.indexes.causes`)."""

    cause: str
    detail: str
    since: float | None


class FirstCopyPart(msgspec.Struct):
    """Whether a record waits for its first copy (`sync.pairs.organizations.first_copies`)."""

    awaits_clinic: bool = False  # it gets no first copy: it is recalled, or its clinic is not connected
    was_held_back: bool = False  # a version that was not canceled has waited for its clinic
    had_copy: bool = False  # the patient had a copy that was removed or lost, so a new one is not the first
    hidden_cause: HiddenCause | None = None
