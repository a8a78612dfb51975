"""The texts and groups that the Clinics page and the command display."""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Callable, Iterable
from typing import Final, NamedTuple

from medmost.features.clinics.schemas import QUIET_AFTER_SECONDS, ClinicActivity, ClinicConnection
from medmost.i18n.formatting import short_duration
from medmost.i18n.labels import Label
from medmost.i18n.names import Lang

_STATE_LABELS: Final = {
    "sending": Label("sending", context="clinic"),
    "quiet": Label("quiet for {duration}"),
    "inactive": Label("no recent changes"),
}
CONNECTION_FILTERS: Final[dict[str, Callable[[ClinicActivity], bool]]] = {
    "": lambda _: True,
    "connected": lambda clinic: not clinic.disconnected_kinds,
    "disconnected": lambda clinic: bool(clinic.disconnected_kinds),
    "proposed": lambda clinic: bool(clinic.proposed_kinds),
}


class ProposalGroup(NamedTuple):
    """The clinics that one user has proposed to connect for one data type, or for all if `kind` is empty."""

    by: str
    kind: str
    clinics: list[ClinicConnection]


def describe_state(clinic: ClinicActivity, lang: Lang) -> str:
    if clinic.last_change_at is None:  # the counters start with the upgrade
        is_quiet = clinic.state == "quiet"
        return (Label("quiet, nothing counted yet") if is_quiet else Label("nothing counted yet")).text(lang)
    seconds = time.time() - clinic.last_change_at
    return _STATE_LABELS[clinic.state].text(lang).format(duration=short_duration(seconds, lang))


def describe_last_result(clinic: ClinicActivity, lang: Lang) -> str:
    if clinic.last_result_at is None:
        return "–"
    return f"{short_duration(time.time() - clinic.last_result_at, lang)} {Label('ago').text(lang)}"


def sends_no_results(clinic: ClinicActivity) -> bool:
    """Return whether a clinic has stopped sending results, although its other records arrive."""
    if clinic.state != "sending" or clinic.last_result_at is None:
        return False
    return time.time() - clinic.last_result_at >= QUIET_AFTER_SECONDS


def group_proposals(connections: Iterable[ClinicConnection]) -> list[ProposalGroup]:
    """Group the proposals so that one request approves a group, and nothing that it does not list."""
    groups: defaultdict[tuple[str, str], list[ClinicConnection]] = defaultdict(list)
    for clinic in connections:
        proposers = {kind: state.proposed_by for kind, state in clinic.kinds.items()}
        if len(set(proposers.values())) == 1:
            proposers = {"": proposers.popitem()[1]}
        for kind, by in proposers.items():
            if by:
                groups[by, kind].append(clinic)
    return [ProposalGroup(by, kind, clinics) for (by, kind), clinics in groups.items()]
