"""Other clinics neither hide nor share an accident (rules: evidence-by-clinic, holds-by-clinic)."""

from contextlib import asynccontextmanager
from copy import deepcopy
from unittest.mock import Mock

import pytest

from medmost.domain.reads.pair_part import FieldKey
from medmost.domain.record import Side
from medmost.features.daily_work.notifications import notifier
from medmost.features.daily_work.notifications.forwarding import forward_events
from medmost.features.daily_work.status.collect import drift_status
from medmost.store import settings
from medmost.store.records.indexes import clinics as record_clinics
from medmost.sync.drift import hold_scopes
from medmost.sync.drift.held_fields import reload_holds
from medmost.sync.pairs.indexes import clinics as clinic_index
from medmost.sync.rereads import field_samples
from medmost.upgrades import indexes
from support.console.server import app_of
from support.memory.accidents import LABEL, FileSite
from support.memory.app import memory_env
from support.memory.drift import altered_responses, ended, rename_field
from support.memory.patients import PATIENTS, document, records, register_patients, visit, visits
from support.memory.results import withdraw_consent
from support.memory.unannounced_clinic import WITH_VISITS, synchronized
from support.memory.upgrades import run_step

pytestmark = pytest.mark.slow

CONCLUSION = FieldKey(Side.EMIAS, "result", "conclusion")
RESULT_IDS = "SELECT id FROM pair WHERE kind = 'result'"


def oid(clinic):
    return f"1.2.643.5.1.13.13.12.2.77.{20000 + ord(clinic)}"


class City(FileSite):
    """Results are named by their clinic, label and number, like aN0."""

    def add(self, name, days=0, **members):
        super().add(name, name[1].strip("-") or None, days, lpuOid=oid(name[0]), **members)

    def of(self, *prefixes):
        return [name for name in self.rows if name.startswith(prefixes)]

    def save(self, name, without=(), **members):
        row = {key: value for key, value in self.rows[name].items() if key not in without}
        self.clinic.add("results", name, row | members, days=0)

    def rename(self, name):
        self.save(name, without=["conclusion"], summary=self.rows[name]["conclusion"])

    def conclusions(self):
        return {doc["Номер документа"]: doc.get("Заключение") or "" for doc in self.shown().values()}

    async def scopes(self):
        """Return the clinics of each hold, as a string. An empty one means all."""
        holds = await self.env.database.read(drift_status)
        return ["".join(chr(int(name[-3:])) for name in hold.clinics) for hold in holds]

    async def index(self):
        await run_step(self.env, clinic_index.POSITION_SETTING)


@asynccontextmanager
async def city_with(folder, **labels):
    async with synchronized(folder, 0, WITH_VISITS) as world:
        city = City(world.env, world.verification, world.clinic)
        for clinic, own in labels.items():
            for number, label in enumerate(own):
                city.add(f"{clinic}{label}{number}", days=2, conclusion=f"вывод {clinic}{number}")
        await city.index()
        await city.verify()
        yield city


HEALTHY = dict.fromkeys("wxyz", "NNNNNN")


@pytest.mark.parametrize("field", ["label", "values", "note"])
async def test_loss_at_one_clinic_is_held_until_its_own_records_return(tmp_path, field):
    async with city_with(tmp_path, **HEALTHY, a="NNNNVV") as city:
        before = city.shown()
        rows = deepcopy(city.rows)
        city.lose(field, names=city.of("a"))
        await city.verify()
        assert (city.shown(), await city.scopes()) == (before, ["a"])
        for name in city.of("w"):
            city.save(name)
        await city.verify()
        assert (city.shown(), await city.scopes()) == (before, ["a"])
        city.rows.update({name: rows[name] for name in city.of("a")})
        await city.verify()
        assert city.shown() == before
        await city.assert_quiet()
        query = "SELECT name FROM setting WHERE name LIKE 'hold.%'"
        assert not await city.env.database.read(lambda tx: tx.execute(query).fetchall())


async def test_edit_after_an_accident_is_not_explained_by_another_clinic(tmp_path):
    async with city_with(tmp_path, **HEALTHY, a="NNNNVV") as city:
        city.lose("label", "absent", city.of("a"))
        city.save("aV4")
        city.save("wN0")
        await city.env.synchronize()
        assert ("aV4" in city.names(), await city.scopes()) == (False, ["a"])


