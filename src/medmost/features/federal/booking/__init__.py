"""Let citizens book appointments on Gosuslugi by handling requests from the federal booking hub, КУ ФЭР.

The modules are best read in this order:

1. `endpoint` receives a request. The rollout stage of visits determines whether medmost handles it or
   forwards it to the existing booking service.
2. `directory` looks up patients, clinics, doctors and free slots using only the local database.
3. `book` books and cancels visits in EMIAS while the citizen waits. The merge treats the response to the
   citizen as the Gosuslugi record (`citizen_visits`), so a different result in EMIAS is reconciled like any
   other difference.
4. `local_visits` presents those visits to the rest of medmost as Gosuslugi records, and `channel` reports
   their status changes to the hub.

`admission` and `connections` shed excess load. `proxied_calls` records bookings made by the existing service,
and `runner` connects the components.

- Commands: none.
- Pages: none of its own. The hub calls a SOAP endpoint, and `service` provides daily statistics.
- Tables: `offer`, `dialogue`, `booking`.
"""
