"""A bucket that speaks enough of S3's protocol for copies of backups. Its objects are files."""

import base64
import contextlib
import hashlib
import http.server
import threading
import urllib.parse

NAME = "kept"


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def answer(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def download(self, contents):
        first, last = self.headers.get("Range", "bytes=0-").removeprefix("bytes=").split("-")
        part = contents[int(first) : int(last) + 1 if last else None]
        if "Range" in self.headers and not self.server.ignores_ranges:
            if not part:
                return self.refuse(416, "InvalidRange")
            self.send_response(206)
            sent = f"{first}-{int(first) + len(part) - 1}"
            self.send_header("Content-Range", f"bytes {sent}/{len(contents)}")
        else:
            part = contents
            self.send_response(200)
        self.send_header("Content-Length", str(len(part)))
        self.end_headers()
        if self.server.broken_downloads:
            self.server.broken_downloads -= 1
            self.close_connection = True
            part = part[: len(part) // 2]
        return self.wfile.write(part)

    def refuse(self, status, code):
        self.answer(status, f"<Error><Code>{code}</Code><Message>no</Message></Error>".encode())

    @property
    def file(self):
        path = urllib.parse.unquote(urllib.parse.urlsplit(self.path).path)
        return self.server.folder / path.removeprefix(f"/{NAME}").lstrip("/")

    def do_GET(self):
        query = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(self.path).query))
        if "list-type" in query:
            return self.list(query.get("prefix", ""), "delimiter" in query)
        if not self.server.readable:
            return self.refuse(403, "AccessDenied")
        if not self.file.is_file():
            return self.refuse(404, "NoSuchKey")
        if self.server.refused_downloads:
            return self.refuse(*self.server.refused_downloads.pop())
        return self.download(self.file.read_bytes())

    def list(self, prefix, delimited):
        folder = self.server.folder
        files = sorted((folder / prefix).glob("*" if delimited else "**/*"))
        keys = sorted(file.relative_to(folder) for file in files if file.is_file())
        contents = "".join(f"<Contents><Key>{key}</Key></Contents>" for key in keys)
        for below in files:
            if delimited and below.is_dir():
                name = below.relative_to(folder)
                contents += f"<CommonPrefixes><Prefix>{name}/</Prefix></CommonPrefixes>"
        self.answer(200, f"<ListBucketResult>{contents}</ListBucketResult>".encode())

    def do_PUT(self):
        """As a bucket with Object Lock does, it takes no object without a checksum."""
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if not self.server.writable:
            return self.refuse(403, "AccessDenied")
        if self.headers["Content-MD5"] != base64.b64encode(hashlib.md5(body).digest()).decode():
            return self.refuse(400, "InvalidRequest")
        self.file.parent.mkdir(parents=True, exist_ok=True)
        self.file.write_bytes(body)
        return self.answer(200)

    def do_DELETE(self):
        if not self.server.deletable:
            return self.refuse(403, "AccessDenied")
        self.file.unlink(missing_ok=True)
        return self.answer(204)


@contextlib.contextmanager
def bucket(folder):
    """Its server. Without `readable`, the credentials lack s3:GetObject, and without
    `deletable` s3:DeleteObject. The next downloads get the statuses and codes in
    `refused_downloads`, and then `broken_downloads` of them stop halfway."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.folder, server.readable, server.deletable = folder, True, True
        server.writable = True
        server.refused_downloads = []
        server.broken_downloads = 0
        server.ignores_ranges = False
        server.endpoint = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()