@pytest.mark.parametrize(("damaged", "scope", "waits"), [("a", "a", False), ("abcd", "", True)])
async def test_new_results_wait_where_labels_are_lost(tmp_path, damaged, scope, waits):
    async with city_with(tmp_path, **HEALTHY, **dict.fromkeys(damaged, "NNNN")) as city:
        city.lose("label", names=city.of(*damaged))
        await city.verify()
        await city.verify()
        for name in ("a-9", "w-9", "wN9"):
            city.add(name)
        await city.env.synchronize()
        assert await city.scopes() == [scope]
        assert city.names() & {"a-9", "w-9", "wN9"} == ({"wN9"} if waits else {"w-9", "wN9"})


@pytest.mark.parametrize("is_verified", [True, False])
async def test_lost_labels_that_spread_publish_nothing(tmp_path, is_verified):
    async with city_with(tmp_path, **dict.fromkeys("wxyz", "NNNV"), a="NNNN") as city:
        before = city.names()
        city.lose("label", names=city.of("a"))
        await city.verify()
        assert await city.scopes() == ["a"]
        city.lose("label")
        city.env.context.clock.skipped_seconds += 601
        await (city.verify() if is_verified else city.env.synchronize())
        city.add("w-9")
        await city.env.synchronize()
        assert (city.names(), await city.scopes()) == (before, [""])


@pytest.mark.parametrize(("others", "scope"), [("--", ""), ("V-", "b"), ("N-", "b")])
async def test_unreadable_labels_cover_all_unless_another_clinic_shows_one(tmp_path, others, scope):
    async with city_with(tmp_path, a="N", b="NNNN", w=others) as city:
        for clinic in "ab":  # the first loss is too small for a hold
            city.lose("label", names=city.of(clinic))
            await city.verify()
        city.add("a-9")
        await city.env.synchronize()
        assert (await city.scopes(), "a-9" in city.names()) == ([scope], bool(scope))


async def test_small_clinics_labels_are_sampled_together(tmp_path):
    async with city_with(tmp_path, a="NN", b="NN") as city:
        city.lose("label", "absent")
        city.save("aN0")
        await city.env.synchronize()
        city.add("a-9")
        await city.env.synchronize()
        assert "a-9" not in city.names()


async def test_first_clinics_labels_do_not_end_the_wait_of_the_others(tmp_path):
    async with city_with(tmp_path, **HEALTHY, a="NNNNN") as city:
        city.lose("label", names=city.of("a")[:4])
        await city.verify()
        city.lose("label", names=city.of(*HEALTHY))
        for name in ("w-8", "w-9"):
            city.env.context.clock.skipped_seconds += 601
            await city.env.synchronize()
            city.add(name)
            await city.env.synchronize()
        assert not city.names() & {"w-8", "w-9"}


@pytest.mark.parametrize("is_repaired", [True, False])
async def test_hold_of_a_clinic_without_three_records_ends_with_its_cause(tmp_path, is_repaired):
    async with city_with(tmp_path, **HEALTHY, a="NN") as city:
        row = deepcopy(city.rows["aN0"])
        city.rename("aN0")
        await city.env.synchronize()
        if is_repaired:
            city.clinic.add("results", "aN0", row, days=0)
        for name in ("aN1", *city.of("w")):
            city.save(name)
        await city.env.synchronize()
        assert await city.scopes() == ([] if is_repaired else ["a"])


async def test_small_clinics_hold_ends_after_other_clinics_have_lost_and_regained_labels(tmp_path):
    async with city_with(tmp_path, a="VV", w="V", x="V") as city:
        rows = deepcopy(city.rows)
        for names in (city.of("a"), city.of("w", "x")):
            city.lose("label", names=names)
            await city.verify()
            assert (city.names(), await city.scopes()) == (set(), ["a"])
        city.rows.update(rows)
        await city.verify()
        assert city.names() == set()
        await city.assert_quiet()


async def test_hold_starts_with_every_clinic_that_has_three_losses(tmp_path):
    async with city_with(tmp_path, **HEALTHY, a="NNN", b="NNN") as city:
        for name in city.of("a", "b"):
            city.save(name, without=["conclusion"])
        await city.env.engine.poll_once()
        await city.env.engine.run_until_idle()
        assert await city.scopes() == ["ab"]


async def test_unannounced_loss_at_another_clinic_extends_the_hold(tmp_path):
    async with city_with(tmp_path, **HEALTHY, a="NNNN") as city:
        before = city.shown()
        rows = deepcopy(city.rows)
        city.lose("note", names=city.of("a"))
        await city.verify()
        city.lose("note", names=[*city.of("w"), "xN0", "xN1"])
        await city.verify()
        assert (city.shown(), await city.scopes()) == (before, ["aw"])
        city.rows.update({name: deepcopy(rows[name]) for name in city.of("a")})
        for name in city.of("a"):
            city.save(name)
        await city.verify()
        assert (city.shown(), await city.scopes()) == (before, ["aw"])
        city.rows.update({name: rows[name] for name in city.of("w", "x")})
        await city.verify()
        await city.assert_quiet()


