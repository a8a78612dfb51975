"""Check through the simulator that each new result reaches the portal exactly once."""

import json
from collections import Counter

from deployment.machine import Machine, StepFailed, run, wait_until

GOSUSLUGI = "http://127.0.0.1:8801"
EMIAS = "http://127.0.0.1:8802"


class Portal:
    """One citizen of the simulator in the machine's private network."""

    def __init__(self, machine: Machine) -> None:
        self._curl = (*machine.in_network, "curl", "--silent", "--show-error", "--fail", "--noproxy", "*")
        self._issued: list[str] = []
        run(*self._curl, "--retry", "60", "--retry-delay", "1", "--retry-connrefused", f"{EMIAS}/health")
        policies = {policy["policyNumber"] for policy in self._rows(f"{EMIAS}/stand/export/policies")}
        self.citizen = next(
            person
            for person in self._rows(f"{GOSUSLUGI}/stand/people")
            if person["trusted"] and not person["planted"] and person["policy_number"] in policies
        )
        self.consents = (
            f"oid,policy_number,consent\n{self.citizen['oid']},{self.citizen['policy_number']},paper\n"
        )

    def _rows(self, url: str) -> list[dict]:
        return [json.loads(line) for line in run(*self._curl, url).splitlines()]

    def _delivered(self) -> Counter[str]:
        return Counter(row.get("Номер документа") for row in self._rows(f"{GOSUSLUGI}/stand/export/results"))

    def expect_new_result(self) -> None:
        number = f"deploy-{len(self._issued)}"
        self._issued.append(number)
        results = self._rows(f"{EMIAS}/stand/export/results")
        sample = next(result for result in results if (result["type"], result["status"]) == ("LAB", "FINAL"))
        result = {
            name: sample[name] for name in ("type", "status", "collectedAt", "issuedAt", "lpuOid", "title")
        }
        result |= {
            "documentId": number,
            "policyNumber": self.citizen["policy_number"],
            "observations": [{"name": "Глюкоза", "value": 5}],
        }
        run(*self._curl, "--json", json.dumps(result), f"{EMIAS}/stand/act/results")
        wait_until(lambda: number in self._delivered(), f"result {number} at the portal")
        delivered = self._delivered()
        if wrong := {issued: delivered[issued] for issued in self._issued if delivered[issued] != 1}:
            raise StepFailed(f"results are lost or duplicated: {wrong}")
