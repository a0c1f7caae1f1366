"""A small client of the v2 API, and what the scripts of this folder share."""
import base64
import contextlib
import http.client
import json
import os
import sys
import urllib.parse

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.append(f"{HERE}/../../support/python")
from cluster import Cluster, Member, make_certificate, wait_until  # noqa: E402, F401

FORM = {"Content-Type": "application/x-www-form-urlencoded"}
os.environ["no_proxy"] = "*"


def basic(user, password):
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}


class Client:
    """Keeps one connection for requests that end, and opens another for each watch."""

    def __init__(self, member, headers=None, context=None):
        self.address = urllib.parse.urlsplit(member.urls["client"]).netloc
        self.headers, self.context = headers or {}, context or member.cluster.context
        self.connection = self.connect()

    def connect(self):
        if self.context:
            return http.client.HTTPSConnection(self.address, timeout=60, context=self.context)
        return http.client.HTTPConnection(self.address, timeout=60)

    def send(self, method, target, body=None, headers=FORM, connection=None):
        connection = connection or self.connection
        connection.request(method, target, body, {**headers, **self.headers})
        return connection.getresponse()

    def request(self, method, key, **fields):
        """Returns the status and the decoded body."""
        form = urllib.parse.urlencode(fields)
        in_body = method in ("PUT", "POST")
        response = self.send(method, f"/v2/keys{key}?{'' if in_body else form}", form if in_body else None)
        return response.status, json.loads(response.read())

    def must(self, method, key, **fields):
        status, body = self.request(method, key, **fields)
        assert status < 300, (method, key, status, body)
        return body

    def status(self, method, key, **fields):
        return self.request(method, key, **fields)[0]

    def json(self, path):
        response = self.send("GET", path)
        body = response.read()
        assert response.status == 200, body
        return json.loads(body)

    def watch(self, key, **fields):
        """Returns the response once its head has arrived, and so once the watch is established."""
        query = urllib.parse.urlencode({"wait": "true", **fields})
        return self.send("GET", f"/v2/keys{key}?{query}", headers={"Connection": "close"}, connection=self.connect())

    def __del__(self):
        with contextlib.suppress(AttributeError):
            self.connection.close()
