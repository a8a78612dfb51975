"""Tables about users: links of citizens, accounts of the console and what they ask for, contacts."""

from __future__ import annotations

from sqlalchemy import BigInteger, Column, Float, Index, LargeBinary, String, Table

from medmost.store.schema.columns import WHOLE, metadata, where

link = Table(
    "link",
    metadata,
    Column("id", WHOLE, primary_key=True, autoincrement=True),
    Column("policy_index", LargeBinary, nullable=False),
    Column("account_index", LargeBinary, nullable=False),
    # active, revoked; waiting until EMIAS can be asked, refused when it was
    Column("state", String, nullable=False),
    Column("body", LargeBinary),  # account, policy number, consent: encrypted
    Column("consent_hash", String, nullable=False),
    Column("created_at", Float, nullable=False),
    Column("revoked_at", Float),
    Index("link_policy", "policy_index", unique=True, **where("state = 'active'")),
    Index("link_account", "account_index", unique=True, **where("state = 'active'")),
    Index("link_any_policy", "policy_index"),
    Index("link_any_account", "account_index"),
)

account = Table(
    "account",
    metadata,
    Column("name", String, primary_key=True),
    Column("role", String, nullable=False),  # console.rights.Role
    Column("password", String, nullable=False),  # Argon2id, in PHC form
    Column("created_at", Float, nullable=False),
    Column("created_by", String, nullable=False),
    Column("disabled_at", Float),
    # OID: all that a clerk sees of double entry
    Column("organization", String, nullable=False, server_default=""),
    Column("subject", String),  # whom an OpenID provider knows: issuer and subject; None: a password lets in
    Column("second_factor", LargeBinary),  # secret of an application that shows codes: encrypted
    Index("account_subject", "subject", unique=True),
)

console_session = Table(
    "console_session",
    metadata,
    # SHA-256 of the cookie: a copy of the state lets nobody in
    Column("digest", LargeBinary, primary_key=True),
    Column("name", String, nullable=False),
    Column("csrf", String, nullable=False),
    Column("created_at", Float, nullable=False),
    Column("seen_at", Float, nullable=False),
    Column("proved_at", Float),  # when this person last showed who it is: grave acts ask for it anew
    Index("console_session_name", "name"),
)

bulk = Table(
    "bulk",
    metadata,
    Column("id", WHOLE, primary_key=True, autoincrement=True),
    Column("act", String, nullable=False),
    Column("state", String, nullable=False),  # proposed, done, withdrawn
    Column("number", WHOLE, nullable=False),
    Column("proposed_by", String, nullable=False),
    Column("proposed_at", Float, nullable=False),
    Column("decided_by", String),
    Column("decided_at", Float),
    Column("body", LargeBinary, nullable=False),  # what exactly, how, why, and what came of it: encrypted
)

contact = Table(
    "contact",
    metadata,
    Column("name", String, primary_key=True),
    Column("number", WHOLE, nullable=False),  # by which the book of notices knows this person
    Column("created_at", Float, nullable=False),
    Column("created_by", String, nullable=False),
    Column("body", LargeBinary, nullable=False),  # addresses, duty and rules: encrypted
)

policy_check = Table(
    "policy_check",
    metadata,
    Column("link", WHOLE, primary_key=True, autoincrement=False),
    Column("next_at", Float, nullable=False),  # when ФЕРЗЛ is asked next, or its answer fetched
    Column("asked_at", Float),
    Column("pair", WHOLE),  # the policy that it was asked about
    Column("version", BigInteger, nullable=False, server_default="-1"),  # of that policy at EMIAS
    Column("shown", String),  # keyed digest of what EMIAS showed then
    Column("request", String),  # our name of the question that has no answer yet
    Column("token", String),  # under which ФЕРЗЛ keeps the answer
    Column("answered_at", Float),
    Column("finding", String, nullable=False, server_default=""),  # domain.insurance.RegisterFinding
    Column("digest", String),  # keyed, of the answer
    Column("since", Float),  # since when it has been the same
    Column("told_at", Float),  # when a person was told
    Index("policy_check_next", "next_at"),
    Index("policy_check_pair", "pair"),
    Index("policy_check_told", "told_at"),
)
