// The binary in the set-ups of containers and services: mounts, users, groups, late DNS, and `./dev run`.
#include <grp.h>
#include <gtest/gtest.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>
#include <filesystem>

#include "host/host_config/node_run.h"

namespace quorate::test {
namespace {

namespace fs = std::filesystem;

constexpr uid_t kUser = 12345;
constexpr gid_t kFsGroup = 2000;
constexpr char kReady[] = "ready to serve client requests";
constexpr char kMemory[] = "[storage]\nplugin = 'storage-memory'\n";

testing::AssertionResult has(const std::string& text, const std::string& part) {
  if (text.find(part) != std::string::npos) return testing::AssertionSuccess();
  return testing::AssertionFailure() << "\"" << part << "\" is not in: " << text;
}

// Moves the calling process into a mount namespace of its own.
bool own_mounts() {
  return unshare(CLONE_NEWNS) == 0 && mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0;
}

bool can_mount() {
  const pid_t child = fork();
  if (child == 0) _exit(own_mounts() ? 0 : 1);
  int status = 1;
  return waitpid(child, &status, 0) == child && status == 0;
}

void bind_read_only(const std::string& from, const std::string& to) {
  if (mount(from.c_str(), to.c_str(), nullptr, MS_BIND, nullptr) != 0 ||
      mount(nullptr, to.c_str(), nullptr, MS_REMOUNT | MS_BIND | MS_RDONLY, nullptr) != 0)
    _exit(126);
}

class Container : public testing::Test {
 protected:
  Container() { chmod(folder.path().c_str(), 0755); }

  std::vector<std::string> node(const std::vector<std::string>& more) const {
    std::vector<std::string> all = {
        "--name=n1", "--data-dir=" + data, "--listen-client-urls=http://127.0.0.1:0",
        "--advertise-client-urls=http://127.0.0.1:1", "--listen-peer-urls=http://127.0.0.1:0"};
    all.insert(all.end(), more.begin(), more.end());
    return all;
  }

  // Copies files of the build into `folder`, where any user can read them.
  void install(const std::vector<std::string>& plugins) const {
    fs::create_directories(folder / "bin");
    fs::copy_file(QUORATE_BINARY_DIR "/bin/quorate", folder / "bin/quorate");
    for (const std::string& plugin : plugins) {
      const fs::path file = "lib/quorate/plugins/lib" + plugin + ".so";
      fs::create_directories(folder.path() / file.parent_path());
      fs::copy_file(QUORATE_BINARY_DIR / file, folder.path() / file);
    }
  }

  // Starts a program other than the build's binary; `as_user` with kFsGroup as a supplementary group.
  static NodeRun start(const std::string& program, std::vector<std::string> words, bool as_user,
                       const NodeRun::Environment& environment = {}) {
    words.insert(words.begin(), program);
    std::vector<char*> argv(words.size() + 1);
    for (size_t i = 0; i < words.size(); ++i) argv[i] = words[i].data();
    return NodeRun({}, {}, [&] {
      if (as_user && (setgroups(1, &kFsGroup) != 0 || setgid(kUser) != 0 || setuid(kUser) != 0)) _exit(126);
      unsetenv("QUORATE_PRESET");
      unsetenv("QUORATE_PLUGINS");
      for (const auto& [name, value] : environment) setenv(name.c_str(), value.c_str(), 1);
      execv(argv[0], argv.data());
      _exit(127);
    });
  }
  NodeRun installed(const std::vector<std::string>& more, bool as_user) const {
    return start(folder / "bin/quorate", node(more), as_user);
  }

