"""Connects with Python's defaults, which verify more strictly than those of OpenSSL."""

import socket
import ssl
import sys

authority, name, port = sys.argv[1:]
context = ssl.create_default_context(cafile=authority)
with socket.create_connection(("127.0.0.1", int(port))) as connection:
    context.wrap_socket(connection, server_hostname=name).close()
