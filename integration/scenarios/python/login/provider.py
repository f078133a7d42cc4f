"""A real OpenID Connect provider: Glewlwyd with HTTPS, which `install` has unpacked."""

import gzip
import http.client
import json
import os
import socket
import sqlite3
import ssl
import subprocess
import urllib.parse
from pathlib import Path
from typing import Any

from expectations import Failure, eventually, expect

PROGRAM = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "godwit/glewlwyd/usr")
PORT = 4593
PASSWORD = "not-a-secret"
CLIENT_SECRET = "a+client&secret=of/the-tests"

CONFIGURATION = """
port={port}
bind_address="{host}"
external_url="https://{host}:{port}"
api_prefix="api"
login_url="login.html"
static_files_path="{program}/share/glewlwyd/webapp/"
static_files_mime_types=({{extension=".html"; mime_type="text/html"}}, {{extension=".css"; mime_type="text/css"}},
    {{extension=".js"; mime_type="text/javascript"}}, {{extension=".json"; mime_type="application/json"}})
log_mode="console"
log_level="INFO"
session_key="SESSION"
admin_scope="g_admin"
profile_scope="g_profile"
hash_algorithm="SHA512"
user_module_path="{program}/lib/glewlwyd/user"
user_middleware_module_path="{folder}/none"
client_module_path="{program}/lib/glewlwyd/client"
user_auth_scheme_module_path="{program}/lib/glewlwyd/scheme"
plugin_module_path="{program}/lib/glewlwyd/plugin"
use_secure_connection=true
secure_connection_key_file="{folder}/tls.key"
secure_connection_pem_file="{folder}/tls.pem"
database={{type="sqlite3"; path="{folder}/database"}}
"""


def openssl(*words: object, text: str = "") -> str:
    command = ["openssl", *map(str, words)]
    return subprocess.run(command, input=text, capture_output=True, text=True, check=True).stdout


