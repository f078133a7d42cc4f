"""A registry with TLS and bearer tokens, as Docker Hub has them: registry.py FOLDER [IP] writes its `address` there.

It serves the tags of the OCI layout `layout/` and appends each request to `requests`. The repository `private` needs
a login. A file `fail` with `KIND STATUS` makes requests of a kind (token, manifests, blobs, HEAD) fail.
"""

import base64
import http.server
import json
import pathlib
import ssl
import sys

folder = pathlib.Path(sys.argv[1])
host = sys.argv[2] if sys.argv[2:] else "127.0.0.1"
LOGIN = "Basic " + base64.b64encode(b"ada:S3CR3T").decode()


class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self, status: int, body: bytes = b"{}", **headers: str) -> None:
        with (folder / "requests").open("a") as file:
            print(self.command, self.path, status, file=file)
        self.send_response_only(status)
        for name, value in {"Content_Length": str(len(body)), **headers}.items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def do_GET(self) -> None:
        kind, status = (folder / "fail").read_text().split() if (folder / "fail").exists() else ("none", "")
        if kind == self.command or f"/{kind}" in self.path:
            return self.answer(int(status), b"", Retry_After="0")
        if self.path.startswith("/token"):
            token = "ada" if self.headers["Authorization"] == LOGIN else "anonymous"
            return self.answer(200, json.dumps({"token": token}).encode())
        allowed = ["Bearer ada"] if "/private/" in self.path else ["Bearer ada", "Bearer anonymous"]
        if self.headers["Authorization"] not in allowed:
            realm = f"https://{self.headers['Host']}/token"
            return self.answer(401, WWW_Authenticate=f'Bearer realm="{realm}",service="registry"')
        index = json.loads((folder / "layout/index.json").read_text())["manifests"]
        tags = {entry["annotations"]["org.opencontainers.image.ref.name"]: entry["digest"] for entry in index}
        name = self.path.rpartition("/")[2]
        digest = tags.get(name, name)
        blob = folder / "layout/blobs" / digest.replace(":", "/")
        if not blob.is_file():
            return self.answer(404)
        media = "application/vnd.oci.image.manifest.v1+json"
        return self.answer(200, blob.read_bytes(), Content_Type=media, Docker_Content_Digest=digest)

    def do_HEAD(self) -> None:
        self.do_GET()

    def log_message(self, *words: object) -> None:
        pass


server = http.server.ThreadingHTTPServer((host, 0), Handler)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(folder / "registry.crt", folder / "registry.key")
server.socket = context.wrap_socket(server.socket, server_side=True)
(folder / "address.new").write_text(f"{host}:{server.server_port}\n")
(folder / "address.new").rename(folder / "address")
server.serve_forever()
