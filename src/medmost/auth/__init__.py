"""Authentication and authorization for the console.

Covers accounts, sessions, roles, passwords, second factors, OpenID Connect and rate limits.
"""
