"""Tables for citizen links, console accounts and sessions, bulk proposals, contacts and policy checks."""

from sqlalchemy import BigInteger, Column, Float, Index, LargeBinary, String, Table

from medmost.store.schema.columns import INT64, metadata, where

link = Table(
    "link",
    metadata,
    Column("id", INT64, primary_key=True, autoincrement=True),
    Column("policy_index", LargeBinary, nullable=False),
    Column("account_index", LargeBinary, nullable=False),
    # active, revoked, waiting (until EMIAS can be queried) or refused (after that query)
    Column("state", String, nullable=False),
    Column("body", LargeBinary),  # encrypted: account, policy number and consent
    Column("consent_hash", String, nullable=False),
    Column("created_at", Float, nullable=False),
    Column("revoked_at", Float),
    # The policy that the consent was given for. 0: not read yet. NULL: the link awaits its first review.
    Column("policy_pair", INT64),
    Column("suspension", String, nullable=False, server_default=""),  # domain.consents.consent.Suspension
    Column("age_limited", INT64, nullable=False, server_default="0"),  # 1: for a minor or a limited term
    Column("lacks_account", INT64, nullable=False, server_default="0"),  # 1: no ESIA account is known
    # The scope of an online consent (see domain.consents.consent_scope). NULL for a consent on paper.
    Column("recipients", String),
    Column("receipt", String),  # hash of the terms that applied when the consent was withdrawn
    # 1: the patient may have records whose bodies have not been read since the link was created or changed.
    Column("unread", INT64, nullable=False, server_default="1"),
    Column("suspended_at", Float),  # NULL if an earlier release suspended the link
    Index("link_unread", "id", **where("unread = 1")),
    Index("link_waiting", "id", **where("state = 'waiting'")),
    Index("link_age_limited", "id", **where("age_limited = 1")),
    Index("link_recipients", "recipients", **where("state = 'active'")),
    Index("link_policy_pair", "policy_pair"),
    Index("link_suspension", "suspension", **where("suspension != ''")),
    Index("link_policy", "policy_index", unique=True, **where("state = 'active'")),
    Index("link_account", "account_index", unique=True, **where("state = 'active'")),
    Index("link_any_policy", "policy_index"),
    Index("link_any_account", "account_index"),
)

link_attempt = Table(
    "link_attempt",
    metadata,
    Column("account_tag", String, primary_key=True),  # a keyed hash of the citizen's account ID
    Column("slot", INT64, primary_key=True, autoincrement=False),
    Column("expires_at", Float, nullable=False),
)

citizen_report = Table(
    "citizen_report",
    metadata,
    Column("id", INT64, primary_key=True, autoincrement=True),
    Column("pair", INT64, nullable=False),
    Column("link", INT64, nullable=False),  # the link under which the record was shown
    Column("kind", String, nullable=False),
    Column("topic", String, nullable=False),  # store.channels.citizen_reports.Topic
    Column("state", String, nullable=False),  # store.channels.citizen_reports.ReportState
    Column("created_at", Float, nullable=False),
    Column("decided_at", Float),
    Column("decided_by", String),
    Column("patient_index", LargeBinary, nullable=False),
    Column("account_index", LargeBinary, nullable=False),  # the author, who may be a representative
    Column("body", LargeBinary, nullable=False),  # encrypted: the citizen's text and the operator's reply
    Column("source_version", INT64),  # the EMIAS version of the record when it was reported
    Index("citizen_report_pair", "pair"),
    Index("citizen_report_patient", "patient_index"),
    Index("citizen_report_state", "state", "id"),
    Index("citizen_report_account", "account_index"),
)

account = Table(
    "account",
    metadata,
    Column("name", String, primary_key=True),
    Column("role", String, nullable=False),  # auth.roles.Role
    Column("password", String, nullable=False),  # Argon2id hash in PHC format
    Column("created_at", Float, nullable=False),
    Column("created_by", String, nullable=False),
    Column("disabled_at", Float),
    # OID of the only organization whose double-entry records a clerk can see. It locks any other role.
    Column("organization", String, nullable=False, server_default=""),
    Column("subject", String),  # OpenID issuer and subject; NULL if the user logs in with a password
    Column("second_factor", LargeBinary),  # encrypted secret for the authenticator app
    Column("snils", LargeBinary),  # encrypted SNILS of a doctor
    Index("account_subject", "subject", unique=True),
)

console_session = Table(
    "console_session",
    metadata,
    # Only the SHA-256 of the cookie is stored, so a backup cannot be used to take over a session.
    Column("digest", LargeBinary, primary_key=True),
    Column("name", String, nullable=False),
    Column("csrf", String, nullable=False),
    Column("created_at", Float, nullable=False),
    Column("seen_at", Float, nullable=False),
    Column("proved_at", Float),  # last authentication; sensitive actions require a recent one
    Index("console_session_name", "name"),
)

bulk = Table(
    "bulk",
    metadata,
    Column("id", INT64, primary_key=True, autoincrement=True),
    Column("act", String, nullable=False),
    Column("state", String, nullable=False),  # proposed, done or withdrawn
    Column("number", INT64, nullable=False),
    Column("proposed_by", String, nullable=False),
    Column("proposed_at", Float, nullable=False),
    Column("decided_by", String),
    Column("decided_at", Float),
    Column("body", LargeBinary, nullable=False),  # encrypted: items, parameters, reason and result
)

contact = Table(
    "contact",
    metadata,
    Column("name", String, primary_key=True),
    Column("number", INT64, nullable=False),  # identifies the contact in the notification state
    Column("created_at", Float, nullable=False),
    Column("created_by", String, nullable=False),
    Column("body", LargeBinary, nullable=False),  # encrypted: addresses, duty schedule and rules
)

policy_check = Table(
    "policy_check",
    metadata,
    Column("link", INT64, primary_key=True, autoincrement=False),
    Column("next_at", Float, nullable=False),  # when to query ФЕРЗЛ next, or to fetch its response
    Column("asked_at", Float),
    Column("pair", INT64),  # pair ID of the queried policy
    Column("version", BigInteger, nullable=False, server_default="-1"),  # policy version in EMIAS
    Column("shown", String),  # keyed digest of the EMIAS values at that time
    Column("request", String),  # local ID of the request that awaits a response
    Column("token", String),  # ID under which ФЕРЗЛ stores the response
    Column("answered_at", Float),
    Column("finding", String, nullable=False, server_default=""),  # domain.patients.insurance.RegisterFinding
    Column("digest", String),  # keyed digest of the response
    Column("since", Float),  # when the response last changed
    Column("told_at", Float),  # when an operator was notified
    Index("policy_check_next", "next_at"),
    Index("policy_check_pair", "pair"),
    Index("policy_check_request", "request", **where("request is not null")),
    Index("policy_check_told", "told_at"),
)
