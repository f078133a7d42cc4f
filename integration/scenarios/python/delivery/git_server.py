"""Serves the repositories in the working folder with `git http-backend`: git_server.py ADDRESS:PORT LOGIN [PEM]

A repository whose name begins with `private` needs the login. One that begins with `old` gets git's first protocol, in
which a client cannot ask for any commit. /moved/ADDRESS:PORT/PATH redirects to that server. Each request is logged.
With PEM, a certificate and its key, it speaks HTTPS.
"""

import base64
import os
import ssl
import subprocess
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        login = self.headers.get("Authorization")
        print(self.command, self.path, "with a login" if login else "without a login", flush=True)
        if self.path.startswith("/moved/"):
            return self.answer(302, {"Location": "http://" + self.path.removeprefix("/moved/")})
        if self.path.startswith("/private") and login != "Basic " + base64.b64encode(sys.argv[2].encode()).decode():
            return self.answer(401, {"WWW-Authenticate": 'Basic realm="git"'})
        path, _, query = self.path.partition("?")
        variables = {
            "PATH": os.environ["PATH"],
            "GIT_PROJECT_ROOT": os.getcwd(),
            "GIT_HTTP_EXPORT_ALL": "1",
            "GIT_PROTOCOL": "" if path.startswith("/old") else self.headers.get("Git-Protocol", ""),
            "REQUEST_METHOD": self.command,
            "PATH_INFO": path,
            "QUERY_STRING": query,
            "CONTENT_TYPE": self.headers.get("Content-Type", ""),
            "HTTP_CONTENT_ENCODING": self.headers.get("Content-Encoding", ""),
        }
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        done = subprocess.run(["git", "http-backend"], input=body, env=variables, stdout=subprocess.PIPE, check=False)
        head, _, content = done.stdout.partition(b"\r\n\r\n")
        headers = dict(line.split(": ", 1) for line in head.decode().splitlines())
        return self.answer(int(headers.pop("Status", "200").split()[0]), headers, content)

    def do_POST(self) -> None:
        self.do_GET()

    def answer(self, status: int, headers: dict[str, str], content: bytes = b"") -> None:
        self.send_response_only(status)
        for name, value in (headers | {"Content-Length": str(len(content))}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(content)


if __name__ == "__main__":
    address, port = sys.argv[1].split(":")
    server = ThreadingHTTPServer((address, int(port)), Handler)
    if sys.argv[3:]:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(sys.argv[3])
        server.socket = context.wrap_socket(server.socket, server_side=True)
    server.serve_forever()
