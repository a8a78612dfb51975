"""Recording and replay of a real system's traffic, with all personal data masked."""
