{# The acknowledgment of a registration result. #}
<c:sendRegisterDocumentResultResponse xmlns:c="{{ namespace|default("http://egisz.rosminzdrav.ru/iehr/emdr/callback/", true) }}"><c:status>success</c:status></c:sendRegisterDocumentResultResponse>
