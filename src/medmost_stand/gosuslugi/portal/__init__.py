"""The citizen's personal account on the portal."""
