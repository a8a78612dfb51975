# A FHIR server with the identifier systems and the `Authorization: N3 TOKEN` header of N3.Health.
extends: fhir-r4
title: {ru: N3.Health, en: N3.Health}
login: {by: fixed token, scheme: N3}
fhir: {profile: n3}
