{# The registerDocument request to РЭМД. Its schema is not public, so the names, values and order of the elements
   and the CRC-32 checksum are unconfirmed. Alternative checksums: by_doctor|adler32, by_doctor|digest("md5"). #}
<e:registerDocumentRequest xmlns:e="http://egisz.rosminzdrav.ru/iehr/emdr/service/">
<e:localUid>{{ uid }}</e:localUid>
<e:kind version="{{ kind_version }}">{{ kind }}</e:kind>
{% if system %}
<e:system>{{ system }}</e:system>
{% endif %}
<e:documentNumber>{{ number }}</e:documentNumber>
<e:creationDateTime>{{ created }}</e:creationDateTime>
<e:organization>{{ organization }}</e:organization>
{% if department %}
<e:department><e:localId>{{ department }}</e:localId><e:name>{{ department_name }}</e:name></e:department>
{% endif %}
<e:patient>
<e:surname>{{ patient.surname }}</e:surname>
<e:name>{{ patient.name }}</e:name>
{% if patient.patronymic %}
<e:patrName>{{ patient.patronymic }}</e:patrName>
{% endif %}
<e:gender>{{ patient.gender }}</e:gender>
<e:birthDate>{{ patient.birth_date }}</e:birthDate>
<e:snils>{{ patient.snils }}</e:snils>
<e:enp>{{ patient.policy_number }}</e:enp>
<e:localId>{{ patient.id }}</e:localId>
</e:patient>
<e:personalSignatures><e:item>
<e:signer>
<e:localId>{{ doctor.id }}</e:localId>
<e:role version="{{ role_version }}">DOCTOR</e:role>
<e:surname>{{ doctor.surname }}</e:surname>
<e:name>{{ doctor.name }}</e:name>
{% if doctor.patronymic %}
<e:patrName>{{ doctor.patronymic }}</e:patrName>
{% endif %}
<e:snils>{{ doctor.snils }}</e:snils>
<e:position version="{{ doctor.post_version }}">{{ doctor.post }}</e:position>
</e:signer>
<e:signature><e:data>{{ by_doctor|base64 }}</e:data><e:checksum>{{ by_doctor|crc32 }}</e:checksum></e:signature>
</e:item></e:personalSignatures>
<e:orgSignature><e:data>{{ by_organization|base64 }}</e:data><e:checksum>{{ by_organization|crc32 }}</e:checksum></e:orgSignature>
</e:registerDocumentRequest>
