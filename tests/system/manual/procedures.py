"""The manual's procedures that touch data, as steps that slips_test.py can leave out, repeat and reorder."""
import contextlib
import re
import shutil

from deployment import ETCD, PASSWORD, TIMEOUT, Deployment, Failed, wait_for


class Procedure(Deployment):
    # Names of methods. "step:*" is done on each member, and "step:n1" on that one.
    STEPS = []
    # What an error says, and the method that does so on the member that has printed it.
    CURES = {}
    # The slips after which all members must serve, with no cure and no error in `status`.
    HARMLESS = []
    # The slips that cannot be made safe, and the warning that PAGE must have.
    PAGE, UNSAFE = "", {}

    def __init__(self, build):
        super().__init__(build)
        self.members = []  # that the clients use
        self.expected = {}  # the acknowledged writes
        self.timeout = TIMEOUT  # for one step

    def add(self, name, binary=None):
        member = super().add(name, binary)
        if not binary:
            member.flags["plugins"] = member.folder / "plugins.toml"
            member.flags["plugins"].write_text(
                '[storage]\nplugin = "storage-rocksdb"\n[[auth]]\nplugin = "auth-freeze"\n'
                f'path = "{self.build}/tests/system/manual/libauth-freeze.so"\n'
                f'options = {{prefixes = ["/app/frozen"]}}\n')
        return member

    def begin_with(self, count, binary=None):
        self.members = self.form([self.add(f"n{i + 1}", binary) for i in range(count)])
        self.add_users(self.members[0])
        self.expected = {"/app/config": "blue", "/private": "root's"}
        for key, value in self.expected.items():
            self.members[0].put(key, value)

    def named(self, name):
        return next(service for service in self.services if service.name == name)

    def admin(self, *words, members=None):
        """Repeats the command for as long as the manual says to wait."""
        def attempt():
            try:
                return self.ctl(members or self.members, *words, seconds=self.timeout)
            except Failed as error:
                if not re.search("unhealthy cluster|in sync with leader", str(error)):
                    raise
        return wait_for(attempt, words, 2 * self.timeout)

    def settle(self):
        """Waits until each running member serves, or has exited."""
        def has_settled(one):
            return not one.is_running() or one.is_healthy()
        wait_for(lambda: all(map(has_settled, self.members)), "the members to serve", self.timeout)

    def reboot(self):
        for service in self.services:
            service.stop()
        for service in self.services:
            if service.is_enabled:
                self.start(service)

    def stop(self, member):
        member.stop()

    def start(self, member):
        member.start()

    def move_data_away(self, member):
        member.move_away()

    def announce(self, member):
        output = self.admin("member", "add", member.name, "--learner", f"--peer-urls={member.peer_url}")
        member.flags["initial-cluster"] = re.search('INITIAL_CLUSTER="(.*)"', output)[1]

    def join(self, member):
        member.flags["initial-cluster-state"] = "existing"
        member.start()
        wait_for(lambda: "ready to serve" in member.log() or not member.is_running(), "the join", self.timeout)

    def promote(self, member):
        self.admin("member", "promote", member.name)
        if member not in self.members:
            self.members.append(member)


class Restore(Procedure):
    STEPS = ["stop:*", "move_data_away:*", "copy_snapshot:*", "start_with_flag:*", "remove_flag:*"]
    CURES = {"to replace it, move it away": "restore_again", "backup.db.*No such file": "restore_again"}
    HARMLESS = ["omit-remove_flag", "omit-remove_flag:n1", "twice-start_with_flag"]
    PAGE = "docs/operate/restore.md"
    UNSAFE = {"omit-start_with_flag": "form an empty cluster"}

    def set_up(self):
        self.begin_with(3)
        self.admin("snapshot", "save", self.folder / "backup.db", members=self.members[:1])
        self.members[0].put("/app/config", "the accident")

    def copy_snapshot(self, member):
        shutil.copy(self.folder / "backup.db", member.folder)

    def start_with_flag(self, member):
        member.flags["restore-from"] = member.folder / "backup.db"
        member.start()

    def remove_flag(self, member):
        member.flags.pop("restore-from", None)

    def restore_again(self, member):
        for step in (self.stop, self.move_data_away, self.copy_snapshot, self.start_with_flag):
            step(member)


class LostMajority(Procedure):
    STEPS = ["stop:n1", "copy_data:n1", "read_log_position:n1", "force:n1", "remove_flag:n1", "grow:n4", "grow:n5"]
    CURES = {r"lost for good.*recovery\.md": "force"}
    HARMLESS = ["omit-remove_flag:n1", "swap-force:n1", "swap-remove_flag:n1", "twice-force:n1"]

    def set_up(self):
        self.begin_with(3)
        while len(self.members) > 1:
            self.members.pop().lose()
        self.add("n4"), self.add("n5")
        self.is_forced = False

    def settle(self):
        if self.is_forced:
            super().settle()

    def copy_data(self, member):
        with contextlib.suppress(shutil.Error):  # a running member deletes files
            shutil.copytree(member.data, member.folder / "copy", dirs_exist_ok=True)

    def read_log_position(self, member):
        member.start()
        wait_for(lambda: "the write-ahead log was read" in member.log(), "the log's position")
        member.stop()

    def force(self, member):
        member.flags["force-new-cluster"] = "true"
        member.start()
        self.is_forced = True

    def remove_flag(self, member):
        member.flags.pop("force-new-cluster", None)

    def grow(self, member):
        for step in (self.announce, self.join, self.promote):
            step(member)


