// `quorate migrate`, as an operator uses it.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

#include "host/host_config/node_run.h"
#include "libs/settings/plugins_toml.h"

namespace quorate::test {
namespace {

bool contains(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

struct Node {
  std::string plugins(const std::string& engine) const {
    return "--plugins=" + folder.write(engine + ".toml", "[storage]\nplugin = 'storage-" + engine + "'\n");
  }
  std::vector<std::string> start(const std::string& engine) const {
    return {"--data-dir=" + data, plugins(engine), "--listen-client-urls=http://127.0.0.1:0",
            "--advertise-client-urls=http://127.0.0.1:1", "--listen-peer-urls=http://127.0.0.1:0"};
  }
  // Until it serves; then it is stopped.
  void serve_once(const std::string& engine) const {
    NodeRun node(start(engine));
    ASSERT_TRUE(node.wait_for("\"msg\":\"ready to serve client requests\"")) << node.err();
    node.signal(SIGTERM);
    EXPECT_EQ(node.wait(), 0) << node.err();
  }
  Ended migrate(const std::string& to, const std::string& engine) const {
    return run({"migrate", "--to", to, "--data-dir", data, plugins(engine)});
  }

  TempDir folder;
  std::string data = folder / "data";
};

TEST(MigrateCommand, FollowsTheRefusalOfAForeignDataDirectory) {
  Node node;
  node.serve_once("rocksdb");
  Ended refused = run(node.start("leveldb"));
  EXPECT_EQ(refused.code, 1);
  EXPECT_TRUE(contains(refused.err, "`quorate migrate --to leveldb --data-dir " + node.data + " --plugins " +
                                        (node.folder / "leveldb.toml") + "`"))
      << refused.err;

  Ended moved = node.migrate("leveldb", "rocksdb");
  EXPECT_EQ(moved.code, 0) << moved.err;
  EXPECT_TRUE(contains(moved.err, "\"msg\":\"the migration is complete\"")) << moved.err;
  EXPECT_TRUE(contains(moved.err, "the next start would use another engine")) << moved.err;
  host::PluginsConfig hint;
  EXPECT_STREQ(host::parse_plugins(moved.out, "hint", &hint).text(), "");
  EXPECT_EQ(hint.storage.request.name, "leveldb") << moved.out;
  EXPECT_FALSE(contains(moved.err, "default name")) << moved.err;
  EXPECT_EQ(node.migrate("leveldb", "rocksdb").out, moved.out);
  node.serve_once("leveldb");
  Ended again = node.migrate("storage-leveldb", "leveldb");
  EXPECT_EQ(again.code, 0) << again.err;
  EXPECT_EQ(again.out, "[storage]\nplugin = 'storage-leveldb'\n");
  EXPECT_TRUE(contains(again.err, "the data already uses this engine")) << again.err;
}

// What the command writes to standard error if that is a terminal.
std::string in_terminal(const std::vector<std::string>& arguments, int expected_code) {
  const int terminal = posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC);
  EXPECT_EQ(unlockpt(terminal), 0);
  const int screen = open(ptsname(terminal), O_WRONLY | O_NOCTTY | O_CLOEXEC);
  NodeRun command(arguments, {}, [screen] { dup2(screen, STDERR_FILENO); });
  close(screen);
  std::string text;
  for (char c = 0; ::read(terminal, &c, 1) == 1;)
    if (c != '\r') text += c;
  close(terminal);
  EXPECT_EQ(command.wait(), expected_code);
  return text;
}

TEST(MigrateCommand, SpeaksPlainlyInATerminal) {
  Node node;
  const std::vector<std::string> command = {"migrate", "--to=lmdb", "--data-dir", node.data};
  const std::string first = "Migrating " + node.data + " to lmdb...\n";
  EXPECT_EQ(in_terminal(command, 1),
            first + "Error: the migration failed\n  error: there is no member's data in " + node.data + "\n");
  node.serve_once("rocksdb");
  EXPECT_EQ(in_terminal(command, 0),
            first +
                "Moved the data from rocksdb to lmdb.\n"
                "Before you start the member, name storage-lmdb in its plugin configuration (built in):\n\n");
}

TEST(MigrateCommand, PrintsTheRestOfTheFileUnchanged) {
  Node node;
  node.serve_once("rocksdb");
  const std::string rest = "# our policy\n[[auth]]\nplugin = 'auth-freeze'\npath = 'lib/freeze.so'\n";
  const std::string files[] = {
      "[storage]\nplugin = 'storage-rocksdb'\n" + rest + "[storage.options]\nmemtable = '''\n8MiB'''",
      "storage = { plugin = 'storage-rocksdb' }\r\n" + rest,
      "storage.plugin = 'storage-rocksdb'\nstorage.options.memtable = '8MiB'\n" + rest, rest};
  for (const std::string& text : files) {
    const Ended moved = run(
        {"migrate", "--to=lmdb", "--data-dir", node.data, "--plugins", node.folder.write("p.toml", text)});
    EXPECT_EQ(moved.out, rest + "\n[storage]\nplugin = \"storage-lmdb\"\n") << text << moved.err;
  }
}

TEST(MigrateCommand, RefusesToWriteIntoTheFileThatItReads) {
  Node node;
  node.serve_once("rocksdb");
  const auto migrate_into = [&](const std::string& file, const std::string& flag, int mode = O_TRUNC) {
    NodeRun command({"migrate", "--to=lmdb", "--data-dir", node.data, flag}, {},
                    [&] { dup2(open(file.c_str(), O_WRONLY | O_CREAT | mode, 0600), STDOUT_FILENO); });
    const int code = command.wait();
    return std::to_string(code) + " " + command.err();
  };
  const std::string chosen = node.plugins("rocksdb"), own = node.data + "/plugins.toml";
  std::filesystem::create_symlink(node.folder / "rocksdb.toml", node.folder / "link");
  const std::string appended = migrate_into(node.folder / "link", chosen, O_APPEND);
  EXPECT_TRUE(appended.starts_with("1 ") && contains(appended, "no data was moved")) << appended;
  for (const std::string& refusal :
       {migrate_into(node.folder / "link", chosen), migrate_into(own, "--log-level=error")}) {
    EXPECT_TRUE(refusal.starts_with("1 ") && contains(refusal, "is empty")) << refusal;
    EXPECT_TRUE(contains(refusal, "restore it from a copy") && contains(refusal, "delete it")) << refusal;
  }
  node.serve_once("rocksdb");
  const std::string moved = migrate_into(node.folder / "new.toml", node.plugins("rocksdb"));
  EXPECT_TRUE(moved.starts_with("0 ")) << moved;
  EXPECT_TRUE(contains(read_text(node.folder / "new.toml"), "storage-lmdb"));
}

// As on a machine where the node is a service: the operator is root, the node is not.
TEST(MigrateCommand, WhatRootMovesStaysItsOwners) {
  if (geteuid() != 0) GTEST_SKIP() << "only root can move somebody else's data";
  constexpr uid_t kSomebody = 12345;
  Node node;
  node.serve_once("rocksdb");
  auto everything = [&] {
    std::vector<std::filesystem::path> paths = {node.data};
    for (const auto& entry : std::filesystem::recursive_directory_iterator(node.data)) paths.push_back(entry);
    return paths;
  };
  for (const auto& path : everything()) ASSERT_EQ(chown(path.c_str(), kSomebody, kSomebody), 0);
  const std::string elsewhere = node.folder.write("root's own", "");
  std::filesystem::create_hard_link(elsewhere, node.data + "/link");
  const Ended moved = node.migrate("leveldb", "rocksdb");
  EXPECT_EQ(moved.code, 0) << moved.err;
  for (const auto& path : everything()) {
    struct stat st {};
    ASSERT_EQ(lstat(path.c_str(), &st), 0);
    EXPECT_EQ(st.st_uid, path.filename() == "link" ? 0 : kSomebody) << path;
  }
}

TEST(MigrateCommand, RefusesWhileANodeRuns) {
  Node node;
  NodeRun running(node.start("leveldb"));
  ASSERT_TRUE(running.wait_for("\"msg\":\"ready to serve client requests\"")) << running.err();
  Ended refused = node.migrate("rocksdb", "leveldb");
  EXPECT_EQ(refused.code, 1);
  EXPECT_TRUE(contains(refused.err, "the node must be stopped first: another process is using"))
      << refused.err;
  running.signal(SIGTERM);
  EXPECT_EQ(running.wait(), 0);
}

TEST(MigrateCommand, ErrorsAndTheirExitCodes) {
  Node node;
  Ended none = node.migrate("leveldb", "rocksdb");
  EXPECT_EQ(none.code, 1);
  EXPECT_TRUE(contains(none.err, "there is no member's data in " + node.data)) << none.err;
  for (const std::vector<std::string>& arguments :
       {std::vector<std::string>{"migrate"}, {"migrate", "--to"}, {"migrate", "--to", "a/b"}}) {
    Ended r = run(arguments);
    EXPECT_EQ(r.code, 2);
    EXPECT_EQ(r.err.rfind("usage: quorate migrate --to ENGINE", 0), 0u) << r.err;
  }
  node.serve_once("leveldb");
  Ended unknown = node.migrate("nothing", "leveldb");
  EXPECT_EQ(unknown.code, 1);
  EXPECT_TRUE(contains(unknown.err, "libstorage-nothing.so")) << unknown.err;
  node.serve_once("leveldb");
}

}  // namespace
}  // namespace quorate::test
