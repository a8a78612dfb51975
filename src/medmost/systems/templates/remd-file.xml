{# The response to getDocumentFile: the file, or why there is none. The element names are inferred. #}
<e:getDocumentFileResponse xmlns:e="{{ namespace|default("http://egisz.rosminzdrav.ru/iehr/emdr/service/", true) }}">
{% if file %}
<e:status>success</e:status>
<e:data>{{ file|base64 }}</e:data>
<e:checksum>{{ file|crc32 }}</e:checksum>
{% else %}
<e:status>error</e:status>
<e:errors><e:item><e:code>FILE_WAS_NOT_SENT</e:code><e:message>{{ why }}</e:message></e:item></e:errors>
{% endif %}
</e:getDocumentFileResponse>
