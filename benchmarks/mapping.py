"""Benchmarks for reading and writing documents in the formats of the external systems.

Each round reads newly decoded documents, as in production, so only values that also occur in other records
are cached. Policies are decoded in batches of 200 outside the measurement, so these rows reflect the cost of
mapping rather than of memory access. `mapping.page` measures a full page, starting from its bytes.

Both use CPU time, which other load on the machine affects only slightly. `mapping.policy.core` reports the
speed of the core during the same rounds. An idle core from 2023 runs 42 to 44 million iterations of a trivial
loop per second, and a busy one fewer than 40 million.
"""

import hashlib
import math
import time
from collections.abc import Callable, Iterator, Sequence
from datetime import UTC, datetime
from typing import Any

import orjson

from benchmarks.measure import Row, Size, Wanted, in_turns, rates
from benchmarks.records import documents
from medmost.domain.record import BOTH, Doc, Side
from medmost.mapping import load_mappings
from medmost.mapping.compiler import KindMapping
from medmost_stand.world import build_world

PATIENTS = 150
BATCH_SIZE = 200
"""Records per timed batch: few enough to fit in the CPU cache and to run undisturbed in some round."""
TIMED_PAGES = 20
ROUND_MULTIPLIER = 15
"""The number of pages that are timed, and the multiplier for the number of rounds.

Only the fastest round of each batch counts, and few rounds are undisturbed on a shared machine.
"""
LOOP_ITERATIONS = 10_000
TYPES = {
    "Полис ОМС старого образца": "old",
    "Временное свидетельство": "temporary",
    "Полис ОМС единого образца": "single",
}
SEXES = {"Мужской": "male", "Женский": "female"}
STATES = {"Действует": "active", "Погашен": "closed"}


