system: journal
title: {ru: Журнал, en: Journal}
login: {by: fixed token, header: X-Key}
records: /card
collections: {policy: card}
answer: {record: data, success: {success: Y}}
environment: not shown

record:
  id: card_id
  version: {at: saved, order: time}
  changed: {at: saved, as: time without zone}

list:
  at: /card/changed
  ask: {since: "{since}", start: "{offset}"}
  items: data.cards
  rows: short
  order: any
  pages: {by: border, first: 1, size: 2, total: data.all}

read: {at: /card, ask: {card: "{id}"}, missing: [1044]}
create: {at: /card/new, id: data}
change: {method: POST, at: /card/save, ask: {card: "{id}"}, guard: read}
delete: {method: POST, at: /card/delete, ask: {card: "{id}"}, guard: read}
find:
  key: {at: /card/by-policy, body: key, items: data}

errors:
  code: [code]
  reason: text
  means: {}
