"""Stages, mappings, clinics, pauses, limits and migrations."""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from medmost.config.settings import GateSettings
from medmost.store.controls import drift, safety_stops
from medmost.store.history import clinic_activity
from support.console.actions import Case, Click
from support.console.server import ConsoleEnv, console_env

CLINIC = "1.2.643.5.1.13.13.12.2.77.1"
Step = Callable[[ConsoleEnv], Awaitable[object]]
_Case = partial(Case, environment=partial(console_env, gate=GateSettings(profile="demo", people=2)))


def _run(name: str, **args: Any) -> Step:
    return lambda env: env.operate(name, **{"actor": "anna"} | args)


def _steps(*steps: Step) -> Step:
    async def run(env: ConsoleEnv) -> None:
        for step in steps:
            await step(env)

    return run


def _after(*steps: Step, click: Click) -> Callable[[ConsoleEnv], Awaitable[Click]]:
    async def prepare(env: ConsoleEnv) -> Click:
        await _steps(*steps)(env)
        return click

    return prepare


def _stage(stage: str, kind: str = "policy", actor: str = "anna") -> Step:
    return _run("stage.set", kind=kind, stage=stage, actor=actor)


def _rename(name: str) -> Step:
    return _run("mapping.amend", kind="policy", field="phone", side="emias", value=name)


async def _safety_stop(env: ConsoleEnv) -> None:
    await env.backend.database.write(
        lambda tx: safety_stops.hold(tx, "MM-BRAKE-CHANGES", system="emias", kind="policy", at=0)
    )


async def _renamed_field(env: ConsoleEnv) -> None:
    finding = drift.DriftRow(
        id=0,
        system="emias",
        kind="policy",
        field="phone",
        at="phone",
        what="renamed",
        risk="breaking",
        moved_to="phoneNumber",
        formats="",
        place="",
        found_at=0.0,
    )
    await env.backend.database.write(lambda tx: drift.find(tx, finding))


async def _disconnected_clinic(env: ConsoleEnv) -> None:
    now = env.backend.context.clock.now()
    changes = [clinic_activity.Change(CLINIC, now, True)]
    await env.backend.database.write(lambda tx: clinic_activity.add(tx, changes, now, "main"))
    await env.operate("clinics.disconnect", clinics=["others"])


def _pause_cases(route: str, page: str, target: str, name: str) -> list[Case]:
    pause = _run("pause", paused=True, kind=target, reason="a wrong copy")
    return [
        _Case(
            route=route,
            name="pause",
            prepare=_after(click=Click(page, "^Pause$", {"reason": "a check", "minutes": "30"})),
            interfere=_steps(*(_run("pause", paused=True, kind=of) for of in (None, "emias", "gosuslugi"))),
        ),
        _Case(
            route=route,
            name="resume",
            prepare=_after(pause, click=Click(page, f"^Resume: {name}")),
            interfere=_steps(_run("pause", paused=False, kind=target), pause),
        ),
    ]


_PROPOSED_STAGE = (_stage("observe"), _stage("roll-out:1"))
_PROPOSED_CLINIC = (_disconnected_clinic, _run("clinics.connect", clinics=[CLINIC]))
_WITHDRAW_CLINIC = _run("clinics.reject", clinics=[CLINIC])
_CHANGE = Click("/stages", "^Change: Policies", {"stage": "observe"})
_LIMITS = _run("limits.set", place="poll", values={"min": 420, "max": 480})

