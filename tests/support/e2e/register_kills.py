"""Kill `medmost run` during REMD faults, and verify that the latest version of each result is registered.

For a longer run, use `make register ARGS="--kills 20 --patients 15 --seed 7"`.
"""

from __future__ import annotations

import argparse
import asyncio
import random
import sys
import tempfile
import time
from pathlib import Path

from support.e2e.acting import cabinet_page
from support.e2e.processes import Systems, link_everyone, medmost, stand, until

WRONG = "silent twice early forgotten file-twice elsewhere late refused".split()
DOCUMENTS = "Медицинские документы"
SETTINGS = {
    "MEDMOST_SYSTEMS__GOSUSLUGI__CHANNELS__VACCINATION": "exchange",
    "MEDMOST_SYSTEMS__GOSUSLUGI__REMD__PATIENCE": "3",
}


async def analyses(systems: Systems) -> dict[str, str]:
    """Return the policy number of each final lab result in EMIAS, by record ID."""
    return {
        ref: one["policyNumber"]
        for ref, one in (await systems.export("emias", "results")).items()
        if (one.get("status"), one.get("type")) == ("FINAL", "LAB")
    }


def faults(share: float, seed: int) -> list[dict]:
    """Return a rule for every fault of the simulated REMD. Each rule affects `share` of the documents."""
    rules = [
        {"effect": f"document-{name}", "share": share, "seed": seed + place}
        for place, name in enumerate(WRONG)
    ]
    rules[-2]["ms"], rules[-1]["code"] = 2000, "CANT_REG_VERSION"
    return [*rules, {"effect": "answer-lost", "path": "/emdr", "share": share}]


async def play(folder: Path, *, patients: int, kills: int, share: float, seed: int) -> list[str]:
    """Link patients, correct their lab results repeatedly and kill medmost in between.

    Return a description of each error found at the end.
    """
    chance = random.Random(seed)
    async with stand(folder, people=4 * patients + 4, seed=seed, arguments=["--documents"]) as systems:
        results = await analyses(systems)
        logins = {one["policy_number"]: one["login"] for one in await systems.people() if one["trusted"]}
        known = sorted(set(results.values()) & logins.keys())
        linked, stranger = set(known[:patients]), known[patients]
        results = {ref: patient for ref, patient in results.items() if patient in linked | {stranger}}
        await link_everyone(systems, logins.keys() - linked)
        await systems.faults("gosuslugi", *faults(share, seed))
        struck, words = 0, dict[str, str]()

        async def strikes() -> bool:
            return await systems.fired("gosuslugi") > struck

        for number in range(kills):
            always = next(ref for ref, patient in results.items() if patient in linked)
            for ref in results:
                if ref == always or ref not in words or chance.random() < 0.5:
                    words[ref] = f"Заключение {number} по анализу {ref[:8]}"
                    await systems.change("emias", "results", ref, conclusion=words[ref])
            async with medmost(systems, poll=(1, 1), **SETTINGS) as running:
                await until(strikes, "the register to do something wrong", 60)
                await asyncio.sleep(chance.uniform(0, 2))
                await running.process.kill()
                struck = await systems.fired("gosuslugi")

        async def shown() -> bool:
            for patient in linked:
                page = await cabinet_page(systems, logins[patient])
                if any(words[ref] not in page for ref, whose in results.items() if whose == patient):
                    return False
            return True

        async with medmost(systems, poll=(1, 1), **SETTINGS):
            await systems.faults("gosuslugi")
            wrong = []
            try:
                await until(shown, "the latest version of each document", 60 + 10 * patients)
            except AssertionError as late:
                wrong.append(str(late))
            page = await cabinet_page(systems, logins[stranger])
            if "Протокол лабораторного исследования" in page.partition(DOCUMENTS)[2]:
                wrong.append("a document of a patient who is not linked")
            return wrong


async def main() -> int:
    parser = argparse.ArgumentParser(prog="make register", description=__doc__)
    parser.add_argument("--kills", type=int, default=20)
    parser.add_argument("--patients", type=int, default=10)
    parser.add_argument("--share", type=float, default=0.2, help="of the documents that each fault strikes")
    parser.add_argument("--seed", type=int, default=1)
    given, began = parser.parse_args(), time.monotonic()
    with tempfile.TemporaryDirectory(prefix="medmost-register-") as name:
        wrong = await play(Path(name), **vars(given))
    for line in wrong:
        sys.stdout.write(f"  {line}\n")
    sys.stdout.write(
        f"seed {given.seed}: {given.kills} kills, {time.monotonic() - began:.0f} s, {len(wrong)} troubles\n"
    )
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
