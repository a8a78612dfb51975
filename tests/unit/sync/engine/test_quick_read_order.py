"""No quick read overtakes the policies, because a number can pass to another person."""

import asyncio

from simulation.lasting_installation import PATIENTS, installation


def test_results_wait_for_polling_if_the_policies_are_filtered_by_day(tmp_path):
    with installation(tmp_path, "file") as site:
        site.loop.jump(7200)
        site.use_quick_reads()
        clinic = site.clinic.system
        rows = clinic._rows
        clinic._rows = lambda collection, since, after: rows(
            collection, since and since - 86_400 * (collection == "policies"), after
        )
        ref = clinic.live_refs("policies")[0]
        card = clinic.doc("policies", ref)
        new_holder = {"lastName": "Котова", "firstName": "Ольга", "birthDate": "1999-02-03"}

        async def pass_number_on():
            await asyncio.sleep(20)
            clinic.user_update("policies", ref, card | {"policyNumber": "5090499780000026"})
            clinic.user_create("policies", card | new_holder)
            site.clinic.add_result("of the new holder", PATIENTS[0])
            await asyncio.sleep(20)

        site.run(pass_number_on, as_service=True)
        assert not site.copies()
        findings = [
            entry for entry in site.command("check")[1]["findings"] if entry["code"] == "MM-CHECK-QUICK"
        ]
        assert [entry["severity"] for entry in findings] == ["warning", "warning"]
        assert "must be read first" in findings[1]["en"]
