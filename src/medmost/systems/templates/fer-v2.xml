{# Responses to КУ ФЭР, version 2. The hub's schema forbids empty elements, except Book_Id_Mis and Comment. #}
{% macro optional(name, value) %}{% if value %}<{{ name }}>{{ value }}</{{ name }}>{% endif %}{% endmacro %}
{% macro clinic(one) %}<MO><MO_Id>{{ one.oid }}</MO_Id><MO_OID>{{ one.oid }}</MO_OID><MO_Name>{{ one.name }}</MO_Name><MO_Address>{{ one.address or "Адрес не указан" }}</MO_Address>{{ optional("MO_Phone", one.phone) }}</MO>{% endmacro %}
<{{ method }}Response xmlns="{{ namespace }}">
{% set names_booking = method in ("CancelAppointment", "ReferralAppointmentInformation") %}
{{ optional("Session_ID", not names_booking and session) }}
{% if names_booking and error is defined %}
<Book_Id_Mis>{{ asked.id }}</Book_Id_Mis><Status_Code>{{ (status or error).code }}</Status_Code><Comment>{{ (status or error).text }}</Comment>
{% elif names_booking %}
<Book_Id_Mis>{{ booked.id }}</Book_Id_Mis><Status_Code>SUCCESS</Status_Code><Comment/>
{% elif booked is defined %}
<Book_Id_Mis>{{ booked.id }}</Book_Id_Mis><Status><Status_Code>SUCCESS</Status_Code></Status>
<Slot_Id>{{ booked.slot }}</Slot_Id><Visit_Time>{{ booked.at }}</Visit_Time>{{ optional("Room", booked.room) }}
{% elif method == "CreateAppointment" %}
<Book_Id_Mis/><Status><Status_Code>{{ status.code }}</Status_Code><Comment>{{ status.text }}</Comment></Status>
<Slot_Id>{{ asked.slot }}</Slot_Id><Visit_Time>{{ asked.at }}</Visit_Time>
{% elif error is defined %}
<Error><Error_Code>{{ error.code }}</Error_Code><Error_Message>{{ error.text }}</Error_Message></Error>
{% elif patient is defined %}
<Patient_Id>{{ patient }}</Patient_Id>
{% elif organizations is defined %}
<MO_List>
{# A city has a thousand clinics, so the line of each is rendered once. #}
{{ organizations | cached_lines(clinic) }}
</MO_List>
{% elif posts is defined %}
<Service_Post_Specs>
{% for post in posts %}
<Service_Post><Post><Post_Id>{{ post.id }}</Post_Id></Post></Service_Post>
{% endfor %}
</Service_Post_Specs>
{% elif doctors is defined %}
<MO_Resource_List>
{% for oid, some in doctors.items() %}
<MO_Available>{{ clinic(clinics[oid]) }}<Resource_Available>
{% for one in some %}
<Resource><Specialist><Last_Name>{{ one.last_name or "—" }}</Last_Name><First_Name>{{ one.first_name or "—" }}</First_Name>{{ optional("Middle_Name", one.patronymic) }}<SNILS>{{ one.snils }}</SNILS><Post><Post_Id>{{ one.post }}</Post_Id></Post></Specialist>
{% if one.days %}
<Available_Dates>{% for day in one.days %}<Available_Date>{{ day }}T00:00:00+03:00</Available_Date>{% endfor %}</Available_Dates>
{% endif %}
</Resource>
{% endfor %}
</Resource_Available></MO_Available>
{% endfor %}
</MO_Resource_List>
{% elif times is defined %}
{# Room is optional, but a client of a live service discards the slots without it. #}
<Schedule>
{% for one in times %}
<Slots><Slot_Id>{{ one.id }}</Slot_Id><VisitTime>{{ one.at }}</VisitTime><Room>{{ one.room or "не указан" }}</Room></Slots>
{% endfor %}
</Schedule>
{% endif %}
</{{ method }}Response>
