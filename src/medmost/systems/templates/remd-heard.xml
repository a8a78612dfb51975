{# The acknowledgment of a registration result. The element names are inferred. #}
<c:sendRegisterDocumentResultResponse xmlns:c="http://egisz.rosminzdrav.ru/iehr/emdr/callback/"><c:status>success</c:status></c:sendRegisterDocumentResultResponse>
