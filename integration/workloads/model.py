"""A model server that is slow to start: it loads a sentence embedding model, and answers each GET with an inference.

The directory /model holds `onnx/model.onnx` and `tokenizer.json`.
"""

import http.server
import json
import os
import secrets

import onnxruntime
import tokenizers

TOKEN = secrets.token_hex(4)
tokenizer = tokenizers.Tokenizer.from_file("/model/tokenizer.json").compile()
session = onnxruntime.InferenceSession("/model/onnx/model.onnx")


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        words = tokenizer.encode("The bar-tailed godwit flies without landing.")
        inputs = {
            "input_ids": [words.ids],
            "attention_mask": [words.attention_mask],
            "token_type_ids": [words.type_ids],
        }
        embedding = session.run(None, inputs)[0][0].mean(axis=0)
        body = json.dumps({"token": TOKEN, "first": float(embedding[0])}).encode()
        self.send_response_only(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


http.server.ThreadingHTTPServer(("", int(os.environ["PORT"])), Handler).serve_forever()
