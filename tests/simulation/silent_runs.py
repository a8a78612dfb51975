"""Runs in which only background verification can find the clinic's changes (rule: rereads-need-evidence).

With `SHORT_FAULTS`, the clinic has one fault at a time, each shorter than the confirmation wait. With
`LONG_FAULTS`, its faults overlap and last up to five minutes, and the network and the process fail too.
"""

import asyncio
import math
import random
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, get_args

from medmost.config.settings import AuditSettings
from medmost.domain.reads.rereads import Group
from medmost.domain.record import Side
from medmost.mapping.load import load_mappings
from medmost.sync.commit import finish
from medmost.sync.identity import releases
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.rereads.promises import stated_times
from medmost.sync.rereads.verification import Verification
from medmost.systems.adapter.definition.load import load_system
from simulation.documents import DOCTORS, STATUS, new_document, slot_fields
from simulation.faults import LONG_FAULTS
from simulation.medmost_process import AdapterClock, Process, dump_state
from simulation.restores import FAULTS
from simulation.runner import Plan, Simulation
from simulation.silent_clinic import ALL, SilentClinic
from simulation.silent_oracle import Key, SilentLog, key_of
from simulation.system_model import EPOCH, Doc

FILES = Path(__file__).with_name("silent")
SYSTEM = load_system(FILES / "system.yaml")
AUDIT = AuditSettings(verify_upcoming=240, verify_recent=400, verify_all=640)
SHORTEST_WAIT_SECONDS = AUDIT.verify_upcoming / 8
LONGEST_WAIT_SECONDS = AUDIT.verify_all / 8
RECOVERY_SECONDS = 900.0
"""The longest backoff after network faults, which no stated time includes."""
OLD_SECONDS = 60 * 86_400.0
FIRST_DAY = 1


class SilentProcess(Process):
    mappings = load_mappings(FILES / "kinds")
    files = {Side.EMIAS: SYSTEM}  # noqa: RUF012  # never modified
    audit = AUDIT
    job_seconds = 10.0
    stated_times = stated_times(("policy", "visit", "result"), SYSTEM, AUDIT)

    async def _run_engine(self) -> None:
        """Run the verification jobs beside the engine, as the server does."""
        assert self.engine is not None
        poller = self.engine.pollers[Side.EMIAS]
        verification = Verification(
            poller, SYSTEM, self.emias_settings, self.audit, AdapterClock(self.simulation)
        )
        steps = [verification.confirm_due, *(partial(verification.run_due, name) for name in get_args(Group))]
        jobs = [asyncio.create_task(self._repeat(step)) for step in steps]
        for job in jobs:
            job.add_done_callback(self._on_task_done, context=self.simulation.loop.environment)
        await super()._run_engine()

    async def _repeat(self, step: Callable[[], Any]) -> None:
        while True:
            await asyncio.sleep(self.job_seconds)
            await step()

    async def _subscribe(self, system: Any) -> None:
        if system.side is Side.GOSUSLUGI:
            await super()._subscribe(system)

    def review_safety_stops(self) -> None:
        """Release a stop only when the clinic can say that it has no fault."""
        if not self.simulation.has_fault:
            super().review_safety_stops()

    def accept_clinic_state(self) -> None:
        """Act as an operator whom the clinic has told that it undid the changes which it does not show."""

        def release(tx: Any) -> None:
            work = UnitOfWork(tx, self.context, "pair.release")
            ids = [
                id_ for (id_,) in tx.execute("SELECT pair FROM pair_cause WHERE cause = 'write_not_shown'")
            ]
            for row in work.open_pairs(ids):
                releases.end_first_reason(work, row, [], accept=True, same_person=False)
                work.dirty.add(row.pair.id)
                self.simulation.calm_since = max(self.simulation.calm_since, self.simulation.loop.now)
            finish(work)

        self.start_task(self.database.write(release))


