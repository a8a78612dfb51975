"""*Pilot clinics and recalls* (docs/en/clinics.md): both procedures, step by step, with twenty clinics.

Results go through the exchange API or through REMD. Each step is judged by the records that citizens can see.
"""

import pytest

from drills.pilot_city import CLINICS, LABORATORY, NEIGHBOR, PILOT, REST, WAVE, City

pytestmark = pytest.mark.slow


async def pilot(city):
    # Steps 1 to 3: only the pilot clinics are connected when writes begin.
    await city.do("clinics.disconnect", clinics=["others"], actor="anna")
    await city.connect_clinics(PILOT)
    assert await city.disconnected() == {*WAVE, *REST}
    await city.enable_writes()
    for oid in (PILOT[0], WAVE[0], REST[0]):
        city.add_result(oid)
    await city.wait()
    await city.assert_shown(PILOT)
    await city.assert_complete()
    await city.do("status")  # waiting records are not faults

    # A citizen books at a clinic that is not connected.
    booking = city.add_visit("gosuslugi", WAVE[0])
    await city.wait()
    assert city.names_in(city.emias, "visits").count(booking) == 1

    # Steps 4 to 6: a wave, the remaining clinics, and the test of success.
    for wave, connected in ((WAVE, PILOT + WAVE), (["others"], CLINICS)):
        await city.connect_clinics(wave)
        await city.wait()
        await city.assert_shown(connected)
        assert await city.disconnected() == set(CLINICS) - set(connected)
        await city.assert_complete()


async def stop_new_results(city, method):
    if method == "disconnect":
        await city.do("clinics.disconnect", clinics=[LABORATORY], kind="result", actor="anna")
    else:
        await city.do("stage.set", kind="result", stage="shadow", actor="anna")


async def resume_results(city, method):
    if method == "disconnect":
        await city.connect_clinics([LABORATORY], "result")
    else:
        await city.do("stage.cancel", kind="result", actor="anna")
        await city.do("stage.approve", kind="result", actor="boris")


def recall(city, method):
    """Recall five wrong results. One arrives after step 1, and two cannot be canceled in time."""
    canceled, corrected, *overdue = (city.add_result(LABORATORY) for _ in range(4))
    waiting = []

    async def assert_hidden(*names):
        await city.wait()
        await city.assert_shown(except_for=[*city.recalled, *names])

    async def stop_and_cancel():  # steps 1 and 2
        await assert_hidden()
        await stop_new_results(city, method)
        late, correct = (city.add_result(LABORATORY) for _ in range(2))
        neighbors = city.add_result(NEIGHBOR)
        waiting.extend([correct] if method == "disconnect" else [correct, neighbors])
        city.add_visit("emias", LABORATORY)
        await assert_hidden(late, *waiting)
        city.cancel_result(canceled)
        city.cancel_result(late)
        if method == "disconnect":
            city.correct_result(corrected)
        elif city.has_remd:  # in shadow mode, a corrected document would stay visible
            city.cancel_result(corrected)
        else:
            waiting.append(city.correct_result(corrected))
        await assert_hidden(*waiting)

    async def withhold():  # step 3
        await assert_hidden(*overdue, *waiting)
        for name in overdue:
            city.cancel_result(name)
        await assert_hidden(*waiting)

    async def resume():  # the end of step 3, and steps 4 and 5
        await city.do("mapping.apply", kind="result", actor="anna")
        await assert_hidden(*waiting)
        await resume_results(city, method)
        await assert_hidden()
        await city.assert_complete("result")

    city.run(stop_and_cancel, as_service=True)
    city.withhold(overdue)
    city.run(withhold, as_service=True)
    city.withhold([])
    city.run(resume, as_service=True)


@pytest.mark.parametrize("has_remd", [False, True], ids=["exchange", "remd"])
def test_pilot_and_recalls(tmp_path, has_remd):
    with City.create(tmp_path, has_remd=has_remd) as city:
        city.run(city.prepare)
        city.run(lambda: pilot(city), as_service=True)
        for method in ("disconnect", "shadow"):
            recall(city, method)
