# An organization as a FHIR Organization.
extends: organization
constants:
  - {side: emias, at: resourceType, value: Organization, reason: {ru: ресурс FHIR, en: FHIR resource}}
# The connector holds a record with a modifier element that it cannot interpret.
clinical_parts: {emias: {}}
fields:
  - {name: oid, emias: {at: "identifier[system=https://fhir.ru/ig/core/CodeSystem/core-cs-nsi-register-of-medical-organizations].value"}}
  - {name: full_name, emias: {at: name}}
  - {name: short_name, emias: {at: "alias[0]"}}
  - {name: parent_oid, emias: {at: partOf.identifier.value}}
  - {name: type, emias: {at: "type[0].text"}}
  - {name: inn, emias: {at: "identifier[system=https://fhir.ru/ig/core/systems/inn].value"}}
  - {name: ogrn, emias: {at: "identifier[system=https://fhir.ru/ig/core/systems/ogrn].value"}}
  - {name: kpp, emias: {at: "identifier[system=urn:medmost:kpp].value"}}
  - {name: address, emias: {at: "address[0].text"}}
  - {name: phone, emias: {at: "telecom[system=phone].value"}}
  - {name: hours, emias: {at: "extension[url=urn:medmost:hours].valueString"}}
  - {name: latitude, emias: {at: "address[0].extension[url=http://hl7.org/fhir/StructureDefinition/geolocation].extension[url=latitude].valueDecimal"}}
  - {name: longitude, emias: {at: "address[0].extension[url=http://hl7.org/fhir/StructureDefinition/geolocation].extension[url=longitude].valueDecimal"}}
  - {name: active, emias: {at: active, as: boolean, writes: true, reason: null}}
sample:
  emias:
    resourceType: Organization
    active: true
    name: ГБУЗ «Городская поликлиника № 62 ДЗМ», филиал № 1
    alias: [ГП 62 Ф 1]
    partOf: {identifier: {value: 1.2.643.5.1.13.13.12.2.77.10425}}
    type: [{text: Поликлиника}]
    identifier:
      - {system: "https://fhir.ru/ig/core/CodeSystem/core-cs-nsi-register-of-medical-organizations", value: 1.2.643.5.1.13.13.12.2.77.10425.0.20901}
      - {system: "https://fhir.ru/ig/core/systems/inn", value: "7707083893"}
      - {system: "https://fhir.ru/ig/core/systems/ogrn", value: "1027700132195"}
      - {system: "urn:medmost:kpp", value: "773601001"}
    address:
      - text: г. Москва, ул. Красноармейская, д. 18
        extension:
          - url: http://hl7.org/fhir/StructureDefinition/geolocation
            extension: [{url: latitude, valueDecimal: 55.8027}, {url: longitude, valueDecimal: 37.5459}]
    telecom: [{system: phone, value: "+74956120000"}]
    extension: [{url: "urn:medmost:hours", valueString: "пн–пт 08:00–20:00, сб 09:00–18:00"}]
