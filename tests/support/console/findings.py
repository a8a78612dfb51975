"""A published result whose copy has changed without polling noticing it."""

from typing import Any

from medmost.domain.record import Side
from support.console.server import ConsoleEnv
from support.memory.samples import POLICY_NUMBER, document
from support.memory.silent_edits import edit_without_version

WRONG_TITLE = "Чужое название"


async def published_result(env: ConsoleEnv) -> str:
    """Publish a result of a linked patient, and return the ID of its copy."""
    await env.backend.link(POLICY_NUMBER)
    env.backend.emias.put("result", document("result", Side.EMIAS))
    await env.backend.synchronize()
    (copy,) = env.backend.gosuslugi.refs("result")
    return copy


def spoil(env: ConsoleEnv, copy: str, field: str = "Наименование") -> None:
    edit_without_version(env.backend, "result", copy, "gosuslugi", **{field: WRONG_TITLE})


async def audited_finding(env: ConsoleEnv) -> dict[str, Any]:
    """Spoil a result's copy, run an audit and return the open finding."""
    spoil(env, await published_result(env))
    await env.operate("audit", kind="result")
    (finding,) = (await env.operate("findings.list"))[1]
    return dict(finding)
