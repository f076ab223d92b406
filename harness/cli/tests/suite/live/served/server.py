"""Answers three reads with JSON. The arguments are its address, its node, and the node that is stale."""

import json
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

address, node, stale = sys.argv[1:]
ANSWERS = {
    "/description": {"openapi": "3.0.0", "paths": {"/colour": {"get": {}}, "/node": {"get": {}}}},
    "/colour": {"colour": "blue" if node == stale else "red"},
    "/node": {"name": node},
}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = json.dumps(ANSWERS[self.path]).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


ThreadingHTTPServer((address, 8080), Handler).serve_forever()
