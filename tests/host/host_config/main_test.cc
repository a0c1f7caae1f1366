// The program itself: what it prints, how it exits, and that it serves.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <chrono>
#include <cstring>
#include <filesystem>

#include "host/host_config/node_run.h"
#include "support/sanitizer.h"

namespace quorate::test {
namespace {

bool contains(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

const std::string kNobody = "http://127.0.0.1:0";

// The arguments of a node below `folder` that nobody else can get in the way of: memory engine, ports of its
// own.
std::vector<std::string> node(const TempDir& folder, std::vector<std::string> more = {}) {
  const std::string plugins = folder / "plugins.toml";
  // Once, because an earlier member may be reading it.
  if (!std::filesystem::exists(plugins))
    folder.write("plugins.toml", "[storage]\nplugin = 'storage-memory'\n");
  std::vector<std::string> all = {"--name=n1",
                                  "--data-dir=" + (folder / "data"),
                                  "--plugins=" + plugins,
                                  "--listen-client-urls=" + kNobody,
                                  "--advertise-client-urls=http://127.0.0.1:1",
                                  "--listen-peer-urls=" + kNobody};
  all.insert(all.end(), more.begin(), more.end());
  return all;
}

// -1: nobody listens there.
int connect_to(const std::string& path) {
  const int fd = socket(AF_UNIX, SOCK_STREAM, 0);
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  std::strncpy(address.sun_path, path.c_str(), sizeof address.sun_path - 1);
  if (connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0) return fd;
  close(fd);
  return -1;
}

constexpr char kReady[] = "\"msg\":\"ready to serve client requests\"";

TEST(Program, Version) {
  Ended r = run({"--version"});
  EXPECT_EQ(r.code, 0);
  EXPECT_EQ(r.out.rfind("quorate ", 0), 0u) << r.out;
  EXPECT_TRUE(contains(r.out, "\netcd Version: 3.7.1\n")) << r.out;
  EXPECT_EQ(std::count(r.out.begin(), r.out.end(), '\n'), 4) << r.out;
  EXPECT_EQ(r.err, "");
}

TEST(Program, UnderTheNameEtcdItsVersionComesFirst) {
  TempDir folder;
  std::filesystem::create_symlink(QUORATE_BINARY_DIR "/bin/quorate", folder / "etcd");
  ASSERT_EQ(std::system(("cd '" + folder.path() + "' && ./etcd --version >out").c_str()), 0);
  const std::string out = read_text(folder / "out");
  EXPECT_TRUE(out.starts_with("etcd Version: 3.7.1\nGit SHA: ") && contains(out, "\nquorate ")) << out;
}

TEST(Program, FlagsMayPrecedeACommand) {
  TempDir folder;
  const std::string data = folder / "gateway";
  const struct {
    std::vector<std::string> arguments;
    int code;
    std::string text;
  } kCases[] = {{{"--data-dir", data, "--pre-vote", "--to", "leveldb", "migrate"}, 1, "host/migrate"},
                {{"gateway", "--retry-delay", "start", "--insecure-discovery", "start"},
                 2,
                 "\"start\" is not a duration"},
                {{"--endpoints=x", "gateway", "start"}, 2, "\"x\" is not a TCP address"},
                {{"gateway", "--endpoints", "a:1", "--help"}, 0, "usage: quorate gateway start"},
                {{"--help", "migrate"}, 0, "usage: quorate migrate"},
                {{"plugin", "seal", "-h"}, 0, "usage: quorate plugin"},
                {{"--name", "gateway", "--version"}, 0, "etcd Version"}};
  for (const auto& c : kCases) {
    const Ended r = run(c.arguments);
    EXPECT_EQ(r.code, c.code) << c.text;
    EXPECT_TRUE(contains(r.out + r.err, c.text)) << c.text << "\n" << r.out << r.err;
  }
}

TEST(Program, AVariableThatEndsInACarriageReturnIsNamed) {
  TempDir folder;
  for (const std::string name : {"ETCD_NAME", "ETCD_WAL_DIR", "ETCD_CONFIG_FILE", "QUORATE_PLUGINS"}) {
    const Ended r = run({"--check-config", "--data-dir=" + (folder / "data")}, {{name, folder / "x\r"}});
    EXPECT_TRUE(contains(r.err, "with Unix line ends\",\"environment-variable\":\"" + name + "\"")) << r.err;
  }
}

TEST(Program, Help) {
  for (const char* word : {"--help", "-h"}) {
    Ended r = run({word});
    EXPECT_EQ(r.code, 0);
    EXPECT_TRUE(contains(r.out, "--listen-client-urls 'http://localhost:2379'")) << r.out;
  }
}

TEST(Program, ErrorsAndTheirExitCodes) {
  TempDir folder;
  std::string yaml = folder.write("e.yaml", "name: a\nca-file: b\n");
  std::string plugins = folder.write("p.toml", "[storage]\nplugin = 'storage-memory'\nsah256 = 'x'\n");
  std::string missing = folder.write("m.toml", "[storage]\nplugin = 'storage-nothing'\n");
  const std::string rocksdb = "[storage]\nplugin = 'storage-rocksdb'\n[storage.options]\n";
  std::string option = folder.write("o.toml", rocksdb + "write-bufer = 1\n");
  std::string value = folder.write("v.toml", rocksdb + "# two\nopen_files = 100\nblock_size = 'x'\n");
  std::string inlined =
      folder.write("i.toml",
                   "[storage]\nplugin = 'storage-memory'\n[[transport]]\nplugin = 'transport-grpc'\n"
                   "options = { windows = 1 }\n");
  std::string plain = folder.write("afile", "x");
  std::string data = "--data-dir=" + (folder / "d");
  struct {
    std::vector<std::string> arguments;
    int code;
    std::string message;
  } const kCases[] = {
      {{"--nmae=x"}, 2, "quorate: --nmae: there is no such flag; did you mean --name?\nusage: quorate"},
      {{"--max-txn-ops=x"}, 2, "quorate: --max-txn-ops: \"x\" is not a number"},
      {{"x"}, 1, "\"error\":\"\\\"x\\\" is not a valid flag; "},
      {{"--election-timeout=1"}, 1, "--election-timeout[1ms] should be at least"},
      {{"--config-file=" + yaml}, 1, yaml + ":2: ca-file: looks like a security setting"},
      {{data, "--plugins=" + plugins},
       1,
       plugins + ":3: storage.sah256: there is no such key; did you mean storage.sha256?"},
      {{data, "--plugins=" + missing}, 1, missing + ":2: plugin "},
      {{data, "--plugins=" + option}, 1, option + ":4: plugin "},
      {{data, "--plugins=" + option},
       1,
       "refuses its options: unknown option 'write-bufer'; known: memtable, block_cache, "},
      {{data, "--plugins=" + value}, 1, value + ":6: plugin "},
      {{data, "--plugins=" + value}, 1, "option block_size: 'x' is not a size"},
      {{data, "--plugins=" + inlined}, 1, inlined + ":5: plugin "},
      {{"--data-dir=" + plain}, 1, "\"error\":\"--data-dir: " + plain + ": Not a directory; choose"},
      {{"--data-dir=" + plain + "/d"}, 1, "\"error\":\"--data-dir: " + plain + "/d: Not a directory; choose"},
      {{data, "--wal-dir=" + plain}, 1, "\"error\":\"--wal-dir: " + plain + ": Not a directory; choose"},
      {{data, "--initial-cluster=b=http://localhost:2380"}, 1, "couldn't find local name \\\"default\\\""},
      {{data, "--discovery-fallback=proxy"}, 1, "--discovery-fallback: \\\"proxy\\\" is refused: "},
      {{data, "--log-outputs=/no/such/file"},
       1,
       "--log-outputs: /no/such/file: cannot be opened for the log"},
      {{"plugin"}, 2, "usage: quorate plugin inspect FILE"},
      {{"plugin", "inspect", "/etc/passwd"}, 1, "/etc/passwd"},
  };
  for (const auto& c : kCases) {
    for (bool check : {false, true}) {
      std::vector<std::string> arguments = c.arguments;
      if (check && arguments[0] != "plugin") arguments.insert(arguments.begin(), "--check-config");
      Ended r = run(arguments);
      EXPECT_EQ(r.code, c.code) << c.message << r.err;
      EXPECT_TRUE(contains(r.err, c.message)) << c.message << "\n" << r.err;
      EXPECT_EQ(r.out, "");
    }
  }
  // Too long for a line of the log: what is wrong with it stands behind it.
  const Ended long_one = run({"--log-level=" + std::string(100'000, 'x')});
  EXPECT_TRUE(contains(long_one.err, "\"error\":\"--log-level: ")) << long_one.err;
  EXPECT_TRUE(contains(long_one.err, " is not one of ")) << long_one.err;
  const Ended nowhere = run({data, "--wal-dir=/proc/none"});  // nobody can make it, root included
  EXPECT_EQ(nowhere.code, 1);
  EXPECT_TRUE(contains(nowhere.err, "\"error\":\"--wal-dir: /proc/none: ")) << nowhere.err;
  // What shows only at the start names the place, too.
  const Ended by_environment = run({data}, {{"ETCD_INITIAL_CLUSTER", "b=http://localhost:2380"}});
  EXPECT_TRUE(
      contains(by_environment.err, "\"error\":\"--initial-cluster (ETCD_INITIAL_CLUSTER): couldn't find"))
      << by_environment.err;
  Ended r = run({"--name=a"}, {{"ETCD_NAME", "b"}});
  EXPECT_EQ(r.code, 1);
  EXPECT_TRUE(
      contains(r.err, "\"level\":\"fatal\"") &&
      contains(
          r.err,
          "\"msg\":\"conflicting environment variable is shadowed by corresponding command-line flag "
          "(either unset environment variable or disable flag))\",\"environment-variable\":\"ETCD_NAME\","))
      << r.err;
}

// No line before the refusal claims what the refusal denies.
TEST(Program, SaysNothingUntrueBeforeItRefuses) {
  TempDir folder;
  Ended r = run({"--config-file=" + (folder / "nope.yaml")});
  EXPECT_EQ(r.code, 1);
  EXPECT_TRUE(contains(r.err, (folder / "nope.yaml") + ": No such file or directory")) << r.err;
  EXPECT_FALSE(contains(r.err, "loaded server configuration")) << r.err;
  folder.write("data/member/snap/db", "x");
  r = run(node(folder));
  EXPECT_EQ(r.code, 1);
  EXPECT_TRUE(contains(r.err, "was written by etcd")) << r.err;
  EXPECT_TRUE(contains(r.err, "\"msg\":\"opening the data directory\",\"data-dir\":\"" + (folder / "data")))
      << r.err;
  EXPECT_FALSE(contains(r.err, "initializ")) << r.err;
}

TEST(Program, SaysWhatClientsMaySpeak) {
  for (bool both : {false, true}) {
    TempDir folder;
    std::string plugins =
        folder.write("both.toml",
                     "[storage]\nplugin = 'storage-memory'\n[[transport]]\nplugin = 'transport-grpc'\n"
                     "[[transport]]\nplugin = 'transport-tcp'\n" +
                         std::string(both ? "" : "listeners = ['peer']\n"));
    NodeRun process(node(folder, {"--plugins=" + plugins}));
    ASSERT_TRUE(process.wait_for("\"msg\":\"serving client traffic insecurely")) << process.err();
    process.signal(SIGTERM);
    EXPECT_EQ(process.wait(), 0) << process.err();
    EXPECT_TRUE(contains(process.err(), both ? "\"traffic\":\"grpc+tcp\"" : "\"traffic\":\"grpc\""))
        << process.err();
  }
}

TEST(Program, CheckConfigPrintsWhatWouldBeUsed) {
  TempDir folder;
  std::vector<std::string> arguments =
      node(folder, {"--check-config", "--max-wals=9", "--log-outputs=" + (folder / "x.log"),
                    "--raft-read-timeout=1s", "--grpc-keepalive-interval=90s"});
  Ended r = run(arguments, {{"ETCD_MAX_TXN_OPS", "99"}});
  EXPECT_EQ(r.code, 0) << r.err;
  EXPECT_TRUE(contains(r.out, "max-txn-ops: \"99\"  # ETCD_MAX_TXN_OPS\n")) << r.out;
  EXPECT_TRUE(contains(r.out, "max-wals: \"9\"  # --max-wals, without effect: ")) << r.out;
  EXPECT_TRUE(contains(r.out, "raft-read-timeout: \"5s\"  # --raft-read-timeout\n")) << "the least";
  EXPECT_TRUE(contains(r.out, "grpc-keepalive-interval: \"90s\"  # --grpc-keepalive-interval\n")) << r.out;
  EXPECT_TRUE(contains(r.out, "initial-cluster: \"n1=http://localhost:2380\"  # default\n")) << r.out;
  EXPECT_TRUE(contains(r.out, "log-outputs: \"" + (folder / "x.log") + "\"  # --log-outputs\n")) << r.out;
  EXPECT_TRUE(contains(r.out, "plugin = \"storage-memory\"  # " + (folder / "plugins.toml") + ":2\n"))
      << r.out;
  EXPECT_TRUE(contains(r.err, "flag is without effect")) << r.err;
  EXPECT_FALSE(std::filesystem::exists(folder / "data"));
  EXPECT_FALSE(std::filesystem::exists(folder / "x.log"));
}

TEST(Program, APluginIsThereOnlyOnce) {
  TempDir folder;
  const std::string grpc = std::string(QUORATE_BINARY_DIR) + "/lib/quorate/plugins/libtransport-grpc.so";
  const std::string begin =
      "[storage]\nplugin = 'storage-memory'\n[[transport]]\nplugin = 'transport-grpc'\n" +
      ("path = '" + grpc + "'\n[[transport]]\n");
  struct {
    std::string second;
    std::string message;
  } const kCases[] = {
      {"plugin = 'transport-grpc'\npath = '" + grpc + "'\n",
       ":7: transport.plugin: \\\"transport-grpc\\\" is listed twice\""},
      // The same file under another name.
      {"plugin = 'transport-other'\npath = '" + grpc + "'\n",
       ":7: plugin " + grpc + ": is named grpc, but other is expected; check"},
  };
  for (const auto& c : kCases) {
    const std::string file = folder.write("p.toml", begin + c.second);
    Ended r = run({"--data-dir=" + (folder / "data"), "--plugins=" + file});
    EXPECT_EQ(r.code, 1);
    EXPECT_TRUE(contains(r.err, file + c.message)) << r.err;
  }
}

TEST(Program, APluginThatIsNotThereIsAnsweredWithThoseThatAre) {
  TempDir folder;
  const std::string file = folder.write("p.toml", "[storage]\nplugin = 'storage-memry'\n");
  Ended r = run({"--data-dir=" + (folder / "data"), "--plugins=" + file});
  EXPECT_EQ(r.code, 1);
  const size_t list = r.err.find("No such file or directory; the installed ones are storage-");
  EXPECT_TRUE(contains(r.err, file + ":2: plugin ")) << r.err;
  ASSERT_NE(list, std::string::npos) << r.err;
  EXPECT_NE(r.err.find("storage-memory", list), std::string::npos) << r.err;
  EXPECT_EQ(r.err.find("transport-", list), std::string::npos) << r.err;
}

TEST(Program, ADataDirectoryThatIsNoneIsNamed) {
  Ended r = run({"--name=a", "--data-dir=/dev/null"});
  EXPECT_EQ(r.code, 1);
  EXPECT_TRUE(contains(r.err, "--data-dir: /dev/null: ")) << r.err;
}

// As members of a cluster that is tried out do.
TEST(Program, ManyMayStartAtOnceInAFolderThatIsNew) {
  TempDir folder;
  std::string deep;  // so that they do get in each other's way
  for (int i = 0; i < 500; ++i) deep += "/a";
  for (int round = 0; round < 5; ++round) {
    std::vector<std::unique_ptr<NodeRun>> nodes;
    for (int i = 0; i < 6; ++i) {
      const std::string data = "/" + std::to_string(round) + deep + "/" + std::to_string(i);
      nodes.push_back(std::make_unique<NodeRun>(node(folder, {"--data-dir=" + folder.path() + data})));
    }
    for (auto& node : nodes) ASSERT_TRUE(node->wait_for("loaded plugin")) << node->err();
  }
}

TEST(Program, InspectsPlugins) {
  Ended r = run({"plugin", "inspect", QUORATE_BINARY_DIR "/lib/quorate/plugins/libstorage-memory.so"});
  EXPECT_EQ(r.code, 0) << r.err;
  EXPECT_TRUE(contains(r.out, "memory")) << r.out;
}

TEST(Program, ServesUntilSigterm) {
  for (int number : {SIGTERM, SIGINT}) {
    TempDir folder;
    NodeRun process(node(folder));
    ASSERT_TRUE(process.wait_for(kReady)) << process.err();
    EXPECT_TRUE(contains(process.err(), "\"msg\":\"serving client traffic\",\"address\":\"127.0.0.1:"));
    EXPECT_TRUE(contains(process.err(), "\"msg\":\"serving peer traffic\",\"address\":\"127.0.0.1:"));
    process.signal(SIGUSR1);  // these two are for others
    process.signal(SIGUSR2);
    process.signal(number);
    EXPECT_EQ(process.wait(), 0) << process.err();
    EXPECT_TRUE(contains(process.err(), "\"msg\":\"closed server\"")) << process.err();
    struct stat info {};
    ASSERT_EQ(stat((folder / "data").c_str(), &info), 0);
    EXPECT_EQ(info.st_mode & 0777, 0700u);
  }
}

// The least and the most that the flags' own rules allow.
TEST(Program, ServesWithExtremeTimers) {
  const std::vector<std::string> kCases[] = {
      {"--heartbeat-interval=1", "--election-timeout=5", "--auto-compaction-retention=1ns"},
      {"--heartbeat-interval=10000", "--election-timeout=50000", "--auto-compaction-retention=1000000h"},
  };
  for (const std::vector<std::string>& flags : kCases) {
    TempDir folder;
    NodeRun process(node(folder, flags));
    EXPECT_TRUE(process.wait_for(kReady)) << process.err();
    process.signal(SIGTERM);
    EXPECT_EQ(process.wait(), 0) << process.err();
  }
}

TEST(Program, WaitingForItsConfigurationItCanBeEnded) {
  TempDir folder;
  const std::string pipe = folder / "pipe";
  ASSERT_EQ(mkfifo(pipe.c_str(), 0600), 0);
  NodeRun process({"--config-file=" + pipe});
  const int writer = open(pipe.c_str(), O_WRONLY);  // returns once it has been opened for reading
  process.signal(SIGTERM);
  EXPECT_EQ(process.wait(), 128 + SIGTERM);
  close(writer);
}

// timeout(1) signals its child and then its whole group, the child among them.
TEST(Program, ASignalThatIsToldTwiceIsOne) {
  TempDir folder;
  NodeRun process(node(folder));
  ASSERT_TRUE(process.wait_for(kReady)) << process.err();
  process.signal(SIGTERM);
  process.wait_for("\"msg\":\"received signal; shutting down\"");
  process.signal(SIGTERM);
  EXPECT_EQ(process.wait(), 0) << process.err();
}

TEST(Program, AFileAtTheLimitIsAnErrorAndNoSignal) {
  TempDir folder;
  rlimit before{};
  ASSERT_EQ(getrlimit(RLIMIT_FSIZE, &before), 0);
  const rlimit little{1 << 20, before.rlim_max};  // less than a segment of the log
  ASSERT_EQ(setrlimit(RLIMIT_FSIZE, &little), 0);
  Ended r = run(node(folder));
  setrlimit(RLIMIT_FSIZE, &before);
  EXPECT_EQ(r.code, 1);
  EXPECT_TRUE(contains(r.err, "File too large")) << r.err;
}

// As in a container whose limit of processes is reached. Root has no such limit, so memory for stacks runs
// out here.
TEST(Program, WithoutThreadsItSaysSo) {
  if (kSanitized) GTEST_SKIP() << "a sanitizer needs the addresses that stacks take here";
  TempDir folder;
  rlimit before{};
  ASSERT_EQ(getrlimit(RLIMIT_STACK, &before), 0);
  const rlimit enormous{rlim_t{1} << 46, before.rlim_max};  // of each thread, unless it says otherwise
  if (setrlimit(RLIMIT_STACK, &enormous) != 0) GTEST_SKIP() << "the stack is limited for good";
  Ended r = run(node(folder));
  setrlimit(RLIMIT_STACK, &before);
  EXPECT_EQ(r.code, 1);
  EXPECT_TRUE(contains(r.err, "quorate: a thread could not be started")) << r.err;
}

TEST(Program, WithoutDescriptorsItSaysSo) {
  if (kSanitized) GTEST_SKIP() << "a sanitizer needs descriptors, to tell what memory it may read";
  TempDir folder;
  const std::string out = folder / "out";
  std::string command = "exec >'" + out + "' 2>&1; ulimit -n 8; exec '" QUORATE_BINARY_DIR "/bin/quorate'";
  for (const std::string& argument : node(folder)) command += " '" + argument + "'";
  const int status = std::system(command.c_str());
  EXPECT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == 1) << status;
  EXPECT_TRUE(contains(read_text(out), "cannot start")) << read_text(out);
  EXPECT_TRUE(contains(read_text(out), "Too many open files")) << read_text(out);
}

TEST(Program, ASecondProcessOnItsDataEndsAtOnce) {
  TempDir folder;
  NodeRun first(node(folder));
  ASSERT_TRUE(first.wait_for(kReady)) << first.err();
  Ended second = run(node(folder));
  EXPECT_EQ(second.code, 1);
  EXPECT_TRUE(contains(second.err, "another process")) << second.err;
  EXPECT_TRUE(contains(second.err, folder / "data")) << second.err;
  TempDir other;  // or on its log alone
  second = run(node(other, {"--wal-dir=" + (folder / "data/member/wal")}));
  EXPECT_EQ(second.code, 1);
  EXPECT_TRUE(contains(second.err, "another process is using the write-ahead log in " + (folder / "data")))
      << second.err;
  first.signal(SIGTERM);
  EXPECT_EQ(first.wait(), 0) << first.err();
}

TEST(Program, AnAddressInUseIsNamed) {
  TempDir folder;
  TempDir other;
  std::string socket = "unix://" + (folder / "c.sock");
  NodeRun first(node(folder, {"--listen-client-urls=" + socket}));
  ASSERT_TRUE(first.wait_for(kReady)) << first.err();
  Ended second = run(node(other, {"--listen-client-urls=" + socket}));
  EXPECT_EQ(second.code, 1);
  EXPECT_TRUE(contains(second.err, "--listen-client-urls: ")) << second.err;
  EXPECT_TRUE(contains(second.err, folder / "c.sock")) << second.err;
  first.signal(SIGTERM);
  EXPECT_EQ(first.wait(), 0) << first.err();
  EXPECT_FALSE(std::filesystem::exists(folder / "c.sock"));
}

// Flags of a new member are for good: a start that comes to nothing must leave the next one free to change
// them.
TEST(Program, ANewMemberIsNotMadeWhereAnAddressIsInUse) {
  TempDir folder;
  TempDir other;
  const std::string socket = "unix://" + (folder / "p.sock");
  NodeRun first(node(folder, {"--listen-peer-urls=" + socket}));
  ASSERT_TRUE(first.wait_for(kReady)) << first.err();
  for (const char* flag : {"--listen-peer-urls=", "--listen-client-urls="}) {
    Ended second = run(node(other, {flag + socket}));
    EXPECT_EQ(second.code, 1);
    EXPECT_TRUE(contains(second.err, folder / "p.sock")) << second.err;
    EXPECT_FALSE(std::filesystem::exists(other / "data/member")) << flag;
  }
  first.signal(SIGTERM);
  EXPECT_EQ(first.wait(), 0) << first.err();
}

// Those who are refused stay away for longer than the start takes.
TEST(Program, ClientsMayConnectWhileItStarts) {
  TempDir folder;
  std::vector<std::string> arguments = node(folder, {"--listen-client-urls=unix://" + (folder / "c.sock")});
  folder.write("plugins.toml", "[storage]\nplugin = 'storage-leveldb'\n");
  NodeRun first(arguments);
  ASSERT_TRUE(first.wait_for(kReady)) << first.err();
  first.signal(SIGTERM);
  ASSERT_EQ(first.wait(), 0) << first.err();
  // Whoever opens the engine waits for somebody who writes this file.
  const std::string current = folder / "data/member/leveldb-0000000000000001/CURRENT";
  ASSERT_TRUE(std::filesystem::remove(current));
  ASSERT_EQ(mkfifo(current.c_str(), 0600), 0);
  NodeRun second(arguments);
  ASSERT_TRUE(second.wait_for("\"msg\":\"the write-ahead log was read\"")) << second.err();
  const int client = connect_to(folder / "c.sock");
  EXPECT_GE(client, 0) << strerror(errno);
  close(client);
}

// An idle client is told to go; one that does not even begin is not waited for.
TEST(Program, AnIdleConnectionDoesNotKeepItAlive) {
  TempDir folder;
  NodeRun process(node(folder, {"--listen-client-urls=unix://" + (folder / "c.sock")}));
  ASSERT_TRUE(process.wait_for(kReady)) << process.err();
  const int fd = connect_to(folder / "c.sock");
  ASSERT_GE(fd, 0) << strerror(errno);
  process.signal(SIGTERM);
  EXPECT_EQ(process.wait(), 0) << process.err();
  close(fd);
}

TEST(Program, TellsSystemd) {
  TempDir folder;
  int fd = socket(AF_UNIX, SOCK_DGRAM, 0);
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  std::strncpy(address.sun_path, (folder / "notify").c_str(), sizeof address.sun_path - 1);
  ASSERT_EQ(bind(fd, reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
  timeval patience{30, 0};
  setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
  NodeRun process(node(folder), {{"NOTIFY_SOCKET", folder / "notify"}});
  auto receive = [fd] {
    char buffer[256];
    ssize_t n = recv(fd, buffer, sizeof buffer, 0);
    return std::string(buffer, n > 0 ? static_cast<size_t>(n) : 0);
  };
  EXPECT_EQ(receive(), "READY=1");
  process.signal(SIGTERM);
  EXPECT_EQ(receive(), "STOPPING=1");
  EXPECT_EQ(process.wait(), 0) << process.err();
  close(fd);
}

TEST(Program, LogsWhereAndHowItIsTold) {
  TempDir folder;
  NodeRun process(
      node(folder, {"--log-outputs=stderr,stdout," + (folder / "n.log"), "--log-format=console"}));
  ASSERT_TRUE(process.wait_for("\tready to serve client requests")) << process.err();
  process.signal(SIGTERM);
  EXPECT_EQ(process.wait(), 0) << process.err();
  EXPECT_EQ(process.out(), process.err());
  EXPECT_EQ(process.out(), read_text(folder / "n.log"));
  TempDir quiet;
  Ended r = run(node(quiet, {"--log-level=fatal", "--initial-cluster-state=existing"}));
  EXPECT_EQ(r.code, 1);
  EXPECT_EQ(std::count(r.err.begin(), r.err.end(), '\n'), 1) << r.err;
}

TEST(Program, SaysWhyItEndsAlsoWhereTheLogIsAFile) {
  TempDir folder;
  const std::string plugins = folder.write("none.toml", "[storage]\nplugin = 'storage-none'\n");
  Ended r = run(node(folder, {"--log-outputs=" + (folder / "n.log"), "--plugins=" + plugins}));
  EXPECT_EQ(r.code, 1);
  const std::string log = read_text(folder / "n.log");
  EXPECT_TRUE(contains(log, "initializing a new member")) << log;
  EXPECT_TRUE(contains(r.err, "storage-none")) << r.err;
  EXPECT_EQ(r.err, log.substr(log.rfind('\n', log.size() - 2) + 1));
}

TEST(Program, CheckConfigLooksAtTheDataDirectory) {
  TempDir folder;
  NodeRun first(node(folder));
  ASSERT_TRUE(first.wait_for(kReady)) << first.err();
  const std::string data = folder / "data";
  Ended r = run({"--check-config", "--data-dir=" + data, "--name=a"});
  EXPECT_EQ(r.code, 1);
  EXPECT_TRUE(contains(r.err, "was written by the engine 'memory', but this node would use 'rocksdb'"))
      << r.err;
  first.kill();
  folder.write("data/member/snap/db", "x");  // of an etcd that was started here by mistake
  EXPECT_EQ(run(node(folder, {"--check-config"})).code, 0);
  folder.write("etcd/member/snap/db", "x");
  r = run({"--check-config", "--data-dir=" + (folder / "etcd"), "--name=a"});
  EXPECT_EQ(r.code, 1);
  EXPECT_TRUE(contains(r.err, "was written by etcd")) << r.err;
}

TEST(Program, CheckConfigLooksAtWhatTheStartNeeds) {
  TempDir folder;
  std::filesystem::create_symlink(folder / "unmounted", folder / "link");
  const std::string socket = "unix://" + (folder / "s"), lost = "unix://" + (folder / "none/s");
  struct {
    std::vector<std::string> arguments;
    std::string error;  // empty: it may start
  } const kCases[] = {
      {{"--listen-client-urls=" + socket + ",http://127.0.0.1:1", "--advertise-client-urls=" + socket}, ""},
      {{"--listen-client-urls=http://[::]:0", "--advertise-client-urls=http://a:1"}, ""},
      {{"--listen-client-urls=http://192.0.2.1:0", "--advertise-client-urls=http://192.0.2.1:1"},
       "--listen-client-urls: listen 192.0.2.1:0: bind: Cannot assign requested address"},
      {{"--listen-peer-urls=http://192.0.2.1:0"},
       "--listen-peer-urls: listen 192.0.2.1:0: bind: Cannot assign requested address"},
      {{"--listen-client-urls=" + lost, "--advertise-client-urls=" + socket},
       "bind: No such file or directory"},
      {{"--log-outputs=" + folder.path()}, "cannot be opened for the log: Is a directory"},
      {{"--data-dir=" + (folder / "link")},
       "--data-dir: " + (folder / "link") + ": is a dangling symbolic link"},
      {{"--data-dir=/proc/none"}, "--data-dir: /proc/none: "},  // nobody can make it, root included
      {{"--wal-dir=/proc/none/wal"}, "--wal-dir: /proc/none/wal: "},
  };
  for (const auto& c : kCases) {
    std::vector<std::string> arguments = {"--check-config", "--data-dir=" + (folder / "data"), "--name=a"};
    arguments.insert(arguments.end(), c.arguments.begin(), c.arguments.end());
    const Ended r = run(arguments);
    EXPECT_EQ(r.code, c.error.empty() ? 0 : 1) << c.arguments[0] << r.err;
    EXPECT_TRUE(contains(r.err, c.error)) << r.err;
  }
  EXPECT_FALSE(std::filesystem::exists(folder / "s"));
}

TEST(Program, CheckConfigMissesTheLogOfAMember) {
  TempDir folder;
  const std::string log = folder / "log", moved = "The log is ";
  const auto check = [&](std::vector<std::string> more) {
    more.insert(more.begin(), "--check-config");
    return run(node(folder, more));
  };
  NodeRun first(node(folder, {"--wal-dir=" + log}));
  ASSERT_TRUE(first.wait_for(kReady)) << first.err();
  first.signal(SIGTERM);
  ASSERT_EQ(first.wait(), 0) << first.err();
  EXPECT_EQ(check({"--wal-dir=" + log}).code, 0);
  for (const std::vector<std::string>& other : {std::vector<std::string>{}, {"--wal-dir=" + log + "2"}}) {
    const Ended r = check(other);
    EXPECT_EQ(r.code, 1);
    EXPECT_TRUE(contains(r.err, moved + "in " + log)) << r.err;
    EXPECT_FALSE(std::filesystem::exists(log + "2"));
  }
  std::filesystem::remove_all(log);
  const Ended r = check({"--wal-dir=" + log});
  EXPECT_EQ(r.code, 1);
  EXPECT_TRUE(contains(r.err, "there is no write-ahead log in " + log)) << r.err;
}

TEST(Program, CheckConfigFindsAPluginThatWouldNotStart) {
  TempDir folder;
  const std::string path = QUORATE_BINARY_DIR "/tests/host/plugin_abi/plugins/libstorage-throwing.so";
  const std::string file =
      folder.write("p.toml", "[storage]\nplugin = 'storage-throwing'\npath = '" + path + "'\n");
  const Ended r = run({"--check-config", "--data-dir=" + (folder / "data"), "--name=a", "--plugins=" + file});
  EXPECT_EQ(r.code, 1) << r.out;
  EXPECT_TRUE(contains(r.err, file + ":2: plugin " + path + ": create() let an exception escape")) << r.err;
}

TEST(Program, ReadsPluginsOfTheDataDirectory) {
  TempDir folder;
  std::string file = folder.write("data/plugins.toml", "[storage]\nplugin = 'storage-memory'\n");
  Ended r = run({"--check-config", "--data-dir=" + (folder / "data"), "--name=a"});
  EXPECT_EQ(r.code, 0) << r.err;
  EXPECT_TRUE(contains(r.out, "# plugins: " + file)) << r.out;
  chmod(file.c_str(), 0666);
  r = run({"--check-config", "--data-dir=" + (folder / "data"), "--name=a"});
  EXPECT_EQ(r.code, 1);
  EXPECT_TRUE(contains(r.err, file)) << r.err;
}

}  // namespace
}  // namespace quorate::test
