"""Find or create the objects that operations and pages need. They belong to the town, not to its copies."""

from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final

from benchmarks.city import population
from benchmarks.scale.installation import Installation
from benchmarks.scale.multiply import LAST_COPY
from benchmarks.scale.town import PILOT_KIND, UNSIGNED
from medmost.domain.record import Side
from medmost.domain.results.doubts import Review
from medmost.features.records.reviews.schemas import ListReviews
from medmost.features.records.reviews.service import list_reviews
from medmost.store.controls import comparisons, drift, safety_stops
from medmost.sync.commit import finish
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost_demo.channel_activity import export
from medmost_demo.demo import consents

Subject = Callable[[Installation], Awaitable[Any]]


async def resolve(city: Installation, value: Any) -> Any:
    """Replace each `Subject` in a value with its result."""
    if isinstance(value, Mapping):
        return {name: await resolve(city, item) for name, item in value.items()}
    if isinstance(value, list):
        return [await resolve(city, item) for item in value]
    return await value(city) if callable(value) else value


def selected(statement: str) -> Subject:
    async def find(city: Installation) -> Any:
        return city.sql(statement)[0]

    return find


def response(operation: str, /, *path: str | int, **arguments: Any) -> Subject:
    """Return a subject that runs an operation, and takes the member of its response at `path`."""

    async def find(city: Installation) -> Any:
        value = await city.operate(operation, **await resolve(city, arguments))
        for key in path:
            value = value[key]
        return value

    return find


def pair_in(kind: str, state: str) -> Subject:
    return selected(
        f"SELECT id FROM pair WHERE id > {LAST_COPY} AND (kind, state) = {kind, state} ORDER BY id"
    )


def policy_number(position: int) -> Subject:
    async def find(city: Installation) -> Any:
        return (await city.citizens())[position]["policy_number"]

    return find


def file(name: str) -> Subject:
    async def find(city: Installation) -> str:
        return str(city.app.config.folder / name)

    return find


async def new_consents(city: Installation) -> list[dict[str, Any]]:
    return consents([(await city.citizens())[-1]])


async def own_url(city: Installation) -> str:
    """Return a notification address that leads to the console of this process."""
    return city.app.config.console.url.replace("http", "json")


async def suspended_link(city: Installation) -> Any:
    id_ = await LINK(city)
    city.sql(f"UPDATE link SET suspension = 'identity_changed' WHERE id = {id_}")
    return id_


async def similar_policy(city: Installation) -> Any:
    """Add a policy that may be a linked patient's new one."""
    number = await policy_number(2)(city)
    policy = next(each for each in await export(city.emias, "policies") if each.get("policyNumber") == number)
    policy |= {"policyNumber": population.policy_number(1), "snils": None}
    await city.emias.post("/stand/act/policies", json=policy, raise_for_status=True)
    await city.app.engine.poll_once(["policy"])
    return city.sql("SELECT MAX(id) FROM pair")[0]


async def safety_stop(city: Installation) -> Any:
    now = city.app.context.clock.now()
    await city.app.database.write(
        lambda tx: safety_stops.hold(
            tx, "MM-BRAKE-DELETES", system="emias", kind=PILOT_KIND, detail="deletes:41/20", at=now
        )
    )
    return city.sql("SELECT MAX(id) FROM brake")[0]


async def doubted_result(city: Installation) -> Any:
    """Have a reviewer withhold a result, and return the version with which it can be released."""
    (pair,) = city.sql("SELECT MIN(id) FROM pair WHERE kind = 'result' AND state = 'level'")

    def withhold(tx: Any) -> None:
        work = UnitOfWork(tx, city.app.context, "read")
        (row,) = work.open_pairs([pair])
        row.pair.result.review = Review(False, "", "reviewer", work.now)
        replan(work, row)
        finish(work)

    await city.app.database.write(withhold)
    return [record.version for record in (await list_reviews(city.app, ListReviews())).records[:1]]


async def schema_change(city: Installation) -> Any:
    row = drift.DriftRow(
        id=0,
        system="emias",
        kind=PILOT_KIND,
        field="status",
        at="status",
        what="lost",
        risk="risky",
        moved_to="",
        formats="",
        place="status",
        found_at=city.app.context.clock.now(),
    )
    await city.app.database.write(lambda tx: drift.find(tx, row))
    return city.sql("SELECT MAX(id) FROM drift")[0]


async def comparison(city: Installation) -> int:
    now = city.app.context.clock.now()
    row = comparisons.EntryComparison(
        kind="policy",
        round=1,
        pair=await POLICY(city),
        source=Side.EMIAS,
        operation="update",
        verdict="undecided",
        fields=("phone",),
        differing=("phone",),
        opened_at=now,
        due_at=now,
    )
    return (await city.app.database.write(lambda tx: comparisons.save(tx, row))).id


async def failed_delivery(city: Installation) -> Any:
    """Make the delivery of an unsigned document a dead letter."""
    city.sql("UPDATE delivery SET state = 'dead' WHERE pair = (SELECT MIN(pair) FROM delivery)")
    return await response("dead.list", 0, "id")(city)


LINK: Final = selected(f"SELECT MAX(id) FROM link WHERE policy_pair > {LAST_COPY} AND state = 'active'")
POLICY_NUMBER: Final = policy_number(0)
POLICY: Final = response("pairs.show", 0, "pair", kind="policy", key=POLICY_NUMBER)
RECORD: Final = pair_in(PILOT_KIND, "level")
AMBIGUOUS: Final = pair_in("policy", "ambiguous")
CLINIC: Final = selected(
    f"SELECT organization FROM record_clinic WHERE pair <= {LAST_COPY} ORDER BY pair LIMIT 1"
)
CONFLICT: Final = selected("SELECT MIN(id) FROM conflict WHERE state = 'open'")
DOCUMENT: Final = selected(f"{UNSIGNED} DESC")
ERASURE: Final = selected("SELECT id FROM erasure ORDER BY at")
AUDIT: Final = selected("SELECT MIN(id) FROM run WHERE what = 'audit'")
TASK: Final = response("tasks.list", 0, "id", cause="invalid")
RECIPIENT: Final = response("tasks.show", "recipients", 0, "id", task=TASK)
PROPOSAL: Final = response(
    "bulk.propose", "id", act="conflicts.resolve", ids=[CONFLICT], take="emias", actor="senior"
)
FOREIGN: Final = selected("SELECT MIN(pair) FROM pair_cause WHERE state = 'foreign'")
