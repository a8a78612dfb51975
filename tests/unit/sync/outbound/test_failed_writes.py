"""A write that fails with a server error is retried, and staff can read the server's explanation."""

from contextlib import closing
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from medmost.dispatch import operate
from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.store.records import pairs
from medmost.sync.outbound.send import Outcome, SendResult
from medmost.systems.error_mapping import explained
from medmost.systems.http.transport import HttpRequest, HttpResponse
from support.console.server import app_of
from support.engine.bench import Bench
from support.memory.app import ManualClock
from support.memory.fhir_clinic import BOOKING, MAPPINGS, FhirClinic, directory, patient, slot
from support.memory.visits import pass_minutes
from support.stepped.systems import Behavior
from support.stepped.users import PATIENTS

TEXT = "appointmentType is null"
OUTCOME = {"resourceType": "OperationOutcome", "issue": [{"code": "exception", "diagnostics": TEXT}]}


@pytest.mark.parametrize(
    ("form", "end"), [("json", "success"), ("text", "success"), ("json", "withdrawal"), ("json", "rejection")]
)
async def test_explanation_is_stored_until_the_delivery_ends(tmp_path: Path, form: str, end: str) -> None:
    clinic = FhirClinic(*directory(), patient(), slot())
    failure = {
        "json": clinic.server.respond(500, OUTCOME),
        "text": HttpResponse(500, {"Content-Type": "text/plain"}, TEXT.encode()),
    }[form]

    def fail_booking(request: HttpRequest) -> HttpResponse | None:
        return failure if request.method == "POST" and request.url.endswith("/Appointment") else None

    async with clinic.synchronized(tmp_path) as env:

        async def run(operation: str, **arguments):
            return (await operate(app_of(env, tmp_path), operation, arguments, lambda *_: None))[1]

        clinic.server.before = fail_booking
        env.gosuslugi.put("visit", MAPPINGS["visit"].write(Side.GOSUSLUGI, BOOKING, None))
        await env.engine.poll_once()
        with capture_logs() as logs:
            await pass_minutes(env, ManualClock(), Side.EMIAS, 1)
        (pair,) = await env.database.read(
            lambda tx: tx.execute("SELECT id FROM pair WHERE kind = 'visit'").fetchone()
        )
        (masked,) = (await run("pairs.card", pair=pair))["deliveries"]
        (delivery,) = (await run("pairs.card", pair=pair, values=True))["deliveries"]
        assert delivery["response"] == f"{masked['response']}: {TEXT}"
        assert (delivery["state"], TEXT in delivery["response"]) == ("waiting", True)
        records = (await run("patients.show", pair=pair))["records"]
        assert [item["cause"]["code"] for item in records if item["record"]["pair"] == pair] == ["failing"]
        assert TEXT not in str(logs)
        assert not any(TEXT.encode() in file.read_bytes() for file in tmp_path.glob("*.db*"))

        if end == "withdrawal":
            await run("link.revoke", id=1, actor="officer")
        elif end == "rejection":
            failure = clinic.server.respond(422, OUTCOME | {"issue": [{"code": "business-rule"}]})
            await env.database.write(lambda tx: tx.execute("UPDATE delivery SET not_before = 0"))
            await env.synchronize()
        else:
            clinic.server.before = lambda _: None
            await env.database.write(lambda tx: tx.execute("UPDATE delivery SET not_before = 0"))
            await env.synchronize()
            assert await env.states("visit") == {"level": 1}
        rows = await env.database.read(lambda tx: pairs.by_ids(tx, env.context.cipher, [pair]))
        assert rows[pair].pair.delivery.failures == {}


def test_text_is_not_stored_if_the_consent_ends_during_the_write(tmp_path: Path) -> None:
    with closing(Bench(tmp_path, Behavior())) as bench:
        fields = bench.users.new_fields("visit", PATIENTS[0])
        bench.systems[Side.EMIAS].put("visit", bench.users.document("visit", Side.EMIAS, fields))
        bench.poll_both("visit")
        request = bench.start_delivery(Side.GOSUSLUGI).request
        bench.unlink(PATIENTS[0])
        error = explained(Transient("MM-SYS-DOWN", "500", "500"), "exception", TEXT)
        bench.results.append(Outcome(request=request, result=SendResult.WAIT, error=error))
        bench.commit_results()
        assert bench.row.pair.delivery.failures == {"gosuslugi": "exception"}


def test_text_is_not_stored_for_a_retraction(tmp_path: Path) -> None:
    with closing(Bench(tmp_path, Behavior())) as bench:
        clinic = bench.systems[Side.EMIAS]
        doc = bench.users.document("result", Side.EMIAS, bench.users.new_fields("result", PATIENTS[0]))
        ref = clinic.put("result", doc)
        bench.poll_both("result")
        bench.synchronize()
        clinic.put("result", doc | {"confidentialityCode": "V"}, ref)
        bench.poll_both("result")
        request = bench.start_delivery(Side.GOSUSLUGI).request
        assert bench.row.pair.gosuslugi.sent.for_retraction
        assert bench.row.pair.emias.current is not None
        error = explained(Transient("MM-SYS-DOWN", "500", "500"), "exception", TEXT)
        bench.results.append(Outcome(request=request, result=SendResult.WAIT, error=error))
        bench.commit_results()
        assert bench.row.pair.delivery.failures == {"gosuslugi": "exception"}
