"""Runs in which appointments are swapped, a system is restored or medmost's database is rolled back.

A restore destroys edits and reuses IDs, so the ordinary oracle does not apply. Instead, every visit and
result has a label that identifies it in both systems, and `restore_oracle` checks the labels.
"""

import copy
import random
import sqlite3
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

from medmost.domain.errors import MedmostError
from medmost.domain.record import Side
from medmost.features.reconciliation.audit.repair import repair
from medmost.features.reconciliation.audit.schemas import AuditFinding
from medmost.features.records.conflicts.schemas import ShowConflict
from medmost.features.records.conflicts.service import show_conflict
from medmost.store.recovery_files import RecoveryFiles
from medmost.sync.engine.recovery import check_for_rollback, withdraw_durably
from simulation.documents import BOTH, DOCTORS, STATES, STATUS, new_document, slot_of, status_of
from simulation.faults import (
    CALL_FAULTS,
    DATABASE_ROLLBACK,
    RESTORE_EVENTS,
    SWAP,
    SYSTEM_RESTORE,
    WEBHOOK_FAULTS,
)
from simulation.labelled_outcome import LABEL
from simulation.medmost_process import Process, dump_state
from simulation.restore_oracle import RestoreLog
from simulation.runner import Plan, Simulation
from simulation.system_model import Doc, StoredRecord, SystemModel
from support.stored_links import all_links

FAULTS = {
    *CALL_FAULTS,
    *WEBHOOK_FAULTS,
    "killed",
    "killed at a commit",
    "killed at a call",
    "system down",
} - {"wrong patient's record"}
OUTAGE_SECONDS = 150.0
"""The duration of a restore, which exceeds the lifetime of any request in transit."""


class RecoveringProcess(Process):
    """A process that checks for a rollback when it starts, as `medmost run` does."""

    def __init__(self, simulation: Simulation, owner: int, path: Path) -> None:
        super().__init__(simulation, owner, path)
        database = self.database
        files = RecoveryFiles(path)
        open_file = database.open

        async def open_and_check() -> Any:
            await open_file()
            await check_for_rollback(self.context, database, files)

        async def append_inline(entry: Any) -> None:  # the simulated loop has no threads
            files.append(entry)

        database.open, database.make_durable = open_and_check, append_inline  # type: ignore[method-assign]  # test doubles

    async def choose_winner(self, app: Any, conflict_id: int, drawn: Side) -> Side:
        """Take the EMIAS record if the conflict warns of a deletion before a rollback, as the guide says."""
        conflict = await show_conflict(app, ShowConflict(id=conflict_id))
        return Side.EMIAS if conflict.before_rollback else drawn

    def withdraw(self, patient: str) -> None:
        async def run() -> None:
            for link in await self.database.read(lambda tx: all_links(tx, self.cipher)):
                if link.policy_number == patient and await withdraw_durably(
                    self.context, self.database, link.id, "citizen"
                ):
                    self.simulation.log.unlinked(patient, self.simulation.loop.now)

        self.start_task(run())

    def repair_all(self, callback: Callable[[], None]) -> None:
        """Run `medmost audit --repair` as if the audit had reported every record. Its scan needs threads."""

        def findings(tx: sqlite3.Connection) -> list[AuditFinding]:
            query = "SELECT kind, g_ref, e_ref FROM pair WHERE state != 'closed' AND kind != 'policy'"
            paired = [(kind, dict(zip(Side, refs, strict=True))) for kind, *refs in tx.execute(query)]
            known = {(side, ref) for _, refs in paired for side, ref in refs.items()}
            unpaired = [
                (collection.removesuffix("s"), {Side(side): ref})
                for side, system in self.simulation.systems.items()
                for collection in LABEL
                for ref in system.live_refs(collection)
                if (side, ref) not in known
            ]
            return [
                AuditFinding(kind=kind, what="differing", key="", refs=refs)
                for kind, refs in paired + unpaired
            ]

        async def run() -> None:
            assert self.engine is not None
            try:
                await repair(
                    self.context, self.database, self.engine.systems, await self.database.read(findings)
                )
            except MedmostError:
                return
            callback()

        self.start_task(run())


