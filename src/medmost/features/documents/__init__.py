"""Turns results and vaccinations into signed documents, which РЭМД registers in place of the records.

Read in this order:

1. `channel` takes a write to Gosuslugi and leads it through the steps below.
2. `drafts` makes the file of a record, with codes from the official `dictionaries`.
3. `signing_queue` keeps the file until the doctor and the organisation have signed it.
   Where EMIAS has them signed, `handed_over` takes the files from there.
4. `registration` hands it in, and looks for it where the register says nothing.
   Where РЭМД refuses a whole organisation, `stopped_organizations` keeps its other documents back.
5. `registered` notes what the register says of it, and shows that as Gosuslugi's record.

`refused_records` tries records again whose document would be another one by now.
The register answers by calls of its own: `sync.records.registry_calls`.
"""
