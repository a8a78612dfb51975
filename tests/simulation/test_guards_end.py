"""In the running service, a guard ends with its cause, and a notification says so (rule: guards-end)."""

import asyncio
from collections import Counter

import orjson
from msgspec.structs import replace

from medmost.systems.http.transport import HttpResponse
from simulation.documents import CLINIC
from simulation.lasting_installation import installation


async def until_notified(site, code):
    for _ in range(240):
        if code in [note.code for note in site.notifications]:
            return
        site.loop.jump(8)
        await asyncio.sleep(2)
    raise AssertionError(f"{code} is not among {[note.code for note in site.notifications]}")


def alter_results(site, alter):
    """Pass every result in the clinic's responses through `alter`, which returns False to hide it."""

    async def send(request):
        response = await site.clinic.transport(request)
        if "/results" not in request.url or response.status != 200:
            return response
        body = orjson.loads(response.body)
        if "/results/" in request.url:
            return (
                HttpResponse(200, response.headers, orjson.dumps(body))
                if alter(body)
                else await missing(request)
            )
        body |= {name: [*filter(alter, rows)] for name, rows in body.items() if isinstance(rows, list)}
        return HttpResponse(200, response.headers, orjson.dumps(body))

    async def missing(request):
        return await site.clinic.transport(replace(request, url=request.url + "0000"))

    site.gateways["emias"]._upstream = send


def recover_from(site, alter, code):
    names = [site.add_result() for _ in range(8)]
    assert site.command("sync")[0] == 0
    alter_results(site, alter)
    site.loop.jump(1900)
    clinic = site.clinic.system
    ref = next(iter(clinic.live_refs("results")))
    clinic.user_update("results", ref, clinic.doc("results", ref) | {"conclusion": "без изменений"})

    async def scenario():
        await until_notified(site, code)
        alter_results(site, lambda _: True)
        await until_notified(site, "MM-NTF-RESUMED")
        return (await site.operate("status"))[1]

    status = site.run(scenario, as_service=True)
    assert (status["brakes"], status["drift"], site.copies()) == ([], [], Counter(names))


def test_stop_for_invisible_records_ends(tmp_path):
    with installation(tmp_path, "file") as site:
        recover_from(site, lambda _: False, "MM-NTF-BRAKE")


def test_hold_ends_in_a_system_without_verification(tmp_path):
    with installation(tmp_path, "emias") as site:
        recover_from(site, lambda row: row.pop("conclusion"), "MM-NTF-DRIFT")


def test_task_and_notification_name_the_clinic_of_a_hold(tmp_path):
    with installation(tmp_path, "emias") as site:
        clinic = site.clinic.system
        site.add_result()
        (ref,) = clinic.live_refs("results")
        doc = clinic.doc("results", ref) | {"lpuOid": CLINIC}
        clinic.user_update("results", ref, doc)
        assert site.command("sync")[0] == 0
        doc["summary"] = doc.pop("conclusion")
        clinic.user_update("results", ref, doc)

        async def scenario():
            await until_notified(site, "MM-NTF-DRIFT")
            return (await site.operate("tasks.list"))[1], (await site.operate("mapping.drift"))[1]

        tasks, report = site.run(scenario, as_service=True)
        (names,) = [item["clinics"] for item in report["findings"] if item["risk"] == "breaking"]
        (title,) = [task["title"]["ru"] for task in tasks if task["cause"] == "drift"]
        (body,) = [note.body for note in site.notifications if note.code == "MM-NTF-DRIFT"]
        assert list(names) == [CLINIC] != list(names.values())
        assert names[CLINIC] in title
        assert names[CLINIC] in body