class RestoreSimulation(Simulation):
    process_class = RecoveringProcess
    log_class = RestoreLog
    log: RestoreLog
    process: RecoveringProcess | None

    def __init__(self, plan: Plan, directory: Path, kill_at: dict[str, int] | None = None) -> None:
        plan = replace(
            plan,
            collections=("policies", "visits", "results"),
            patients=5,
            actions=min(plan.actions, 150),
            actions_per_second=0.3,
            initial_age=0.0,
            in_sync_share=0.0,
            busy=False,
        )
        super().__init__(plan, directory, kill_at)
        self.events = [name for name in RESTORE_EVENTS if name in plan.forced_faults]
        self.faults.rates = {name: share for name, share in self.faults.rates.items() if name in FAULTS}
        self.users = self  # type: ignore[assignment]  # this class also generates the workload
        self.invalid_records = ()
        self.typos = ()
        self.workload_rng = random.Random(f"restores {plan.seed}")
        self.count = 0
        self.first_valid_webhook = dict.fromkeys(BOTH, 0)
        self.pending: Callable[[], None] | None = None
        self.needs_repair = False
        for system in self.systems.values():
            system.rules.async_writes = False
            system.rules.unique = True
        self._reject_taken_slots(self.systems["gosuslugi"])

    def _reject_taken_slots(self, system: SystemModel) -> None:
        accept = system._validate

        def check(collection: str, body: Doc, stored: StoredRecord | None) -> None:
            accept(collection, body, stored)
            if collection == "visits" and status_of(system.side, body) == "booked":
                for ref in self._booked(system):
                    same_slot = (
                        slot_of(system.side, system.doc("visits", ref))[2:] == slot_of(system.side, body)[2:]
                    )
                    if same_slot and (stored is None or stored.ref != ref):
                        raise system.error_response(409, "slot_taken", "Время уже занято")

        system._validate = check  # type: ignore[method-assign]  # one more rule for this run

    def _create_initial_records(self) -> None:
        values = {
            "phone": "79100000000",
            "email": "a@example.ru",
            "insurer_name": "СМО",
            "clinic_oid": "1.2.3",
        }
        for number in self.patients:
            for side, system in self.systems.items():
                system.user_create(
                    "policies", new_document(side, "policies", number, None, values | {"last_name": "Зна"})
                )

    # ------------------------------------------------------------ user actions
    def perform_action(self) -> None:
        side = self.workload_rng.choice(BOTH)
        if self.outages.get((side, ""), 0.0) > self.loop.now or self.loop.now < 30:
            return
        actions = [self._book] * 5 + [self._cancel] * 3 + [self._enter_by_mistake]
        if side == "emias":
            actions += [self._enter_result, self._correct_result] * 2 + [self._swap] * 2 * (
                SWAP in self.events
            )
        self.workload_rng.choice(actions)(self.systems[side])
        if self.workload_rng.random() < 0.12:
            self._advance_disaster()

    def _booked(self, system: SystemModel) -> list[str]:
        return [
            ref
            for ref in system.live_refs("visits")
            if status_of(system.side, system.doc("visits", ref)) == "booked"
        ]

    def _editable(self, system: SystemModel) -> list[str]:
        label = LABEL["visits"][system.side]
        return [
            ref for ref in self._booked(system) if system.doc("visits", ref)[label] not in self.log.unpaired
        ]

    def _new_label(self) -> tuple[str, str]:
        self.count += 1
        return f"метка {self.count}", self.workload_rng.choice(self.patients)

    def _book(self, system: SystemModel) -> None:
        label, patient = self._new_label()
        slot = (1 + self.count // 10, 8 + self.count % 10, 0, DOCTORS[0])
        values = {"comment": "1", "room": "1", "doctor_name": label}
        system.user_create("visits", new_document(system.side, "visits", patient, slot, values))

    def _enter_by_mistake(self, system: SystemModel) -> None:
        """Create a record and delete it at once, so that medmost may see only its tombstone."""
        is_result = system.side == "emias" and self.workload_rng.random() < 0.5
        collection = "results" if is_result else "visits"
        (self._enter_result if is_result else self._book)(system)
        system.user_delete(collection, system.effects[-1].ref)

    def _cancel(self, system: SystemModel) -> None:
        if booked := self._editable(system):
            ref = self.workload_rng.choice(booked[-4:])
            cancelled = {STATUS[system.side]: STATES["cancelled"][system.side == "emias"]}
            system.user_update("visits", ref, system.doc("visits", ref) | cancelled)

    def _swap(self, emias: SystemModel) -> None:
        if len(booked := self._editable(emias)) < 2:
            return
        refs = self.workload_rng.sample(booked, self.workload_rng.choice((2, min(3, len(booked)))))
        docs = [emias.doc("visits", ref) for ref in refs]
        for ref, doc, other in zip(refs, docs, [*docs[1:], docs[0]], strict=True):
            emias.user_update("visits", ref, doc | {name: other[name] for name in ("startTime", "endTime")})
        self.record_fault(SWAP, "emias", "visits", refs[0], None)

    def _enter_result(self, emias: SystemModel) -> None:
        label, patient = self._new_label()
        values = {"title": label, "conclusion": "1"}
        emias.user_create("results", new_document("emias", "results", patient, f"d-{self.count}", values))

    def _correct_result(self, emias: SystemModel) -> None:
        if results := emias.live_refs("results"):
            ref = self.workload_rng.choice(results[-4:])
            self.count += 1
            emias.user_update("results", ref, emias.doc("results", ref) | {"conclusion": str(self.count)})

    # ------------------------------------------------------------ disasters
    def _advance_disaster(self) -> None:
        """Take a backup, or restore the one that was taken before."""
        disasters = [name for name in self.events if name != SWAP]
        if self.pending is not None:
            restore = self.pending
            self.pending = None
            restore()
        elif disasters and self.process is not None and self.process.ready and not self.needs_repair:
            restores_system = self.workload_rng.choice(disasters) == SYSTEM_RESTORE
            if restores_system:
                self.pending = self._back_up_system()
            elif len(self.log.links) == len(self.patients) - 1:  # an earlier backup would lack the links
                self.pending = self._back_up_database()

    def _back_up_system(self) -> Callable[[], None]:
        system = self.systems[self.workload_rng.choice(BOTH)]
        backup = copy.deepcopy((system.records, system._order, system.keys, system._ids))

        def restore() -> None:
            self.outages[system.side, ""] = self.loop.now + OUTAGE_SECONDS
            self.loop.schedule(OUTAGE_SECONDS - 30, finish)
            self.needs_repair = True
            self.restoring = True

        def finish() -> None:
            system.records, system._order, system.keys, system._ids = backup
            self.first_valid_webhook[system.side] = len(system.effects)  # its queue of webhooks is lost too
            self.log.system_restored(self.systems, system.side)
            self.record_fault(SYSTEM_RESTORE, system.side, "", "", None)
            self.restoring = False
            self.loop.schedule(self.workload_rng.choice((60.0, 200.0)), self._repair)

        return restore

    restoring = False

    def _repair(self) -> None:
        """Follow the recovery procedure, and repeat it until it succeeds."""
        if self.needs_repair and not self.restoring:
            if self.process is not None and self.process.ready:
                self.process.repair_all(lambda: setattr(self, "needs_repair", self.restoring))
            self.loop.schedule(60.0, self._repair)

    def _back_up_database(self) -> Callable[[], None]:
        assert self.process is not None
        backup = self.path.read_bytes()
        copied = set(self.log.copied)
        patient = self.workload_rng.choice(self.patients[:2])
        self.log.withdrawing.add(patient)
        self.process.withdraw(patient)

        def restore() -> None:
            assert self.process is not None
            if self.process.owner not in self.loop.dead:
                self._kill(DATABASE_ROLLBACK)
            self.path.write_bytes(backup)
            self.log.database_rolled_back(self.systems, copied)
            self.record_fault(DATABASE_ROLLBACK, "emias", "", "", None)

        return restore

    def _send_webhook(self, side: str, id_: str, *arguments: Any, **kwargs: Any) -> None:  # type: ignore[override]  # forwards
        if int(id_.split("-")[1]) < self.first_valid_webhook[side]:
            self.pending_webhooks -= 1
        else:
            super()._send_webhook(side, id_, *arguments, **kwargs)

    def _stop_faults(self) -> None:
        while self.restoring:
            self.run_for(OUTAGE_SECONDS)
        super()._stop_faults()

    # ------------------------------------------------------------ final checks
    def _check_invariants(self) -> list[str]:
        assert self.process is not None
        if self.needs_repair:
            return ["out-of-sync: the repair has not finished"]
        snapshot = dump_state(self.process.database)
        held = {
            system.doc(collection, ref)[LABEL[collection][side]]
            for _, kind, state, _, g_ref, _, _, e_ref, *_ in snapshot["pairs"]
            for collection in (f"{kind}s",)
            for (side, system), ref in zip(self.systems.items(), (g_ref, e_ref), strict=True)
            if state in ("conflict", "refused", "ambiguous", "quarantined")
            and collection in LABEL
            and ref in system.live_refs(collection)
        }
        stops = [f"out-of-sync: {code} is on" for code in snapshot["brakes"]]
        return stops + self.log.check_final_state(self.systems, held if self.events != [SWAP] else set())

    def _check_erasure(self) -> list[str]:
        return []
