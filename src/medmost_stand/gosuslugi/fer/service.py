"""The КУ ФЭР endpoint: one URL for all methods, and a WSDL that lists them."""

from aiohttp import web

from medmost_stand.data.rejection import RequestRejected
from medmost_stand.gosuslugi.fer.envelope import V2, SoapFault, build_response, fault, parse
from medmost_stand.gosuslugi.fer.methods import HubMethods, Methods, error_result, to_fer_error
from medmost_stand.gosuslugi.fer.sessions import FerError
from medmost_stand.server.api import Parameter, Route
from medmost_stand.server.call import Call

ADDRESS = "/fer/ErWebService"


class FerService:
    """A SOAP service that responds with HTTP 200 and a result code in the body.

    An invalid request gets `soap:Fault` with HTTP 400. SOAP 1.1 uses 500 for every fault, but this service
    follows SOAP 1.2 for client errors, so that 5xx means a server failure.
    """

    def __init__(self, methods: Methods | HubMethods) -> None:
        self._methods = methods

    def routes(self) -> list[Route]:
        action = Parameter("SOAPAction", "header", "Имя метода")
        responses = {200: "Ответ метода", 400: "soap:Fault"}
        return [
            Route(
                "POST",
                ADDRESS,
                self.call,
                "КУ ФЭР «Запись к врачу», SOAP",
                "open",
                parameters=(action,),
                answers=responses,
                response_type="text/xml",
            ),
            Route(
                "GET", ADDRESS, self.describe, "WSDL", "open", answers={200: "WSDL"}, response_type="text/xml"
            ),
        ]

    async def call(self, call: Call) -> web.Response:
        try:
            request = parse(await call.request.read(), call.request.headers.get("SOAPAction", ""))
            method = self._methods.table.get(request.method)
            if method is None:
                raise SoapFault(f"Метода нет; есть: {', '.join(self._methods.table)}")
        except SoapFault as error:
            return _xml(fault(str(error)), 400)
        try:
            response = build_response(request, method(request))
        except FerError as refused:
            return _xml(build_response(request, error_result(request, refused)))
        except RequestRejected as rejection:
            return _xml(build_response(request, error_result(request, to_fer_error(request, rejection))))
        await self._methods.committed()
        return _xml(response)

    async def describe(self, call: Call) -> web.Response:
        """Return a WSDL that lists the methods. Its messages allow any content."""
        address = str(call.request.url.with_query(None))
        names = list(self._methods.table)
        elements = "".join(
            f'<xs:element name="{name}{suffix}"><xs:complexType><xs:sequence><xs:any minOccurs="0" '
            'maxOccurs="unbounded" '
            f'processContents="lax"/></xs:sequence></xs:complexType></xs:element>'
            for name in names
            for suffix in ("Request", "Response")
        )
        messages = "".join(
            f'<wsdl:message name="{name}{suffix}"><wsdl:part name="body" '
            f'element="er:{name}{suffix}"/></wsdl:message>'
            for name in names
            for suffix in ("Request", "Response")
        )
        port = "".join(
            f'<wsdl:operation name="{name}"><wsdl:input message="er:{name}Request"/>'
            f'<wsdl:output message="er:{name}Response"/></wsdl:operation>'
            for name in names
        )
        bindings = "".join(
            f'<wsdl:operation name="{name}"><soap:operation soapAction="{name}"/><wsdl:input><soap:body '
            'use="literal"/>'
            f'</wsdl:input><wsdl:output><soap:body use="literal"/></wsdl:output></wsdl:operation>'
            for name in names
        )
        return _xml(
            (
                f'<?xml version="1.0" encoding="UTF-8"?><wsdl:definitions targetNamespace="{V2}" '
                f'xmlns:er="{V2}" '
                'xmlns:wsdl="http://schemas.xmlsoap.org/wsdl/" '
                'xmlns:soap="http://schemas.xmlsoap.org/wsdl/soap/" '
                f'xmlns:xs="http://www.w3.org/2001/XMLSchema"><wsdl:types><xs:schema targetNamespace="{V2}" '
                f'elementFormDefault="qualified">{elements}</xs:schema></wsdl:types>{messages}'
                f'<wsdl:portType name="ErWebService">{port}</wsdl:portType>'
                '<wsdl:binding name="ErWebServiceSoap" type="er:ErWebService">'
                f'<soap:binding transport="http://schemas.xmlsoap.org/soap/http"/>{bindings}</wsdl:binding>'
                '<wsdl:service name="ErWebService"><wsdl:port name="ErWebServiceSoap" '
                'binding="er:ErWebServiceSoap">'
                f'<soap:address location="{address}"/></wsdl:port></wsdl:service></wsdl:definitions>'
            ).encode()
        )


def _xml(body: bytes, status: int = 200) -> web.Response:
    return web.Response(body=body, status=status, content_type="text/xml", charset="utf-8")
