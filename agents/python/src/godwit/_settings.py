"""The saved login."""

import dataclasses
import json
import os
import sys
import tempfile
import time
from pathlib import Path

from ._bodies import StrPath
from ._errors import Error, warn
from ._http import normalized_url

RENEWAL = "ask your administrator for `godwit user invite {} --existing`, and run `python -m godwit join --replace`"


@dataclasses.dataclass
class Login:
    url: str = ""
    token: str = dataclasses.field(default="", repr=False)
    # The CA's certificate in PEM; empty for the system's CAs.
    ca: str = ""
    user: str = ""
    token_id: str = ""
    # invitation, login or token
    kind: str = ""
    expires: float = 0
    # Of a join that has not succeeded yet.
    retry_secret: str = dataclasses.field(default="", repr=False)


def login_file() -> Path:
    if sys.platform == "win32":
        # Only its user can read this folder, and unlike APPDATA it is not copied to other machines.
        base = os.environ.get("LOCALAPPDATA") or Path.home() / "AppData/Local"
    else:
        base = os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config"
    return Path(base, "godwit", "web-login.json")


def load() -> Login:
    path = login_file()
    try:
        if sys.platform != "win32" and path.stat().st_mode & 0o077:
            raise Error(f"other users can read your token; run `chmod 600 {path}`")
        values = json.loads(path.read_bytes())
        return Login(**{field.name: values[field.name] for field in dataclasses.fields(Login) if field.name in values})
    except FileNotFoundError:
        return Login()
    except (ValueError, TypeError) as error:
        raise Error(f"{path} is damaged; delete it, and log in again") from error


def save(login: Login) -> None:
    login_file().parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    write_atomically(login_file(), json.dumps(dataclasses.asdict(login), indent=2))


def write_atomically(path: Path, text: str) -> None:
    """Replaces a file with one that only its owner can read."""
    descriptor, name = tempfile.mkstemp(dir=path.parent)
    try:
        with open(descriptor, "w", encoding="utf-8") as file:
            file.write(text)
            file.flush()
            os.fsync(descriptor)
        os.replace(name, path)
    finally:
        Path(name).unlink(missing_ok=True)


def server(url: str | None, ca_file: StrPath | None) -> Login:
    """The chosen server, with the saved login only if that is for the same server."""
    saved = load()
    url = url or os.environ.get("GODWIT_URL") or saved.url
    login = saved if not url or normalized_url(url) == saved.url else Login(normalized_url(url))
    if ca_file := ca_file or os.environ.get("GODWIT_CA_FILE"):
        login.ca = Path(ca_file).read_bytes().decode("ascii", "ignore")
    return login


def credentials(url: str | None, token: str | None, ca_file: StrPath | None) -> Login:
    login = server(url, ca_file)
    if token := token or os.environ.get("GODWIT_TOKEN"):
        if not login.url:
            raise Error("name the server's address, with url or GODWIT_URL")
        return Login(login.url, token.strip(), login.ca)
    if not login.token:
        raise Error(
            f"you are not logged in{login.url and ' at ' + login.url}; run `python -m godwit join` with an invitation, "
            "or `python -m godwit login`, or set GODWIT_URL and GODWIT_TOKEN"
        )
    days = (login.expires - time.time()) / 86400
    if login.kind == "invitation" and days < 30:
        warn(f"your token {f'expires in {days:.0f} days' if days > 0 else 'has expired'}; {RENEWAL.format(login.user)}")
    elif login.kind == "login" and days < 0:
        warn("your login has expired; run `python -m godwit login`")
    return login
