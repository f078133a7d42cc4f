"""One HTTPS server on 127.0.0.1 for all three stand-ins."""
import json
import ssl
import subprocess
import threading
import traceback
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote, urlsplit

from .azure_arm import Azure
from .google_compute import Google
from .opennebula_oned import OpenNebula


class Handler(BaseHTTPRequestHandler):
    protocol_version = 'HTTP/1.1'
    disable_nagle_algorithm = True

    def answer(self):
        url = urlsplit(self.path)
        body = self.rfile.read(int(self.headers.get('Content-Length', 0)))
        name = 'opennebula' if url.path == '/RPC2' else 'gcp' if url.path.startswith(('/compute/', '/token')) else 'azure'
        with self.server.lock:
            cloud = self.server.clouds[name]
            try:
                status, reply, headers = cloud.handle(
                    self.command, unquote(url.path), dict(parse_qsl(url.query)), self.headers, body)
            except Exception:  # noqa: BLE001 - the test reports it
                cloud.problems.append(traceback.format_exc())
                status, reply, headers = 418, '', {}
        data = (reply if isinstance(reply, str) else json.dumps(reply)).encode()
        self.send_response(status)
        for key, value in ({'Content-Type': 'application/json', 'Content-Length': len(data)} | headers).items():
            self.send_header(key, value)
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_PUT = do_POST = do_DELETE = answer

    def log_message(self, *_):
        pass


class Server(ThreadingHTTPServer):
    def __init__(self, folder):
        super().__init__(('127.0.0.1', 0), Handler)
        self.folder, self.lock, self.url = folder, threading.Lock(), f'https://127.0.0.1:{self.server_port}'
        subprocess.run(
            ['openssl', 'req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-noenc', '-subj',
             '/CN=stand-ins', '-addext', 'subjectAltName=IP:127.0.0.1', '-out', folder / 'ca.pem', '-keyout',
             folder / 'ca.key'], check=True, capture_output=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(folder / 'ca.pem', folder / 'ca.key')
        self.socket = context.wrap_socket(self.socket, server_side=True)
        self.reset()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def reset(self):
        self.clouds = {'azure': Azure(self.url), 'gcp': Google(self.url), 'opennebula': OpenNebula(self.url)}

    def settings(self, name, is_valid=True):
        """Writes the credentials, and returns the settings of a provider."""
        path = self.folder / f'{name}.{"valid" if is_valid else "wrong"}'
        path.touch(0o600)
        path.write_text(self.clouds[name].credentials(is_valid))
        return self.clouds[name].settings | {'credentials': str(path), 'caFile': str(self.folder / 'ca.pem')}

    def handle_error(self, *_):
        """Clients close their connections without notice."""
