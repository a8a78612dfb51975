"""The synchronization engine, which propagates changes between EMIAS and Gosuslugi.

medmost does not forward change messages. For each record it stores a *pair*: the current state of the record
in both systems, and the baseline from when the two were last in sync. A three-way merge of the pair
determines which system is out of date. That system gets a *delivery*, which is an entry in the transactional
outbox without a payload. The request is built from the pair when the delivery is sent.

Each subpackage is one concept, and imports only those below it. `lint-imports` enforces this::

    engine                             the polling, delivery and housekeeping loops
    rereads | outbound                 reads of single records; claims, requests and their results
    inbound                            polling, webhooks and ingestion
    matching | remapping               the pair and patient of a record; changed mappings
    drift                              changed schemas
    commit                             the end of every transaction
    identity | waits | stops           who held a policy number; deliveries that must wait; safety stops
    double_entry                       the trial in which staff enter every record in both systems
    pairs                              loading, planning and saving pairs

Start with the merge rules in `medmost.domain.merge`, and then read `pairs`, `inbound` and `outbound`.
"""
