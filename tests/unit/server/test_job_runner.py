"""The rules that every background job shares."""

import asyncio
from functools import partial
from types import SimpleNamespace

import pytest

from medmost import failures
from medmost.domain.errors import Fatal, Refused, Transient, Unusable
from medmost.domain.record import Side
from medmost.queue.embedded import Wakeup
from medmost.server.job_runner import Job, run_job
from medmost.translation import verbatim


def process(*, reachable=True, in_maintenance=False, leads=True):
    """Return the parts of an application that the runner uses."""

    async def is_leader():
        return leads

    def maintenance(_):
        return in_maintenance

    leaders = SimpleNamespace(leader_for=lambda _: SimpleNamespace(is_leader=is_leader))
    return SimpleNamespace(
        engine=SimpleNamespace(reachable={Side.EMIAS: reachable}, leaders=leaders),
        context=SimpleNamespace(in_maintenance=maintenance, clock=None),
        database=None,
        wakeup=Wakeup(),
    )


async def steps_in_three_rounds(app, error=None, **options):
    stop = asyncio.Event()
    steps = []
    rounds = []

    async def step():
        steps.append(None)
        if len(steps) == 1 and error is not None:
            raise error

    def busy_delay():
        rounds.append(None)
        if len(rounds) == 3:
            stop.set()
        return 0

    await run_job(app, Job(step, every=3600, busy_delay=busy_delay, **options), stop)
    return len(steps)


@pytest.mark.parametrize(
    ("state", "steps"),
    [({}, 3), ({"reachable": False}, 0), ({"in_maintenance": True}, 0), ({"leads": False}, 0)],
)
async def test_job_runs_only_with_its_lease_and_its_system(state, steps):
    assert await steps_in_three_rounds(process(**state), lease="test", needs=Side.EMIAS) == steps
    assert await steps_in_three_rounds(process(**state)) == 3


async def test_usual_pause_returns_when_the_backlog_ends(monkeypatch):
    stop = asyncio.Event()
    delays = [0.5, 0, None]
    pauses = []

    async def sleep(_, seconds):
        pauses.append(seconds)
        if not delays:
            stop.set()

    monkeypatch.setattr("medmost.server.job_runner.sleep_unless_stopped", sleep)
    await run_job(
        process(), Job(partial(asyncio.sleep, 0), every=30, busy_delay=partial(delays.pop, 0)), stop
    )
    assert pauses == [0.5, 0, 30]


async def test_temporary_errors_and_rejections_by_a_system_are_retried():
    assert await steps_in_three_rounds(process(), Transient("MM-SYS-LOST", verbatim("lost"))) == 3
    rejection = Refused("MM-SYS-REFUSED", "отказ", "rejected")
    assert await steps_in_three_rounds(process(), rejection, needs=Side.EMIAS) == 3


@pytest.mark.parametrize(("error", "needs"), [(Unusable, Side.EMIAS), (Fatal, None)])
async def test_fatal_error_ends_the_job_and_closes_it(error, needs):
    closed = []

    async def close():
        closed.append(True)

    with pytest.raises(error):
        await steps_in_three_rounds(process(), error("MM-TEST", verbatim("broken")), needs=needs, close=close)
    assert closed


async def test_unexpected_exception_is_reported_and_the_job_continues(monkeypatch):
    reported = []
    monkeypatch.setattr(failures, "report", lambda error, *_, **context: reported.append(context["job"]))
    monkeypatch.setattr(failures, "RESTART_SECONDS", 0)
    assert await steps_in_three_rounds(process(), KeyError()) == 4
    assert reported == ["steps_in_three_rounds.<locals>.step"]


async def test_signal_and_stop_both_end_the_pause():
    app = process()
    stop = asyncio.Event()
    steps = asyncio.Queue()

    async def step():
        steps.put_nowait(None)

    running = asyncio.create_task(run_job(app, Job(step, every=3600, wakes_on="topic"), stop))
    async with asyncio.timeout(30):
        await steps.get()
        app.wakeup.notify("topic")
        await steps.get()
        stop.set()
        app.wakeup.notify_shutdown()
        await running
    assert steps.empty()
