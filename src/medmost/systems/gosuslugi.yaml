# The Gosuslugi exchange API and order API.
system: gosuslugi
title: {ru: Госуслуги, en: Gosuslugi}
login: {by: esia, at: "/esia-rs/api/public/v1/orgs/ext-app/{api_key}/tkn"}
records: /api/exchange/v1/{collection}

record:
  id: id
  version: {at: редакция, order: number}
  changed: {at: изменено, as: time DD.MM.YYYY}
  origin: внешнийИд
  deleted: удалено

list:
  ask: {changedAfter: "{since}", page: "{page}", size: "{size}"}
  items: content
  pages: {by: border, total: total, size: size}
  clock: время

read: {missing: [204]}
create:
  headers: {X-Request-Id: "{key}"}
  later: [202]
change:
  headers: {X-Request-Id: "{key}", If-Match: '"{version}"'}
  later: [202]
  missing: [204]
delete:
  headers: {X-Request-Id: "{key}", If-Match: '"{version}"'}
  missing: [204]
bulk:
  at: "{records}/batch"
  most: 100
  body: {operations: "{writes}"}
  create: {method: POST, requestId: "{key}", record: "{record}"}
  change: {method: PUT, id: "{id}", редакция: "{version}", requestId: "{key}", record: "{record}"}
  answers: results
  refusal: error
find:
  origin: {ask: {origin: "{origin}"}}
  key: {method: POST, at: "{records}/search", body: key}

errors:
  strict: true
  code: [code]
  reason: message
  means:
    stale: [412, version_mismatch, deleted]
    unknown_parent: [unknown_reference]
    slot_taken: [slot_taken]
    duplicate: [duplicate]
    this_record: [order_access, push_denied, access_denied_person_permissions, access_denied_personal_data,
      access_denied_user, access_denied_service, bad_delegation, config_delegation]
    wait: [limitation_exception]
webhooks: {subscribe: /api/exchange/v1/subscriptions}
