"""A document that waits for a doctor's signature."""

from typing import Any

from medmost.domain.record import Side
from medmost.domain.states import DocumentState
from medmost.features.federal.documents.dictionaries.loader import import_dictionary
from medmost.store.channels import documents
from medmost.store.channels.documents import DocumentContents, StoredDocument
from medmost.store.records import pairs
from medmost.store.records.consents import links
from support.console.server import ConsoleEnv
from support.documents.samples import samples
from support.documents.unsigned import MINIMAL_FILE
from support.memory.app import mappings
from support.memory.visits import ANNA, register_anna

DOCTOR = "08765430300"


async def waiting_document(env: ConsoleEnv) -> int:
    """Create an unsigned document for Anna's lab result and return its ID."""
    backend = env.backend
    drafts = env.app.drafts
    await register_anna(backend)
    mapping = mappings()["result"]
    result_doc = mapping.rule.sample.wire_value(Side.EMIAS) | {
        "policyNumber": ANNA,
        "lpuOid": "1.2.643.5.1.13.13.12.2.77.10425",
    }
    backend.emias.put("result", result_doc)
    await backend.synchronize()
    anna = links.patient_index(backend.context.cipher, ANNA)

    def store_document(tx: Any) -> int:
        for sample in samples().values():
            import_dictionary(tx, backend.context, sample, "anna")
        (row,) = pairs.by_ids(tx, backend.context.cipher, pairs.ids_of_patient(tx, anna, ["result"])).values()
        file = drafts.build(tx, row, 1).body or MINIMAL_FILE
        document = StoredDocument(
            id=0,
            uid="u",
            pair=row.pair.id,
            kind="result",
            edition="186",
            version=1,
            made_from=row.pair.emias.version,
            state=DocumentState.UNSIGNED,
            made_at=0.0,
            changed_at=0.0,
            patient=row.patient_index,
            contents=DocumentContents(file=file, doctor=DOCTOR, doctor_name="Зверев Артём"),
        )
        return documents.add(tx, backend.context.cipher, document).id

    return await backend.database.write(store_document)
