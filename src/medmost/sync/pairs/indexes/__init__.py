"""Keep the tables of `store.records.indexes` up to date, so that lists need no decryption."""
