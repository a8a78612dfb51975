"""Storage for links and their consents, including those that have ended."""