  TempDir folder;
  std::string data = folder / "data";
};

TEST_F(Container, AConfigMapIsAcceptedOnlyWhenMountedReadOnly) {
  if (!can_mount()) GTEST_SKIP() << "needs the right to mount";
  const std::string map = folder / "map";
  folder.write("map/..2026_01_01/plugins.toml", kMemory);
  fs::create_symlink("..2026_01_01", map + "/..data");
  fs::create_symlink("..data/plugins.toml", map + "/plugins.toml");
  chmod(map.c_str(), 0777);
  const std::vector<std::string> arguments = node({"--check-config", "--plugins=" + map + "/plugins.toml"});
  NodeRun read_only(arguments, {}, [&] {
    if (own_mounts()) bind_read_only(map, map);
  });
  EXPECT_EQ(read_only.wait(), 0) << read_only.err();
  EXPECT_TRUE(has(read_only.err(), "\"file\":\"" + map + "/plugins.toml\",\"storage\":\"storage-memory\""));
  const Ended writable = run(arguments);
  EXPECT_EQ(writable.code, 1);
  EXPECT_TRUE(has(writable.err, map + " may be written by everyone; remove that permission"));
}

TEST_F(Container, AFileOfAnotherUserMustBeNamedAndReadOnlyAndLoadOnlyInstalledPlugins) {
  if (!can_mount()) GTEST_SKIP() << "needs the right to mount";
  const std::string file = folder.write("data/plugins.toml", kMemory);
  ASSERT_EQ(chown(file.c_str(), 1000, 1000), 0);
  const auto check = [&](bool is_named, bool is_read_only, int code) {
    NodeRun process(node({"--check-config"}), {{"QUORATE_PLUGINS", is_named ? file : ""}}, [&] {
      if (own_mounts() && is_read_only) bind_read_only(file, file);
    });
    EXPECT_EQ(process.wait(), code) << process.err();
    return process.err();
  };
  EXPECT_TRUE(has(check(true, true, 0), file + " belongs to user 1000"));
  EXPECT_TRUE(has(check(true, false, 1), "mount it read-only and name it"));
  EXPECT_TRUE(has(check(true, false, 1), "cannot read the plugin configuration"));
  EXPECT_TRUE(has(check(false, true, 1), "mount it read-only and name it"));
  fs::copy_file(QUORATE_BINARY_DIR "/lib/quorate/plugins/libstorage-memory.so", folder / "other.so");
  folder.write("data/plugins.toml", kMemory + std::string("path = '../other.so'\n"));
  EXPECT_TRUE(has(check(true, true, 1), "is outside the installed plugin directory"));
}

TEST_F(Container, ADataDirectoryOfAnotherUserIsNamedAsTheCause) {
  if (geteuid() != 0) GTEST_SKIP() << "needs root to change the user";
  install({});
  fs::create_directory(data);
  ASSERT_EQ(chown(data.c_str(), 1001, 1001), 0);
  chmod(data.c_str(), 0700);
  NodeRun process = installed({}, true);
  EXPECT_EQ(process.wait(), 1);
  EXPECT_TRUE(has(process.err(), data + ": Permission denied; give user 12345 access"));
}

TEST_F(Container, AnIgnoredFileInEtcIsNamed) {
  if (!can_mount()) GTEST_SKIP() << "needs the right to mount";
  const std::string file = folder.write("etc/quorate/plugins.toml", kMemory);
  const auto log_of = [&](const std::vector<std::string>& flags) {
    NodeRun process(node(flags), {}, [&] {
      if (own_mounts()) bind_read_only(folder / "etc", "/etc");
    });
    process.wait();
    return process.err();
  };
  EXPECT_TRUE(has(log_of({"--check-config"}), "is ignored; to use it, name it with --plugins"));
  EXPECT_FALSE(has(log_of({"--check-config", "--plugins=" + file}), "is ignored"));
}

TEST_F(Container, AFileOnAnFsGroupVolumeMayNameOnlyInstalledPlugins) {
  if (geteuid() != 0) GTEST_SKIP() << "needs root to change the user";
  install({"storage-memory", "transport-grpc", "transport-http"});
  const std::string file = folder.write("data/plugins.toml", kMemory);
  ASSERT_EQ(chown(data.c_str(), 0, kFsGroup), 0);
  chmod(data.c_str(), 02775);
  const auto check = [&](int code) {
    NodeRun process = installed({"--check-config"}, true);
    EXPECT_EQ(process.wait(), code) << process.err();
    return process.err();
  };
  EXPECT_TRUE(has(check(0), file));
  const std::string plugins = folder / "lib/quorate/plugins";
  folder.write("data/plugins.toml", kMemory + ("path = '" + plugins + "/libstorage-memory.so'\n"));
  check(0);
  fs::copy_file(plugins + "/libstorage-memory.so", folder / "other.so");
  folder.write("data/plugins.toml", kMemory + std::string("path = '../other.so'\n"));
  EXPECT_TRUE(has(check(1), "may be written by group 2000; install the plugin in " + plugins));
  // The group may never write plugin code, and a group that the process is not in may write nothing.
  folder.write("data/plugins.toml", kMemory);
  ASSERT_EQ(chown(plugins.c_str(), 0, kFsGroup), 0);
  chmod(plugins.c_str(), 0775);
  EXPECT_TRUE(has(check(1), plugins + " may be written by group 2000; remove that permission (chmod go-w)"));
  ASSERT_EQ(chown(data.c_str(), 0, kFsGroup + 1), 0);
  EXPECT_TRUE(has(check(1), data + " may be written by group 2001; "));
}

TEST_F(Container, TheOwnerStartsAgainAfterRootWasKilled) {
  if (geteuid() != 0) GTEST_SKIP() << "needs root to change the user";
  install({"storage-rocksdb", "transport-grpc", "transport-http"});
  fs::create_directory(data);
  ASSERT_EQ(chown(data.c_str(), kUser, kUser), 0);
  for (const bool as_user : {true, false, true}) {
    NodeRun process =
        installed({as_user ? "--log-level=info" : "--log-outputs=stderr," + data + "/log"}, as_user);
    ASSERT_TRUE(process.wait_for(kReady)) << process.err();
  }
  for (const auto& entry : fs::recursive_directory_iterator(data)) {
    struct stat info {};
    ASSERT_EQ(lstat(entry.path().c_str(), &info), 0);
    EXPECT_EQ(info.st_uid, kUser) << entry.path();
  }
  chmod(folder.write("data/member/of-root", "").c_str(), 0600);
  NodeRun refused = installed({}, true);
  EXPECT_EQ(refused.wait(), 1);
  EXPECT_TRUE(has(refused.err(), "run `chown -R 12345 " + data + "` as root"));
}

TEST_F(Container, AMemberWaitsForItsNameAndThenServes) {
  if (!can_mount()) GTEST_SKIP() << "needs the right to mount";
  const std::string hosts = folder.write("hosts", ""), sources = folder.write("nsswitch", "hosts: files\n");
  NodeRun process(node({"--plugins=" + folder.write("p.toml", kMemory), "--initial-cluster=n1=http://n1.db:1",
                        "--initial-advertise-peer-urls=http://127.0.0.1:1"}),
                  {}, [&] {
                    if (!own_mounts()) _exit(126);
                    bind_read_only(hosts, "/etc/hosts");
                    bind_read_only(sources, "/etc/nsswitch.conf");
                  });
  ASSERT_TRUE(process.wait_for("waiting for this member's host name to resolve")) << process.err();
  folder.write("hosts", "127.0.0.1 n1.db\n");
  EXPECT_TRUE(process.wait_for(kReady)) << process.err();
}

TEST_F(Container, TheBinaryAloneReportsWhatIsMissing) {
  install({});
  NodeRun process = installed({}, false);
  EXPECT_EQ(process.wait(), 1);
  EXPECT_TRUE(has(process.err(), "copy the whole installation"));
}

TEST_F(Container, SystemErrorsNameTheirCure) {
  EXPECT_TRUE(
      has(run({"--config-file=" + (folder / "none")}).err, "No such file or directory; check the path"));
  const std::vector<std::string> arguments = node(
      {"--plugins=" + folder.write("p.toml", kMemory), "--listen-client-urls=unix://" + (folder / "socket")});
  NodeRun first(arguments);
  ASSERT_TRUE(first.wait_for(kReady)) << first.err();
  std::vector<std::string> second = arguments;
  second.push_back("--data-dir=" + (folder / "other"));
  EXPECT_TRUE(has(run(second).err, "stop the process that listens there"));
}

// A copy of the script in a tree whose build is this one. Its cmake only records the targets, and takes as
// long for quoratectl as the file `hold` exists.
class DevRun : public Container {
 protected:
  DevRun() {
    fs::copy_file(QUORATE_SOURCE_DIR "/dev", folder / "dev");
    chmod(folder.write("scripts/install-deps", "#!/bin/sh\n").c_str(), 0755);
    const std::string cmake = R"(#!/bin/sh
shift 5
echo $$ >builder
echo "$*" >>targets
while [ "$2" = quoratectl ] && [ -e hold ]; do sleep 0.02; done
)";
    chmod(folder.write("tools/cmake", cmake).c_str(), 0755);
    folder.write("build/release/build.ninja", "");
    fs::create_symlink(QUORATE_SOURCE_DIR "/plugins", folder / "plugins");
    for (const std::string name : {"bin", "lib"})
      fs::create_symlink(QUORATE_BINARY_DIR "/" + name, folder / ("build/release/" + name));
  }
  NodeRun dev_run(std::vector<std::string> flags, const std::string& variable = "") {
    flags.insert(flags.begin(), {"--default-signal=INT", "setsid", folder / "dev", "run"});
    return start("/usr/bin/env", flags, false,
                 {{"PATH", folder / "tools:/usr/bin:/bin"}, {"QUORATE_PLUGINS", variable}});
  }
  std::string targets() const { return read_text(folder / "targets"); }
  std::vector<std::string> serving_flags() const {
    return {"--data-dir=" + data, "--listen-client-urls=unix://" + (folder / "client"),
            "--advertise-client-urls=unix://" + (folder / "client"),
            "--listen-peer-urls=unix://" + (folder / "peer")};
  }

