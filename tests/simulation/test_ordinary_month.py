"""Ordinary work with the default settings causes no safety stop, held field, task or late change.

The engine's per-second loops run once a minute, and the hours in which the clinic is closed are skipped.
"""

import os
from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest

from medmost.config.settings import AuditSettings
from medmost.sync.engine import engine, outages
from medmost.sync.outbound import deliver
from medmost.sync.rereads.promises import stated_times
from simulation.database import memory_directory
from simulation.documents import CLINIC, STATUS
from simulation.runner import silent_plan
from simulation.silent_oracle import SilentLog, key_of
from simulation.silent_runs import OLD_SECONDS, SYSTEM, SilentProcess, SilentSimulation
from simulation.system_model import EPOCH

DAYS = 30 if os.environ.get("MEDMOST_FULL") else 1
DAY = 86_400.0
DAYS_BEFORE = 11  # the simulation starts on 18 November, and its visits are in December
STEP_SECONDS = 300.0
OPEN_STEPS = 72  # six hours
DEFAULTS = AuditSettings()
OPTIONAL = {"visits": ("roomNumber", "Кабинет"), "results": ("conclusion", "Заключение")}
TROUBLES = (
    "SELECT code FROM brake UNION ALL SELECT field FROM drift WHERE risk = 'breaking' "
    "UNION ALL SELECT cause FROM pair_cause WHERE cause != 'withdrawing' "
    "UNION ALL SELECT field FROM conflict WHERE state = 'open' "
    "UNION ALL SELECT reason FROM delivery WHERE state = 'dead'"
)


class DefaultProcess(SilentProcess):
    audit = DEFAULTS
    job_seconds = 60.0
    stated_times = stated_times(("policy", "visit", "result"), SYSTEM, DEFAULTS)


class LogWithOptionalFields(SilentLog):
    def _as_entered(self, collection, doc):
        value = doc.get(OPTIONAL[collection][0]) if collection in OPTIONAL else None
        return value == "1", *super()._as_entered(collection, doc)

    def _as_shown(self, collection, doc):
        value = doc.get(OPTIONAL[collection][1]) if collection in OPTIONAL else None
        return "1" in (value or "").splitlines(), *super()._as_shown(collection, doc)


