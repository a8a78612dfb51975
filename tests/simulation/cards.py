"""Identity runs in which cards also change hands and back, with erasures, restores and a careless operator.

The operator releases every held policy without looking at it. The invariants are those of `identities`.
"""

import math
from contextlib import suppress
from types import SimpleNamespace

from medmost.domain.errors import MedmostError
from medmost.features.records.pairs.release_service import release_pair
from medmost.features.records.pairs.schemas import ReleasePair
from medmost.store.records import pairs
from simulation.faults import CARD_RESTORED, HISTORY_ROLLBACK, RELINKED, TAKEN_OVER
from simulation.identities import IdentityProcess, IdentitySimulation, card_fields
from simulation.restores import RecoveringProcess

STEP_PROBABILITY = 0.4
"""How often an action also advances the stories."""


class CardProcess(IdentityProcess, RecoveringProcess):
    def review_safety_stops(self):
        super().review_safety_stops()
        self.start_task(self._release_policies())

    async def _release_policies(self):
        app = SimpleNamespace(
            context=self.context,
            database=self.database,
            wakeup=self.wakeup,
            engine=SimpleNamespace(running=True),
            systems=self.engine.systems,
        )
        states = ["quarantined", "ambiguous"]
        for id_ in await self.database.read(lambda tx: pairs.ids_in_states(tx, ["policy"], states, 50)):
            with suppress(MedmostError):
                await release_pair(app, ReleasePair(pair=id_, actor="operator"))


class CardSimulation(IdentitySimulation):
    """Each story is a generator that yields between its steps, so the stories interleave."""

    process_class = CardProcess

    def _create_initial_records(self):
        super()._create_initial_records()
        self.backup = None
        first, second, unlinked = (self._register(self._new_person(undisturbed=False)) for _ in range(3))
        self.to_link += [first, second]
        self.stories = [
            self._lend_card_repeatedly(first),
            self._erase_and_link(second),
            self._take_over(unlinked),
            self._roll_back_database(),
        ]

    def perform_action(self):
        super().perform_action()
        for story in self.stories:
            if self.process.ready and self.workload_rng.random() < STEP_PROBABILITY:
                next(story, None)

    def _until(self, condition):
        """Wait for a condition. A rollback must not lose it, because nothing else would show the event."""
        yield
        while self.backup is not None or not condition():
            yield

    def _overwrite(self, person):
        other = self._new_person(number=person.number, ref=person.ref, undisturbed=False)
        other.identifying_version = self._hand_over(person, other)
        self._enter_result(other)
        return other

    def _hand_over(self, previous, person):
        self.patients_now.remove(previous)
        self.log.cardholders[person.ref] = person
        return self._edit(person, **card_fields(person))

    def _lend_card(self, person, *, from_backup=False):
        yield from self._until(lambda: self.process.is_linked(person))
        self._enter_result(person)
        yield
        other = self._overwrite(person)
        yield from self._until(lambda: other.identified_at < math.inf)
        if from_backup:  # the card is restored from a backup and then saved, which reuses a version number
            self.emias.records_in("policies")[person.ref].version -= 1
        self.patients_now.append(person)
        version = self._hand_over(other, person)
        self.record_fault(CARD_RESTORED, "emias", "policies", person.ref, None)
        yield from self._until(lambda: self.process.card(person.ref) == (version, "level"))

    def _lend_card_repeatedly(self, person):
        for _ in range(3):
            yield from self._lend_card(person, from_backup=self.workload_rng.random() < 0.3)

    def _erase_and_link(self, person):
        yield from self._lend_card(person)
        self.process.erase(person.number)
        yield from self._until(lambda: not self.process.is_linked(person))
        self.record_fault(RELINKED, "emias", "policies", person.ref, None)
        self.to_link.append(person)

    def _take_over(self, person):
        self._enter_result(person)
        yield from self._until(lambda: person.identified_at < math.inf)
        self.to_link.append(self._overwrite(person))
        self.record_fault(TAKEN_OVER, "emias", "policies", person.ref, None)

    def _roll_back_database(self):
        yield from range(self.workload_rng.randrange(15, 60))
        self.backup = self.path.read_bytes()
        backed_up_at = self.loop.now
        identified = {person: person.identified_at for person in self.everyone}
        yield from range(4)
        self._kill(HISTORY_ROLLBACK)
        self.path.write_bytes(self.backup)
        self.backup = None
        for person in self.everyone:
            person.identified_at = identified.get(person, math.inf)
            person.consents = [  # the rollback has lost the later ones
                (since, until if since < backed_up_at else min(until, self.loop.now))
                for since, until in person.consents
            ]
        self.record_fault(HISTORY_ROLLBACK, "emias", "", "", None)
