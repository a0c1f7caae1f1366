// A member's start on LMDB, its change of engine, and its end by a fatal signal.
#include <gtest/gtest.h>

#include "quorate/plugin/storage.h"
#include "runtime/posix_files.h"
#include "runtime/system.h"
#include "support/member_process.h"
#include "support/plugin_host.h"
#include "support/plugins/member.h"
#include "support/sanitizer.h"

namespace quorate::test {
namespace {

TEST(LmdbStart, VerifiesAnUnchangedFileOnce) {
  const TempDir dir;
  const auto clock = plugin::make<SystemClock>();
  const auto files = plugin::make<PosixFiles>(clock.get());
  const auto services = plugin::make<PluginHost>(files.get());
  plugin::Ref<plugin::Object> root;
  ASSERT_TRUE(load_plugin(plugin_path(QUORATE_BINARY_DIR, "storage-lmdb"))
                  .create(services.get(), {}, root.out())
                  .ok());
  if (!std::filesystem::exists("/proc/thread-self/io")) GTEST_SKIP() << "the kernel does not count I/O";
  const auto bytes_read = [] {
    return std::stoll(read_text("/proc/thread-self/io").substr(sizeof "rchar:"));
  };
  // LMDB maps the file, so only the verification reads whole pages.
  const auto open_verifies = [&](bool read_only) {
    plugin::OpenInfo info;
    info.directory = dir.path().c_str();
    info.keyspaces = 2;
    info.read_only = read_only ? 1 : 0;
    plugin::Ref<plugin::Store> store;
    const int64_t before = bytes_read();
    EXPECT_TRUE(static_cast<plugin::Engine*>(root->query(plugin::Engine::kId))
                    ->open(info, nullptr, store.out())
                    .ok() &&
                store->close().ok());
    return bytes_read() - before >= 4096;
  };
  const std::string file = dir / "data.mdb";
  const auto let_it_age = [&] {
    const auto old = std::chrono::system_clock::now() + Millis(30);
    wait_until(kMemberWait, [&] { return std::chrono::system_clock::now() > old; });
  };
  open_verifies(false);
  let_it_age();
  EXPECT_TRUE(open_verifies(true));
  EXPECT_FALSE(open_verifies(false));
  EXPECT_TRUE(open_verifies(false));
  let_it_age();
  EXPECT_TRUE(open_verifies(true));
  write_text(file, read_text(file));
  let_it_age();
  EXPECT_TRUE(open_verifies(false)) << "the file was written meanwhile";
}

TEST(ChangingTheEngine, MigrateWarnsIfItMayNotKnowTheOtherPlugins) {
  MemberProcess member;
  const std::string file = member.dir / "own.toml";
  std::string toml =
      "[storage]\nplugin = 'storage-rocksdb'\n[[auth]]\nplugin = 'auth-sound'\n"
      "path = '" QUORATE_BINARY_DIR "/tests/plugins/libauth-sound.so'\n";
  write_text(file, toml);
  member.flags = {"--plugins=" + file};
  member.launch();
  ASSERT_TRUE(member.is_ready()) << member.log();
  member.stop();
  Command migrate{{server_program(), "migrate", "--to=leveldb", "--data-dir=" + member.dir / "data"}, {}, {}};
  const Ended guessed = run(migrate);
  EXPECT_EQ(guessed.code, 0);
  EXPECT_PRED2(has, guessed.err, "lacks its other plugins");
  EXPECT_TRUE(guessed.out.starts_with("# if the member starts with --plugins")) << guessed.out;
  EXPECT_FALSE(has(guessed.err, "replace plugins.toml"));
  migrate.argv.push_back(member.flags[0]);
  const Ended informed = run(migrate);
  EXPECT_PRED2(has, informed.out, "auth-sound");
  EXPECT_FALSE(has(informed.out + informed.err, "lacks its other plugins"));

  replace_all(&toml, "rocksdb", "leveldb");
  write_text(file, toml);
  member.launch();
  ASSERT_TRUE(member.is_ready()) << member.log();
  EXPECT_PRED2(has, member.log(), "auth-sound");
}

TEST(CrashReport, AMemberThatIsPid1ExitsOnSigabrt) {
  if (kThreadSanitized)
    GTEST_SKIP() << "ThreadSanitizer may run the handler under its own lock, and deadlock";
  MemberProcess member;
  member.launcher = {find_program("unshare"), "--pid", "--kill-child", "--mount-proc"};
  if (run({{member.launcher[0], "--pid", "--fork", "--mount-proc", "true"}, {}, {}}).code != 0)
    GTEST_SKIP() << "needs the right to make namespaces";
  member.launch();
  ASSERT_TRUE(member.is_ready()) << member.log();
  const std::string parent = std::to_string(member.process->pid());
  const std::string child = read_text("/proc/" + parent + "/task/" + parent + "/children");
  if (child.empty()) GTEST_SKIP() << "the kernel does not list children";
  ASSERT_EQ(kill(std::stoi(child), SIGABRT), 0);
  EXPECT_EQ(member.process->wait(Millis(30'000)), 128 + SIGABRT);
  EXPECT_PRED2(has, member.log(), "another process sent a fatal signal");
}

}  // namespace
}  // namespace quorate::test
