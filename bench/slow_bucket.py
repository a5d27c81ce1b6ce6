"""A read-only S3 bucket that serves the files of a directory, and delays each answer."""

import contextlib
import http.server
import threading
import time
import urllib.parse

NAME = "slow"
PAGE = 1000


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def answer(self, status, body, headers=None):
        self.send_response(status)
        for name, value in {"Content-Length": len(body), **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self.server.requests.append(self.path)
        time.sleep(self.server.delay_seconds)
        url = urllib.parse.urlsplit(self.path)
        key = urllib.parse.unquote(url.path).removeprefix(f"/{NAME}").lstrip("/")
        if not key:
            return self.list(dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True)))
        body = self.server.objects.get(key)
        if body is None:
            return self.answer(404, b"<Error><Code>NoSuchKey</Code></Error>")
        if "Range" not in self.headers:
            return self.answer(200, body)
        first, last = self.headers["Range"].removeprefix("bytes=").split("-")
        end = min(int(last) + 1, len(body)) if last else len(body)
        part = {"Content-Range": f"bytes {first}-{end - 1}/{len(body)}"}
        return self.answer(206, body[int(first) : end], part)

    def names(self, query):
        """The keys and the common prefixes that a listing has yet to return."""
        prefix = query.get("prefix", "")
        markers = "continuation-token", "start-after", "key-marker"
        after = max(query.get(marker, "") for marker in markers)
        names = [key for key in self.server.objects if key.startswith(prefix)]
        if query.get("delimiter"):
            names = {key[: key.find("/", len(prefix)) + 1] or key for key in names}
        return sorted(name for name in names if name > after)

    def list(self, query):
        if "versions" in query:
            root, item, marker = "ListVersionsResult", "Version", "NextKeyMarker"
            version = "<VersionId>null</VersionId><IsLatest>true</IsLatest>"
        else:
            root, item, marker = "ListBucketResult", "Contents", "NextContinuationToken"
            version = ""
        names = self.names(query)
        page = names[: min(PAGE, int(query.get("max-keys", PAGE)))]
        parts = []
        for name in page:
            if name.endswith("/"):
                parts.append(f"<CommonPrefixes><Prefix>{name}</Prefix></CommonPrefixes>")
            else:
                parts.append(f"<{item}><Key>{name}</Key>{version}</{item}>")
        if len(page) < len(names):
            parts.append(f"<IsTruncated>true</IsTruncated><{marker}>{page[-1]}</{marker}>")
        self.answer(200, f"<{root}>{''.join(parts)}</{root}>".encode())


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128


@contextlib.contextmanager
def serving(folder, delay_seconds):
    files = [file for file in folder.rglob("*") if file.is_file()]
    with Server(("127.0.0.1", 0), Handler) as server:
        server.objects = {str(file.relative_to(folder)): file.read_bytes() for file in files}
        server.delay_seconds = delay_seconds
        server.requests = []
        server.endpoint = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
