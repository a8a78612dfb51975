"""The HTTP client for the external systems.

`client.HttpClient` is the entry point. It authenticates requests with `tokens`, applies the rate limits and
circuit breakers in `limits`, and sends requests through a `transport`.
"""
