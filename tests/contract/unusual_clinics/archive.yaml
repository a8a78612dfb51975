system: archive
title: {ru: Архив, en: Archive}
login: {by: fixed token, header: X-Auth-Token}
records: /rest/{collection}
collections: {policy: patient}
environment: not shown

record:
  id: uid
  version: {at: lock, order: number}
  changed: {at: ts, as: milliseconds since 1970}
  origin: mark
  deleted: {removed: "true"}

list:
  at: "{records}/list"
  ask: {from: "{since}", first: "{offset}", most: "{size}"}
  items: patients
  empty: [204]
  pages: {by: border}
  clock: header X-Time

read: {at: "{records}/get", ask: {uid: "{id}"}, missing: [204]}
create: {at: "{records}/create"}
change: {method: POST, at: "{records}/update", ask: {uid: "{id}"}, headers: {X-Lock: "{version}"}}
delete: {method: POST, at: "{records}/delete", ask: {uid: "{id}"}, headers: {X-Lock: "{version}"}}
find:
  origin: {at: "{records}/by-mark", ask: {mark: "{origin}"}}
  key: {at: "{records}/by-policy", body: key, fields: {policy: {enp: "{papers[type=1].number}"}}}

errors:
  code: [exception]
  reason: message
  means: {stale: [OptimisticLockException]}
