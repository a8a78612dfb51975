"""SOAP support for the federal health services: an HTTP client, envelopes and WS-Security signatures."""
