{# The header that all editions share. In newer ones, the caller supplies the code, and only the author signs. #}
{% macro beginning(type, template_id, name) %}
<realmCode code="RU"/>
<typeId root="2.16.840.1.113883.1.3" extension="POCD_MT000040"/>
<templateId root="{{ template_id }}"/>
<id root="{{ organization.system }}.51" extension="{{ document.number }}"/>
{% if caller is defined %}{{ caller() }}{% else %}<code {{ code("1.2.643.5.1.13.13.11.1522", type) }}/>{% endif +%}
<title>{{ name }}</title>
<effectiveTime value="{{ document.created | time }}"/>
{% if record.access_label is defined and record.access_label and record.access_label != "normal" %}
<confidentialityCode {{ code("1.2.643.5.1.13.13.99.2.285", "R" if record.access_label == "restricted" else "V") }}/>
{% else %}
<confidentialityCode {{ code("1.2.643.5.1.13.13.99.2.285", "N") }}/>
{% endif %}
<languageCode code="ru-RU"/>
<setId root="{{ organization.system }}.50" extension="{{ document.set }}"/>
<versionNumber value="{{ document.version }}"/>
<recordTarget>
  <patientRole>
    <id root="{{ organization.system }}.10" extension="{{ patient.id }}"/>
    <id root="1.2.643.100.3" extension="{{ patient.snils | snils }}"/>
    <identity:IdentityDoc nullFlavor="NI"/>
    <identity:InsurancePolicy>
      <identity:InsurancePolicyType {{ typed("CD") }} {{ code("1.2.643.5.1.13.13.11.1035", policy_type()) }}/>
      <identity:Number {{ typed("ST") }}>{{ patient.policy_number }}</identity:Number>
    </identity:InsurancePolicy>
    <addr nullFlavor="NI"/>
    {% if patient.phone %}<telecom value="tel:{{ patient.phone }}"/>{% endif %}
    <patient>
      {{ person(patient.last_name, patient.first_name, patient.patronymic) }}
      <administrativeGenderCode {{ code("1.2.643.5.1.13.13.11.1040", patient.sex | lookup({"male": "1", "female": "2"})) }}/>
      <birthTime value="{{ patient.birth_date | time }}"/>
    </patient>
    <providerOrganization>
      {{ organization_id() }}
      <identity:Props><identity:Ogrn {{ typed("ST") }}>{{ organization.ogrn }}</identity:Ogrn></identity:Props>
      {{ whereabouts() }}
    </providerOrganization>
  </patientRole>
</recordTarget>
<author>
  <time nullFlavor="NI"/>
  <assignedAuthor>{{ doctor() }}</assignedAuthor>
</author>
<custodian>
  <assignedCustodian>
    <representedCustodianOrganization classCode="ORG">
      {{ organization_id() }}
      {{ whereabouts() }}
    </representedCustodianOrganization>
  </assignedCustodian>
</custodian>
<informationRecipient>
  <intendedRecipient>
    <receivedOrganization>
      <id root="1.2.643.5.1.13"/>
      <name>Министерство здравоохранения Российской Федерации (ИЭМК)</name>
    </receivedOrganization>
  </intendedRecipient>
</informationRecipient>
{% if caller is not defined %}
<legalAuthenticator>
  <time nullFlavor="NI"/>
  <signatureCode nullFlavor="NI"/>
  <assignedEntity>{{ doctor() }}</assignedEntity>
</legalAuthenticator>
{% endif %}
{% endmacro %}

{# Editions 75 and 110 require an explicit type on some elements. Later editions forbid it. #}
{% macro typed(name) %}{% if edition.number in ("75", "110") %}xsi:type="{{ name }}"{% endif %}{% endmacro %}

{% macro organization_id() %}
<id root="{{ organization.oid }}"{% if organization.department %} extension="{{ organization.department }}"{% endif %}/>
{% endmacro %}

{% macro policy_type() %}
  {%- if patient.policy_type == "single" -%}{{ "3" if patient.valid_to else "2" }}
  {%- else -%}{{ patient.policy_type | lookup({"old": "1", "temporary": "4"}) }}
  {%- endif -%}
{% endmacro %}

{% macro person(last_name, first_name, patronymic) %}
<name>
  <family>{{ last_name }}</family>
  <given>{{ first_name }}</given>
  {% if patronymic %}<identity:Patronymic{% if edition.number != "220" %} xsi:type="ST"{% endif %}>{{ patronymic }}</identity:Patronymic>{% endif %}
</name>
{% endmacro %}

{% macro doctor_id() %}<id root="{{ organization.system }}.70" extension="{{ record.doctor_snils | digits }}"/>{% endmacro %}

{% macro doctor_post_and_name() %}
<code {{ code("1.2.643.5.1.13.13.11.1002", record.doctor_post) }}/>
<assignedPerson>{{ person(record.doctor_last_name, record.doctor_first_name, record.doctor_patronymic) }}</assignedPerson>
{% endmacro %}

{% macro doctor() %}
{{ doctor_id() }}
<id root="1.2.643.100.3" extension="{{ record.doctor_snils | snils }}"/>
{{ doctor_post_and_name() }}
<representedOrganization classCode="ORG">
  {{ organization_id() }}
  {{ whereabouts() }}
</representedOrganization>
{% endmacro %}

{% macro whereabouts() %}
<name>{{ organization.full_name }}</name>
{% if organization.phone %}<telecom value="tel:{{ organization.phone }}"/>{% endif %}
<addr>
  <streetAddressLine>{{ organization.address }}</streetAddressLine>
  <address:stateCode {{ typed("CD") }} {{ code("1.2.643.5.1.13.13.99.2.206", organization.region) }}/>
  {% if organization.postal_code %}<postalCode>{{ organization.postal_code }}</postalCode>{% else %}<postalCode nullFlavor="NI"/>{% endif %}
  <fias:Address nullFlavor="NI"/>
</addr>
{% endmacro %}

{# The caller supplies the performer, because editions require different details of the doctor. #}
{% macro event(type, times) %}
<documentationOf>
  <serviceEvent>
    <code {{ code("1.2.643.5.1.13.13.99.2.726", type) }}/>
    {{ times }}
    <medService:serviceForm nullFlavor="NI"/>
    {% if type == "4" %}<medService:serviceType nullFlavor="NI"/>{% endif %} {# optional except in a laboratory protocol #}
    <medService:serviceCond nullFlavor="NI"/>
    <performer typeCode="PPRF"><assignedEntity>{{ caller() }}</assignedEntity></performer>
  </serviceEvent>
</documentationOf>
{% endmacro %}

{% macro section(name) %}
<code {{ code("1.2.643.5.1.13.13.99.2.197", name) }}/>
<title>{{ caller() }}</title>
{% endmacro %}

{% macro quantity(value, unit) -%}
value="{{ value }}" unit="{{ unit | string | replace(" ", "") }}"
{%- endmacro %}

{% macro translation(value, unit) %}
<translation value="{{ value }}" {{ code_of("1.2.643.5.1.13.13.11.1358", unit) }}/>
{% endmacro %}

{# An observation with a code from 99.2.166. The caller supplies the value. #}
{% macro fact(number) %}
<observation classCode="OBS" moodCode="EVN">
  <code {{ code("1.2.643.5.1.13.13.99.2.166", number) }}/>
  {{ caller() }}
</observation>
{% endmacro %}
