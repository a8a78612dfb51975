"""The patient-facing EMIAS APIs, modeled on how clients use the live services.

emias.info provides appointment booking through JSON-RPC and REST. lk.emias.mos.ru provides the electronic
health record and its own booking flow.
"""
