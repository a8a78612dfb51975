"""Runs in which appointments are swapped, a system is restored or medmost's database goes back in time.

A restore destroys edits and reuses IDs, so the ordinary oracle does not apply. Here, every visit and result
carries a label that identifies it in both systems, and `restore_oracle` checks the labels.
"""

from __future__ import annotations

import copy
import random
import sqlite3
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

from medmost.domain.errors import MedmostError
from medmost.domain.record import Side
from medmost.features.runs.audit.repair import repair
from medmost.features.runs.audit.schemas import Finding
from medmost.store.records import links
from medmost.store.recovery_files import RecoveryFiles
from medmost.sync.engine.recovery import check_for_rollback, withdraw_durably
from simulation.bridge import CIPHER, Process, dump
from simulation.model import Doc, Kept, Portal
from simulation.papers import BOTH, DOCTORS, STATES, STATUS, fresh, hour_of, status_of
from simulation.restore_oracle import LABEL, RestoreLog
from simulation.town import Plan, Town
from simulation.weather import CALLS, DATABASE_ROLLBACK, HOOKS, RESTORE_EVENTS, SWAP, SYSTEM_RESTORE

FAULTS = {*CALLS, *HOOKS, "killed", "killed at a commit", "killed at a call", "system down"} - {
    "another person's record"
}
OUTAGE_SECONDS = 150.0
"""A restore takes longer than any request that was already on its way."""


class RecoveringProcess(Process):
    """A process that checks for a rollback when it starts, as `medmost run` does."""

    def __init__(self, town: Town, owner: int, path: Path) -> None:
        super().__init__(town, owner, path)
        database, files = self.database, RecoveryFiles(path)
        open_file = database.open

        async def open_and_check() -> Any:
            await open_file()
            await check_for_rollback(self.context, database, files)

        async def append_inline(entry: Any) -> None:  # the simulated loop has no threads
            files.append(entry)

        database.open, database.make_durable = open_and_check, append_inline  # type: ignore[method-assign]  # seams

    def withdraw(self, patient: str) -> None:
        async def run() -> None:
            for link in await self.database.read(lambda tx: links.list_all(tx, CIPHER)):
                if link.policy_number == patient and await withdraw_durably(
                    self.context, self.database, link.id, "citizen"
                ):
                    self.town.log.unlinked(patient, self.town.loop.now)

        self.begin(run())

    def repair_all(self, then: Callable[[], None]) -> None:
        """Run `medmost audit --repair` as if the audit had reported every record. Its scan needs threads."""

        def findings(tx: sqlite3.Connection) -> list[Finding]:
            query = "SELECT kind, g_ref, e_ref FROM pair WHERE state != 'closed' AND kind != 'policy'"
            paired = [(kind, dict(zip(Side, refs, strict=True))) for kind, *refs in tx.execute(query)]
            known = {(side, ref) for _, refs in paired for side, ref in refs.items()}
            unpaired = [
                (collection.removesuffix("s"), {Side(side): ref})
                for side, portal in self.town.portals.items()
                for collection in LABEL
                for ref in portal.live(collection)
                if (side, ref) not in known
            ]
            return [
                Finding(kind=kind, what="differing", key="", refs=refs) for kind, refs in paired + unpaired
            ]

        async def run() -> None:
            assert self.engine is not None
            try:
                await repair(
                    self.context, self.database, self.engine.systems, await self.database.read(findings)
                )
            except MedmostError:
                return
            then()

        self.begin(run())