  const std::string own_ = folder.write("plugins.toml", kMemory);
};

TEST_F(DevRun, ReadsTheRepositorysPluginsFile) {
  const std::string other = folder.write("other.toml", kMemory);
  const auto check = [&](const std::string& flag, const std::string& variable) {
    NodeRun process = dev_run({"--check-config", "--data-dir=" + data, flag}, variable);
    EXPECT_EQ(process.wait(), 0) << process.err();
    return process.out();
  };
  EXPECT_TRUE(has(check("--name=a", ""), "plugin = \"storage-memory\"  # " + own_));
  EXPECT_TRUE(has(check("--plugins=" + other, ""), "# plugins: " + other));
  EXPECT_TRUE(has(check("--name=a", other), "# plugins: " + other));
}

TEST_F(DevRun, ServesBeforeTheRestIsBuilt) {
  folder.write("hold", "");
  NodeRun process = dev_run(serving_flags());
  ASSERT_TRUE(process.wait_for(kReady)) << process.err();
  ASSERT_TRUE(wait_until(Millis(30'000), [&] { return has(targets(), "quoratectl"); }));
  EXPECT_EQ(targets(),
            "quorate\nstorage-memory transport-grpc transport-http auth-tls\nquorate_node quoratectl\n");
  EXPECT_FALSE(has(process.err(), "plugins are ready"));
  fs::remove(folder / "hold");
  EXPECT_TRUE(process.wait_for("quoratectl and the other plugins are ready")) << process.err();
}

TEST_F(DevRun, EndsTheBuildWithTheServer) {
  folder.write("hold", "");
  NodeRun process = dev_run(serving_flags());
  ASSERT_TRUE(process.wait_for(kReady)) << process.err();
  ASSERT_TRUE(wait_until(Millis(30'000), [&] { return has(targets(), "quoratectl"); }));
  const std::string builder = "/proc/" + std::to_string(std::stoi(read_text(folder / "builder"))) + "/cwd";
  ASSERT_TRUE(fs::exists(builder));
  ASSERT_EQ(kill(-process.pid(), SIGINT), 0);  // Ctrl-C reaches the whole process group
  process.wait();
  std::error_code error;
  EXPECT_TRUE(wait_until(Millis(30'000), [&] { return !fs::exists(builder, error); }));
}

TEST_F(DevRun, BuildsThePluginsThatFlagsNeed) {
  dev_run({"--check-config", "--auth-token=jwt,sign-method=HS256,priv-key=absent"}).wait();
  EXPECT_TRUE(has(targets(), "auth-jwt")) << targets();
}

TEST_F(DevRun, BuildsEverythingBeforeACommand) {
  EXPECT_EQ(dev_run({"--version"}).wait(), 0);
  EXPECT_EQ(dev_run({"plugin", "--help"}).wait(), 0);
  EXPECT_EQ(targets(), "quorate_node quoratectl\nquorate_node quoratectl\n");
}

}  // namespace
}  // namespace quorate::test
