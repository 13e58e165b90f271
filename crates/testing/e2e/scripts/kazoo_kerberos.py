"""Logs in by Kerberos with mutual authentication, and prints a node's data or the refusal. Arguments: the server and the path."""

import queue
import sys

from kazoo.client import KazooClient
from kazoo.exceptions import AuthFailedError, NoAuthError

client = KazooClient(sys.argv[1], timeout=30, sasl_options={"mechanism": "GSSAPI"})
requests = queue.Queue()
# The listener runs before the login. So the request waits for the login, and fails with it.
client.add_listener(lambda _state: requests.put(client.get_async(sys.argv[2])))
client.start_async()
try:
    print(requests.get().get()[0].decode())
except (AuthFailedError, NoAuthError) as error:
    print(type(error).__name__)
client.stop()