@pytest.mark.parametrize(("own", "scopes", "erased"), [("N", [], 1), ("NN", [], 2), ("NNN", ["a"], 0)])
async def test_small_clinic_is_judged_as_if_it_were_alone(tmp_path, own, scopes, erased):
    async with city_with(tmp_path, **HEALTHY, a=own) as city:
        city.lose("note", names=city.of("a"))
        await city.verify()
        assert await city.scopes() == scopes
        assert sum("вывод" not in text for text in city.conclusions().values()) == erased


@pytest.mark.parametrize(("released", "scopes"), [(["aV0", "aV1"], ["a"]), (["aV0", "bV0", "cV0"], [])])
async def test_silent_releases_are_held_only_if_a_clinic_loses_its_last_two_labels(
    tmp_path, released, scopes
):
    async with city_with(tmp_path, a="VV", b="V", c="V") as city:
        city.lose("label", names=released)
        await city.verify()
        assert (await city.scopes(), city.names()) == (scopes, set() if scopes else set(released))


async def test_small_clinic_erases_nothing_if_the_others_have_lost_the_field_too(tmp_path):
    async with city_with(tmp_path, **HEALTHY, a="N") as city:
        before = city.shown()
        city.lose("note", "absent")
        city.save("aN0")
        await city.env.synchronize()
        assert (city.shown(), len(await city.scopes())) == (before, 1)


async def test_ordinary_clearing_at_several_clinics_holds_nothing(tmp_path):
    async with city_with(tmp_path, **HEALTHY) as city:
        city.lose("note", names=["wN0", "xN0"])
        city.save("yN0", without=["conclusion"])
        await city.verify()
        assert {name for name, text in city.conclusions().items() if "вывод" not in text} == {
            "wN0",
            "xN0",
            "yN0",
        }
        await city.assert_quiet()


async def test_other_clinics_corrections_pass_with_their_mark(tmp_path):
    async with city_with(tmp_path, **HEALTHY, a="NNNN") as city:
        before = city.conclusions()
        city.rename("aN0")
        await city.env.synchronize()
        city.save("aN1", conclusion="иной вывод")
        city.save("wN0", conclusion="иной вывод")
        city.save("xN0", without=["conclusion"])
        await city.env.synchronize()
        after = city.conclusions()
        assert await city.scopes() == ["a"]
        assert [name for name in after if after[name] != before[name]] == ["wN0"]
        assert "иной вывод" in after["wN0"]
        assert "исправлен" in after["wN0"].lower()


async def test_one_renamed_value_adds_a_clinic_and_the_fourth_adds_all(tmp_path):
    async with city_with(tmp_path, **HEALTHY, a="NNNN") as city:
        city.rename("aN0")
        await city.env.synchronize()
        city.rename("wN0")
        city.add("xN9", summary="новый вывод")
        del city.rows["xN9"]["conclusion"]
        await city.env.synchronize()
        assert await city.scopes() == ["awx"]
        city.rename("yN0")
        await city.env.synchronize()
        city.save("zN0", conclusion="иной вывод")
        await city.env.synchronize()
        assert await city.scopes() == [""]
        assert "иной" not in city.conclusions()["zN0"]


async def test_notification_follows_whenever_a_hold_covers_more_clinics(tmp_path, monkeypatch):
    post = Mock(wraps=notifier.post)
    monkeypatch.setattr(notifier, "post", post)
    async with city_with(tmp_path, **dict.fromkeys("abcde", "NN")) as city:
        app = app_of(city.env, tmp_path)
        for name in ("aN0", "aN1", "bN0", "cN0", "dN0", "eN0"):
            city.rename(name)
            await city.env.synchronize()
            await forward_events(app)
        sent = [call.args[1] for call in post.call_args_list]
        bodies = [notification.body for notification in sent if notification.code == "MM-NTF-DRIFT"]
        named = ["".join(clinic for clinic in "abcde" if oid(clinic) in body) for body in bodies]
        assert named == ["a", "ab", "abc", ""]
        assert "во всех поликлиниках" in bodies[-1]


