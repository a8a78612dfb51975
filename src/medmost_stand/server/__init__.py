"""The HTTP server of a simulated system: routing, web pages, sessions and the admin API."""
