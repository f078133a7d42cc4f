"""Answers each POST with the next number."""

from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

COUNT = Path("/data/count")


class Counter(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        count = str(int(COUNT.read_text()) + 1 if COUNT.exists() else 1)
        COUNT.write_text(count)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(count.encode())


HTTPServer(("", 8000), Counter).serve_forever()