def mapping(size: Size, wanted: Wanted) -> Iterator[Row]:
    """Yield `mapping.policy.*`, `mapping.page`, `mapping.write.*` and `mapping.read.KIND`.

    `mapping.policy.*` reads policies of which 1% are invalid.
    """
    mappings = load_mappings()
    policy = mappings["policy"]
    yield from _policies(policy, size, wanted)
    yield from _writing(policy, size, wanted)
    world = build_world(max(PATIENTS if size.records > 100 else 0, 12), 1, datetime.now(UTC).date())
    by_side: dict[Side, Any] = dict(zip(BOTH, (world.gosuslugi, world.emias), strict=True))
    for name, kind_mapping in mappings.items():
        if not wanted(f"mapping.read.{name}"):
            continue
        docs = [(side, seed.body) for side in BOTH for seed in by_side[side][kind_mapping.kind.collection]]
        records = (docs * (size.records // len(docs) + 1))[: size.records]
        (seconds,) = in_turns(
            size.rounds,
            lambda records=records, read=kind_mapping.read: [read(side, doc) for side, doc in records],  # type: ignore[misc]  # lambda defaults are untyped
        )
        yield rates(f"mapping.read.{name}", "records/s", len(records), seconds, None)


class Race:
    """A comparison of functions on the same batches, using each function's fastest round for each batch.

    Using the minimum CPU time excludes the effect of other load on the machine.
    """

    def __init__(
        self, batches: Sequence[bytes], prepare: Callable[[bytes], Any], *functions: Callable[[Any], None]
    ) -> None:
        self._batches = batches
        self._prepare = prepare
        self._functions = functions
        self._best = [[math.inf] * len(batches) for _ in functions]

    def round(self) -> None:
        """Run each function once on every batch."""
        prepared: Any = None
        for number, batch in enumerate(self._batches):
            for index in range(len(self._functions))[:: 1 if number % 2 else -1]:  # alternate the order
                prepared = None  # free the previous batch first, so that two do not share the CPU cache
                prepared = self._prepare(batch)
                fastest = self._best[index]
                started = time.process_time()
                self._functions[index](prepared)
                fastest[number] = min(fastest[number], time.process_time() - started)

    def seconds(self) -> list[float]:
        """Return each function's total time for all batches."""
        return [sum(fastest) for fastest in self._best]


def _run(rounds: int, *races: Race) -> None:
    for _ in range(rounds):
        for race in races:
            race.round()


# ---------------------------------------------------------------- policies
def _policies(policy: KindMapping, size: Size, wanted: Wanted) -> Iterator[Row]:
    sides = [side for side in BOTH if wanted(f"mapping.policy.{side}")]
    pages = {
        side: [
            orjson.dumps(documents(policy, side, size.page, seed=seed))
            for seed in range(1, size.policies // size.page + 1)
        ]
        for side in BOTH
        if side in sides or (side is Side.GOSUSLUGI and wanted("mapping.page"))
    }
    races = {
        side: Race(_batches(pages[side][:TIMED_PAGES]), orjson.loads, _page_reader(policy.reader(side)))
        for side in sides
    }
    core = Race([b""] * TIMED_PAGES, bytes, _calibration_loop)
    if races or wanted("mapping.policy.core"):
        _run(ROUND_MULTIPLIER * size.rounds, core, *races.values())
    for side, race in races.items():
        yield rates(
            f"mapping.policy.{side}",
            "records/s",
            len(pages[side][:TIMED_PAGES]) * size.page,
            race.seconds()[0],
            None,
        )
    if wanted("mapping.policy.core"):
        yield rates("mapping.policy.core", "turns/s", TIMED_PAGES * LOOP_ITERATIONS, *core.seconds(), None)
    if wanted("mapping.page"):
        yield _page(policy, pages[Side.GOSUSLUGI], size)


def _calibration_loop(_: bytes) -> None:
    total = 0
    for number in range(LOOP_ITERATIONS):
        total += number


def _batches(pages: Sequence[bytes]) -> list[bytes]:
    docs = [doc for page in pages for doc in orjson.loads(page)]
    return [orjson.dumps(docs[start : start + BATCH_SIZE]) for start in range(0, len(docs), BATCH_SIZE)]


def _page_reader(read: Callable[[Any], Any]) -> Callable[[Any], None]:
    """Return a function that reads a page in the same way as `sync.pairs.context`."""

    def read_page(docs: Any) -> None:
        for doc in docs:
            read(doc)

    return read_page


# ---------------------------------------------------------------- full page processing
def _page(policy: KindMapping, pages: Sequence[bytes], size: Size) -> Row:
    """Measure decoding, mapping and hashing a page.

    The ceiling maps only by renaming and slicing. It does not validate values or collect problems.
    """

    def with_medmost(page: bytes) -> None:
        for doc in orjson.loads(page):
            _digest(policy.read(Side.GOSUSLUGI, doc).fields)

    def minimal(page: bytes) -> None:
        for doc in orjson.loads(page):
            _digest(_map_unchecked(doc))

    race = Race(pages, bytes, with_medmost, minimal)
    _run(size.rounds, race)
    return rates("mapping.page", "records/s", len(pages) * size.page, *race.seconds())


def _digest(fields: Doc) -> bytes:
    return hashlib.blake2b(orjson.dumps(fields, option=orjson.OPT_SORT_KEYS), digest_size=16).digest()


def _map_unchecked(doc: Doc) -> Doc:
    """Map a policy by renaming and slicing. None is handled, but invalid values are not detected."""
    get = doc.get
    return {
        "policy_number": get("Номер полиса"),
        "policy_type": TYPES.get(str(get("Вид полиса"))),
        "last_name": get("Фамилия"),
        "first_name": get("Имя"),
        "patronymic": get("Отчество"),
        "birth_date": _iso_date(get("Дата рождения")),
        "sex": SEXES.get(str(get("Пол"))),
        "snils": _strip_separators(get("СНИЛС")),
        "phone": _strip_separators(get("Телефон")),
        "email": get("Электронная почта"),
        "insurer_code": get("Код страховой организации"),
        "insurer_name": get("Страховая организация"),
        "valid_from": _iso_date(get("Дата выдачи")),
        "valid_to": _iso_date(get("Действует до")),
        "clinic_oid": get("Поликлиника прикрепления"),
        "status": STATES.get(str(get("Статус"))),
    }


def _iso_date(raw: Any) -> Any:
    return f"{raw[6:]}-{raw[3:5]}-{raw[:2]}" if raw.__class__ is str else None


def _strip_separators(raw: Any) -> Any:
    return raw.translate(_SEPARATORS) if raw.__class__ is str else None


_SEPARATORS = str.maketrans("", "", "()- ")


# ---------------------------------------------------------------- writing
def _writing(policy: KindMapping, size: Size, wanted: Wanted) -> Iterator[Row]:
    """Measure creating a document, and updating one field of an existing document."""
    names = ("mapping.write.new", "mapping.write.field")
    if not any(map(wanted, names)):
        return
    docs = documents(policy, Side.EMIAS, min(size.policies, 2 * size.page))
    readings = [policy.read(Side.EMIAS, doc) for doc in docs]
    valid = [
        (reading.fields, doc) for reading, doc in zip(readings, docs, strict=True) if not reading.problems
    ]
    functions = {
        names[0]: lambda: [policy.write(Side.GOSUSLUGI, fields, None) for fields, _ in valid],
        names[1]: lambda: [policy.write(Side.EMIAS, {"phone": "+79990001122"}, doc) for _, doc in valid],
    }
    for name, function in functions.items():
        if wanted(name):
            (seconds,) = in_turns(size.rounds, function)
            yield rates(name, "records/s", len(valid), seconds, None)