class SilentSimulation(Simulation):
    process_class = SilentProcess
    log_class = SilentLog
    clinic_class = SilentClinic
    log: SilentLog
    process: SilentProcess | None

    def __init__(self, plan: Plan, directory: Path, kill_at: dict[str, int] | None = None) -> None:
        self.has_long_faults = LONG_FAULTS in plan.forced_faults
        plan = replace(
            plan,
            collections=("policies", "visits", "results"),
            patients=5,
            actions=min(plan.actions, 100),
            actions_per_second=0.1,
            poll_interval=(30.0, 60.0),
            initial_age=900.0,
            in_sync_share=0.0,
            busy=False,
            fault_level=min(plan.fault_level, 0.3),
            convergence_timeout=AUDIT.verify_all + RECOVERY_SECONDS,
            idle_seconds=AUDIT.verify_upcoming / 2 if plan.idle_seconds else 0.0,
        )
        super().__init__(plan, directory, kill_at)
        allowed = FAULTS if self.has_long_faults else ()
        self.faults.rates = {name: share for name, share in self.faults.rates.items() if name in allowed}
        self.users = self  # type: ignore[assignment]  # this class also generates the workload
        self.invalid_records = self.typos = ()
        self.choices = random.Random(f"silent {plan.seed}")
        # At a tenth of 360 calls per minute, a pass spans several polling cycles.
        self.per_minute = self.choices.choice((360, 1200, 60_000))
        self.clinic = self.systems["emias"]
        self.portal = self.systems["gosuslugi"]
        for system in self.systems.values():
            system.rules = replace(system.rules, async_writes=False, uppercases=False, max_page_size=20)
        self.linked = self.patients[:-1]
        self.log.clinic = self.clinic
        self.log.portal = self.portal
        self.log.linked_numbers = set(self.linked)
        self.log.has_only_short_faults = not self.has_long_faults
        self.count = 0
        self.hours = 0
        self.old: set[Key] = set()
        self.calm_since = 0.0  # the end of the last fault or safety stop
        self.has_deleted_in_bulk = False
        self.overridden: set[str] = set()  # the visits that the staff have changed
        self.moves: dict[str, set[Key]] = {}  # the hours that each booking at the portal has had

    # ------------------------------------------------------------ records
    def _create_initial_records(self) -> None:
        clinic = self.clinic
        self.doctors = [clinic.user_create("doctors", {"snils": snils, "name": ""}) for snils in DOCTORS]
        for ref in self.doctors:
            self._rename_doctor(ref)
        details = {
            "phone": "79100000000",
            "email": "a@example.ru",
            "insurer_name": "СМО",
            "clinic_oid": "1.2.3",
        }
        for index, number in enumerate(self.patients):
            card = new_document("emias", "policies", number, None, details | {"last_name": "Пробина"})
            clinic.user_create("policies", card | {"birthDate": f"{1950 + 7 * index}-0{1 + index}-1{index}"})
        for index in range(44):
            ref = self._enter_result()
            if index % 4 == 0:
                clinic.age("results", ref, OLD_SECONDS)
                self.old.add(key_of("emias", "results", clinic.doc("results", ref)))
        for _ in range(4):
            self._enter_visit()
        self.loop.schedule(self.plan.initial_age + 100.0, self._next_clinic_fault)
        self.loop.schedule(self.plan.initial_age + 100.0, self._check_times)

    def _next(self) -> int:
        self.count += 1
        return self.count

    def _enter_result(self) -> str:
        return self.clinic.user_create("results", self._new_result())

    def _new_result(self) -> Doc:
        label = str(self._next())
        values = {"title": f"метка {label}", "conclusion": "1"}
        doc = new_document("emias", "results", self.choices.choice(self.patients), label, values)
        rows = [{"name": f"Показатель {n}", "value": self._next()} for n in range(self.choices.randint(1, 2))]
        return doc | {"observations": rows}

    def _new_slot(self, snils: str = DOCTORS[0]) -> tuple[int, int, int, str]:
        self.hours += 1
        return FIRST_DAY + self.hours // 12, 8 + self.hours % 12, 0, snils

    def _new_visit(self, side: str, doctor: str) -> Doc:
        details = self.clinic.doc("doctors", doctor)
        values = {"comment": "1", "room": "1", "doctor_name": "1"}
        slot = self._new_slot(details["snils"])
        visit = new_document(side, "visits", self.choices.choice(self.linked), slot, values)
        if side == "gosuslugi":
            return visit | {"Врач": details["name"]}
        return {name: visit[name] for name in visit.keys() - {"doctor", "doctorFio"}} | {"doctorId": doctor}

    def _enter_visit(self) -> None:
        self.clinic.user_create("visits", self._new_visit("emias", self.choices.choice(self.doctors)))

    # ------------------------------------------------------------ the clinic's staff
    def perform_action(self) -> None:
        weights = {
            self._enter_result: 3,
            self._enter_visit: 2,
            self._edit_result: 8,
            self._delete_result: 2,
            self._edit_visit: 4,
            self._rename_doctor: 0.7,
            self._dismiss_doctor: 0.2,
            self._delete_in_bulk: 0.2,
            self._book: 4,
            self._change_booking: 4,
        }
        (action,) = self.choices.choices(list(weights), list(weights.values()))
        action()

    def _update(self, collection: str, ref: str, doc: Doc) -> None:
        """Store an edit with a later, the same or an earlier timestamp."""
        name = self.choices.choice(("announced edit", "same timestamp", "earlier timestamp"))
        self.record_fault(name, "emias", collection, ref, None)
        if name == "announced edit":
            self.clinic.user_update(collection, ref, doc)
        else:
            seconds = self.choices.uniform(1, 600) if name == "earlier timestamp" else 0.0
            self.clinic.update_silently(collection, ref, doc, seconds_earlier=seconds)

    def _edit_result(self) -> None:
        if not (refs := self.clinic.live_refs("results")):
            return
        doc = self.clinic.doc("results", ref := self.choices.choice(refs))
        rows = doc.get("observations", [])
        draw = self.choices.random()
        if draw < 0.15 and len(self.log.owners[key_of("emias", "results", doc)]) == 1:
            doc = doc | {"policyNumber": self.choices.choice(self.patients)}
        elif draw < 0.25:
            doc = doc | {"confidentialityCode": "R"}
        elif draw < 0.4:  # the API omits an empty list of rows
            doc = {name: value for name, value in doc.items() if name != "observations"}
            doc |= {"observations": rows[1:]} if rows[1:] else {}
        else:
            doc = doc | {"observations": [{"name": "Показатель 0", "value": self._next()}, *rows[1:]]}
        self._update("results", ref, doc)

    def _delete_result(self) -> None:
        if refs := self.clinic.live_refs("results"):
            self.record_fault("hard delete", "emias", "results", ref := self.choices.choice(refs), None)
            self.clinic.user_delete("results", ref)

    def _delete_in_bulk(self) -> None:
        refs = self.clinic.live_refs("results")
        keys = {ref: key_of("emias", "results", self.clinic.doc("results", ref)) for ref in refs}
        if not self.has_deleted_in_bulk:
            self.has_deleted_in_bulk = True
            self.record_fault("mass deletion", "emias", "results", "", None)
            wrong = self.log.differences()  # an earlier pass may remove these copies for their own reasons
            for ref in [ref for ref in refs if keys[ref] not in self.old][:36]:
                self.clinic.user_delete("results", ref)
                self.log.bulk |= {keys[ref]} - wrong.keys()

    def _edit_visit(self) -> None:
        """Cancel, move or delete a visit."""
        docs = {ref: self.clinic.doc("visits", ref) for ref in self.clinic.live_refs("visits")}
        if not (refs := [ref for ref, doc in docs.items() if doc["status"] == "BOOKED"]):
            return
        doc = docs[ref := self.choices.choice(refs)]
        self._override(ref)
        draw = self.choices.random()
        if draw < 0.3:
            self.record_fault("hard delete", "emias", "visits", ref, None)
            self.clinic.user_delete("visits", ref)
        else:
            change = {"status": "CANCELLED"} if draw < 0.6 else slot_fields(False, self._new_slot())
            self._update("visits", ref, doc | change)

    def _override(self, ref: str) -> None:
        """Expect nothing of the citizen's requests about a visit that the staff change."""
        self.overridden.add(ref)
        for key in self._hours_of(ref):
            self.log.last_requests.pop(key, None)

    def _hours_of(self, ref: str) -> set[Key]:
        keys = self.log.hours[ref]
        return keys.union(*(hours for hours in self.moves.values() if hours & keys))

    def _rename_doctor(self, ref: str | None = None) -> None:
        ref = ref or self.choices.choice(self.doctors)
        self.record_fault("reference changed", "emias", "", "", None)
        self.clinic.update_silently(
            "doctors", ref, self.clinic.doc("doctors", ref) | {"name": f"{ref} {self._next()}"}
        )
        self.log.changed_at |= {key: self.loop.now for key in self.log.changed_at if key[0] == "visits"}

    def _dismiss_doctor(self) -> None:
        """Stop returning the second doctor, once the visits with that doctor have arrived."""
        if len(self.doctors) > 1 and not any(name == "visits" for name, _ in self.log.differences()):
            self.record_fault("doctor departed", "emias", "", "", None)
            self.clinic.departed.add(self.doctors.pop())

    # ------------------------------------------------------------ citizens
    def _request(self, doc: Doc, name: str) -> Key:
        key = key_of("gosuslugi", "visits", doc)
        self.record_event(f"the citizen asks to {name} {key[1]}")
        self.log.requests[key].add(name)
        if not any(key in self._hours_of(ref) for ref in self.overridden):
            self.log.last_requests[key] = name
        return key

    def _book(self) -> None:
        is_linked = all(map(self.log.has_link, self.linked))  # the links are made in the first second
        has_policies = self.portal.live_refs("policies") and not any(
            name == "policies" for name, _ in self.log.differences()
        )
        if is_linked and has_policies:
            doc = self._new_visit("gosuslugi", self.doctors[0])
            self._request(doc, "book")
            self.portal.user_create("visits", doc)

    def _change_booking(self) -> None:
        docs = {ref: self.portal.doc("visits", ref) for ref in self.portal.live_refs("visits")}
        if not (refs := [ref for ref, doc in docs.items() if doc[STATUS["gosuslugi"]] == "Записан"]):
            return
        doc = docs[ref := self.choices.choice(refs)]
        name = self.choices.choice(("cancel", "delete", "move"))
        key = self._request(doc, "leave" if name == "move" else name)
        hours = self.moves.setdefault(ref, {key})
        if name == "move":
            doc = doc | slot_fields(True, self._new_slot())
            hours.add(key_of("gosuslugi", "visits", doc))
            self._request(doc, name)
            self.portal.user_update("visits", ref, doc)
            return
        for earlier in hours:  # the clinic may not have the move yet
            self.log.requests[earlier].add(name)
        if name == "cancel":
            self.portal.user_update("visits", ref, doc | {STATUS["gosuslugi"]: "Отменена"})
        else:
            self.portal.user_delete("visits", ref)

    # ------------------------------------------------------------ the clinic's faults
    @property
    def has_fault(self) -> bool:
        return self.clinic.replica is not None or bool(self.clinic.denied)

    def _next_clinic_fault(self) -> None:
        if not self._workload_running:
            return
        is_long = self.has_long_faults and self.choices.random() < 0.6
        seconds = (
            self.choices.uniform(30, 300) if is_long else self.choices.uniform(5, SHORTEST_WAIT_SECONDS - 5)
        )
        if self.choices.random() < 0.5 and self.clinic.replica is None:
            self.record_fault("replica lags", "emias", "", "", None)
            self.clinic.freeze_replica()
            self.loop.schedule(seconds, setattr, self.clinic, "replica", None)
        else:
            collection = self.choices.choice((ALL, ALL, "visits", "results", "doctors"))
            self.record_fault("permissions lost", "emias", "", "", None)
            self.clinic.denied.add(collection)
            self.loop.schedule(seconds, self.clinic.denied.discard, collection)
        self.record_event(f"for {seconds:.0f} s, denied: {self.clinic.denied}")
        self.calm_since = max(self.calm_since, self.loop.now + seconds)
        pause = self.choices.uniform(30, 300) if self.has_long_faults else seconds + LONGEST_WAIT_SECONDS + 30
        self.loop.schedule(pause, self._next_clinic_fault)

    def _stop_faults(self) -> None:
        super()._stop_faults()
        if self.faults.rates:
            self.calm_since = max(self.calm_since, self.loop.now + RECOVERY_SECONDS)

    # ------------------------------------------------------------ invariants
    def _check_times(self) -> None:
        """Report the copies that are still wrong after their stated time, and act as an operator."""
        process = self.process
        self.loop.schedule(20.0, self._check_times)
        if process is None or not process.ready:
            return
        if process.database.read_sync(lambda tx: tx.execute(_HOLDS).fetchone()):
            self.calm_since = max(self.calm_since, self.loop.now)
        if not self.has_fault:
            process.accept_clinic_state()
        calm_since = math.inf if self.faults.rates and self.faults.enabled else self.calm_since
        for key, text in self.log.differences().items():
            since = max(calm_since, self.log.changed_at.get(key, 0.0))
            if self.loop.now - since > self._stated_seconds(key):
                self.log.problems.append(f"late: {text}")

    def _stated_seconds(self, key: Key) -> float:
        if key[0] == "visits":
            assert key[1].timestamp() > EPOCH + self.loop.now
            # Such a change is noticed within the stated time, and becomes a task after another one.
            return AUDIT.verify_upcoming * (2 if key in self.log.undone else 1)
        return AUDIT.verify_all if key in self.old or key[0] == "policies" else AUDIT.verify_recent

    def _check_erased_visits(self, patients: set[Any], pairs: list[Any]) -> list[str]:
        return []  # this clinic has its own records and users

    def _check_invariants(self) -> list[str]:
        assert self.process is not None
        if self.has_fault:
            return ["out-of-sync: the clinic's fault has not ended"]
        snapshot = dump_state(self.process.database)
        settled = ("level", "closed", "no_consent", "withheld")
        unsettled = [row for row in snapshot["pairs"] if row[2] not in settled]
        return [
            *(f"out-of-sync: {text}" for text in self.log.differences().values()),
            *self.log.missing_cancellations(),
            *self.log.lost_requests(),
            *(f"operator: pair {row[0]} of {row[7]} is {row[2]}" for row in unsettled),
            *(violation for system in self.systems.values() for violation in system.violations),
        ]


_HOLDS = "SELECT 1 FROM brake WHERE released_at IS NULL"
