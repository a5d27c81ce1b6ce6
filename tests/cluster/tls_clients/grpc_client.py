"""Makes a call to 127.0.0.1. The arguments are the CA's file, the name to verify, and the port."""

import pathlib
import sys

import grpc

authorities, name, port = sys.argv[1:]
credentials = grpc.ssl_channel_credentials(pathlib.Path(authorities).read_bytes())
options = [("grpc.ssl_target_name_override", name), ("grpc.enable_http_proxy", 0)]
with grpc.secure_channel(f"127.0.0.1:{port}", credentials, options) as channel:
    try:
        channel.unary_unary("/grpc.health.v1.Health/Check")(b"", timeout=30)
    except grpc.RpcError as error:
        # Any other status comes from the server, and so follows a handshake.
        if error.code() in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED):
            sys.exit(error.details())