class RestoreTown(Town):
    process_class = RecoveringProcess
    log_class = RestoreLog
    log: RestoreLog
    process: RecoveringProcess | None

    def __init__(self, plan: Plan, folder: Path, kill_at: dict[str, int] | None = None) -> None:
        plan = replace(
            plan, collections=("policies", "visits", "results"), patients=5, acts=min(plan.acts, 150),
            per_second=0.3, older=0.0, alike=0.0, busy=False,
        )  # fmt: skip
        super().__init__(plan, folder, kill_at)
        self.events = [name for name in RESTORE_EVENTS if name in plan.sure]
        self.weather.shares = {name: share for name, share in self.weather.shares.items() if name in FAULTS}
        self.people = self  # type: ignore[assignment]  # this class plays the people too
        self.spoilt, self.slips = (), ()
        self.choice = random.Random(f"restores {plan.seed}")
        self.count = 0
        self.first_notice = dict.fromkeys(BOTH, 0)
        self.pending: Callable[[], None] | None = None
        self.needs_repair = False
        for portal in self.portals.values():
            portal.rules.accepts_later, portal.rules.unique = False, True
        self._reject_taken_slots(self.portals["gosuslugi"])

    def _reject_taken_slots(self, portal: Portal) -> None:
        accept = portal._accept

        def check(collection: str, body: Doc, kept: Kept | None) -> None:
            accept(collection, body, kept)
            if collection == "visits" and status_of(portal.side, body) == "booked":
                for ref in self._booked(portal):
                    same = (
                        hour_of(portal.side, portal.doc("visits", ref))[2:] == hour_of(portal.side, body)[2:]
                    )
                    if same and (kept is None or kept.ref != ref):
                        raise portal.problem(409, "slot_taken", "Время уже занято")

        portal._accept = check  # type: ignore[method-assign]  # one more rule for this run

    def _furnish(self) -> None:
        values = {
            "phone": "79100000000",
            "email": "a@example.ru",
            "insurer_name": "СМО",
            "clinic_oid": "1.2.3",
        }
        for number in self.patients:
            for side, portal in self.portals.items():
                portal.act_create(
                    "policies", fresh(side, "policies", number, None, values | {"last_name": "Зна"})
                )

    # ------------------------------------------------------------ people
    def act(self) -> None:
        side = self.choice.choice(BOTH)
        if self.down.get((side, ""), 0.0) > self.loop.now or self.loop.now < 30:
            return
        actions = [self._book] * 5 + [self._cancel] * 3
        if side == "emias":
            actions += [self._enter_result, self._correct_result] * 2 + [self._swap] * 2 * (
                SWAP in self.events
            )
        self.choice.choice(actions)(self.portals[side])
        if self.choice.random() < 0.12:
            self._advance_disaster()

    def _booked(self, portal: Portal) -> list[str]:
        return [
            ref
            for ref in portal.live("visits")
            if status_of(portal.side, portal.doc("visits", ref)) == "booked"
        ]

    def _editable(self, portal: Portal) -> list[str]:
        label = LABEL["visits"][portal.side]
        return [
            ref for ref in self._booked(portal) if portal.doc("visits", ref)[label] not in self.log.unpaired
        ]

    def _new_label(self) -> tuple[str, str]:
        self.count += 1
        return f"метка {self.count}", self.choice.choice(self.patients)

    def _book(self, portal: Portal) -> None:
        label, patient = self._new_label()
        slot = (1 + self.count // 10, 8 + self.count % 10, 0, DOCTORS[0])
        values = {"comment": "1", "room": "1", "doctor_name": label}
        portal.act_create("visits", fresh(portal.side, "visits", patient, slot, values))

    def _cancel(self, portal: Portal) -> None:
        if booked := self._editable(portal):
            ref = self.choice.choice(booked[-4:])
            cancelled = {STATUS[portal.side]: STATES["cancelled"][portal.side == "emias"]}
            portal.act_put("visits", ref, portal.doc("visits", ref) | cancelled)

    def _swap(self, emias: Portal) -> None:
        if len(booked := self._editable(emias)) < 2:
            return
        refs = self.choice.sample(booked, self.choice.choice((2, min(3, len(booked)))))
        docs = [emias.doc("visits", ref) for ref in refs]
        for ref, doc, other in zip(refs, docs, [*docs[1:], docs[0]], strict=True):
            emias.act_put("visits", ref, doc | {name: other[name] for name in ("startTime", "endTime")})
        self.struck(SWAP, "emias", "visits", refs[0], None)

    def _enter_result(self, emias: Portal) -> None:
        label, patient = self._new_label()
        values = {"title": label, "conclusion": "1"}
        emias.act_create("results", fresh("emias", "results", patient, f"d-{self.count}", values))

    def _correct_result(self, emias: Portal) -> None:
        if results := emias.live("results"):
            ref = self.choice.choice(results[-4:])
            self.count += 1
            emias.act_put("results", ref, emias.doc("results", ref) | {"conclusion": str(self.count)})

    # ------------------------------------------------------------ disasters
    def _advance_disaster(self) -> None:
        """Take a backup, or restore the one that was taken before."""
        disasters = [name for name in self.events if name != SWAP]
        if self.pending is not None:
            restore, self.pending = self.pending, None
            restore()
        elif disasters and self.process is not None and self.process.ready and not self.needs_repair:
            system = self.choice.choice(disasters) == SYSTEM_RESTORE
            self.pending = self._back_up_system() if system else self._back_up_database()

    def _back_up_system(self) -> Callable[[], None]:
        portal = self.portals[self.choice.choice(BOTH)]
        backup = copy.deepcopy((portal.records, portal._order, portal.keys, portal._ids))

        def restore() -> None:
            self.down[portal.side, ""] = self.loop.now + OUTAGE_SECONDS
            self.loop.soon(OUTAGE_SECONDS - 30, finish)
            self.needs_repair, self.restoring = True, True

        def finish() -> None:
            portal.records, portal._order, portal.keys, portal._ids = backup
            self.first_notice[portal.side] = len(portal.effects)  # its queue of webhooks is lost too
            self.log.system_restored(self.portals, portal.side)
            self.struck(SYSTEM_RESTORE, portal.side, "", "", None)
            self.restoring = False
            self.loop.soon(self.choice.choice((60.0, 200.0)), self._repair)

        return restore

    restoring = False

    def _repair(self) -> None:
        """Follow the recovery procedure, and repeat it until it succeeds."""
        if self.needs_repair and not self.restoring:
            if self.process is not None and self.process.ready:
                self.process.repair_all(lambda: setattr(self, "needs_repair", self.restoring))
            self.loop.soon(60.0, self._repair)

    def _back_up_database(self) -> Callable[[], None]:
        assert self.process is not None
        backup, copied = self.path.read_bytes(), set(self.log.copied)
        patient = self.choice.choice(self.patients[:2])
        if len(self.log.links) == len(self.patients) - 1:
            self.log.withdrawing.add(patient)
            self.process.withdraw(patient)

        def restore() -> None:
            assert self.process is not None
            if self.process.owner not in self.loop.dead:
                self._kill(DATABASE_ROLLBACK)
            self.path.write_bytes(backup)
            self.log.database_rolled_back(self.portals, copied)
            self.struck(DATABASE_ROLLBACK, "emias", "", "", None)

        return restore

    def _knock(self, side: str, id_: str, *arguments: Any, **named: Any) -> None:  # type: ignore[override]  # forwards
        if int(id_.split("-")[1]) < self.first_notice[side]:
            self.hooks_under_way -= 1
        else:
            super()._knock(side, id_, *arguments, **named)

    def _calm_down(self) -> None:
        while self.restoring:
            self.run_for(OUTAGE_SECONDS)
        super()._calm_down()

    # ------------------------------------------------------------ the verdict
    def _judged(self) -> list[str]:
        assert self.process is not None
        if self.needs_repair:
            return ["not-level: the repair has not finished"]
        account = dump(self.process.database)
        held = {
            portal.doc(collection, ref)[LABEL[collection][side]]
            for _, kind, state, _, g_ref, _, _, e_ref, *_ in account["pairs"]
            for collection in (f"{kind}s",)
            for (side, portal), ref in zip(self.portals.items(), (g_ref, e_ref), strict=True)
            if state in ("conflict", "refused", "ambiguous", "quarantined")
            and collection in LABEL
            and ref in portal.live(collection)
        }
        stops = [f"not-level: {code} is on" for code in account["brakes"]]
        return stops + self.log.at_rest(self.portals, held if self.events != [SWAP] else set())

    def _left_of_erased(self) -> list[str]:
        return []
