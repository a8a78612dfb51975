"""Kill `medmost run` during REMD faults, and verify that the latest version of each result is registered.

For a longer run, use `make chaos-remd ARGS="--kills 20 --patients 15 --seed 7"`.
"""

import argparse
import asyncio
import random
import sys
import tempfile
import time
from contextlib import AsyncExitStack
from pathlib import Path

from support.e2e.processes import Systems, link_all_citizens, medmost, simulator_process, try_operation, until
from support.e2e.user_actions import cabinet, cabinet_page

WRONG = "silent twice early forgotten file-twice elsewhere late refused".split()
DOCUMENTS = "Медицинские документы"
RESULT_KINDS = ("organization", "schedule", "policy", "result")
"""Lab results, and the kinds that provide the other contents of their documents."""
SETTINGS = {
    "MEDMOST_DELIVER__DEADLINE": "3",  # after a kill, a write stays unconfirmed for 3.25 deadlines
    "MEDMOST_SYSTEMS__GOSUSLUGI__REMD__PATIENCE": "3",
}


async def analyses(systems: Systems) -> dict[str, str]:
    """Return the policy number of each final lab result in EMIAS, by record ID."""
    return {
        ref: result["policyNumber"]
        for ref, result in (await systems.export("emias", "results")).items()
        if (result.get("status"), result.get("type")) == ("FINAL", "LAB")
    }


async def trusted_logins(systems: Systems) -> dict[str, str]:
    """Return the login of each verified citizen, by policy number."""
    citizens = await systems.citizens()
    return {citizen["policy_number"]: citizen["login"] for citizen in citizens if citizen["trusted"]}


async def link_patient_with_lab_result(systems: Systems) -> tuple[str, str]:
    """Link one patient who has a final lab result. Return the result's ID and the patient's login."""
    logins = await trusted_logins(systems)
    ref, patient = next((ref, owner) for ref, owner in (await analyses(systems)).items() if owner in logins)
    await link_all_citizens(systems, logins.keys() - {patient})
    return ref, logins[patient]


def faults(share: float, seed: int) -> list[dict]:
    """Return a rule for every fault of the simulated REMD. Each rule affects `share` of the documents."""
    rules = [
        {"effect": f"document-{name}", "share": share, "seed": seed + index}
        for index, name in enumerate(WRONG)
    ]
    rules[-2]["ms"] = 2000
    rules[-1]["code"] = "CANT_REG_VERSION"
    return [*rules, {"effect": "answer-lost", "path": "/emdr", "share": share}]


async def release_taken_numbers(systems: Systems) -> None:
    """Act as the operator if the faults have hit one version so often that medmost has opened a task."""
    _, held = await try_operation(systems, "pairs.list", kind="result", state="refused")
    for record in held:
        if "CANT_REG_VERSION" in (record["refused"] or ""):
            await try_operation(systems, "pairs.release", pair=record["pair"])


async def run_scenario(folder: Path, *, patients: int, kills: int, share: float, seed: int) -> list[str]:
    """Link patients, correct their lab results repeatedly and kill medmost in between.

    Return a description of each error found at the end.
    """
    rng = random.Random(seed)
    async with simulator_process(
        folder, people=4 * patients + 4, seed=seed, arguments=["--documents"], kinds=RESULT_KINDS
    ) as systems:
        results = await analyses(systems)
        logins = await trusted_logins(systems)
        known = sorted(set(results.values()) & logins.keys())
        linked = set(known[:-1][:patients])  # some seeds have fewer patients with a lab result
        unlinked = known[len(linked)]
        results = {ref: patient for ref, patient in results.items() if patient in linked | {unlinked}}
        await link_all_citizens(systems, logins.keys() - linked)
        await systems.faults("gosuslugi", *faults(share, seed))
        kill_count = 0
        conclusions = dict[str, str]()

        async def strikes() -> bool:
            return await systems.fired("gosuslugi") > kill_count

        for number in range(kills):
            always = next(ref for ref, patient in results.items() if patient in linked)
            for ref in results:
                if ref == always or ref not in conclusions or rng.random() < 0.5:
                    conclusions[ref] = f"Заключение {number} по анализу {ref[:8]}"
                    await systems.change("emias", "results", ref, conclusion=conclusions[ref])
            async with medmost(systems, poll=(2, 2), **SETTINGS) as service:
                await until(strikes, "the register to do something wrong", 60)
                await asyncio.sleep(rng.uniform(0, 2))
                await service.process.kill()
                kill_count = await systems.fired("gosuslugi")

        async def is_visible() -> bool:
            await release_taken_numbers(systems)
            for patient, read_page in cabinets.items():
                page = await read_page()
                if any(conclusions[ref] not in page for ref, owner in results.items() if owner == patient):
                    return False
            return True

        async with medmost(systems, poll=(2, 2), **SETTINGS), AsyncExitStack() as stack:
            cabinets = {
                patient: await stack.enter_async_context(cabinet(systems, logins[patient]))
                for patient in linked
            }
            await systems.faults("gosuslugi")
            errors = []
            try:
                await until(is_visible, "the latest version of each document", 60 + 10 * patients)
            except AssertionError as late:
                errors.append(str(late))
            page = await cabinet_page(systems, logins[unlinked])
            if "Протокол лабораторного исследования" in page.partition(DOCUMENTS)[2]:
                errors.append("a document of a patient who is not linked")
            return errors


async def main() -> int:
    parser = argparse.ArgumentParser(prog="make chaos-remd", description=__doc__)
    parser.add_argument("--kills", type=int, default=20)
    parser.add_argument("--patients", type=int, default=10)
    parser.add_argument("--share", type=float, default=0.2, help="of the documents that each fault strikes")
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args()
    start = time.monotonic()
    with tempfile.TemporaryDirectory(prefix="medmost-register-") as name:
        errors = await run_scenario(Path(name), **vars(args))
    for line in errors:
        sys.stdout.write(f"  {line}\n")
    sys.stdout.write(
        f"seed {args.seed}: {args.kills} kills, {time.monotonic() - start:.0f} s, {len(errors)} troubles\n"
    )
    return 1 if errors else 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
