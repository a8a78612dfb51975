system: cabinet
title: {ru: Кабинет, en: Cabinet}
login: {by: session, at: /login, form: {user: "{client_id}", pass: "{client_secret}"}, cookie: SID}
records: /{collection}
collections: {policy: people}
environment: not shown

record:
  id: id
  version: {at: rev}
  changed: {at: edited, as: "time DD.MM.YYYY HH:MM", zone: Asia/Yekaterinburg}
  origin: ext

list:
  ask: {after: "{since}", page: "{page}", per: "{size}"}
  items: .
  pages: {by: border, first: 1, total: header X-Total-Count}
tombstones:
  at: "{records}/removed"
  ask: {page: "{page}"}
  items: .
  id: id

create: {}
change: {method: PATCH, ask: {rev: "{version}"}, sends: changed members}
delete: {ask: {rev: "{version}"}}
find:
  origin: {ask: {ext: "{origin}"}}
  key:
    at: "{records}/search"
    body: key
    fields: {policy: {number: "{papers[type=OMS].number}"}}

errors:
  code: ["errors[0].id"]
  reason: "errors[0].text"
  means: {stale: [409]}
