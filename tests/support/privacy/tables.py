"""How the rows of each table end. A new table must be listed here, and `security.md` must agree."""

NO_PATIENT_DATA = """
    account activity alembic_version audit_coverage body_dictionary books brake checkpoint clinic_activity
    clinic_count console_session contact credential cursor dictionary drift entry_count event key_ring lease
    mapping_version proposal pulse setting shape signed_checkpoint stage tally task trial trouble unknown_code
    monthly_count revealing_sentence
""".split()
"""These tables have neither a patient's values nor a record's ID."""

END_WITH_ERASURE = """
    alias assignment citizen_report conflict delivery document former_key former_patient known_snils link
    missing_value number_assignment number_history offer pair pair_cause pair_day pair_recheck pair_suspicion
    person_policy policy_check record_clinic record_gap result_reread task_note_item task_note_patient
    audit_finding record_review task_owner task_wait upcoming_appointment
""".split()
"""An erasure deletes the rows that refer to the patient, or to one of the patient's pairs or links.

An upcoming visit has a pair without values until its day ends, and a wrong copy until it is removed.
"""

END_WITH_RETENTION = "booking inbox link_attempt task_note".split()
"""No row about a patient remains after the longest retention period."""

STAY_WITHOUT_VALUES = {
    "bulk": "an erasure deletes the user's text, and retention deletes an ended proposal",
    "comparison": "the values end with the consent, and the verdict counts toward the trial",
    "consent_mark": "keyed hashes of ended consents",
    "dialogue": "a pair ID, until a later session of the hub finds it expired",
    "erased_mark": "keyed hashes that keep an erased patient out, and that block reported records",
    "erased_record": "encrypted IDs, with which a new link reads the records again",
    "erasure": "the certificate's number",
    "journal": "pair IDs and codes; each writer's last entry stays",
    "journal_pair": "pair IDs with the numbers of journal entries",
    "journal_way": "the search keys of the journal's entries",
    "membership": "the IDs of reports and Observations stay; the rows about Slots and visits expire",
    "pending_read": "an ID, until the record has been read",
    "pruned_ref": "the IDs of records beyond the horizon",
    "recheck": "an Observation's ID, until it has been read",
    "run": "the IDs and masked keys of findings",
    "run_slice": "the same, for a part of a run",
    "unknown_key": "an ID, until the record's key can be read",
}

ALL = {*NO_PATIENT_DATA, *END_WITH_ERASURE, *END_WITH_RETENTION, *STAY_WITHOUT_VALUES}
