// quorate-plugin-check as a user runs it: on the shipped plugins, on broken ones, and on the wrong files.
#include <stdexcept>

#include "plugins/conformance/checker.h"

namespace quorate::check {

// In this program the harness reports to GoogleTest, which catches exceptions.
void fail(const std::string& why) { throw std::runtime_error(why); }
void skip(const std::string& why) { throw std::runtime_error(why); }
void skip_not_offered(const std::string& why) { skip(why); }
void refuse(const std::string& why) { fail(why); }
void step(const std::string&) {}
void warn(const std::string&) {}
void note_unchecked(const std::string&) {}
void trace(const std::string&) {}
void use_lane(size_t) {}

namespace {

// Asks the system's tools, not the checker.
bool can_mount() {
  const test::TempDir dir;
  const char* script =
      R"(cd "$0" && truncate -s 8M i && /sbin/mkfs.ext4 -q i && unshare -m mount -no loop i .)";
  return test::run({{"/bin/sh", "-c", script, dir.path()}}, std::chrono::minutes(1)).code == 0;
}

// The folders of plugins/, so that a new plugin cannot be forgotten.
std::vector<std::string> shipped_of_kind(const std::string& kind) {
  Names names;
  for (const auto& entry : std::filesystem::directory_iterator(QUORATE_SOURCE_DIR "/plugins")) {
    const std::string name = entry.path().filename();
    if (name.starts_with(kind)) names.insert(name);
  }
  return {names.begin(), names.end()};
}

class ShippedStorage : public testing::TestWithParam<std::string> {};
INSTANTIATE_TEST_SUITE_P(, ShippedStorage, testing::ValuesIn(shipped_of_kind("storage")), suite_name);

TEST_P(ShippedStorage, PassesTheChecker) {
  const Engine engine(GetParam());
  const Target& target = engine.target;
  Names not_proved;
  if (!target.declares(plugin::kCapPinnedReads)) not_proved.insert("pinned-reads");
  if (!target.declares(plugin::kCapDeleteRange)) not_proved.insert("delete-range");
  if (target.declares(plugin::kCapVolatile | plugin::kCapOwnIo)) {
    not_proved.insert({"io-errors", "read-errors", "bit-flips", "reclaim"});
    if (target.declares(plugin::kCapVolatile) || !can_mount())
      not_proved.insert(
          {"synced-writes", "atomic-batches", "durable-open", "power-cuts", "disk-full", "fault-sequences"});
  }
  if (target.declares(plugin::kCapVolatile))
    not_proved.insert({"reopen", "lock", "kills", "space", "steady-space", "stalled-disk", "figures"});
  if (target.declares(plugin::kCapOwnIo)) not_proved.insert("host-files");
  if (GetParam() != "storage-rocksdb") not_proved.insert({"bulk-load", "bulk-load-cuts"});
  expect_pass({"storage", shipped(GetParam())}, not_proved);
}

class ShippedTransport : public testing::TestWithParam<std::string> {};
INSTANTIATE_TEST_SUITE_P(, ShippedTransport, testing::ValuesIn(shipped_of_kind("transport")), suite_name);

TEST_P(ShippedTransport, PassesTheChecker) {
  Names not_proved = {"http-requests"};
  if (GetParam() == "transport-tcp") not_proved.insert("long-messages");
  if (GetParam() == "transport-http")  // it has no client
    not_proved = {"unary-calls",     "metadata",   "deadlines",     "streams",
                  "credit",          "many-calls", "message-limit", "limits",
                  "long-messages",   "budget",     "keepalive",     "cancel",
                  "connection-loss", "drain",      "sequences",     "damaged-responses"};
  expect_pass({"transport", shipped(GetParam())}, not_proved);
}

TEST(Checker, AServerOnlyTransportIsCheckedWithASample) {
  const test::TempDir folder;
  const std::string file = broken("transport-lines"), sample = "--sample=" + folder / "sample";
  test::write_text(folder / "sample", "LINE /p.S/M hello\n");
  const std::string only = "--only=create,match,splits,resets,handshake-timeout,io-threads,garbage";
  expect_pass({"transport", file, only},
              {"match", "splits", "resets", "handshake-timeout", "io-threads", "garbage"});
  expect_pass({"transport", file, only, sample}, {});
  expect_broken({"transport", file, sample, "fault=assumes-whole-lines"}, "splits", "no request arrived");
  expect_broken({"transport", file, sample, "fault=forgets-calls"}, "splits",
                "on_closed() must end every call");
  expect_broken({"transport", file, sample, "fault=leaks"}, "resets", "still charged");
  expect_broken({"transport", file, sample, "fault=needs-one-thread"}, "io-threads", "depend on its thread");
  expect_pass({"transport", file, only, sample, "fault=waits"}, {"handshake-timeout"});
}

// Small sizes make flushes and compactions happen by themselves, and give a table many blocks.
TEST(Checker, LsmEnginesPassWithSmallTables) {
  for (const char* name : {"storage-rocksdb", "storage-leveldb"}) {
    expect_pass({"storage", shipped(name), "memtable=1MiB", "file_size=1MiB", "--only=kills,power-cuts"}, {});
    expect_pass({"storage", shipped(name), "block_size=1KiB", "--only", "bit-flips"}, {});
  }
}

// These seeds fail the directory's sync after LevelDB's rename of CURRENT, cancel a call within on_headers(),
// and cancel one that is not sent yet.
TEST(Checker, ShippedPluginsPassWithFurtherSeeds) {
  for (const char* seed : {"--seed=4", "--seed=5", "--seed=7", "--seed=30"}) {
    expect_pass({"storage", shipped("storage-leveldb"), "--only=fault-sequences", seed}, {});
    expect_pass({"transport", shipped("transport-tcp"), "--only=sequences", seed}, {});
  }
}

TEST(Checker, RocksDbLoadsSeveralTablesWithAndWithoutDirectWrites) {
  for (const char* direct : {"direct_writes=true", "direct_writes=false"})
    expect_pass({"storage", shipped("storage-rocksdb"), "file_size=1MiB", direct, "--only=bulk-load"}, {});
}

TEST(Checker, RocksDbPassesWithMostValuesInBlobFiles) {
  const Ended ended =
      run_checker({"storage", shipped("storage-rocksdb"), "memtable=1MiB", "min_blob_size=100",
                   "--only=scan-order,durable-open,power-cuts,disk-full"});
  EXPECT_EQ(ended.code, 0) << ended.out << ended.err;
  EXPECT_NE(ended.out.find("4 proved"), std::string::npos) << ended.out;
}

TEST(Checker, TheEngineThatTheBrokenOnesAreMadeOfPasses) {
  expect_pass({"storage", broken("storage-sound"),
               "--only=scan-order,synced-writes,atomic-batches,durable-open,kills,disk-full,io-errors"},
              {});
}

TEST(Checker, NamesAnEngineThatLosesASyncedWrite) {
  expect_broken({"storage", broken("storage-loses")}, "synced-writes", "a write was lost");
}

TEST(Checker, NamesAnEngineThatTearsABatch) {
  expect_broken({"storage", broken("storage-tears")}, "atomic-batches", "a batch is torn");
}

TEST(Checker, NamesAnEngineThatScansOutOfOrder) {
  expect_broken({"storage", broken("storage-unordered")}, "scan-order", "ordered as unsigned bytes");
}

TEST(Checker, EachCheckOfDurabilityFindsItsFaultAlone) {
  expect_broken({"storage", broken("storage-loses"), "--only=power-cuts"}, "power-cuts", "a write was lost");
  const std::string file = broken("storage-sound");
  expect_broken({"storage", file, "fault=buffers", "--only=kills"}, "kills", "a write was lost");
  expect_broken({"storage", file, "fault=trusts-cache", "--only=durable-open"}, "durable-open",
                "a write was lost");
  expect_broken({"storage", file, "fault=trusts-rename", "--only=durable-open"}, "durable-open",
                "a write was lost");
  expect_broken({"storage", file, "fault=ignores-errors", "--only=io-errors"}, "io-errors",
                "a write was lost");
  expect_broken({"storage", file, "fault=own-io"}, "host-files", "declare kCapOwnIo");
}

TEST(Checker, FindsTornLargeBatchesAndChangingViewsWithoutRoot) {
  const std::string file = broken("storage-direct");
  expect_pass({"storage", file, "--only=reads,large-batches"}, {});
  for (const char* fault : {"fault=commits-100", "fault=commits-1000", "fault=commits-mib"})
    expect_broken({"storage", file, fault, "--only=large-batches"}, "large-batches", "a batch is torn");
  expect_broken({"storage", file, "fault=live-views"}, "reads", "which it must not see");
}

TEST(Checker, CutsThePowerAndFillsTheDiskUnderOwnIo) {
  if (!can_mount()) GTEST_SKIP() << kNeedsRoot;
  const std::string file = broken("storage-direct");
  expect_pass({"storage", file, "--only=synced-writes,durable-open,power-cuts,disk-full"}, {});
  const std::pair<std::string, std::string> planted[] = {{"loses", "synced-writes"},
                                                         {"loses", "power-cuts"},
                                                         {"reports-early", "synced-writes"},
                                                         {"trusts-cache", "durable-open"},
                                                         {"ignores-write-errors", "disk-full"}};
  for (const auto& [fault, check] : planted)
    expect_broken({"storage", file, "fault=" + fault, "--only=" + check, "--timeout=120"}, check,
                  "a write was lost");
}

TEST(Checker, WithoutRootTheLastLineReportsWhatIsUnproven) {
  std::vector<std::string> command = {std::string(QUORATE_BINARY_DIR) + "/bin/quorate-plugin-check",
                                      "storage", broken("storage-direct"), "fault=loses",
                                      "--only=reopen,power-cuts"};
  if (can_mount())
    command.insert(command.begin(),
                   {"/usr/bin/setpriv", "--bounding-set=-sys_admin", "--inh-caps=-sys_admin"});
  const Ended ended = test::run({command}, std::chrono::minutes(5));
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  const std::string last = test::split_lines(ended.out).back();
  EXPECT_TRUE(last.starts_with("storage-direct passes: 1 proved, 1 not proved. It may still lose data"))
      << last;
  EXPECT_NE(last.find("run this as root"), std::string::npos) << last;
}

TEST(Checker, JudgesDiskSpaceUnlessTheFilesArePreallocated) {
  expect_broken({"storage", broken("storage-sound"), "--only=space"}, "space", "must give the space back");
  expect_pass({"storage", broken("storage-sound"), "fault=preallocates", "--only=reads,space"}, {"space"});
}

TEST(Checker, PassesAPluginWhoseRuntimeHasThreads) {
  expect_pass({"storage", broken("storage-sound"), "fault=runtime", "--only=create,durable-open,kills"}, {});
}

TEST(Checker, ReportsAPluginThatCrashesHangsThrowsOrExits) {
  const std::string file = broken("storage-sound");
  expect_broken({"storage", file, "fault=crashes"}, "host-files", "the plugin crashed: Aborted");
  expect_broken({"storage", file, "fault=crashes", "--only=power-cuts"}, "power-cuts", "the plugin crashed");
  expect_broken({"storage", file, "fault=crashes", "--only=kills"}, "kills", "the plugin crashed");
  expect_broken({"storage", file, "fault=throws"}, "host-files", "guarded()");
  expect_broken({"storage", file, "fault=exits"}, "host-files", "ended the process with exit code 0");
  expect_broken({"storage", file, "fault=hangs", "--only=reads", "--timeout=3"}, "reads", "the plugin hangs");
}

TEST(Checker, RefusesWhatItCannotCheckByName) {
  const test::TempDir folder;
  test::write_text(folder / "notes.so", std::string(100, 'x'));
  expect_refused({"storage", folder / "notes.so"}, folder / "notes.so: is not an ELF library");
  expect_refused({"storage", folder / "absent.so"}, folder / "absent.so: cannot be opened");
  expect_refused({"storage", shipped("transport-tcp")},
                 "libtransport-tcp.so: is of kind transport, not storage");
  expect_refused({"storage", shipped("storage-memory"), "colour=red"}, "unknown option 'colour'");

  std::filesystem::copy_file(shipped("storage-memory"), folder / "open.so");
  std::filesystem::permissions(folder / "open.so", std::filesystem::perms::all);
  expect_refused({"storage", folder / "open.so"}, "chmod go-w");
}

TEST(Checker, NamesATmpdirThatIsTooSmall) {
  if (!can_mount()) GTEST_SKIP() << kNeedsRoot;
  const test::TempDir folder;
  const char* script = R"(mount -t tmpfs -o size=16m none "$0" && TMPDIR="$0" exec "$1" storage "$2")";
  const Ended ended =
      test::run({{"/usr/bin/unshare", "-m", "/bin/sh", "-c", script, folder.path(),
                  std::string(QUORATE_BINARY_DIR) + "/bin/quorate-plugin-check", shipped("storage-lmdb")}});
  EXPECT_EQ(ended.code, 2) << ended.out;
  EXPECT_NE(ended.err.find("MiB free; set TMPDIR to a larger disk"), std::string::npos) << ended.err;
}

TEST(Checker, TakesFlagsBeforeTheKind) {
  const Ended ended =
      run_checker({"--verbose", "--only", "reads", "--timeout=120", "storage", shipped("storage-memory")});
  EXPECT_EQ(with_verdict(ended, "proved"), Names{"reads"}) << ended.out << ended.err;
}

TEST(Checker, ExplainsAWrongCommandLine) {
  const std::string file = shipped("storage-memory");
  expect_refused({}, "KIND and FILE.so are needed");
  expect_refused({"disk", file}, "KIND is storage, transport or auth");
  expect_refused({"storage", file, "memtable"}, "KEY=VALUE");
  expect_refused({"storage", file, "--memtable=1"}, "unknown flag \"--memtable\"");
  expect_refused({"storage", file, "--only=reads,nothing"}, "there is no check \"nothing\"");
  expect_refused({"storage", file, "--timeout=0"}, "positive number");
  expect_refused({"storage", file, "--seed=x"}, "--seed takes a positive number");
  expect_refused({"storage", file, "--timeout"}, "needs a value");
  EXPECT_NE(run_checker({"--help"}).out.find("power-cuts"), std::string::npos);
}

}  // namespace
}  // namespace quorate::check
