"""Test results: their findings, their marks and corrections, and what withholds them."""
