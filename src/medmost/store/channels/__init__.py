"""Database access for the federal services: booking (КУ ФЭР), documents (РЭМД) and policy checks (ФЕРЗЛ)."""
