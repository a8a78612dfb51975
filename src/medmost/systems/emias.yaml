# The EMIAS API. Error codes that start with SIM_ are the simulator's. Add the real EMIAS codes to the same lists.
system: emias
title: {ru: ЕМИАС, en: EMIAS}
login: {by: client credentials, at: /oauth/token}
headers: {X-API-Key: "{api_key}"}
records: /api/v1/{collection}

record:
  id: id
  version: {at: version, order: number}
  changed: {at: updatedAt, as: time ISO}
  origin: originId
  deleted: deletedAt

list:
  ask: {updatedSince: "{since}", pageSize: "{size}"}
  next: {pageToken: "{token}", pageSize: "{size}"}
  items: items
  pages: {by: token, at: nextPageToken, stable: true}
  clock: serverTime

announces_changes: true # true of the simulator; a file that extends this one does not inherit it

read: {missing: [404]}
document: {at: "{records}/{id}/document"} # assumed, because the real endpoint is unknown
create:
  headers: {Idempotency-Key: "{key}"}
  later: [202]
change:
  headers: {Idempotency-Key: "{key}", If-Match: '"{version}"'}
  later: [202]
delete:
  headers: {Idempotency-Key: "{key}", If-Match: '"{version}"'}
bulk:
  at: "{records}:batch"
  most: 100
  body: {items: "{writes}"}
  create: {method: POST, idempotencyKey: "{key}", record: "{record}"}
  change: {method: PUT, id: "{id}", version: "{version}", idempotencyKey: "{key}", record: "{record}"}
  answers: items
find:
  origin: {ask: {origin: "{origin}"}}
  key: {method: POST, at: "{records}:search", body: key}

errors:
  strict: true
  code: [error.code, error] # the first path that is present is used
  reason: error.description
  field: error.field
  means:
    stale: [410, 412]
    unknown_parent: [SIM_UNKNOWN_REFERENCE]
    slot_taken: [SIM_SLOT_TAKEN]
    duplicate: [SIM_DUPLICATE]
    this_record: [SIM_ACCESS_DENIED]
    page_expired: [SIM_BAD_PAGE_TOKEN]
    busy: [409] # a known error code takes precedence over the status
webhooks: {subscribe: /api/v1/subscriptions}
