# The API of `SilentClinic`: timestamps for versions, no listed deletions and a reference to the doctor.
system: silent
title: {ru: Клиника, en: Clinic}
login: {by: client credentials, at: /oauth/token}
records: /api/v1/{collection}
record:
  id: id
  version: {at: updatedAt, order: time}
  changed: {at: updatedAt, as: time ISO}
  origin: originId
list:
  ask: {updatedSince: "{since}", pageSize: "{size}"}
  next: {pageToken: "{token}", pageSize: "{size}"}
  items: items
  pages: {by: token, at: nextPageToken, stable: true}
  clock: serverTime
read: {gone: [404]}
create:
  headers: {Idempotency-Key: "{key}"}
change:
  headers: {Idempotency-Key: "{key}", If-Match: '"{version}"'}
delete:
  headers: {Idempotency-Key: "{key}", If-Match: '"{version}"'}
find:
  origin: {ask: {origin: "{origin}"}}
  key: {method: POST, at: "{records}:search", body: key}
errors:
  code: [error.code]
  reason: error.description
  means:
    stale: [412]
    unknown_parent: [SIM_UNKNOWN_REFERENCE]
    slot_taken: [SIM_SLOT_TAKEN]
    duplicate: [SIM_DUPLICATE]
    page_expired: [SIM_BAD_PAGE_TOKEN]
kinds:
  visit:
    ids:
      doctor: {id: doctorId, of: doctors, shows: {snils: snils, name: name}, match: [snils]}
