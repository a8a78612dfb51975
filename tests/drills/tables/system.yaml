# The API of `Tables`: timestamps for versions, hard deletes, no origin IDs, and references to cards by ID.
system: tables
title: {ru: Клиника, en: Clinic}
login: {by: client credentials, at: /oauth/token}
collections: {policy: policies, visit: visits, result: results, vaccination: vaccinations}
records: /api/v1/{collection}
record:
  id: id
  version: {at: updatedAt, order: time}
  changed: {at: updatedAt, as: time ISO}
list:
  ask: {updatedSince: "{since}", pageSize: "{size}"}
  next: {pageToken: "{token}", pageSize: "{size}"}
  items: items
  pages: {by: token, at: nextPageToken, stable: true}
  clock: serverTime
read: {gone: [404]}
change:
  headers: {If-Match: '"{version}"'}
delete:
  headers: {If-Match: '"{version}"'}
find:
  key: {method: POST, at: "{records}:search", body: key}
errors:
  code: [error.code]
  reason: error.description
  means:
    stale: [412]
    slot_taken: [SIM_SLOT_TAKEN]
kinds:
  visit:
    ids:
      patient: {id: patientId, of: policies, shows: policyNumber}
  result:
    ids:
      patient: {id: patientId, of: policies, shows: policyNumber}
  vaccination:
    ids:
      patient: {id: patientId, of: policies, shows: policyNumber}