class OrdinaryMonth(SilentSimulation):
    process_class = DefaultProcess
    log_class = LogWithOptionalFields
    lag_seconds = 0.0
    quick_seconds = 0.0

    def __init__(self, directory, daily_bookings):
        plan = replace(silent_plan(0), idle_seconds=0.0, quick_seconds=self.quick_seconds)
        super().__init__(plan, directory)
        self.daily_bookings = daily_bookings
        self.poll_interval = (300.0, 900.0)
        self.per_minute = 60_000
        self.deleted_count = 0
        self.cleared_count = 0
        self.restricted = []
        for system in self.systems.values():
            system.rules = replace(system.rules, max_page_size=500)

    def _next_clinic_fault(self):
        return

    def _check_times(self):
        return

    def _new_slot(self, snils):
        """Return a minute of the day after tomorrow that no other visit has."""
        self.hours += 1
        hour, minute = divmod(self.hours % 480, 40)
        return max(1, int(self.loop.now // DAY) - DAYS_BEFORE + 1), 8 + hour, minute, snils

    def _run_workload(self):
        self.run_for(STEP_SECONDS)
        for day in range(1, DAYS + 1):
            self.loop.jump((DAYS_BEFORE + day) * DAY - self.loop.now)
            for step in range(OPEN_STEPS + int(DEFAULTS.verify_recent / STEP_SECONDS) + 1):
                if step < OPEN_STEPS:
                    self._work(step)
                self.run_for(STEP_SECONDS)
                self._check()
        self._workload_running = False

    def _work(self, step):
        daily = {
            self._book: 0.3,
            self._enter_visit: 0.7,
            self._delete_booking: 0.1,
            self._enter_result: 0.2,
            self._correct_result: 0.05,
            self._clear_field: 0.1,
        }
        for action, share in daily.items():
            rate = share * self.daily_bookings / OPEN_STEPS
            for _ in range(round(rate * (step + 1)) - round(rate * step)):
                action()
        if step == OPEN_STEPS // 2:  # a doctor has moved out of a room
            for _ in range(4):
                self._clear_field("visits")
        if step == 1:
            self.restricted += [self._enter_restricted_result() for _ in range(4)]
        if step == OPEN_STEPS // 3:  # a doctor has spoken to three patients
            is_silent = len(self.restricted) % 2 == 0
            self._release([self.restricted.pop() for _ in range(3)], is_silent=is_silent)

    def _release(self, refs, *, is_silent):
        save = self.clinic.update_silently if is_silent else self.clinic.user_update
        for ref in refs:
            save("results", ref, self.clinic.doc("results", ref) | {"confidentialityCode": None})

    def _enter_restricted_result(self):
        ref = self._enter_result()
        self.clinic.user_update(
            "results", ref, self.clinic.doc("results", ref) | {"confidentialityCode": "R"}
        )
        return ref

    def _choose(self, collection, member):
        """Return an upcoming visit or a recent result that has a member and has not just changed."""
        docs = {ref: self.clinic.doc(collection, ref) for ref in self.clinic.live_refs(collection)}
        keys = {ref: key_of("emias", collection, doc) for ref, doc in docs.items() if doc.get(member)}
        refs = [
            ref
            for ref, key in keys.items()
            if self.loop.now - self.log.changed_at[key] > DEFAULTS.verify_upcoming
            and (
                self._is_recent(ref)
                if collection == "results"
                else key[1].timestamp() > EPOCH + self.loop.now + DAY / 8
            )
        ]
        ref = self.choices.choice(refs)
        return ref, docs[ref]

    def _is_recent(self, ref):
        return self.clinic.now() - self.clinic.records_in("results")[ref].stamp < OLD_SECONDS / 3

    def _delete_booking(self):
        ref, _ = self._choose("visits", "status")
        self._override(ref)
        self.clinic.user_delete("visits", ref)
        self.deleted_count += 1

    def _correct_result(self):
        ref, doc = self._choose("results", "observations")
        self._save("results", ref, doc | {"observations": [{"name": "Показатель 0", "value": self._next()}]})

    def _clear_field(self, collection=None):
        collection = collection or self.choices.choice(list(OPTIONAL))
        member = OPTIONAL[collection][0]
        ref, doc = self._choose(collection, member)
        cleared = {name: value for name, value in doc.items() if name != member}
        self._save(collection, ref, cleared | self.choices.choice(({}, {member: ""})))
        self.cleared_count += 1

    def _save(self, collection, ref, doc):
        save = self.clinic.update_silently if self.choices.random() < 0.2 else self.clinic.user_update
        save(collection, ref, doc)

    def _check(self):
        assert self.process.database.read_sync(lambda tx: tx.execute(TROUBLES).fetchall()) == []
        for key, text in self.log.differences().items():
            stated_seconds = DEFAULTS.verify_upcoming if key[0] == "visits" else DEFAULTS.verify_recent
            assert self.loop.now - self.log.changed_at[key] < stated_seconds + self.lag_seconds - 1, text


class LaggingMonth(OrdinaryMonth):
    """A month in which the clinic commits late, and serves reads from a replica that lags by five minutes.

    Citizens also cancel visits, so the replica returns versions that medmost has replaced.
    """

    lag_seconds = STEP_SECONDS

    def run_for(self, seconds):
        super().run_for(seconds)
        if self.lag_seconds:
            self.clinic.freeze_replica()

    def _work(self, step):
        self.clinic.commit_lag = self.choices.choice((0.0, 30.0, 60.0))
        super()._work(step)
        if step % 12 == 5:
            self._cancel_booking()

    def _save(self, collection, ref, doc):
        """Give every second edit an earlier timestamp than the version that it replaces."""
        if self.choices.random() < 0.5:
            self.clinic.update_silently(collection, ref, doc, seconds_earlier=self.choices.uniform(1, 600))
        else:
            super()._save(collection, ref, doc)

    def _cancel_booking(self):
        docs = {ref: self.portal.doc("visits", ref) for ref in self.portal.live_refs("visits")}
        keys = {ref: key_of("gosuslugi", "visits", doc) for ref, doc in docs.items()}
        differences = self.log.differences()
        refs = [
            ref
            for ref, doc in docs.items()
            if doc[STATUS["gosuslugi"]] == "Записан" and keys[ref] not in differences
            if keys[ref][1].timestamp() > EPOCH + self.loop.now + DAY / 8
        ]
        ref = self.choices.choice(refs)
        self._request(docs[ref], "cancel")
        self.portal.user_update("visits", ref, docs[ref] | {STATUS["gosuslugi"]: "Отменена"})

    def _stop_faults(self):
        self.lag_seconds = 0.0
        self.clinic.replica = None
        super()._stop_faults()


class MonthOfTwentyClinics(OrdinaryMonth):
    """A month in which the largest clinic has 28% of the records, and the smallest a twentieth of that."""

    def _clinic(self):
        (number,) = self.choices.choices(range(1, 21), [1 / rank for rank in range(1, 21)])
        return f"{CLINIC}{number}"

    def _new_result(self):
        return super()._new_result() | {"lpuOid": self._clinic()}

    def _new_visit(self, side, doctor):
        member = "OID организации" if side == "gosuslugi" else "lpuOid"
        return super()._new_visit(side, doctor) | {member: self._clinic()}

    def _release(self, refs, *, is_silent):
        """Leave one label at a clinic that would lose all of its labels: two silently, or three.

        That looks exactly like a lost field, and starts a hold at a single clinic too. medmost does not know
        the labels of unlinked patients.
        """
        docs = {ref: self.clinic.doc("results", ref) for ref in self.clinic.live_refs("results")}
        linked = {ref: doc for ref, doc in docs.items() if doc["policyNumber"] in self.linked}
        clinics = {ref: doc["lpuOid"] for ref, doc in linked.items() if doc.get("confidentialityCode")}
        label_counts = Counter(clinics.values())
        for clinic, count in Counter(clinics[ref] for ref in refs if ref in clinics).items():
            if count == label_counts[clinic] >= (2 if is_silent else 3):
                refs.remove(next(ref for ref in refs if clinics.get(ref) == clinic))
        super()._release(refs, is_silent=is_silent)


class MonthWithQuickReads(OrdinaryMonth):
    quick_seconds = 5.0


@pytest.mark.timeout(900 * DAYS)
@pytest.mark.parametrize(
    "month_class",
    [OrdinaryMonth, LaggingMonth, MonthOfTwentyClinics, MonthWithQuickReads],
    ids=["prompt", "lagging", "twenty", "quick"],
)
@pytest.mark.parametrize("daily_bookings", [20, 240], ids=["small clinic", "large clinic"])
@pytest.mark.ci_variants(first=1)
def test_ordinary_work_needs_no_operator(monkeypatch, daily_bookings, month_class):
    for module, name in ((engine, "WATCH_SECONDS"), (outages, "PROBE_SECONDS"), (deliver, "IDLE_SECONDS")):
        monkeypatch.setattr(module, name, 60.0)
    with memory_directory() as directory:
        month = month_class(Path(directory), daily_bookings)
        assert not month.run().problems
    assert bool(month.quick_reads["done"]) == bool(month.quick_seconds)
    assert month.cleared_count > month.deleted_count == DAYS * daily_bookings // 10
