"""What a file says of the whole kind, by its fields: key, patient, states, parents, refusals."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH
from medmost.files.validation import guess
from medmost.mapping.checks.errors import MOVED, RuleErrors
from medmost.mapping.checks.examples import turns_back
from medmost.mapping.compiler import lens_of
from medmost.mapping.language import DataClass, FieldRule

RESOURCES = frozenset(
    """
    Account ActivityDefinition AdverseEvent AllergyIntolerance Appointment AppointmentResponse AuditEvent
    Basic Binary BiologicallyDerivedProduct BodyStructure Bundle CapabilityStatement CarePlan CareTeam
    CatalogEntry ChargeItem ChargeItemDefinition Claim ClaimResponse ClinicalImpression CodeSystem
    Communication CommunicationRequest CompartmentDefinition Composition ConceptMap Condition Consent Contract
    Coverage CoverageEligibilityRequest CoverageEligibilityResponse DetectedIssue Device DeviceDefinition
    DeviceMetric DeviceRequest DeviceUseStatement DiagnosticReport DocumentManifest DocumentReference
    EffectEvidenceSynthesis Encounter Endpoint EnrollmentRequest EnrollmentResponse EpisodeOfCare
    EventDefinition Evidence EvidenceVariable ExampleScenario ExplanationOfBenefit FamilyMemberHistory Flag
    Goal GraphDefinition Group GuidanceResponse HealthcareService ImagingStudy Immunization
    ImmunizationEvaluation ImmunizationRecommendation ImplementationGuide InsurancePlan Invoice Library
    Linkage List Location Measure MeasureReport Media Medication MedicationAdministration MedicationDispense
    MedicationKnowledge MedicationRequest MedicationStatement MedicinalProduct MedicinalProductAuthorization
    MedicinalProductContraindication MedicinalProductIndication MedicinalProductIngredient
    MedicinalProductInteraction MedicinalProductManufactured MedicinalProductPackaged
    MedicinalProductPharmaceutical MedicinalProductUndesirableEffect MessageDefinition MessageHeader
    MolecularSequence NamingSystem NutritionOrder Observation ObservationDefinition OperationDefinition
    OperationOutcome Organization OrganizationAffiliation Parameters Patient PaymentNotice
    PaymentReconciliation Person PlanDefinition Practitioner PractitionerRole Procedure Provenance
    Questionnaire QuestionnaireResponse RelatedPerson RequestGroup ResearchDefinition
    ResearchElementDefinition ResearchStudy ResearchSubject RiskAssessment RiskEvidenceSynthesis Schedule
    SearchParameter ServiceRequest Slot Specimen SpecimenDefinition StructureDefinition StructureMap
    Subscription Substance SubstanceNucleicAcid SubstancePolymer SubstanceProtein
    SubstanceReferenceInformation SubstanceSourceMaterial SubstanceSpecification SupplyDelivery SupplyRequest
    Task TerminologyCapabilities TestReport TestScript ValueSet VerificationResult VisionPrescription
    """.split()
)
"""The resources of HL7 FHIR R4 (4.0.1, https://hl7.org/fhir/R4/resourcelist.html) that a kind may name."""


PATIENT_CANON, TIME_CANONS = "policy", ("time", "moment", "instant", "date")


def whole(say: RuleErrors, kinds: Sequence[str]) -> Iterator[Fatal]:
    """What is said of the whole kind, in terms of its fields."""
    rule = say.rule
    unknown = list(_mentions(say))
    yield from unknown
    if unknown:
        return
    yield from _key(say)
    yield from _patient(say)
    yield from _states(say)
    yield from _refusals(say)
    yield from _moves(say)
    for number, resource in enumerate(rule.resources):
        if resource not in RESOURCES:
            yield say.unknown(
                f"$.fhir[{number}]", "", "ресурса FHIR R4", "FHIR R4 resource", resource, RESOURCES
            )
    for name, kind in rule.parents.items():
        if kind not in kinds:
            yield say.unknown(f"$.parents.{name}", name, "типа данных", "data type", kind, kinds)
    if rule.expires is not None and _canon(say, rule.expires) not in TIME_CANONS:
        yield say.wrong("$.expires", rule.expires, "это поле — не время", "this field is no time")
    if rule.source is not None and rule.source in rule.creates:
        yield say.wrong(
            say.blamed("$.creates", "$.source"),
            "",
            f"в системе, из которой тип данных берётся ({rule.source}), ничего не создают",
            f"nothing is created where the data type is taken from ({rule.source})",
            [rule.source.other],
        )


def _mentions(say: RuleErrors) -> Iterator[Fatal]:
    """Every field named for the whole kind exists."""
    rule = say.rule
    mentioned = [("key", name) for name in rule.key] + [("parents", name) for name in rule.parents]
    mentioned += [("releases_key", name) for name in rule.releases_key]
    mentioned += [("final", name) for name in rule.final]
    mentioned += [("on_refused", name) for named in rule.written_on_refusal().values() for name in named]
    mentioned += [
        (word, name) for word, name in (("patient", rule.patient), ("expires", rule.expires)) if name
    ]
    for word, name in mentioned:
        yield from say.known(name, f"$.{word}")


def _key(say: RuleErrors) -> Iterator[Fatal]:
    """A record is found by its key at both systems: each part is mandatory, at both, and no list."""
    rule = say.rule
    if not rule.key or len(set(rule.key)) < len(rule.key):
        yield say.wrong(
            "$.key", "", "ключ из разных полей обязателен", "a key of distinct fields is mandatory"
        )
    for number, name in enumerate(rule.key):
        field, where = say.field(name), f"$.key[{number}]"
        if any(field.place(side) is None for side in BOTH):
            yield say.wrong(
                where, name, "поле ключа нужно обеим системам", "a key field must be at both systems"
            )
        elif field.rows:
            yield say.wrong(where, name, "это поле не может быть ключом", "this field can be no key")
        elif not field.required:
            yield say.wrong(
                say.blamed(where, say.place_of(name, "required")),
                name,
                "поле ключа должно быть обязательным (required)",
                "a key field must be required",
            )


def _patient(say: RuleErrors) -> Iterator[Fatal]:
    rule = say.rule
    if rule.personal and rule.patient is None:
        yield say.wrong(
            "$.personal",
            "",
            "личный тип данных должен называть пациента (patient)",
            "a personal data type must name its patient",
        )
    if rule.personal and len(rule.key) > 1 and rule.patient is not None and rule.patient not in rule.key:
        yield say.wrong(
            "$.key",
            rule.patient,
            "в ключе из нескольких полей нужен пациент: иначе сойдутся записи разных людей",
            "a key of several fields needs the patient: else records of different people would meet",
        )
    health = [field.name for field in rule.fields if field.data is DataClass.HEALTH]
    if health and not rule.personal:
        yield say.wrong(
            say.blamed(say.place_of(health[0], "data"), "$.personal"),
            health[0],
            "данные о здоровье передаются только по подключённым полисам: нужно personal: true",
            "data about health crosses only for linked policies: personal: true is needed",
        )
    if rule.patient is not None and (
        _canon(say, rule.patient) != PATIENT_CANON or not say.field(rule.patient).required
    ):
        yield say.wrong(
            "$.patient",
            rule.patient,
            "пациента называет обязательное поле с номером полиса (as: policy number)",
            "the patient is named by a required field with the policy number (as: policy number)",
        )


def _states(say: RuleErrors) -> Iterator[Fatal]:
    """States named for the whole kind are codes of their fields."""
    for word, table in (("releases_key", say.rule.releases_key), ("final", say.rule.final)):
        for name, states in table.items():
            yield from say.codes(say.field(name), states, f"$.{word}.{name}")


def _refusals(say: RuleErrors) -> Iterator[Fatal]:
    """What a refusal writes to the source are values of its fields, and never of the key."""
    sides = [side.value for side in BOTH]
    for code, side in say.rule.refused_at().items():
        if side not in sides:
            yield say.wrong(
                f"$.on_refused.{code}.at", "", "такой системы нет", "there is no such system", sides
            )
    for code, named in say.rule.written_on_refusal().items():
        for name, value in named.items():
            field, where = say.field(name), f"$.on_refused.{code}.{name}"
            if name in say.rule.key:
                yield say.wrong(
                    where, name, "отказ не меняет ключ записи", "a refusal does not change a record's key"
                )
            elif value is None:
                if _canon(say, name) != "text":
                    yield say.wrong(
                        where,
                        name,
                        "слова отказа хранит только текст",
                        "a refusal's words go into a text only",
                    )
            elif field.codes:
                yield from say.codes(field, (value,), where)
            elif field.rows or not all(
                turns_back(lens, value) for side in BOTH if (lens := lens_of(field, side))
            ):
                yield say.wrong(
                    where, name, f"«{value}» — не значение этого поля", f'"{value}" is no value of this field'
                )


def _moves(say: RuleErrors) -> Iterator[Fatal]:
    """Checks the words for predecessor and successor: a misspelt `moved_from` would lose moves silently."""
    words = sorted(MOVED)
    for name in ("moved_from", "moved_to"):
        word = getattr(say.rule, name)
        if word is not None and word not in words and any(guess(word, words)):
            yield say.unknown(f"$.{name}", "", "слова обмена", "word of the exchange", word, words)


def _canon(say: RuleErrors, name: str) -> str | None:
    field: FieldRule = say.field(name)
    return next((lens.canon for side in BOTH if (lens := lens_of(field, side)) is not None), None)
