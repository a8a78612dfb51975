"""Manage console accounts, and provide the sign-in and profile pages.

The authentication logic (passwords, sessions, second factors and OpenID) is in `medmost.auth`.

- Commands: `medmost user add|list|passwd|role|disable|forget-code`.
- Pages: `/users`, `/sign-in`, `/own`. The API is under `/api/v1/session` and `/api/v1/users`.
- Tables: `account` and `console_session`, through `auth.store`.
"""
