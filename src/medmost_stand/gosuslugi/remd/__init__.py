"""РЭМД, the federal registry of medical documents, and its validation rules."""
