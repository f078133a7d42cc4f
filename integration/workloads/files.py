"""A web server that breaks off, a registry with a login, and a store of objects: files.py FOLDER [HOST].

It writes its `address` into the folder.
It serves `served/` and the OCI layout `layout/`, keeps objects in `objects/`, and notes `requests`. The registry is
down while the file `registry-down` exists, and objects are held back while `storage-slow` does. The bucket `bucket` is
in the region `north` and demands checksums; the bucket `full` begins uploads but takes no object.
"""

import base64
import hashlib
import http.server
import json
import pathlib
import sys
import time

folder = pathlib.Path(sys.argv[1])
host = sys.argv[2] if len(sys.argv) > 2 else "127.0.0.1"
LOGIN = "Basic " + base64.b64encode(b"ada:S3CR3T").decode()
broken: set[str] = set()


class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self, status: int, body: bytes = b"", cut: bool = False, **headers: str) -> None:
        with (folder / "requests").open("a") as file:
            print(self.command, self.path, status, file=file)
        self.send_response_only(status)
        for name, value in {"Content_Length": str(len(body)), **headers}.items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        self.wfile.write(body[: len(body) // 2] if cut else body)

    def do_GET(self) -> None:
        if self.path.startswith("/v2/"):
            return self.registry()
        if self.path.startswith("/moved/"):
            return self.answer(302, Location=self.path.removeprefix("/moved"))
        if self.path.startswith("/bucket/") and self.is_refused("bucket"):
            return None
        file = folder / ("objects" if self.path.startswith("/bucket/") else "served") / self.path[1:]
        if not file.is_file():
            return self.answer(404)
        body, tag = file.read_bytes(), f'"{file.stat().st_mtime_ns}"'
        if self.headers["If-None-Match"] == tag:
            return self.answer(304)
        if self.headers["Range"]:
            start = int(self.headers["Range"].removeprefix("bytes=").rstrip("-"))
            return self.answer(206, body[start:], Content_Range=f"bytes {start}-{len(body) - 1}/{len(body)}")
        cut = len(body) > 1 << 20 and self.path not in broken
        broken.add(self.path)
        self.answer(200, body, cut, ETag=tag)

    def registry(self) -> None:
        if (folder / "registry-down").exists():
            return None
        if self.headers["Authorization"] != LOGIN:
            return self.answer(401, WWW_Authenticate='Basic realm="files"')
        digest = self.path.rpartition("/")[2]
        if digest == "1":
            digest = json.loads((folder / "layout/index.json").read_text())["manifests"][0]["digest"]
        blob = folder / "layout/blobs" / digest.replace(":", "/")
        body = blob.read_bytes() if blob.is_file() else b"{}"
        return self.answer(200, body, Content_Type="application/vnd.oci.image.manifest.v1+json")

    def is_refused(self, *buckets: str) -> bool:
        if self.path.split("/")[1] not in buckets or "Credential=KEY/" not in self.headers["Authorization"]:
            self.answer(403, b"<Error><Code>AccessDenied</Code></Error>")
        elif "/north/s3/" not in self.headers["Authorization"]:
            self.answer(301, b"<Error><Code>PermanentRedirect</Code></Error>", x_amz_bucket_region="north")
        else:
            return False
        return True

    def do_POST(self) -> None:
        if not self.is_refused("bucket", "full"):
            self.answer(200, b"<UploadId>1</UploadId>")

    def do_DELETE(self) -> None:
        self.answer(204)

    def do_PUT(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.is_refused("bucket"):
            return None
        if self.headers["Content-MD5"] != base64.b64encode(hashlib.md5(body).digest()).decode():
            return self.answer(400, b"<Error><Code>InvalidDigest</Code></Error>")
        if (folder / "storage-slow").exists():
            (folder / "storage-waits").touch()
        while (folder / "storage-slow").exists():
            time.sleep(0.1)
        file = folder / "objects" / self.path[1:]
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(body)
        return self.answer(200)

    def log_message(self, *words: object) -> None:
        pass


server = http.server.ThreadingHTTPServer((host, 0), Handler)
(folder / "address.new").write_text(f"{host}:{server.server_port}\n")
(folder / "address.new").rename(folder / "address")
server.serve_forever()
