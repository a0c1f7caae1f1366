"""Members with TLS on both ports, and a CA that issues certificates for any dates."""
import ssl
import subprocess
import time

from fixture import ClusterTest

CA_CONFIG = """[ca]
default_ca=own
[own]
database=index.txt
new_certs_dir=.
default_md=sha256
rand_serial=yes
unique_subject=no
copy_extensions=copy
policy=names
[names]
commonName=supplied
"""


class TlsTest(ClusterTest):
    def openssl(self, line):
        subprocess.run(["openssl", *line.split()], cwd=self.folder, check=True, capture_output=True)

    def issue(self, name, ca="old", days=(-1, 365), host="127.0.0.1", user=None):
        """Keeps the key that `name` has. If `ca` is `name`, it makes a CA."""
        key = f"-key {name}.key" if (self.folder / f"{name}.key").exists() else \
            f"-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {name}.key"
        extensions = "basicConstraints=critical,CA:TRUE -addext keyUsage=keyCertSign,cRLSign" if ca == name else \
            f"subjectAltName=IP:{host}"
        self.openssl(f"req -new {key} -subj /CN={user or name} -addext {extensions} -out request")
        begin, end = (time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + 86400 * day)) for day in days)
        self.openssl(f"ca -batch -notext -config ca.conf {'-selfsign' if ca == name else f'-cert {ca}.crt'} "
                     f"-keyfile {ca}.key -startdate {begin} -enddate {end} -in request -out issued")
        (self.folder / "issued").rename(self.folder / f"{name}.crt")

    def install(self, file, *sources):
        (self.folder / "part").write_text("".join((self.folder / source).read_text() for source in sources))
        (self.folder / "part").rename(self.folder / file)

    def write_list(self, file, revoked=None):
        ca = "ca -config ca.conf -cert old.crt -keyfile old.key"
        if revoked:
            self.openssl(f"{ca} -revoke {revoked}.crt")
        self.openssl(f"{ca} -gencrl -crldays 9 -out {file}")

    def act_as(self, name):
        self.environment.update(ETCDCTL_CACERT="old.crt", ETCDCTL_CERT=f"{name}.crt", ETCDCTL_KEY=f"{name}.key")
        self.cluster.context = ssl.create_default_context(cafile=self.folder / "old.crt")
        self.cluster.context.load_cert_chain(self.folder / f"{name}.crt", self.folder / f"{name}.key")

    def start(self, size, *flags, **peer):
        members = self.plan(size, tls=True)
        self.cluster.flags = ["--client-cert-auth", "--bcrypt-cost=4", *flags]
        (self.folder / "ca.conf").write_text(CA_CONFIG)
        (self.folder / "index.txt").touch()
        self.issue("old", "old", (-900, 900))
        self.issue("new", "new", (-1, 2000))
        self.issue("server")
        self.issue("root")
        self.act_as("root")
        for member in members:
            name = member.name
            self.issue(name, **peer)
            self.install(f"{name}.ca", "old.crt")
            self.write_list(f"{name}.crl")
            files = {"cert": "server.crt", "key": "server.key", "trusted-ca": "old.crt", "client-crl": f"{name}.crl",
                     "peer-cert": f"{name}.crt", "peer-key": f"{name}.key", "peer-trusted-ca": f"{name}.ca"}
            member.start(*(f"--{option}-file={self.folder / file}" for option, file in files.items()))
        for member in members:
            member.wait_for_log()
        self.await_findings()
        return members
