"""The simulated EMIAS: its exchange API, client registration, staff pages and patient portal.

The exchange API (`/oauth/token`, `/api/v1/…`), the registration API (`/api/integration/v1/points`) and the
staff pages (`/registry`, `/integration`) are the simulator's own model, because EMIAS publishes no contract.
The `portal` package implements the patient-facing APIs.
"""
