"""Stands in for EC2's metadata service: notices.py ADDRESS FILE takes back the machines whose addresses are in FILE."""

import http.server
import pathlib
import socketserver
import sys


class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self, status: int, text: str) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    def do_PUT(self) -> None:
        self.answer(200, "token")

    def do_GET(self) -> None:
        if self.client_address[0] in pathlib.Path(sys.argv[2]).read_text().split():
            self.answer(200, '{"action": "terminate", "time": "2100-01-01T00:00:00Z"}')
        else:
            self.answer(404, "")


socketserver.ThreadingTCPServer((sys.argv[1], 8080), Handler).serve_forever()
