"""The synchronization engine, which propagates changes between EMIAS and Gosuslugi.

medmost does not forward change messages. For each record it stores a *pair*: the current state of the record
in both systems, and the baseline from when the two were last in sync. A three-way merge of the pair
determines which system is out of date. That system gets a *delivery*, which is an entry in the transactional
outbox without a payload. The request is built from the pair when the delivery is sent.

The subpackages are layered. Each layer may import only the layers to its right, and `guards` and
`double_entry` may not import each other. `lint-imports` enforces this::

    engine > outbound > inbound > guards | double_entry > pairs

Start with the merge rules in `medmost.domain.merge`, and then read the subpackages in this order:

1. `pairs` loads and saves pairs in a unit of work, and plans their deliveries after every change.
2. `inbound` receives changes through polling and webhooks, and stores them in their pairs.
3. `outbound` claims deliveries, sends the write requests and processes the responses.
4. `guards` stops synchronization that would damage data, for example after a mass delete, a schema change or
   a response for the wrong patient.
5. `engine` schedules and runs the polling, delivery and housekeeping loops.
6. `double_entry` supports the trial in which staff enter every record in both systems and medmost compares
   the entries.
"""
