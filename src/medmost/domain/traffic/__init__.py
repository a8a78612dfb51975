"""Rules that limit the requests to a remote system."""
