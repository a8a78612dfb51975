"""Tests that a lab result is registered despite faults in the simulated REMD."""

from pathlib import Path

from support.e2e.processes import medmost, simulator_process, until
from support.e2e.register_kills import DOCUMENTS, RESULT_KINDS, link_patient_with_lab_result
from support.e2e.user_actions import cabinet

FAULTS = [
    [{"effect": "document-early"}, {"effect": "document-twice"}],
    [
        {"effect": "document-file-twice"},
        {"effect": "document-elsewhere"},
        {"effect": "document-late", "ms": 500},
    ],
    [{"effect": "document-refused", "code": "CANT_REG_VERSION", "count": 1}],
]


async def test_lab_result_is_registered_despite_remd_faults(tmp_path: Path) -> None:
    """Inject different faults for each version of one lab result."""
    async with simulator_process(
        tmp_path, people=10, arguments=["--documents"], kinds=RESULT_KINDS
    ) as systems:
        ref, login = await link_patient_with_lab_result(systems)

        async def is_visible() -> bool:
            return conclusion in (await read_page()).partition(DOCUMENTS)[2]

        async with cabinet(systems, login) as read_page, medmost(systems, poll=(1, 1)):
            for number, faults in enumerate(FAULTS):
                await systems.faults("gosuslugi", *faults)
                conclusion = f"Заключение {number}"
                await systems.change("emias", "results", ref, conclusion=conclusion)
                await until(is_visible, f"the document in the cabinet despite {faults[0]['effect']}", 60)
                assert await systems.fired("gosuslugi") >= len(faults)
