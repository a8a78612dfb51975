"""A clinic that registers patients and corrects their policies, for tests of links and numbers."""

from importlib import import_module
from types import SimpleNamespace
from typing import Any

from medmost.domain.record import Side
from medmost.features.citizens.citizen import export
from medmost.features.citizens.citizen.policies import PolicyChoice, choices_of
from medmost.features.citizens.links.create import LinkRequest, open_link
from medmost.features.citizens.links.schemas import ConfirmLink
from medmost.features.citizens.links.service import confirm_link
from medmost.features.records.pairs.release_service import release_pair
from medmost.features.records.pairs.schemas import ReleasePair
from medmost.store.controls import stages
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.sync.engine.erasure import erase
from medmost.systems.gosuslugi.policy_holders import EsiaPolicyHolder, Policy
from support.memory.app import ManualClock, MemoryEnv, mappings
from support.memory.patients import document, records, result, results

KINDS = ["policy", "visit", "result"]
FIRST = "7756410834123459"
SECOND = "7752410895000045"
THIRD = "7754240826000015"
ANNA: dict[str, Any] = {
    "last_name": "Ольхова",
    "first_name": "Анна",
    "patronymic": None,
    "birth_date": "1991-12-10",
    "snils": "11223344595",
    "sex": "female",
}
ZOYA = ANNA | {"last_name": "Чужова", "first_name": "Зоя", "birth_date": "1944-01-01", "snils": "08765430300"}
VERA = ANNA | {
    "last_name": "Лесина",
    "first_name": "Вера",
    "birth_date": "1962-05-05",
    "snils": "20000000119",
}


class Clinic:
    """Actions at EMIAS and at medmost. Each action is followed by a synchronization."""

    def __init__(self, env: MemoryEnv, clock: ManualClock) -> None:
        self.env = env
        self.clock = clock
        self.postgresql_address = ""  # empty with SQLite
        self.cards = dict[str, dict[str, Any]]()
        run_until_idle = env.engine.run_until_idle
        env.engine.run_until_idle = lambda *_: run_until_idle(0.0)  # the manual clock never ends a wait
        self.app: Any = SimpleNamespace(
            context=env.context,
            database=env.database,
            engine=env.engine,
            wakeup=env.engine.wakeup,
            systems=env.systems,
        )

    async def sync(self) -> None:
        """Poll and deliver until nothing changes. The clock stands still, so postponed deliveries remain."""
        for _ in range(8):
            polled = await self.env.engine.poll_once(KINDS)
            writes = self._count_writes()
            await self.env.engine.run_until_idle(0.0)
            if writes == self._count_writes() and not any(poll.new for poll in polled.values()):
                return

    def _count_writes(self) -> int:
        return sum(len(system.written()) for system in self.env.systems.values())

    async def register(self, number: str, person: dict[str, Any]) -> str:
        fields = person | {"policy_number": number}
        ref = self.env.emias.put("policy", document("policy", Side.EMIAS, **fields))
        self.cards[ref] = fields
        await self.sync()
        return ref

    async def edit(self, ref: str, **changes: Any) -> None:
        self.cards[ref] |= changes
        self.env.emias.put("policy", document("policy", Side.EMIAS, **self.cards[ref]), ref)
        await self.sync()

    def renumber(self, side: Side, person: dict[str, Any], number: str) -> None:
        """Change the number of a person's policy in one system, without synchronizing."""
        system = self.env.systems[side]
        mapping = mappings()["policy"]
        for ref in system.refs("policy"):
            fields = mapping.read(side, stored := system.doc("policy", ref)).fields
            if fields["birth_date"] == person["birth_date"]:
                system.put("policy", mapping.write(side, fields | {"policy_number": number}, stored), ref)

    def holders(self, side: Side) -> dict[str, str]:
        """Return the policy number of each last name in one system."""
        return {policy["last_name"]: policy["policy_number"] for policy in records(self.env, side, "policy")}

    async def delete(self, ref: str) -> None:
        self.env.emias.remove("policy", ref)
        await self.sync()

    async def link(self, number: str, account: str = "1", consent: Any = None, **options: Any) -> int:
        consent = consent or {"text": "да"}
        request = LinkRequest(
            account=account, policy_number=number, consent=consent, consent_hash=str(consent), **options
        )
        opened = await self.env.database.write(lambda tx: open_link(tx, self.env.context, request))
        await self.sync()
        return opened.id

    async def sends(self, number: str, name: str) -> bool:
        """Enter a result and return whether it reaches Gosuslugi."""
        self.env.emias.put("result", result(number, name, title=name))
        await self.sync()
        return self.has_sent(name)

    def has_sent(self, name: str) -> bool:
        return name in dict(results(self.env, Side.GOSUSLUGI))

    def last_names_at_gosuslugi(self, number: str) -> list[str]:
        policies = records(self.env, Side.GOSUSLUGI, "policy")
        return [policy["last_name"] for policy in policies if policy["policy_number"] == number]

    async def set_policy_stage(self, stage: str) -> None:
        await self.env.database.write(lambda tx: stages.set_stage(tx, "policy", stage))

    async def wait_minutes(self, minutes: int) -> None:
        for _ in range(minutes):
            self.clock.at += 61
            await self.env.engine.poll_once(KINDS)
            await self.env.engine.run_until_idle(0.0)

    async def stored(self, link: int = 1) -> links.StoredLink:
        result = await self.env.database.read(lambda tx: links.by_id(tx, self.env.context.cipher, link))
        assert result is not None
        return result

    async def choice(
        self, person: dict[str, Any], number: str, account: str = "1", *, child: bool = False
    ) -> PolicyChoice:
        holder = EsiaPolicyHolder(
            oid=account, child=child, policies=(Policy(number=number, verified=True),), **person
        )
        (choice,) = await self.env.database.read(lambda tx: choices_of(tx, self.env.context, [holder]))
        return choice

    async def exported_results(self, choice: PolicyChoice) -> list[str]:
        """Return the results in the citizen's export, which uses the same records as the citizen's page."""
        copy = export.as_json(
            await self.env.database.read(lambda tx: export.collect(tx, self.env.context, [choice])), 0
        )
        return [record["emias"]["title"] for policy in copy["policies"] for record in policy["records"]]

    async def release(self, kind: str, state: str, **options: Any) -> None:
        for id_ in await self.env.database.read(lambda tx: pairs.ids_in_states(tx, [kind], [state], 10)):
            await release_pair(self.app, ReleasePair(pair=id_, **options))
        await self.sync()

    async def erase(self, number: str) -> None:
        cipher = self.env.context.cipher
        now = self.clock.now()
        patient = links.patient_index(cipher, number)
        context = self.env.context
        await self.env.database.write(
            lambda tx: erase(tx, context, [patient], name=str(now), at=now, by="officer")
        )

    async def confirm(self) -> None:
        await confirm_link(self.app, ConfirmLink(1))
        await self.sync()

    async def events(self) -> list[str]:
        query = "SELECT code FROM event WHERE event = 'link' ORDER BY id"
        return [code for (code,) in await self.env.database.read(lambda tx: tx.execute(query).fetchall())]

    async def migrate(self) -> None:
        """Apply the data steps of the migration."""
        migration = import_module("medmost.store.migrations.versions.0037_link_holders")

        await self.env.database.write(lambda tx: tx.execute(migration.SUSPEND_UNTIL_CHECKED))