class Provider:
    """Listens on the address by which `peer` reaches this process, and has the clients `godwit` and `private`."""

    def __init__(self, folder: Path, peer: str, redirects: list[str]) -> None:
        expect(PROGRAM.exists(), "Glewlwyd is missing; run integration/scenarios/python/login/install")
        with socket.socket(type=socket.SOCK_DGRAM) as probe:
            probe.connect((peer, 9))
            self.host = probe.getsockname()[0]
        self.folder, self.certificate = folder, folder / "tls.pem"
        self.issuer = f"https://{self.host}:{PORT}/api/oidc"
        self._users: set[str] = set()
        self._prepare()
        self.start()
        self._administer("POST", "mod/plugin/", self._plugin("rsa"))
        client = {"client_id": "godwit", "name": "Godwit", "enabled": True, "confidential": False, "scope": []}
        flows = ["code", "device_authorization"]
        client |= {"redirect_uri": redirects, "authorization_type": flows}
        self._administer("POST", "client/", client)
        client |= {"client_id": "private", "confidential": True, "password": CLIENT_SECRET}
        self._administer("POST", "client/", client | {"token_endpoint_auth_method": ["client_secret_post"]})

    def _prepare(self) -> None:
        (self.folder / "none").mkdir(parents=True)
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", self.folder / "tls.key"]
        names = ["-subj", "/CN=provider", "-addext", f"subjectAltName=IP:{self.host}"]
        openssl("req", "-x509", *key, *names, "-out", self.certificate)
        schema = gzip.decompress((PROGRAM / "share/doc/glewlwyd/database/init.sqlite3.sql.gz").read_bytes()).decode()
        groups = """'$."data-format".groups', json('{"multiple": true, "read": true, "write": true}')"""
        groups += """, '$."data-format".verified', json('{"multiple": false, "read": true, "write": true}')"""
        allow_groups = f"UPDATE g_user_module_instance SET gumi_parameters = json_set(gumi_parameters, {groups})"
        database = sqlite3.connect(self.folder / "database")
        database.executescript(f"BEGIN; {schema}; {allow_groups}; COMMIT;")
        database.close()
        text = CONFIGURATION.format(host=self.host, port=PORT, program=PROGRAM, folder=self.folder)
        (self.folder / "configuration").write_text(text)

    def start(self) -> None:
        with (self.folder / "log").open("a") as log:
            command = [PROGRAM / "bin/glewlwyd", "-c", self.folder / "configuration"]
            self._process = subprocess.Popen(command, stdout=log, stderr=log)
        # The account that every new database of Glewlwyd has.
        self._session = eventually("the provider's start", lambda: self._sign_in("admin", "password"), pause=0.05)

    def stop(self) -> None:
        self._process.kill()
        self._process.wait()

    def set_user(self, name: str, *groups: str, verified: bool = False) -> None:
        user = {"username": name, "name": name, "email": f"{name}@example.org", "enabled": True}
        user |= {"scope": ["openid", "g_profile"], "groups": list(groups), "verified": str(verified)}
        if name in self._users:
            self._administer("PUT", f"user/{name}", user)
        else:
            self._administer("POST", "user/", user | {"password": PASSWORD})
        self._users.add(name)

    def rotate_key(self) -> None:
        """Signs with a new key from now on, and with ES256."""
        self._administer("PUT", "mod/plugin/oidc", self._plugin("ecdsa"))
        self._administer("PUT", "mod/plugin/oidc/reset", {})

    def confirm(self, user: str, address: str) -> str:
        """Does what a person does at the address of a login, and returns where the browser goes next."""
        session = self._sign_in(user, PASSWORD)
        for client in ("godwit", "private"):
            self._request("PUT", f"/api/auth/grant/{client}", {"scope": "openid"}, session)
        parts = urllib.parse.urlsplit(address)
        return self._request("GET", f"{parts.path}?{parts.query}&g_continue", None, session).headers["Location"]

    def _plugin(self, kind: str) -> dict[str, Any]:
        options = ["RSA"] if kind == "rsa" else ["EC", "-pkeyopt", "ec_paramgen_curve:P-256"]
        key = openssl("genpkey", "-algorithm", *options)
        claims = {"groups": "groups", "preferred_username": "username"}
        verified = {"name": "email_verified", "user-property": "verified", "type": "boolean", "mandatory": True}
        verified |= {"boolean-value-true": "True", "boolean-value-false": "False"}
        parameters = {
            "iss": self.issuer,
            "jwt-type": kind,
            "jwt-key-size": "256",
            "key": key,
            "cert": openssl("pkey", "-pubout", text=key),
            "jwks-show": True,
            "access-token-duration": 300,
            "refresh-token-duration": 3600,
            "code-duration": 120,
            "subject-type": "public",
            "auth-type-code-enabled": True,
            "auth-type-device-enabled": True,
            "device-authorization-expiration": 120,
            "device-authorization-interval": 1,
            "pkce-allowed": True,
            "pkce-required-public-client": True,
            "allowed-scope": ["openid"],
            "email-claim": "mandatory",
            "claims": [
                {"name": name, "user-property": source, "type": "string", "mandatory": True}
                for name, source in claims.items()
            ]
            + [verified],
        }
        return {"module": "oidc", "name": "oidc", "display_name": "oidc", "parameters": parameters}

    def _sign_in(self, user: str, password: str) -> str:
        answer = self._request("POST", "/api/auth/", {"username": user, "password": password}, "")
        return answer.headers["Set-Cookie"].split(";")[0]

    def _administer(self, method: str, path: str, body: object) -> None:
        self._request(method, f"/api/{path}", body, self._session)

    def _request(self, method: str, path: str, body: object, cookie: str) -> http.client.HTTPResponse:
        trust = ssl.create_default_context(cafile=self.certificate)
        connection = http.client.HTTPSConnection(self.host, PORT, context=trust, timeout=30)
        try:
            headers = {"Content-Type": "application/json", "Cookie": cookie}
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            answer = connection.getresponse()
            expect(answer.status < 400, f"the provider answers {method} {path} with {answer.status} {answer.read()!r}")
            return answer
        except OSError as error:
            raise Failure(f"the provider does not answer: {error}") from error
        finally:
            connection.close()
