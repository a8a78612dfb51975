"""Consents: whether a patient's record may be sent, and whether its values may be stored."""
