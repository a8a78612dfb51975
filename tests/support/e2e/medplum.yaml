# Medplum. Its version IDs are random, so versions are ordered by time and the ID is used only for conditional writes.
system: fhir-r4
title: {ru: Medplum, en: Medplum}
login: {by: none}
accepts: application/fhir+json
environment: not shown
headers: {Prefer: return=representation, Cache-Control: no-cache}
records: /{collection}
collections:
  {policy: Patient, visit: Appointment, organization: Organization, schedule: Schedule, slot: Slot, result: DiagnosticReport, vaccination: Immunization}

record:
  id: id
  version: {at: meta.lastUpdated, order: time, tag: meta.versionId}
  changed: {at: meta.lastUpdated, as: time ISO}
  origin: identifier[system=urn:medmost:origin].value
  sent: [id, origin]

references:
  Patient: https://fhir.ru/ig/core/systems/oms
  Practitioner: {identifier: https://fhir.ru/ig/core/systems/snils, shows: [name]}
  Schedule: urn:medmost:schedule
  Location: https://fhir.ru/ig/core/CodeSystem/core-cs-nsi-register-of-medical-organizations
  Organization: https://fhir.ru/ig/core/CodeSystem/core-cs-nsi-register-of-medical-organizations

list:
  ask: {_lastUpdated: "ge{since}", _sort: _lastUpdated, _count: "{size}", _offset: "{offset}"}
  items: entry
  record: resource
  pages: {by: border, total: total}

read: {missing: [404], gone: []}
create:
  headers: {If-None-Exist: "identifier=urn:medmost:origin|{origin}"}
change:
  headers: {If-Match: 'W/"{tag}"'}
delete:
  guard: read
  headers: {If-Match: 'W/"{tag}"'}
find:
  origin: {ask: {identifier: "urn:medmost:origin|{origin}"}}
  key:
    method: POST
    at: "{records}/_search"
    form:
      policy:
        identifier: "https://fhir.ru/ig/core/systems/oms|{identifier[system=https://fhir.ru/ig/core/systems/oms].value}"
      visit:
        date: "{start}"

errors:
  code: ["issue[0].details.coding[0].code", "issue[0].code"]
  reason: issue[0].diagnostics
  means:
    stale: [410, 412]
    this_record: [403]
