# A FHIR R4 server with the RuCore profiles. New patients get the identifier type that RuCore requires.
extends: fhir-r4
fhir: {profile: rucore}
