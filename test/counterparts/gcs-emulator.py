"""Runs gcp-storage-emulator in memory with one bucket, and prints its port.

The emulator ignores ifGenerationMatch, on which exactly-once delivery depends. The argument `preconditions` adds it.
"""

import sys
import threading
from functools import partial
from http import HTTPStatus
from http.server import ThreadingHTTPServer

from gcp_storage_emulator.exceptions import NotFound
from gcp_storage_emulator.handlers import buckets, objects
from gcp_storage_emulator.server import HANDLERS, RequestHandler
from gcp_storage_emulator.storage import Storage

lock = threading.Lock()


def violates_precondition(request, storage):
    if "preconditions" not in sys.argv or request.query.get("ifGenerationMatch") != ["0"]:
        return False
    try:
        return bool(storage.get_file_obj(request.params["bucket_name"], request.query["name"][0]))
    except NotFound:
        return False


def handle(handler, request, response, storage):
    # Read the body outside the lock, so that a frozen client does not block the others.
    request.data
    with lock:
        if handler is objects.insert and violates_precondition(request, storage):
            response.status = HTTPStatus.PRECONDITION_FAILED
            response.json({"error": {"code": 412, "message": "Precondition Failed"}})
        else:
            handler(request, response, storage)


for _, handlers in HANDLERS:
    handlers.update({method: partial(handle, handler) for method, handler in handlers.items()})

storage = Storage(use_memory_fs=True)
buckets.create_bucket(sys.argv[1], storage)
ThreadingHTTPServer.request_queue_size = 128
server = ThreadingHTTPServer(("127.0.0.1", 0), partial(RequestHandler, storage))
print(f"listening on {server.server_port}.", flush=True)
server.serve_forever()
