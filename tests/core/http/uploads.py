"""The budget for uploads, on a member with four I/O threads: 20 MiB, of which each thread is sure of 5.

usage: uploads.py BINARY
"""
import http.client
import json
import os
import select
import sys
import unittest

sys.path.append(f"{os.path.dirname(os.path.abspath(__file__))}/../../support/python")
from member import Member  # noqa: E402

BINARY = sys.argv.pop(1)
THREADS = 4
BODY = json.dumps({"key": "aw==", "value": "A" * 1_600_000}).encode()
PAUSE_SECONDS = 4  # twice the time after which a silent client loses memory that others wait for
# The flag would conflict with this variable, which scripts/soak.d/45-machines sets.
os.environ["QUORATE_IO_THREADS_EAGER"] = "true"


class Uploads(unittest.TestCase):
    def setUp(self):
        member = Member(BINARY, [f"--io-threads={THREADS}", f"--memory-bytes={4 << 30}"])
        self.addCleanup(member.__exit__)
        clients = [http.client.HTTPConnection("127.0.0.1", member.port, timeout=60) for _ in range(11 * THREADS)]
        for client in clients:  # each joins the thread that has the fewest
            self.addCleanup(client.close)
            client.request("GET", "/version")
            client.getresponse().read()
        self.threads = [clients[i::THREADS] for i in range(THREADS)]

    @staticmethod
    def refused(clients, seconds):
        """Sends all but the last byte of a put on each. Returns the sockets that get a response in that time."""
        for client in clients:
            client.request("POST", "/v3/kv/put", BODY[:-1], {"Content-Length": len(BODY)})
        return select.select([client.sock for client in clients], [], [], seconds)[0]

    def test_one_thread_may_use_it_all_and_another_keeps_its_part(self):
        first, second = self.threads[0], self.threads[1][:3]
        self.assertFalse(self.refused(first, PAUSE_SECONDS))
        self.assertFalse(self.refused(second, PAUSE_SECONDS))
        for client in second + first:
            client.send(BODY[-1:])
            self.assertEqual(client.getresponse().status, 200)

    def test_threads_do_not_multiply_it(self):
        refused = self.refused(self.threads[0] + self.threads[1], 60)
        self.assertTrue(refused)
        self.assertIn(b"the request stalled", refused[0].recv(1000))


if __name__ == "__main__":
    unittest.main()
