"""The engine's transactions without its loops or any system."""

from typing import Any

import msgspec

from medmost.domain.reads.read_purposes import ReadPurpose
from medmost.domain.record import BOTH, Doc, Observation, Side
from medmost.mapping.compiler import KindMapping
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.sync.inbound.ingest import ingest_mapped
from support.console.conflicts import listed_conflicts
from support.stepped.world import CIPHER, Task, World

NUMBER = "7756410834100000"
NAMES = {
    Side.GOSUSLUGI: {
        "phone": "Телефон",
        "insurer": "Страховая организация",
        "name": "Фамилия",
        "key": "Номер полиса",
    },
    Side.EMIAS: {"phone": "phone", "name": "lastName", "key": "policyNumber"},
}
LOST = ("MM-SYS-LOST", "нет ответа", "no answer")


class Bench(World):
    """A simulated world with helpers for these tests. They act on one policy unless stated otherwise."""

    def enter(self, side: Side, number: str = NUMBER) -> str:
        fields = self.users.new_fields("policy", number)
        return self.systems[side].put("policy", self.users.document("policy", side, fields))

    def edit(self, side: Side, ref: str, name: str, value: str) -> None:
        self.systems[side].edit("policy", ref, **{NAMES[side][name]: value})

    def delete_unreviewed(self, ref: str) -> None:
        """Delete a policy at Gosuslugi, under a mapping that propagates the deletion without a review."""
        rule = msgspec.structs.replace(self.context.mappings["policy"].rule, review={})
        self.context.mappings["policy"] = KindMapping(rule)
        self.systems[Side.GOSUSLUGI].remove("policy", ref)

    def remote_doc(self, side: Side, ref: str | None = None) -> Doc:
        portal = self.systems[side]
        return portal.doc("policy", ref or portal.refs("policy")[0])

    def poll_policies(self, *sides: Side) -> None:
        for side in sides or BOTH:
            self.finish(self.poll(side, "policy"))

    def poll_both(self, kind: str) -> None:
        for side in BOTH:
            self.finish(self.poll(side, kind))

    def receive(self, observation: Observation) -> None:
        """Ingest a single observation, regardless of its age."""
        self.database.write_sync(
            lambda tx: ingest_mapped(
                tx, self.context, [self.context.map_observation(observation)], purpose=ReadPurpose("test")
            )
        )

    def start_delivery(self, side: Side) -> Task:
        """Start the only delivery that is due for `side` and run it to its first pause."""
        (task,) = self.deliver(side)
        self.step(task)
        return task

    def to(self, task: Task, call: str, *, before: bool) -> None:
        """Advance the task until just before or just after `call`."""
        while task.at is None or (task.at.call, task.at.before) != (call, before):
            assert self.step(task), f"ended before it reached {call}"

    def complete(self, task: Task) -> None:
        self.finish(task)
        self.commit_results()

    def synchronize(self, rounds: int = 30) -> None:
        for _ in range(rounds):
            self.poll_policies()
            tasks = [task for side in BOTH for task in self.deliver(side)]
            for task in tasks:
                self.complete(task)
            self.clock.at += 30.0

    def synced_policy(self) -> tuple[str, str]:
        """Create a synchronized policy and return its IDs in both systems."""
        self.enter(Side.GOSUSLUGI)
        self.synchronize(3)
        assert [row.state for row in self.rows()] == ["level"]
        return self.systems[Side.GOSUSLUGI].refs("policy")[0], self.systems[Side.EMIAS].refs("policy")[0]

    def rows(self) -> list[PairRow]:
        stored = self.database.read_sync(lambda tx: pairs.by_ids(tx, CIPHER, range(1, 20)))
        return [row for row in stored.values() if not row.pair.closed]

    @property
    def row(self) -> PairRow:
        (item,) = self.rows()
        return item

    def creates(self, side: Side) -> list[str]:
        return [item.ref for item in self.systems[side].written("policy") if item.op == "create"]

    def due(self) -> list[tuple[Any, ...]]:
        return self.database.read_sync(lambda tx: tx.execute("SELECT side, state FROM delivery").fetchall())

    def open(self) -> list[str]:
        return [item.field for item in self.database.read_sync(lambda tx: listed_conflicts(tx, CIPHER))]
