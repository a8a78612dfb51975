"""Tracking of the patients that a real user of the simulator is acting as or for.

Background activity does not change the visits, policies or documents of these patients.
"""


class ReservedPatients:
    """A set of policy numbers, shared by both systems and stored in memory until the simulator stops."""

    def __init__(self) -> None:
        self._numbers: set[str] = set()

    def add(self, policy_number: object) -> None:
        """Record that a user is acting as the holder of this policy, or on the holder's behalf."""
        if policy_number:
            self._numbers.add(_without_spaces(policy_number))

    def __contains__(self, policy_number: object) -> bool:
        return bool(self._numbers) and _without_spaces(policy_number) in self._numbers


def _without_spaces(policy_number: object) -> str:
    return "".join(str(policy_number).split())
