"""Verify that both systems and the settings are still the ones that an operator reviewed.

The checks cover the environment marker, a canary record and the settings (rule: same-environment,
rule: changed-rules-wait).

The systems are checked before the first write and every minute afterward. A mismatch stops all deliveries
until an operator reviews it. A check that cannot run because of an outage has no effect.
"""

import asyncio
from collections.abc import Mapping

import msgspec
import orjson

from medmost.domain import safety_stops
from medmost.domain.errors import Fatal, MedmostError
from medmost.domain.record import BOTH, Observation, Side
from medmost.store import settings
from medmost.store.database import Database
from medmost.store.records import pair_queries
from medmost.store.records.reads import cursors
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.stops.safety_stops import (
    CURRENT_RULES_SETTING,
    REVIEWED_RULES_SETTING,
    accept_rules,
    trigger_safety_stop,
)
from medmost.systems.contract import System
from medmost.translation import gettext as _

ENVIRONMENT = "environment"


class Canary(msgspec.Struct, frozen=True):
    """A record that staff have agreed never to modify, similar to rclone's `--check-access` file."""

    kind: str
    ref: str


class EnvironmentGuard:
    """A periodic check of the environment markers and canary records of both systems.

    `environment` is the configured environment. If it is empty, as in simulations, markers are not checked.
    """

    def __init__(
        self,
        context: Context,
        database: Database,
        systems: Mapping[Side, System],
        canaries: Mapping[Side, Canary] | None = None,
        environment: str = "",
    ) -> None:
        self.context = context
        self.database = database
        self.systems = systems
        self._canaries = dict(canaries or {})
        self._environment = environment

    async def check(self) -> None:
        """Check every environment marker and canary once."""
        if self._environment:
            await self._check_markers()
        for side, canary in self._canaries.items():
            await self._check_canary(side, canary)

    async def _check_markers(self) -> None:
        """Compare the environment that each system reports with the configured environment.

        A system that has not responded yet is skipped. A simulator identifies itself in every response. If a
        simulator is expected, the systems are probed first, so that a system without the marker is detected
        before any data is sent to it.
        """
        if self._environment == safety_stops.STAND:
            unknown = [system for system in self.systems.values() if system.health().last_ok is None]
            await asyncio.gather(*(system.probe() for system in unknown))
        healths = {side: self.systems[side].health() for side in BOTH}
        reported = {
            side.value: health.environment for side, health in healths.items() if health.last_ok is not None
        }
        verdict = safety_stops.environment(self._environment, None, reported)
        if verdict.stops:
            await self.database.write(lambda tx: trigger_safety_stop(tx, self.context, verdict, None))

    async def _check_canary(self, side: Side, canary: Canary) -> None:
        try:
            observation = await self.systems[side].read(canary.kind, canary.ref)
        except MedmostError:
            return  # the system is unavailable, and outages are reported separately
        await self.database.write(lambda tx: self._compare(tx, side, canary, observation))

    def _compare(self, tx: Transaction, side: Side, canary: Canary, observation: Observation | None) -> None:
        digest = self._digest(observation, canary)
        name = f"canary.{side.value}.{canary.kind}.{canary.ref}"
        stored_digest = settings.setting(tx, name)
        if stored_digest is None and digest is not None:
            settings.set_setting(tx, name, digest.hex())
            return
        verdict = safety_stops.canary(bytes.fromhex(stored_digest) if stored_digest else b"", digest)
        if verdict.stops:
            trigger_safety_stop(tx, self.context, verdict, side)

    def _digest(self, observation: Observation | None, canary: Canary) -> bytes | None:
        if observation is None or observation.doc is None or observation.ref != canary.ref:
            return None
        fields = self.context.mappings[canary.kind].read(observation.side, observation.doc).fields
        return self.context.cipher.blind("canary", orjson.dumps(fields, option=orjson.OPT_SORT_KEYS).decode())


# ---------------------------------------------------------------- checks when the database is opened
def verify_environment(tx: Transaction, configured: str) -> None:
    """Verify that the database was created for the configured environment.

    Raises:
        Fatal: The database belongs to another environment, so its records must not reach these systems.
    """
    stored = settings.setting(tx, ENVIRONMENT)
    if safety_stops.environment(configured, stored, {}).stops:
        raise Fatal(
            "MM-STATE-ENVIRONMENT",
            _(
                t"the database was created for environment `{stored}`, but the settings specify "
                t"`{configured}`; use a separate configuration directory and database for each environment"
            ),
        )
    if stored is None:
        settings.set_setting(tx, ENVIRONMENT, configured)


def verify_rules(tx: Transaction, context: Context, present: Mapping[str, str]) -> bool:
    """Compare the addresses and accounts of both systems with the last reviewed settings.

    `present` maps the name of each system to the fingerprint of its settings. The first startup accepts the
    settings automatically, because the rollout stages require approval anyway.

    Returns:
        True if this call triggered a safety stop for all deliveries.
    """
    text = settings.setting(tx, REVIEWED_RULES_SETTING)
    reviewed: dict[str, str] = orjson.loads(text) if text else {}
    settings.set_setting(tx, CURRENT_RULES_SETTING, orjson.dumps(dict(present)).decode())
    if not pair_queries.any_exist(tx) and not cursors.any_exist(tx):
        reviewed = {}  # nothing has been read with the previous settings, so this is still the first start
    verdict = safety_stops.changed_rules(reviewed, present)
    if verdict.stops:
        return trigger_safety_stop(tx, context, verdict, None)
    if not reviewed:
        accept_rules(tx)
    return False
