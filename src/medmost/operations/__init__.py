"""Base types for operations, the requests that users and programs can send to medmost.

Each operation is declared once, as a request struct. CLI commands, console pages, API routes and the control
socket all use the same struct, and `medmost.handlers` routes it to its handler.
"""
