"""The commands that get and end a token."""

import argparse
import getpass
import re
import secrets
import sys
import time
import webbrowser
from dataclasses import replace
from pathlib import Path

from . import _settings
from ._client import Client
from ._console import local_time, say
from ._errors import JSON, APIError, Error, printable
from ._http import Connection, normalized_url, segment
from ._settings import Login


def _server(options: argparse.Namespace) -> Login:
    login = _settings.server(options.url, options.ca_file)
    if not login.url:
        if not sys.stdin.isatty():
            raise Error("add --url with the address of the cluster's web page; your administrator knows it")
        login.url = normalized_url(input("The address of the cluster's web page: ").strip())
    return login


def _secret(file: str | None, prompt: str) -> str:
    if file in (None, "-") and sys.stdin.isatty():
        return getpass.getpass(prompt).strip()
    data = sys.stdin.buffer.read() if file is None or file == "-" else Path(file).read_bytes()
    # Windows PowerShell writes UTF-16.
    return data.decode("utf-16" if data.startswith(b"\xff\xfe") else "utf-8-sig", "replace").strip()


def _require_replaceable(options: argparse.Namespace) -> None:
    # Only an administrator can give such a token again.
    if (saved := _settings.load()).kind == "invitation" and not options.replace:
        raise Error(f"you are user {saved.user} at {saved.url}; add --replace to forget that token")


def _store(server: Login, kind: str, reply: JSON) -> None:
    token = reply["token"]
    expires = token.get("expiresUnixSeconds", 0)
    _settings.save(Login(server.url, reply["secret"], server.ca, token["user"], token.get("id", ""), kind, expires))
    until = f", until {local_time(expires)}" if expires else ""
    print(printable(f"you are user {token['user']} at {server.url}, with the role {token['role']}{until}"))


def join(options: argparse.Namespace) -> None:
    _require_replaceable(options)
    server = _server(options)
    invitation = options.token if options.token not in (None, "-") else _secret(options.token_file, "Invitation: ")
    # An invitation works once. With the saved secret, running the command again gets a token whose reply was lost.
    saved = _settings.load()
    saved = replace(saved, retry_secret=saved.retry_secret or secrets.token_hex(32))
    _settings.save(saved)
    body = {"invitation": invitation, "retrySecret": saved.retry_secret}
    _store(server, "invitation", Connection(server.url, ca=server.ca, retry_seconds=60).json("POST", "/join", body))


def login(options: argparse.Namespace) -> None:
    _require_replaceable(options)
    server = _server(options)
    if options.token_file:
        secret = _secret(options.token_file, "Token: ")
        session = Connection(server.url, secret, server.ca, retry_seconds=60).json("GET", "/session")
        return _store(server, "token", {"secret": secret, "token": session})
    connection = Connection(server.url, ca=server.ca, retry_seconds=60)
    names = [provider["name"] for provider in connection.json("GET", "/login").get("providers", [])]
    if not names:
        raise Error("the cluster has no login provider; ask for an invitation and run `godwit join`, or --token-file")
    if options.provider is None and len(names) > 1:
        raise Error(f"choose a provider with --provider: {', '.join(names)}")
    begun = connection.json("POST", "/device-logins", {"provider": options.provider or names[0]})
    say(f"open this page on any device, and confirm the code {begun['userCode']}:\n{begun['address']}")
    _open(begun["address"], options)
    # The server ends this with an error when the code expires.
    while "token" not in (reply := connection.json("POST", "/device-logins/finish", {"id": begun["id"]})):
        time.sleep(1)
    _store(server, "login", reply)


def _open(address: str, options: argparse.Namespace) -> None:
    # On Windows, other addresses would start programs. Linux may have only a browser that takes over the terminal.
    if not options.no_open and sys.platform in ("win32", "darwin") and address.startswith(("https://", "http://")):
        webbrowser.open(address)


def logout(options: argparse.Namespace) -> None:
    saved = _settings.load()
    if saved.kind == "invitation" and not options.force:
        raise Error(
            "this revokes your token and all that it has created, so you would need a new invitation; add --force"
        )
    if saved.token_id:
        try:
            Connection(saved.url, saved.token, saved.ca, 10).json("DELETE", f"/tokens/{segment(saved.token_id)}")
        except Error as error:
            if not isinstance(error, APIError) or error.status not in (401, 404):
                raise Error(f"{error}; the token is still valid, and saved in {_settings.login_file()}") from error
    elif saved.token:
        say("the token is forgotten here, and stays valid until you revoke it")
    _settings.save(Login(saved.url, ca=saved.ca))


def web(options: argparse.Namespace) -> None:
    client = Client(options.url, ca_file=options.ca_file)
    link = f"{client.url}/#token={client.request('POST', '/tokens', {'isLink': True})['secret']}"
    say("this link signs one browser in, within five minutes")
    print(printable(link))
    _open(link, options)


def seconds(text: str) -> int:
    units = {"s": 1, "m": 60, "min": 60, "h": 3600, "d": 86400}
    if not (found := re.fullmatch("([1-9][0-9]{0,8})(s|m|min|h|d)", text)):
        raise argparse.ArgumentTypeError("write it as 90min, 12h or 30d")
    return int(found[1]) * units[found[2]]


def create_token(options: argparse.Namespace) -> None:
    body = {"name": options.name, "role": options.role, "lifetimeSeconds": options.lifetime}
    reply = Client(options.url, ca_file=options.ca_file).request("POST", "/tokens", body)
    say(f"the token is shown only now, and is valid until {local_time(reply['token']['expiresUnixSeconds'])}")
    print(printable(reply["secret"]))
