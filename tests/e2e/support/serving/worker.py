"""A worker that pulls tasks from a queue, for `python -c`. SIGTERM ends it at once.

A connection to the queue is a task. It lasts until the queue sends a byte, which the worker returns.
"""

import os
import signal
import socket
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

draining, finished = threading.Event(), threading.Event()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"tasks_running %d\n" % (not finished.is_set()))

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        draining.set()
        self.do_GET()


def work(queue):
    while not draining.is_set():
        with socket.create_connection(queue) as task:
            task.sendall(task.recv(1))
    finished.set()


if __name__ == "__main__":
    _, port, queue_host, queue_port = sys.argv
    signal.signal(signal.SIGTERM, lambda *_: os._exit(1))
    threading.Thread(target=work, args=[(queue_host, int(queue_port))]).start()
    ThreadingHTTPServer(("", int(port)), Handler).serve_forever()