class Replace(Procedure):
    STEPS = ["remove:n3", "move_data_away:n3", "announce:n3", "join:n3", "promote:n3"]

    def set_up(self):
        self.begin_with(3)
        self.members.pop().stop()

    def remove(self, member):
        self.admin("member", "remove", member.name)


class ChangeEngine(Procedure):
    STEPS = ["stop:n1", "migrate:n1", "edit_plugins:n1", "start:n1"]
    CURES = {"`quorate migrate [^`]*`": "migrate_as_told"}

    def set_up(self):
        self.begin_with(1)

    def migrate(self, member):
        # On the page, `&&` keeps the output of a failed run from being copied.
        self.run("sh", "-c", '"$@" >"$0.part" && mv "$0.part" "$0"', member.folder / "new.toml", member.binary,
                 "migrate", "--to=leveldb", "--data-dir", member.data, "--plugins", member.flags["plugins"])

    def edit_plugins(self, member):
        self.run("cp", member.folder / "new.toml", member.flags["plugins"])

    def migrate_as_told(self, member):
        self.run(member.binary, *re.search("`quorate (migrate [^`]*)`", member.log())[1].split())
        member.start()


class PeersToTls(Procedure):
    STEPS = ["add_certificates:*", *(f"{step}:n{i}" for i in (1, 2, 3) for step in ("update_url", "listen_with_tls")),
             "update_initial_cluster:*"]
    CURES = {"--peer-cert-file": "add_certificates"}
    HARMLESS = ["omit-update_initial_cluster", "omit-update_initial_cluster:n1"]

    def set_up(self):
        self.begin_with(3)
        self.tls_flags = self.peer_tls_flags()

    def add_certificates(self, member):
        member.flags.update(self.tls_flags)
        member.start()
        with contextlib.suppress(TimeoutError):
            self.settle()

    def update_url(self, member):
        self.admin("member", "update", member.name, "--peer-urls=" + member.peer_url.replace("http:", "https:"))

    def listen_with_tls(self, member):
        for flag in ("listen-peer-urls", "initial-advertise-peer-urls"):
            member.flags[flag] = member.peer_url.replace("http:", "https:")
        member.start()

    def update_initial_cluster(self, member):
        member.flags["initial-cluster"] = member.flags["initial-cluster"].replace("http:", "https:")


class Import(Procedure):
    STEPS = ["stop:n1", "disable:n1", "start:quorate", "delete_etcd_files:n1"]
    CURES = {"disable etcd and move .*member/snap away": "keep_quorate", "stop etcd first": "stop_etcd",
             "Connection refused": "start_quorate"}
    HARMLESS = ["omit-delete_etcd_files:n1"]

    def set_up(self):
        self.begin_with(1, ETCD)
        etcd, quorate = self.members[0], self.add("quorate")
        quorate.flags.update(etcd.flags)
        quorate.data, quorate.port, quorate.url = etcd.data, etcd.port, etcd.url
        self.members.append(quorate)

    def start(self, member):
        member.start()
        self.settle()  # if both are enabled, etcd gets the ports

    def start_quorate(self, _):
        if not any(service.is_running() for service in self.services):
            self.named("quorate").start()

    def stop_etcd(self, quorate):
        if self.named("n1").is_running():
            self.named("n1").stop()
            quorate.start()

    def keep_quorate(self, quorate):
        self.named("n1").lose()
        quorate.move_away("member/snap")
        quorate.start()

    def disable(self, etcd):
        etcd.is_enabled = False

    def delete_etcd_files(self, etcd):
        if not (etcd.data / "member/quorate").exists():  # the page's warning
            raise Failed("nothing was imported")
        for name in ("snap", "wal"):
            shutil.rmtree(etcd.data / "member" / name, ignore_errors=True)


class PromoteStandby(Procedure):
    STEPS = ["save_snapshot:n1", "start_standby:s1", "move_clients:s1", "take_over:s1", "retire:n1", "remove_flags:s1"]
    CURES = {"Connection refused|seed.db: No such file": "start_source",
             "start it with --standby-of": "start_standby"}
    HARMLESS = ["omit-remove_flags:s1"]

    def set_up(self):
        self.begin_with(1)
        self.add("s1")
        (self.folder / "password").write_text(PASSWORD)
        self.standby_flags = {"restore-from": self.folder / "seed.db", "standby-of": self.members[0].url,
                              "standby-user": "root", "standby-password-file": self.folder / "password"}

    def save_snapshot(self, source):
        self.admin("snapshot", "save", self.folder / "seed.db", members=[source])

    def start_standby(self, standby):
        standby.flags.update(self.standby_flags)
        standby.start()
        with contextlib.suppress(TimeoutError):
            wait_for(lambda: standby.is_healthy() or not standby.is_running(), "the standby", self.timeout)

    def move_clients(self, standby):
        self.members = [standby]

    def take_over(self, standby):
        self.admin("standby", "promote", members=[standby])

    def retire(self, source):
        source.stop()
        source.is_enabled = False

    def start_source(self, _):
        if not self.named("n1").is_running():
            self.named("n1").start()

    def remove_flags(self, standby):
        for flag in self.standby_flags:
            standby.flags.pop(flag, None)


PROCEDURES = [Restore, LostMajority, Replace, ChangeEngine, PeersToTls, Import, PromoteStandby]
