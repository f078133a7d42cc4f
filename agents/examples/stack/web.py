"""Greets each visitor with a number from the service `counter`."""

from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.request import urlopen


class Page(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        with urlopen("http://counter:8000", data=b"", timeout=10) as answer:
            count = int(answer.read())
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"You are visitor {count}.\n".encode())


HTTPServer(("", 8000), Page).serve_forever()
