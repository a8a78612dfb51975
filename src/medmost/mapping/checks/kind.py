"""Validation of the kind-level settings: key, patient, states, parents and rejection handling."""

from collections.abc import Iterator, Sequence

from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH
from medmost.files.validation import suggest_spelling
from medmost.mapping.checks.errors import MOVED, RuleErrors
from medmost.mapping.checks.examples import turns_back
from medmost.mapping.compiler import lens_of
from medmost.mapping.formats import TIME_CANONS
from medmost.mapping.language import DataClass, FieldRule
from medmost.translation import gettext as _
from medmost.translation import pgettext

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

PATIENT_CANON = "policy"


def check_kind_settings(errors: RuleErrors, kinds: Sequence[str]) -> Iterator[Fatal]:
    """Validate the kind-level settings against the kind's fields."""
    rule = errors.rule
    unknown = list(_check_references(errors))
    yield from unknown
    if unknown:
        return
    yield from _check_key(errors)
    yield from _check_patient(errors)
    yield from _check_states(errors)
    yield from _check_rejections(errors)
    yield from _check_moves(errors)
    for index, resource in enumerate(rule.resources):
        if resource not in RESOURCES:
            yield errors.unknown(
                f"$.fhir[{index}]", "", pgettext("kind", "FHIR R4 resource"), resource, RESOURCES
            )
    for name, kind in rule.parents.items():
        if kind not in kinds:
            yield errors.unknown(f"$.parents.{name}", name, _("data type"), kind, kinds)
    if rule.expires is not None and _canon(errors, rule.expires) not in TIME_CANONS:
        yield errors.error("$.expires", rule.expires, _("`expires` must refer to a date or time field"))
    if rule.source is not None and rule.source in rule.creates:
        yield errors.error(
            errors.preferred_path("$.creates", "$.source"),
            "",
            _(t"records cannot be created in the source system: remove {rule.source} from `creates`"),
            [rule.source.other],
        )


def _check_references(errors: RuleErrors) -> Iterator[Fatal]:
    """Check that every field referenced by a kind-level setting exists."""
    rule = errors.rule
    mentioned = [("key", name) for name in rule.key] + [("parents", name) for name in rule.parents]
    mentioned += [("releases_key", name) for name in rule.releases_key]
    mentioned += [("key_fallback", name) for name in rule.key_fallback]
    mentioned += [("final", name) for name in rule.final]
    mentioned += [("review", name) for review in rule.review.values() for name in review.fields]
    mentioned += [("on_refused", name) for named in rule.written_on_rejection().values() for name in named]
    mentioned += [
        (keyword, name)
        for keyword in ("patient", "expires", "on_refused_move")
        if (name := getattr(rule, keyword))
    ]
    for keyword, name in mentioned:
        yield from errors.known(name, f"$.{keyword}")


def _check_key(errors: RuleErrors) -> Iterator[Fatal]:
    """Check that each key field is required or reports its absence, is in both systems and is not a list."""
    rule = errors.rule
    if not rule.key or len(set(rule.key)) < len(rule.key):
        yield errors.error("$.key", "", _("`key` must list at least one field, without duplicates"))
    for index, name in enumerate(rule.key):
        field = errors.field(name)
        where = f"$.key[{index}]"
        if any(field.location(side) is None for side in BOTH):
            yield errors.error(where, name, _("a key field must exist in both systems"))
        elif field.rows:
            yield errors.error(where, name, _("a list cannot be part of the key"))
        elif not field.required and not (
            field.on_missing and len(rule.key) > 1 and field.on_invalid != "omit"
        ):
            yield errors.error(
                errors.preferred_path(where, errors.keyword_path(name, "required")),
                name,
                _("a key field must have required: true"),
            )


def _check_patient(errors: RuleErrors) -> Iterator[Fatal]:
    rule = errors.rule
    if rule.personal and rule.patient is None:
        yield errors.error("$.personal", "", _("a data type with personal: true must specify `patient`"))
    if rule.personal and len(rule.key) > 1 and rule.patient is not None and rule.patient not in rule.key:
        yield errors.error(
            "$.key",
            rule.patient,
            _(
                "a composite key must include the `patient` field, or records of different patients could be "
                "paired"
            ),
        )
    health = [field.name for field in rule.fields if field.data is DataClass.HEALTH]
    if health and not rule.personal:
        yield errors.error(
            errors.preferred_path(errors.keyword_path(health[0], "data"), "$.personal"),
            health[0],
            _("health data is transferred only for linked policies: set personal: true"),
        )
    if rule.patient is not None and (
        _canon(errors, rule.patient) != PATIENT_CANON or not errors.field(rule.patient).required
    ):
        yield errors.error(
            "$.patient",
            rule.patient,
            _("`patient` must refer to a required field with the format `policy number`"),
        )


def _check_states(errors: RuleErrors) -> Iterator[Fatal]:
    """Check that the states in `releases_key` and `final` are valid codes of their fields."""
    for keyword, table in (("releases_key", errors.rule.releases_key), ("final", errors.rule.final)):
        for name, states in table.items():
            yield from errors.codes(errors.field(name), states, f"$.{keyword}.{name}")


def _check_rejections(errors: RuleErrors) -> Iterator[Fatal]:
    """Check that `on_refused` writes only valid field values and never changes the key."""
    sides = [side.value for side in BOTH]
    for code, side in errors.rule.rejecting_systems().items():
        if side not in sides:
            yield errors.error(f"$.on_refused.{code}.at", "", _("unknown system"), sides)
    for code, named in errors.rule.written_on_rejection().items():
        for name, value in named.items():
            field = errors.field(name)
            where = f"$.on_refused.{code}.{name}"
            if name in errors.rule.key:
                yield errors.error(where, name, _("`on_refused` cannot change a key field"))
            elif value is None:
                if _canon(errors, name) != "text":
                    yield errors.error(
                        where, name, _("a rejection message can only be written to a text field")
                    )
            elif field.codes:
                yield from errors.codes(field, (value,), where)
            elif field.rows or not all(
                turns_back(lens, value) for side in BOTH if (lens := lens_of(field, side))
            ):
                yield errors.error(where, name, _(t'"{value}" is not a valid value for this field'))


def _check_moves(errors: RuleErrors) -> Iterator[Fatal]:
    """Check `moved_from` and `moved_to` for typos, which would cause moves to be missed silently."""
    keywords = sorted(MOVED)
    for name in ("moved_from", "moved_to"):
        keyword = getattr(errors.rule, name)
        if keyword is not None and keyword not in keywords and any(suggest_spelling(keyword, keywords)):
            yield errors.unknown(f"$.{name}", "", _("metadata field"), keyword, keywords)


def _canon(errors: RuleErrors, name: str) -> str | None:
    field: FieldRule = errors.field(name)
    return next((lens.canon for side in BOTH if (lens := lens_of(field, side)) is not None), None)