CASES = [
    _Case(route="/stages/{kind:str}", name="lower", prepare=_after(click=_CHANGE), interfere=_safety_stop),
    _Case(
        route="/stages/{kind:str}",
        name="ends a stop",
        prepare=_after(_safety_stop, click=_CHANGE),
        interfere=_stage("stopped"),
        asks=True,
    ),
    _Case(
        route="/stages/{kind:str}",
        name="stops bookings",
        prepare=_after(click=Click("/stages", "^Change: Visits", {"stage": "double-entry"})),
        interfere=_stage("observe", "visit"),
        asks=True,
    ),
    _Case(
        route="/stages/{kind:str}",
        name="propose",
        prepare=_after(_stage("observe"), click=Click("/stages", "^Change: Policies", {"stage": "full"})),
        interfere=_stage("roll-out:1"),
    ),
    _Case(
        route="/stages",
        prepare=_after(
            _safety_stop,
            click=Click("/stages", "^Change$", {"kind": ["policy", "result"], "stage": "observe"}),
        ),
        interfere=_stage("stopped", "result"),
        asks=True,
    ),
    _Case(
        route="/stages/{kind:str}/approve",
        prepare=_after(*_PROPOSED_STAGE, click=Click("/stages", "^Approve: Policies")),
        interfere=_stage("full"),
    ),
    _Case(
        route="/stages/{kind:str}/approve",
        name="all",
        prepare=_after(
            _stage("observe", "policy,result"),
            _stage("full", "policy,result"),
            _safety_stop,
            click=Click("/stages", "^Approve all"),
        ),
        interfere=_stage("roll-out:1", "result"),
        asks=True,
    ),
    _Case(
        route="/stages/{kind:str}/cancel",
        prepare=_after(_stage("double-entry"), click=Click("/stages", "^Cancel the trial")),
        interfere=_run("stage.cancel", kind="policy"),
    ),
    _Case(
        route="/stages/{kind:str}/restart",
        prepare=_after(_stage("double-entry"), click=Click("/stages", "^Restart the trial")),
        interfere=_run("stage.restart", kind="policy"),
        asks=True,
    ),
    *_pause_cases("/stages/{kind:str}/pause", "/stages", "policy", "Policies"),
    *_pause_cases("/systems/{side:str}/pause", "/systems", "emias", "EMIAS"),
    _Case(
        route="/mappings/apply",
        prepare=_after(_rename("tel"), click=Click("/mappings", "^Approve")),
        interfere=_rename("fax"),
    ),
    _Case(
        route="/mappings/{kind:str}/reject",
        prepare=_after(_rename("tel"), click=Click("/mappings", "^Reject")),
        interfere=_rename("fax"),
    ),
    _Case(
        route="/mappings/{kind:str}/amend",
        prepare=_after(_renamed_field, click=Click("/drift", "^Accept the change")),
        interfere=_rename("fax"),
    ),
    _Case(
        route="/drift/{id_:int}",
        prepare=_after(_renamed_field, click=Click("/drift", "^Release the field")),
        interfere=_steps(_run("mapping.drift.end", ids=[1]), _renamed_field),
        asks=True,
    ),
    _Case(
        route="/clinics",
        name="propose",
        prepare=_after(_disconnected_clinic, click=Click("/clinics", "^Connect selected", {"id": CLINIC})),
        interfere=_run("clinics.connect", clinics=[CLINIC]),
    ),
    _Case(
        route="/clinics",
        name="approve",
        prepare=_after(*_PROPOSED_CLINIC, click=Click("/clinics", "^Approve")),
        interfere=_WITHDRAW_CLINIC,
        asks=True,
    ),
    _Case(
        route="/clinics",
        name="reject",
        prepare=_after(*_PROPOSED_CLINIC, click=Click("/clinics", "^Reject")),
        interfere=_steps(_WITHDRAW_CLINIC, _run("clinics.connect", clinics=[CLINIC], actor="boris")),
    ),
    _Case(
        route="/clinics",
        name="disconnect",
        prepare=_after(click=Click("/clinics", "^Disconnect$")),
        interfere=None,
        needs_digest=False,
    ),
    _Case(
        route="/limits/{place:str}",
        name="save",
        prepare=_after(click=Click("/schedule", "^Save", {"per_minute": "100"})),
        interfere=_run("limits.set", place="gosuslugi", values={"per_minute": 200, "maintenance": []}),
    ),
    _Case(
        route="/limits/{place:str}",
        name="reset",
        prepare=_after(_LIMITS, click=Click("/schedule", "^Reset")),
        interfere=_run("limits.set", place="poll", values={"min": 600, "max": 660}),
    ),
    _Case(
        route="/runs/migration",
        prepare=_after(_stage("observe"), click=Click("/runs", "^Run migration")),
        interfere=_steps(_stage("full"), _run("stage.approve", kind="policy", actor="boris")),
        asks=True,
    ),
]
EXEMPT = {"/schedule/{kind:str}": "It only polls, and can be repeated."}
