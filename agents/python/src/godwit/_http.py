"""Requests to godwit-web, with retries."""

import contextlib
import functools
import http.client
import ipaddress
import json
import queue
import random
import re
import secrets
import ssl
import threading
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable, Generator, Iterable, Iterator
from dataclasses import dataclass
from typing import Any, TypeVar

from ._errors import JSON, APIError, Error, Unreachable, printable

T = TypeVar("T")
Read = Callable[[int], bytes]
BLOCK = 1 << 20
# Longer than the server's keep-alive interval of 15 s, and than the 60 s for which it waits for a function's call.
TIMEOUT_SECONDS = 90
# A server that has never answered probably has another address.
FIRST_RETRY_SECONDS = 3


@dataclass
class Body:
    """A request's body that is read while it is sent. `chunks` is called for each attempt."""

    size: int
    chunks: Callable[[], Iterable[bytes]]
    type: str = "application/octet-stream"


def segment(text: str) -> str:
    return urllib.parse.quote(text, safe="")


def is_transient(error: Error) -> bool:
    return isinstance(error, Unreachable) or isinstance(error, APIError) and error.status in (408, 429, 502, 503, 504)


class Backoff:
    """Waits between attempts, until they have failed for some time without a break."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self._waited, self._pause = 0.0, 0.1
        self._began: float | None = None

    def wait_or_raise(self, error: Error, seconds: float) -> None:
        now = time.monotonic()
        # An attempt counts for at most its timeout, because some systems' clocks run on while a laptop sleeps.
        self._waited += min(now - (self._began or now), TIMEOUT_SECONDS)
        if not is_transient(error) or self._waited >= seconds:
            raise error
        self._began = now
        time.sleep(self._pause * random.uniform(0.5, 1))
        self._pause = min(2 * self._pause, 5)


def normalized_url(url: str) -> str:
    """The address of the web page, without a slash at its end. Refuses one that would expose the token."""
    try:
        parts = urllib.parse.urlsplit(url if "://" in url else f"https://{url}")
        is_valid = parts.hostname and parts.port != 0 and parts.scheme in ("http", "https") and "@" not in parts.netloc
    except ValueError:
        is_valid = False
    if not is_valid or not re.fullmatch("[!-~]+", url):
        raise Error("write the server's address as https://HOST[:PORT][/PATH]")
    if parts.scheme == "http" and not _is_loopback(parts.hostname or ""):
        raise Error(f"your token would reach {parts.hostname} unencrypted; use an https:// address")
    return f"{parts.scheme}://{parts.netloc}{parts.path.rstrip('/').removesuffix('/api/v1')}"


def _is_loopback(host: str) -> bool:
    try:
        return host == "localhost" or ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


class _Plain(http.client.HTTPConnection):
    def request(self, *arguments: Any, **keywords: Any) -> None:
        self.connect()
        # A server that refuses a large body closes the connection, and its answer says why.
        with contextlib.suppress(ConnectionError, ssl.SSLEOFError):
            super().request(*arguments, **keywords)


class _Secure(_Plain, http.client.HTTPSConnection):
    pass


class _Handler(urllib.request.AbstractHTTPHandler):
    def __init__(self, context: ssl.SSLContext | None = None) -> None:
        super().__init__()
        self._context = context

    def http_open(self, request: urllib.request.Request) -> http.client.HTTPResponse:
        return self.do_open(_Plain, request)

    def https_open(self, request: urllib.request.Request) -> http.client.HTTPResponse:
        return self.do_open(_Secure, request, context=self._context)

    http_request = https_request = urllib.request.AbstractHTTPHandler.do_request_


class Connection:
    """A server and a token. Threads may share it."""

    def __init__(self, url: str, token: str = "", ca: str = "", retry_seconds: float = 600) -> None:
        self.url, self._token, self._retry_seconds = normalized_url(url), token, retry_seconds
        self._has_answered = False
        # Otherwise http.client would quote the token in its error.
        if not re.fullmatch("[!-~]*", token):
            raise Error("the token is damaged; copy it again")
        # This opener has no handler for redirects. Plain HTTP gets no proxy, which would see the token.
        self._opener = urllib.request.OpenerDirector()
        if self.url.startswith("http:"):
            self._opener.add_handler(_Handler())
            return
        self._context = context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        try:
            context.load_verify_locations(cadata=ca) if ca else context.load_default_certs()
        except (ssl.SSLError, TypeError) as error:
            raise Error("the CA file has no certificate in PEM; ask your administrator for ca.crt") from error
        self._opener.add_handler(urllib.request.ProxyHandler())
        self._opener.add_handler(_Handler(context))

    @property
    def retry_seconds(self) -> float:
        return self._retry_seconds if self._has_answered else min(self._retry_seconds, FIRST_RETRY_SECONDS)

    def retrying(self, attempt: Callable[[], T]) -> T:
        backoff = Backoff()
        while True:
            try:
                return attempt()
            except Error as error:
                backoff.wait_or_raise(error, self.retry_seconds)

    def json(self, verb: str, path: str, body: Body | JSON | None = None, key: str = "", /, **query: Any) -> JSON:
        """Repeats the request, with one idempotency key, until it gets an answer."""
        key = key or secrets.token_hex(16)
        return self.retrying(lambda: self.json_once(verb, path, body, key, **query))

    def json_once(self, verb: str, path: str, body: Body | JSON | None = None, key: str = "", /, **query: Any) -> JSON:
        with self._open(verb, path, body, key, query) as response, self._network():
            kind = response.headers.get_content_type()
            # Slow operations answer with a stream, to keep the connection alive. Its last event is the result.
            if kind == "text/event-stream":
                return functools.reduce(lambda last, event: event or last, self._read_events(response), JSON())
            if kind in ("application/zip", "application/x-tar", "application/octet-stream"):
                raise Error(f"{path} answers with a file, and not with JSON")
            return self._parsed(response.read())

    def download(self, path: str, receive: Callable[[Read], T], /, **query: Any) -> T:
        """Calls `receive` for each attempt, with a function that reads the reply."""

        def attempt() -> T:
            with self._open("GET", path, None, "", query) as response:

                def read(size: int) -> bytes:
                    with self._network():
                        data = response.read(size)
                        if not data and response.length:
                            raise http.client.IncompleteRead(b"")
                        return data

                return receive(read)

        return self.retrying(attempt)

    def events(self, path: str, /, **query: Any) -> Generator[JSON, None, None]:
        """The server-sent events of one connection, with an empty one for each sign of life."""
        events = self._events(path, query)
        return _interruptible(events) if threading.current_thread() is threading.main_thread() else events

    def _events(self, path: str, query: JSON) -> Generator[JSON, None, None]:
        with self._open("GET", path, None, "", query) as response, self._network():
            yield from self._read_events(response)

    def _read_events(self, response: http.client.HTTPResponse) -> Iterator[JSON]:
        name = b""
        for line in response:
            if not line.endswith(b"\n"):
                break
            if line.startswith(b"event:"):
                name = line[6:].strip()
            elif line.startswith(b":"):
                yield {}
            elif line.startswith(b"data:"):
                if name == b"end":
                    return
                if name == b"problem":
                    raise APIError(self._parsed(line[5:]))
                yield self._parsed(line[5:])
        raise Unreachable(f"the connection to {self.url} was lost")

    def _open(self, verb: str, path: str, body: Body | JSON | None, key: str, query: JSON) -> http.client.HTTPResponse:
        values = {name: "true" if value is True else value for name, value in query.items() if value}
        address = f"{self.url}/api/v1{path}?{urllib.parse.urlencode(values, doseq=True)}".removesuffix("?")
        request = urllib.request.Request(address, method=verb, headers={"User-Agent": "godwit-python"})
        if self._token:
            request.add_unredirected_header("Authorization", f"Bearer {self._token}")
        if key and verb != "GET":
            request.add_header("Idempotency-Key", key)
        if isinstance(body, Body):
            request.data = body.chunks()
            request.add_header("Content-Length", str(body.size))
            request.add_header("Content-Type", body.type)
        elif body is not None:
            request.data = json.dumps(body).encode()
            request.add_header("Content-Type", "application/json")
        with self._network():
            response: http.client.HTTPResponse = self._opener.open(request, timeout=TIMEOUT_SECONDS)
            self._has_answered = True
            if response.status < 300:
                return response
            with response:
                raise self._refusal(response)

    def _refusal(self, response: http.client.HTTPResponse) -> APIError:
        problem: JSON = {"status": response.status, "detail": f"{self.url} answered with status {response.status}"}
        if response.headers.get_content_type() == "application/problem+json":
            problem |= self._parsed(response.read(BLOCK))
        elif response.status < 400:
            problem["detail"] += f", a redirect to {response.headers['Location']}; use the server's own address"
        elif response.status in (404, 405):
            problem["detail"] += "; is that the address of Godwit's web page?"
        return APIError(problem)

    def _parsed(self, text: bytes) -> JSON:
        with contextlib.suppress(ValueError):
            if isinstance(value := json.loads(text), dict):
                return value
        raise Error(f"{self.url} did not answer with JSON; is that the address of Godwit's web page?")

    @contextlib.contextmanager
    def _network(self) -> Iterator[None]:
        try:
            yield
        except (OSError, http.client.HTTPException) as error:
            cause = error.reason if isinstance(error, urllib.error.URLError) else error
            if isinstance(cause, ssl.SSLCertVerificationError):
                raise Error(
                    f"the certificate of {self.url} is not trusted ({cause.verify_message}); if your site has a CA of "
                    "its own, name its certificate with --ca-file or GODWIT_CA_FILE"
                ) from error
            raise Unreachable(printable(f"cannot reach {self.url}: {cause}")) from error


def _interruptible(items: Generator[JSON, None, None]) -> Generator[JSON, None, None]:
    """Reads on another thread, because Ctrl-C does not interrupt a socket on Windows."""
    handed: queue.Queue[JSON | Exception | None] = queue.Queue(4)
    is_closed = threading.Event()

    def hand_over(item: JSON | Exception | None) -> bool:
        while not is_closed.is_set():
            with contextlib.suppress(queue.Full):
                handed.put(item, timeout=0.2)
                return True
        return False

    def read() -> None:
        try:
            with contextlib.closing(items):
                all(map(hand_over, items))
            hand_over(None)
        except Exception as error:  # noqa: BLE001 (the other thread raises it)
            hand_over(error)

    threading.Thread(target=read, daemon=True).start()
    try:
        while True:
            try:
                item = handed.get(timeout=0.2)
            except queue.Empty:
                continue
            if item is None:
                return
            if isinstance(item, Exception):
                raise item
            yield item
    finally:
        is_closed.set()
