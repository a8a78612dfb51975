{# The request that reports a visit's status to the hub. The element order and the codes are assumed. #}
<UpdateAppointmentStatusRequest xmlns="http://www.rt-eu.ru/med/er/v2_0">
<Book_Id_Mis>{{ booking }}</Book_Id_Mis>
<Status_Code>{{ status }}</Status_Code>
{% if comment %}
<Comment>{{ comment }}</Comment>
{% endif %}
</UpdateAppointmentStatusRequest>
