"""A minimal OpenID provider built on Authlib, with discovery, mandatory PKCE and nonce, and ID tokens."""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

from authlib.integrations.flask_oauth2 import AuthorizationServer
from authlib.oauth2.rfc6749 import AuthorizationCodeMixin, ClientMixin, grants
from authlib.oauth2.rfc7636 import CodeChallenge
from authlib.oidc.core import AuthorizationSessionMixin, OpenIDCode
from flask import Flask, jsonify, request
from joserfc.jwk import KeySet, RSAKey
from werkzeug.serving import make_server

SECRET = "a secret of two & more words"


@dataclass
class Person:
    sub: str
    claims: dict[str, Any]
    user_info: dict[str, Any] | None = field(default_factory=dict)
    """The claims that the ID token omits. If it is None, the UserInfo endpoint fails."""


class Client(ClientMixin):  # type: ignore[misc]  # untyped
    def get_client_id(self) -> str:
        return "medmost"

    def get_allowed_scope(self, scope: str) -> str:
        return scope

    def check_redirect_uri(self, redirect_uri: str) -> bool:
        return redirect_uri.endswith(("/sign-in/openid/return", "/link/esia"))

    def check_client_secret(self, client_secret: str) -> bool:
        return client_secret == SECRET

    def check_endpoint_auth_method(self, method: str, endpoint: str) -> bool:
        return method == "client_secret_basic"

    def check_response_type(self, response_type: str) -> bool:
        return response_type == "code"

    def check_grant_type(self, grant_type: str) -> bool:
        return grant_type == "authorization_code"


@dataclass
class Code(AuthorizationCodeMixin):  # type: ignore[misc]  # untyped
    sub: str
    redirect_uri: str
    scope: str
    nonce: str
    code_challenge: str
    code_challenge_method: str
    auth_time: int

    def get_redirect_uri(self) -> str:
        return self.redirect_uri

    def get_scope(self) -> str:
        return self.scope

    def get_nonce(self) -> str:
        return self.nonce

    def get_auth_time(self) -> int:
        return self.auth_time

    def get_acr(self) -> None:
        return None

    get_amr = get_acr


@dataclass
class Login(AuthorizationSessionMixin):  # type: ignore[misc]  # untyped
    """A session in which the user has logged in for this very request."""

    person: Person
    at: float

    def get_user(self) -> Person:
        return self.person

    def get_request_time(self, *_: Any) -> float:
        return self.at

    get_interaction_time = get_request_time


def _add_user_info(app: Flask) -> Callable[..., None]:
    """Add the UserInfo endpoint, and return the callback that registers its access tokens."""
    users_by_token: dict[str, Person] = {}

    def save_token(token: dict[str, Any], oauth_request: Any) -> None:
        users_by_token[f"Bearer {token['access_token']}"] = oauth_request.user

    @app.get("/userinfo")
    def user_info() -> Any:
        person = users_by_token[request.headers["Authorization"]]
        if person.user_info is None:
            return jsonify({}), 502
        return jsonify({"sub": person.sub, **person.user_info})

    return save_token


@contextmanager
def openid_provider(users: list[Person]) -> Iterator[str]:
    """Run the provider and yield its issuer URL. A client logs in by posting a user's `sub` to `/in`."""
    app = Flask(__name__)
    codes = dict[str, Code]()
    issuer = [""]
    users_by_sub = {person.sub: person for person in users}
    key = RSAKey.generate_key(2048, {"use": "sig", "kid": "one"})

    class Grant(grants.AuthorizationCodeGrant):  # type: ignore[misc]  # untyped
        def save_authorization_code(self, code: str, oauth_request: Any) -> None:
            data = oauth_request.payload.data
            names = ("redirect_uri", "scope", "nonce", "code_challenge", "code_challenge_method")
            codes[code] = Code(
                sub=oauth_request.user.sub, auth_time=int(time.time()), **{name: data[name] for name in names}
            )

        def query_authorization_code(self, code: str, client: Any) -> Code | None:
            return codes.get(code)

        def delete_authorization_code(self, authorization_code: Code) -> None:
            codes.clear()

        def authenticate_user(self, authorization_code: Code) -> Person:
            return users_by_sub[authorization_code.sub]

    class IdToken(OpenIDCode):  # type: ignore[misc]  # untyped
        def exists_nonce(self, nonce: str, oauth_request: Any) -> bool:
            return any(code.nonce == nonce for code in codes.values())

        def get_client_claims(self, client: Any) -> dict[str, Any]:
            return {"iss": issuer[0]}

        def get_encode_header(self, client: Any) -> dict[str, str]:
            return {"alg": "RS256", "kid": "one"}

        def generate_user_info(self, user: Person, scope: str, claims: Any = None) -> dict[str, Any]:
            return {"sub": user.sub, **user.claims}

    class Challenge(CodeChallenge):  # type: ignore[misc]  # untyped
        def is_code_challenge_required(self, *_: Any) -> bool:
            return True

    server = AuthorizationServer(
        app, query_client=lambda _: Client(), save_token=_add_user_info(app), resolve_jwks=lambda: key
    )
    server.register_grant(Grant, [IdToken(require_nonce=True), Challenge()])

    @app.get("/.well-known/openid-configuration")
    def discovery() -> Any:
        return jsonify(
            issuer=issuer[0],
            authorization_endpoint=f"{issuer[0]}/in",
            token_endpoint=f"{issuer[0]}/token",
            userinfo_endpoint=f"{issuer[0]}/userinfo",
            jwks_uri=f"{issuer[0]}/keys",
        )

    @app.get("/keys")
    def keys() -> Any:
        return jsonify(KeySet([key]).as_dict(private=False))

    @app.post("/in")
    def authorize() -> Any:
        person = users_by_sub[request.form["sub"]]
        grant = server.get_consent_grant(session=Login(person, time.time()))
        return server.create_authorization_response(grant_user=person, grant=grant)

    @app.post("/token")
    def token() -> Any:
        return server.create_token_response()

    http_server = make_server("127.0.0.1", 0, app, threaded=True)
    issuer[0] = f"http://127.0.0.1:{http_server.server_port}"
    thread = threading.Thread(target=http_server.serve_forever, args=(0.05,))
    thread.start()
    try:
        yield issuer[0]
    finally:
        http_server.shutdown()
        thread.join()
        http_server.server_close()
