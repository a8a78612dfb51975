"""Simulation of ESIA (ЕСИА), the identity provider of Gosuslugi.

The package implements the OAuth 2.0 endpoints, the login and consent pages, the REST API for persons and
organizations, and an admin API for tests. `build.py` assembles the components and `routes.py` lists the
endpoints.
"""
