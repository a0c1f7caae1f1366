"""Runs a single member, Quorate's or etcd's, on free loopback ports."""
import contextlib
import os
import socket
import subprocess
import tempfile
import time


def listen(port):
    with contextlib.suppress(OSError):
        return socket.create_server(("127.0.0.1", port))


def own_ports():
    """The free ports of a range that no other test process uses, as in tests/support/process.cc."""
    for first in range(13000, 32500, 500):
        if claim := listen(first):
            with claim:
                for port in list(range(first + 1, first + 500)) * 100:
                    if probe := listen(port):
                        probe.close()
                        yield port
    raise OSError("no free port; lower QUORATE_TEST_JOBS")


PORTS = own_ports()


def free_ports(count):
    return [next(PORTS) for _ in range(count)]


def wait_until(condition, what, seconds=60, pause=0.02):
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(what)
        time.sleep(pause)
    return result


def make_certificate(folder, name, subject, issuer=None):
    """Returns the paths of the certificate and its key."""
    cert, key = f"{folder}/{name}.crt", f"{folder}/{name}.key"
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
               "-days", "2", "-subj", subject, "-out", cert, "-keyout", key]
    if issuer:
        command += ["-CA", issuer[0], "-CAkey", issuer[1], "-addext", "subjectAltName=IP:127.0.0.1",
                    "-addext", "basicConstraints=CA:FALSE"]
    else:
        command += ["-addext", "keyUsage=keyCertSign"]  # Python 3.13 insists on it
    subprocess.run(command, check=True, capture_output=True)
    return cert, key


class Member(contextlib.AbstractContextManager):
    def __init__(self, binary, flags=(), tls=False, client_certificates=False):
        self.temp = tempfile.TemporaryDirectory(dir=os.environ.get("QUORATE_TEST_DIR", "/var/tmp"))
        self.folder = self.temp.name
        self.port, peer_port = free_ports(2)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.port}"
        self.peer_url = f"http://127.0.0.1:{peer_port}"
        self.curl_flags = []
        command = [binary, "--data-dir", f"{self.folder}/data", "--listen-client-urls", self.url,
                   "--advertise-client-urls", self.url, "--listen-peer-urls", self.peer_url,
                   "--initial-advertise-peer-urls", self.peer_url, "--initial-cluster", f"default={self.peer_url}",
                   *flags]
        if tls:
            self.ca = make_certificate(self.folder, "ca", "/CN=test CA")
            cert, key = make_certificate(self.folder, "server", "/CN=server", self.ca)
            command += ["--cert-file", cert, "--key-file", key]
            self.curl_flags = ["--cacert", self.ca[0]]
        if client_certificates:
            command += ["--client-cert-auth", "--trusted-ca-file", self.ca[0]]
        with open(f"{self.folder}/log", "wb") as log:
            # It must not outlive a test that is killed.
            self.process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command], stdout=log, stderr=log)
        try:
            wait_until(self.is_ready, "the member to start")
        except BaseException:
            self.__exit__()
            raise

    def log(self):
        with open(f"{self.folder}/log", errors="replace") as log:
            return log.read()

    def is_ready(self):
        if self.process.poll() is not None:
            raise RuntimeError(self.log())
        return "ready to serve client requests" in self.log()

    def resident_bytes(self):
        with open(f"/proc/{self.process.pid}/statm") as statm:
            return int(statm.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        self.temp.cleanup()
