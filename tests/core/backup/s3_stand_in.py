"""A stand-in for S3, STS and a pod's credential agent on loopback, after Amazon's documentation.

s3_stand_in.py PORT [QUIRK...]. It has one bucket, `bucket`, in eu-west-1, and checks every signature.
"""
import base64
import hashlib
import hmac
import http.server
import json
import re
import sys
import time
from urllib.parse import parse_qsl, quote, unquote
from xml.sax.saxutils import escape

QUIRKS = set(sys.argv[2:])
SECRET = "pass/word+1"
objects = {}
uploads = {}
sessions = []
began = []


class Refusal(Exception):
    """Its arguments are the HTTP status and S3's error code."""


def require(condition, status, code):
    if not condition:
        raise Refusal(status, code)


def once(quirk):
    found = quirk in QUIRKS
    QUIRKS.discard(quirk)
    return found


def xml(root, inner="", **fields):
    return f"<{root}>{inner}" + "".join(f"<{k}>{escape(v)}</{k}>" for k, v in fields.items()) + f"</{root}>"


def now():
    return time.time() + (7200 if "skewed" in QUIRKS else 0)


def new_session(token_field):
    sessions.append(f"session/{len(sessions)}+")
    expiry = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(now() + 3600))
    return {"AccessKeyId": "temporary", "SecretAccessKey": SECRET, token_field: sessions[-1], "Expiration": expiry}


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def date_time_string(self, timestamp=None):
        return super().date_time_string(now())

    def reply(self, status, body="", blanks=0, cut=None):
        if isinstance(body, str):
            body = (('<?xml version="1.0" encoding="UTF-8"?>\n' if body.startswith("<") else "") + body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body) + blanks))
        self.send_header("ETag", f'"{hashlib.md5(self.body).hexdigest()}"')
        self.send_header("x-amz-bucket-region", "eu-west-1")
        self.end_headers()
        for _ in range(blanks):
            self.wfile.write(b" ")
            time.sleep(1.2)
        self.wfile.write(body[:cut])
        self.close_connection = cut is not None

    def check_signature(self, path):
        pattern = r"AWS4-HMAC-SHA256 Credential=([^/]+)/(\S+), ?SignedHeaders=(\S+), ?Signature=(\w+)"
        key_id, scope, signed, signature = re.fullmatch(pattern, self.headers["Authorization"]).groups()
        require(scope.endswith("/eu-west-1/s3/aws4_request"), 400, "AuthorizationHeaderMalformed")
        require(key_id in ("tester", "temporary"), 403, "InvalidAccessKeyId")
        if key_id == "temporary":
            if once("expires"):
                sessions.append("")
            require(self.headers["x-amz-security-token"] == sessions[-1], 400, "ExpiredToken")
        date = self.headers["x-amz-date"]
        require(date > time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(now() - 900)), 403, "RequestTimeTooSkewed")
        names = signed.split(";")
        require(all(h.lower() in names for h in self.headers if re.match("(?i)host|x-amz-", h)), 403, "AccessDenied")
        canonical = [self.command, quote(path), "&".join(f"{k}={quote(v, '')}" for k, v in sorted(self.query.items()))]
        canonical += [f"{name}:{self.headers[name]}" for name in sorted(names)]
        canonical += ["", signed, hashlib.sha256(self.body).hexdigest()]
        digest = hashlib.sha256("\n".join(canonical).encode()).hexdigest()
        key = ("AWS4" + SECRET).encode()
        for part in [*scope.split("/"), f"AWS4-HMAC-SHA256\n{date}\n{scope}\n{digest}"]:
            key = hmac.digest(key, part.encode(), "sha256")
        require(key.hex() == signature, 403, "SignatureDoesNotMatch")

    def list_objects(self):
        after = self.query.get("start-after", "")
        if "continuation-token" in self.query:
            after = base64.b64decode(self.query["continuation-token"].removeprefix("1+/"), validate=True).decode()
        keys = sorted(key for key in objects if key.startswith(self.query["prefix"]) and key > after)
        more = {"IsTruncated": "false"}
        if len(keys) > 1000:
            token = "1+/" + base64.b64encode(keys[999].encode()).decode()
            more = {"IsTruncated": "true", "NextContinuationToken": token}
        self.reply(200, xml("ListBucketResult", "".join(xml("Contents", Key=key) for key in keys[:1000]), **more))

    def get_object(self, key):
        require(key in objects, 404, "NoSuchKey")
        require("archives" not in QUIRKS or not ("/full/" in key and key.endswith("-2")), 403, "InvalidObjectState")
        status, body = 200, objects[key]
        if "Range" in self.headers and "no-ranges" not in QUIRKS:
            first, last = self.headers["Range"].removeprefix("bytes=").split("-")
            require(int(first) < len(body), 416, "InvalidRange")
            status, body = 206, body[int(first):int(last or len(body)) + 1]
        is_cut = len(body) > 1 << 20 and ("cuts" in QUIRKS or once("cuts-once"))
        self.reply(status, body, cut=1 << 20 if is_cut else None)

    def create(self, key, body):
        if "If-None-Match" in self.headers and "ignores-conditions" not in QUIRKS:
            require("refuses-conditions" not in QUIRKS, 501, "NotImplemented")
            require(not once("conflict"), 409, "ConditionalRequestConflict")
            require(key not in objects, 412, "PreconditionFailed")
        objects[key] = body

    def multipart(self, key):
        upload = self.query["uploadId"]
        require(upload in uploads, 404, "NoSuchUpload")
        if self.command == "PUT":
            uploads[upload][self.query["partNumber"]] = self.body
            return self.reply(200)
        if self.command == "DELETE":
            del uploads[upload]
            return self.reply(204)
        require(not once("error-in-200"), 200, "InternalError")
        if once("only-blanks"):
            return self.reply(200, "  ")
        parts = [uploads[upload][n] for n in re.findall(r"<PartNumber>(\d+)", self.body.decode())]
        print("parts of", *map(len, parts), flush=True)
        if "equal-parts" in QUIRKS:  # as Cloudflare R2
            require(len(set(map(len, parts[:-1]))) <= 1 and len(parts[-1]) <= len(parts[0]), 400, "InvalidPart")
        require("refuses-parts" not in QUIRKS, 400, "InvalidPart")
        self.create(key, b"".join(parts))
        del uploads[upload]
        return self.reply(200, xml("CompleteMultipartUploadResult", Key=key), blanks=3 if "blanks" in QUIRKS else 0,
                          cut=0 if once("loses-completion") else None)

    def assume_role(self):
        form = dict(parse_qsl(self.body.decode()))
        given = (form["Action"], form["RoleArn"], form["WebIdentityToken"])
        if given != ("AssumeRoleWithWebIdentity", "a:b/c", "jwt") or once("doubts-token"):
            return self.reply(400, xml("ErrorResponse", xml("Error", Code="InvalidIdentityToken")))
        result = xml("AssumeRoleWithWebIdentityResult", xml("Credentials", **new_session("SessionToken")))
        return self.reply(200, xml("AssumeRoleWithWebIdentityResponse", result))

    def route(self, path):
        if path == "/sts":
            return self.assume_role()
        if path == "/pod":
            require(self.headers["Authorization"] == "jwt", 403, "AccessDenied")
            return self.reply(200, json.dumps(new_session("Token")))
        self.check_signature(path)
        key = path[1:]
        if not self.headers["Host"].startswith("bucket."):
            require("no-path-style" not in QUIRKS, 403, "SecondLevelDomainForbidden")
            bucket, _, key = key.partition("/")
            require(bucket == "bucket", 404, "NoSuchBucket")
        began.append(time.monotonic())
        require("slow-down" not in QUIRKS or began[-1] - began[0] > 3, 503, "SlowDown")
        require(not once("429"), 429, "TooManyRequests")
        require(not once("timeout"), 400, "RequestTimeout")
        if self.command == "PUT":  # as with Object Lock
            md5 = base64.b64encode(hashlib.md5(self.body).digest()).decode()
            require(self.headers["Content-MD5"] == md5, 400, "InvalidRequest")
        if "uploads" in self.query:
            uploads[f"a+b/{len(began)}="] = {}
            return self.reply(200, xml("InitiateMultipartUploadResult", UploadId=f"a+b/{len(began)}="))
        if "uploadId" in self.query:
            return self.multipart(key)
        if self.command == "GET":
            return self.get_object(key) if key else self.list_objects()
        if self.command == "PUT":
            self.create(key, self.body)
            return self.reply(200)
        objects.pop(key, None)
        return self.reply(204)

    def serve(self):
        path, _, query = self.path.partition("?")
        self.query = dict(parse_qsl(query, keep_blank_values=True))
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        try:
            self.route(unquote(path))
        except Refusal as refusal:
            self.reply(refusal.args[0], xml("Error", Code=refusal.args[1]))

    do_GET = do_PUT = do_POST = do_DELETE = serve


server = http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler)
print("ready", flush=True)
server.serve_forever()
