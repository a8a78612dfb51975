"""The erasure of a patient."""

from support.console.actions import Case, Click
from support.console.server import ConsoleEnv, policy


async def _patient(env: ConsoleEnv) -> Click:
    env.backend.emias.put("policy", policy(1))
    await env.backend.synchronize()
    typed = {"policy_number": str(policy(1)["policyNumber"]), "reason": "request"}
    return Click("/links/erase", "^Find the patient", typed)


CASES = [Case(route="/links/erase", role="link-officer", prepare=_patient, interfere=None, asks=True)]
EXEMPT: dict[str, str] = {}
