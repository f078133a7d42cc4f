"""Takes calls about the ends of jobs, all but the first: hooks.py FOLDER writes its `url` there, and notes `calls` and `keys`."""

import http.server
import pathlib
import sys

folder = pathlib.Path(sys.argv[1])


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        status = 204 if (folder / "calls").exists() else 503
        for name, line in ("calls", f"{self.path} {body}"), ("keys", self.headers["Idempotency-Key"]):
            with (folder / name).open("a") as file:
                print(line, file=file)
        self.send_response_only(status)
        self.end_headers()


server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
(folder / "url.new").write_text(f"http://127.0.0.1:{server.server_port}/hooks\n")
(folder / "url.new").rename(folder / "url")
server.serve_forever()
