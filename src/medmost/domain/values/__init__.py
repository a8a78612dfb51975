"""Parsing, validation and normalization of values: identifiers, contact details, dates and document paths."""
