"""Accounts, client registration, tokens and signatures, which both systems use."""