async def test_hold_of_two_clinics_needs_both_to_return(tmp_path):
    async with city_with(tmp_path, **HEALTHY, a="NNNN") as city:
        rows = deepcopy(city.rows)
        city.rename("aN0")
        city.rename("wN0")
        await city.env.synchronize()
        for names, scopes in ((city.of("a"), ["aw"]), (city.of("w"), [])):
            for name in names:
                city.clinic.add("results", name, rows[name], days=0)
            city.env.context.clock.skipped_seconds += 3600  # the other clinic's edit leaves the overlap
            await city.env.synchronize()
            assert await city.scopes() == scopes


async def test_renamed_label_is_held_at_every_clinic(tmp_path):
    async with city_with(tmp_path, **HEALTHY, a="NNNN") as city:
        city.save("aN0", without=[LABEL], secrecy="N")
        await city.env.synchronize()
        city.add("w-9")
        await city.env.synchronize()
        assert ("w-9" in city.names(), await city.scopes()) == (False, [""])


@pytest.mark.parametrize(("seconds", "scope"), [(1200, "aw"), (2000, "a")])
async def test_three_losses_within_an_hour_add_a_clinic(tmp_path, seconds, scope):
    async with city_with(tmp_path, **HEALTHY, a="NNNN") as city:
        city.rename("aN0")
        await city.env.synchronize()
        for name in ("wN0", "wN1", "wN2"):
            city.env.context.clock.skipped_seconds += seconds
            city.save(name, without=["conclusion"])
            await city.env.synchronize()
        assert await city.scopes() == [scope]


async def test_undelivered_correction_is_listed_when_its_clinic_joins(tmp_path):
    async with city_with(tmp_path, **HEALTHY, a="NNNN") as city:
        database = city.env.database
        city.rename("aN0")
        await city.env.synchronize()
        await database.write(lambda tx: settings.pause_system(tx, "gosuslugi", True))
        city.save("wN0", conclusion="иной вывод")
        await city.env.synchronize()
        query = "SELECT COUNT(*) FROM pair_cause WHERE cause = 'unread_change'"
        (listed,) = await database.read(lambda tx: tx.execute(query).fetchone())
        city.add("wN9", summary="новый вывод")
        del city.rows["wN9"]["conclusion"]
        await city.env.synchronize()
        assert await database.read(lambda tx: tx.execute(query).fetchone()[0]) == listed + 1
        await database.write(lambda tx: settings.pause_system(tx, "gosuslugi", False))
        await ended(city.env)
        assert "иной вывод" in city.conclusions()["wN0"]


@pytest.mark.parametrize("renamed", ["aw", "w"], ids=["joins", "starts"])
async def test_correction_in_a_long_backlog_is_listed_when_a_hold_overtakes_it(
    tmp_path, monkeypatch, renamed
):
    monkeypatch.setattr(hold_scopes, "MAX_REPLANNED_PAIRS", 1)
    async with city_with(tmp_path, a="NN", w="NNNN") as city:
        database = city.env.database

        def listed(tx):
            ids = [id_ for (id_,) in tx.execute("SELECT pair FROM pair_cause WHERE cause = 'unread_change'")]
            return {row.pair.emias.ref for row in city.env.context.load_pairs(tx, ids).values()}

        await database.write(lambda tx: settings.pause_system(tx, "gosuslugi", True))
        for name in ("wN0", "wN1"):
            city.save(name, conclusion="иной вывод")
        await city.env.synchronize()
        for clinic in renamed:
            city.rename(city.of(clinic)[-1])
            await city.env.synchronize()
        await database.write(lambda tx: settings.pause_system(tx, "gosuslugi", False))
        await city.env.synchronize()
        assert "иной" not in city.conclusions()["wN1"]
        assert await database.read(listed) >= {"wN0", "wN1"}
        assert "wN2" not in await database.read(listed)
        await ended(city.env)
        assert all("иной вывод" in city.conclusions()[name] for name in ("wN0", "wN1"))
        assert not await database.read(listed)


@pytest.mark.parametrize(("has_clinics", "scope"), [(True, "a"), (False, "")])
async def test_scope_survives_a_restart_and_an_earlier_hold_stays_global(tmp_path, has_clinics, scope):
    async with city_with(tmp_path, **HEALTHY, a="NNNN") as city:
        context = city.env.context
        city.rename("aN0")
        await city.env.synchronize()
        if not has_clinics:
            await city.env.database.write(lambda tx: settings.delete_with_prefix(tx, "hold.clinics."))
        context.schema_watch.release(CONCLUSION[:2], CONCLUSION.field)
        await city.env.database.write(lambda tx: reload_holds(tx, context))
        city.rename("aN1")
        city.save("wN0", conclusion="иной вывод")
        await city.env.synchronize()
        assert (await city.scopes(), "иной" in city.conclusions()["wN0"]) == ([scope], has_clinics)


