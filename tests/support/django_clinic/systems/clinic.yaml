# The API of the Django clinic.
system: clinic
title: {ru: Клиника, en: Clinic}
login: {by: session, at: /api/token/, body: {username: "{client_id}", password: "{client_secret}"}, token: access}
environment: not shown
errors: {code: [code], reason: [detail]}
collections: {organization: clinics, policy: patients, schedule: doctors, slot: slots, visit: appointments, result: lab-results, vaccination: vaccinations}
records: /api/{collection}
record:
  id: {at: id, as: number}
  version: {at: updated_at, order: time}
  changed: {at: updated_at, as: time ISO}
list:
  at: "{records}/"
  ask: {updated_at__gte: "{since}"}
  items: results
  pages: {by: link, at: next, total: count}
  order: any
read: {at: "{records}/{id}/", gone: [404]}
read_only: true
kinds:
  policy:
    read_only: false
    create: {method: POST, at: "{records}/"}
    change: {method: PUT, at: "{records}/{id}/", guard: read}
    delete: {method: DELETE, at: "{records}/{id}/", guard: read}
    signs: {status: {active: {is_active: true}, closed: {}}}
  schedule:
    ids: {clinic: {id: clinic, of: clinics, shows: oid}}
  slot:
    signs: {status: {busy: {is_booked: true}, free: {}}}
  visit:
    read_only: false
    create: {method: POST, at: "{records}/"}
    change: {method: PUT, at: "{records}/{id}/", guard: read}
    delete: {method: DELETE, at: "{records}/{id}/", guard: read}
    ids:
      patient: {id: patient, of: patients, shows: policy_number}
      slot: {id: slot, of: slots, shows: {start: start, end: end, doctor: doctor}, match: [start, doctor]}
      doctor: {through: slot, id: doctor, of: doctors, shows: snils}
      clinic: {through: doctor, id: clinic, of: clinics, shows: oid}
    depends: [{on: slot, at: slot}]
    find: {key: {method: GET, at: "{records}/", items: results, fields: {visit: {patient: "{patient}"}}}}
  result:
    depends: [{on: lab-values, parent: result}]
    ids: {patient: {id: patient, of: patients, shows: policy_number}}
  vaccination:
    ids: {patient: {id: patient, of: patients, shows: policy_number}}
