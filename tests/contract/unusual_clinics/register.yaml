# JSON-RPC: there is one endpoint, the method name is in the body, and errors have status 200.
system: register
title: {ru: Регистр, en: Register}
login:
  by: session
  at: /rpc
  body: {jsonrpc: "2.0", id: 1, method: auth.open, params: {user: "{client_id}", password: "{client_secret}"}}
  token: result.key
  expired: [-32001]
records: /rpc
collections: {policy: patient}
answer: {record: result, failure: error}
environment: not shown

record:
  id: {at: "no", as: number}
  version: {at: ver, order: number}
  changed: {at: ts, as: milliseconds since 1970}
  origin: mark
  deleted: {state: DELETED}
  sent: [origin]

list:
  method: POST
  ask:
    jsonrpc: "2.0"
    id: 1
    method: "{collection}.list"
    params: {key: "{session}", from: "{since}", skip: "{offset}", take: "{size}"}
  items: result.page.rows
  pages: {by: border, more: {result.page.more: Y}}
  clock: result.now

read:
  method: POST
  at: /rpc
  body: {jsonrpc: "2.0", id: 1, method: "{collection}.get", params: {key: "{session}", no: "{id}"}}
  missing: [4040]
create:
  body: {jsonrpc: "2.0", id: 1, method: "{collection}.add", params: {key: "{session}", patient: "{record}"}}
change:
  method: POST
  at: /rpc
  body:
    jsonrpc: "2.0"
    id: 1
    method: "{collection}.edit"
    params: {key: "{session}", no: "{id}", ver: "{version}", patient: "{record}"}
delete:
  method: POST
  at: /rpc
  body: {jsonrpc: "2.0", id: 1, method: "{collection}.drop", params: {key: "{session}", no: "{id}", ver: "{version}"}}
find:
  origin:
    method: POST
    ask: {jsonrpc: "2.0", id: 1, method: "{collection}.find", params: {key: "{session}", by: {mark: "{origin}"}}}
  key: {body: {jsonrpc: "2.0", id: 1, method: "{collection}.find", params: {key: "{session}", by: "{key}"}}}

errors:
  code: [error.code]
  reason: error.message
  means: {stale: [4090]}
