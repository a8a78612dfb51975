"""Electronic signatures: signer backends, certificate and key loading, and the GOST algorithms."""
