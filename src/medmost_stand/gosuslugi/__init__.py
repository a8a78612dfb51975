"""Simulation of Gosuslugi and the federal services around it.

The package provides the exchange API, the order API, the portal's pages, client registration, ESIA
(`esia`), the federal booking service (`fer`), РЭМД, ФЕРЗЛ and СМЭВ 3. `build.py` assembles them into one
server.
"""
