{# Responses to КУ ФЭР, version 2. Every element is in the namespace. fer-v2.xsd describes them. #}
<{{ method }}Response xmlns="{{ namespace }}">
{% if session %}
<Session_ID>{{ session }}</Session_ID>
{% endif %}
{% if error is defined %}
<Error><errorDetail><errorCode>{{ error.code }}</errorCode><errorMessage>{{ error.text }}</errorMessage></errorDetail></Error>
{% if status %}
<Status><Status_Code>{{ status.code }}</Status_Code><Comment>{{ status.text }}</Comment></Status>
{% endif %}
{% elif patient is defined %}
<Patient_Id>{{ patient }}</Patient_Id>
{% elif organizations is defined %}
<MO_List>
{% for one in organizations %}
<MO><MO_Id>{{ one.oid }}</MO_Id><MO_OID>{{ one.oid }}</MO_OID><MO_Name>{{ one.name }}</MO_Name><MO_Address>{{ one.address }}</MO_Address><MO_Phone>{{ one.phone }}</MO_Phone></MO>
{% endfor %}
</MO_List>
{% elif posts is defined %}
{% for post in posts %}
<Post><Post_Id>{{ post.id }}</Post_Id><Post_Name>{{ post.name }}</Post_Name></Post>
{% endfor %}
{% elif doctors is defined %}
<MO_Resource_List>
{% for clinic, some in doctors.items() %}
<MO_Available><MO_OID>{{ clinic }}</MO_OID><MO><MO_Id>{{ clinic }}</MO_Id><MO_OID>{{ clinic }}</MO_OID></MO><Resource_Available>
{% for one in some %}
<Resource><Specialist><Last_Name>{{ one.last_name }}</Last_Name><First_Name>{{ one.first_name }}</First_Name><Middle_Name>{{ one.patronymic }}</Middle_Name><SNILS>{{ one.snils }}</SNILS></Specialist>
{% if one.days %}
<Available_Dates>{% for day in one.days %}<Available_Date>{{ day }}T00:00:00+03:00</Available_Date>{% endfor %}</Available_Dates>
{% else %}
{# The second name contains a Cyrillic С, because a client of a live service expects it. #}
<No_Schedule_Reason><No_Schedule_Reason_Code>NO_FREE_SLOTS</No_Schedule_Reason_Code><No_Schedule_Reason_Сode>NO_FREE_SLOTS</No_Schedule_Reason_Сode></No_Schedule_Reason>
{% endif %}
</Resource>
{% endfor %}
</Resource_Available></MO_Available>
{% endfor %}
</MO_Resource_List>
{% elif times is defined %}
<Schedule>
{% for one in times %}
<Slots><Slot_Id>{{ one.id }}</Slot_Id><VisitTime>{{ one.at }}</VisitTime><Room>{{ one.room }}</Room></Slots>
{% endfor %}
</Schedule>
{% elif booked is defined %}
<Status><Status_Code>SUCCESS</Status_Code></Status>
<Book_Id_Mis>{{ booked.id }}</Book_Id_Mis>
{% if booked.slot %}
<Slot_Id>{{ booked.slot }}</Slot_Id>
<Visit_Time>{{ booked.at }}</Visit_Time>
<Room>{{ booked.room }}</Room>
{% endif %}
{% endif %}
</{{ method }}Response>