async def test_sample_of_a_late_clinic_reads_no_other_pair(tmp_path, monkeypatch):
    monkeypatch.setattr(field_samples, "PROBE_SCAN_BATCH_SIZE", 4)
    monkeypatch.setattr(field_samples, "MAX_PROBE_SCAN_PAIRS", 8)
    monkeypatch.setattr(indexes, "BATCH_SIZE", 5)
    async with city_with(tmp_path, **HEALTHY) as city:
        for number in range(6):
            city.add(f"aN{number}")
        await city.env.synchronize()

        def found(tx):
            batches = field_samples.pairs_with_field(tx, city.env.context, CONCLUSION, "conclusion", oid("a"))
            return [row.pair.emias.ref for rows in batches for row in rows]

        def as_after_upgrade(tx):
            tx.execute("DELETE FROM record_clinic")
            settings.delete(tx, clinic_index.POSITION_SETTING)

        assert sorted(await city.env.database.read(found)) == city.of("a")
        await city.env.database.write(as_after_upgrade)
        assert await city.env.database.read(found) == []
        await city.index()
        assert sorted(await city.env.database.read(found)) == city.of("a")


async def test_clinic_is_forgotten_with_the_values(tmp_path):
    async with city_with(tmp_path, a="NN") as city:

        def indexed(tx):
            return record_clinics.of_pairs(tx, [id_ for (id_,) in tx.execute(RESULT_IDS)])

        assert set((await city.env.database.read(indexed)).values()) == {oid("a")}
        await withdraw_consent(city.env)
        assert await city.env.database.read(indexed) == {}


async def test_bookings_wait_only_at_a_clinic_that_has_renamed_or_dropped_the_room(tmp_path):
    def visit_at(side, clinic, hour):
        return visit(side, PATIENTS[0], hour, organization_oid=oid(clinic), room="1")

    def booked_hours():
        return sorted(hour for _, hour, _ in visits(env, Side.EMIAS))

    async with memory_env(tmp_path) as env:
        await register_patients(env)
        for clinic in "awx":
            env.emias.put(
                "organization", document("organization", Side.EMIAS, oid=oid(clinic), parent_oid=None)
            )
        ref = env.emias.put("visit", visit_at(Side.EMIAS, "a", 8))
        await env.synchronize()
        doc = env.emias.doc("visit", ref)
        rename_field("roomNumber", "cabinet")(doc)
        env.emias.put("visit", doc, ref)
        await env.synchronize()
        env.gosuslugi.put("visit", visit_at(Side.GOSUSLUGI, "a", 9))
        env.gosuslugi.put("visit", visit_at(Side.GOSUSLUGI, "w", 10))
        await env.synchronize()
        assert booked_hours() == [8, 10]
        with altered_responses(
            env.emias, lambda doc: doc.get("lpuOid") == oid("x") and doc.pop("roomNumber")
        ):
            for hour in (11, 12):
                env.gosuslugi.put("visit", visit_at(Side.GOSUSLUGI, "x", hour))
                await env.synchronize()
            assert booked_hours() == [8, 10, 11]
            assert [hold.clinics for hold in await env.database.read(drift_status)] == [[oid("a"), oid("x")]]
            assert [fields["room"] for fields in records(env, Side.GOSUSLUGI, "visit")] == ["1"] * 5


async def test_citizen_clears_a_field_that_is_held_for_another_clinic(tmp_path):
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        refs = {}
        for hour, clinic in enumerate("aw", 8):
            env.emias.put(
                "organization", document("organization", Side.EMIAS, oid=oid(clinic), parent_oid=None)
            )
            doc = visit(Side.EMIAS, PATIENTS[0], hour, organization_oid=oid(clinic), comment=clinic)
            refs[clinic] = env.emias.put("visit", doc)
        await env.synchronize()
        doc = env.emias.doc("visit", refs["a"])
        rename_field("comment", "remark")(doc)
        env.emias.put("visit", doc, refs["a"])
        await env.synchronize()
        copies = {env.gosuslugi.doc("visit", ref)["Комментарий"]: ref for ref in env.gosuslugi.refs("visit")}
        env.gosuslugi.put("visit", env.gosuslugi.doc("visit", copies["w"]) | {"Комментарий": ""}, copies["w"])
        await env.synchronize()
        assert not env.emias.doc("visit", refs["w"]).get("comment")
        assert not env.gosuslugi.doc("visit", copies["w"]).get("Комментарий")
        assert await env.states("visit") == {"level": 2}
