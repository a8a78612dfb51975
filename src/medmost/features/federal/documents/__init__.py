"""Convert results and vaccinations into signed documents (СЭМД) and register them in РЭМД.

РЭМД is the federal registry of medical documents. If a data type uses the `remd` channel, its records reach
Gosuslugi as registered documents. The modules are best read in this order:

1. `channel` receives a write to Gosuslugi and runs it through the following steps.
2. `drafts` renders the record as a CDA file (`cda`), with codes from the official `dictionaries`.
3. `signing_queue` stores the file until the doctor and the organization have signed it. If EMIAS creates and
   signs the documents, `imported` stores the files from EMIAS instead. `stored_files` decides whether a
   waiting file is still current.
4. `remd.registration` submits the document, and searches for it if РЭМД does not respond. If РЭМД rejects an
   entire organization, `remd.blocked_organizations` holds back its other documents.
5. `remd.callbacks` receives the asynchronous result. `remd.outcomes` records it and presents a registered
   document as the record in Gosuslugi. `remd.error_table` decides who must act on a rejection.

`retry_rejected` retries rejected records whose document has changed. `dry_run` validates documents in the
`shadow` stage, and `remd.reconcile` compares them with РЭМД during an audit. `check_summary`, `rules`
and `wrong_units` provide the output of `documents check`.

- Commands: `medmost documents list|check|show|sign|templates`, `medmost dictionaries load|list`.
- Pages: `/documents`, and `/signing` for a doctor. РЭМД calls the SOAP endpoint `/remd`.
- Tables: `document`, `dictionary`.
"""
