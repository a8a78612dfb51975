"""Encryption at rest, blind indexes, signatures and key management.

medmost uses envelope encryption. A master key outside the database (`master_key`, `vault`, `pkcs11`) protects
the data keys (`data_keys`), with which `cipher` encrypts record bodies. Each patient also has a key
(`patient_keys`), which is destroyed when the patient is erased. `signing_key` signs journal checkpoints.
"""
