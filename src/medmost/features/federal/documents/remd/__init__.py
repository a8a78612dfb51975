"""Integration with РЭМД, the federal registry of medical documents: requests, callbacks and results."""
