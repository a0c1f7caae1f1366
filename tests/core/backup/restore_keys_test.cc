// `quoratectl restore-keys`, against Quorate and etcd.
#include "core/backup/continuous.h"
#include "support/faults/bad_link.h"
#include "tools/ctl/restore_keys/cluster.h"
#include "tools/ctl/restore_keys/pattern.h"

namespace quorate::test::continuous::restore_keys {
namespace {

using ctl::restore_keys::Pattern;
using Values = std::map<std::string, std::string>;

TEST(KeyPattern, AStarStaysWithinOneLevel) {
  const std::tuple<const char*, const char*, bool> rows[] = {{"/a", "/a", true},
                                                             {"/a", "/ab", false},
                                                             {"/a/*", "/a/b", true},
                                                             {"/a/*", "/a/b/c", false},
                                                             {"/a/**", "/a/b/c", true},
                                                             {"/r/**/shop/*", "/r/x/y/shop/z", true},
                                                             {"/r/**/shop/*", "/r/x/shop2/z", false},
                                                             {"*b*b", "abab", true},
                                                             {"a\\*", "a*", true},
                                                             {"a\\*", "ab", false},
                                                             {"*\\xff", "a\xff", true}};
  for (const auto& [pattern, key, matches] : rows)
    EXPECT_EQ(Pattern(pattern).matches(key), matches) << pattern << " " << key;
  for (const char* wrong : {"", "a\\", "\\x1", "\\xzz"}) EXPECT_THROW(Pattern{wrong}, ctl::Failure) << wrong;
  EXPECT_EQ(Pattern::for_prefix("-a'*\n"), R"(\x2da\x27\x2a\x0a**)");
  EXPECT_EQ(Pattern(Pattern::for_prefix("-a'*\n\\\xff")).prefix(), "-a'*\n\\\xff");
}

class RestoreKeys : public testing::TestWithParam<bool> {
 protected:
  void SetUp() override {
    const ServerKind& kind = !GetParam() ? quorate() : etcd_371().binary.empty() ? etcd_34() : etcd_371();
    if (kind.binary.empty()) GTEST_SKIP() << "needs etcd";
    ASSERT_TRUE(server_.emplace(kind).start());
    client_ = connect({server_->endpoint()});
  }
  Command command(const std::string& line) const {
    return {quorate::split(kCtl + " restore-keys --endpoints=" + server_->endpoint() + " " + line, ' ')};
  }
  Ended restore(const std::string& line) const { return run(command(line), 10 * kWait); }
  int64_t put(const std::string& key, const std::string& value, int64_t lease = 0) const {
    return client_->put(key, value, {.lease = lease})->revision;
  }
  int64_t revision() const { return client_->get("any")->revision; }
  int64_t count() const { return client_->get(KeyRange::prefix(""), {.count_only = true})->count; }
  Values values() const {
    Values all;
    for (const auto& [key, fields] : keys_of(*client_->get(KeyRange::prefix(""))))
      all[key] = std::get<0>(fields);
    return all;
  }
  void fill(int keys, size_t bytes) const {
    for (int i = 0; i < keys;) {
      std::vector<client::Op> puts;
      while (puts.size() < 100)
        puts.push_back(
            client::Op::put("/registry/configmaps/shop/name-" + to_string(i++), std::string(bytes, 'v')));
      ASSERT_TRUE(client_->txn({.then = puts}).ok());
    }
  }
  // The flags that name this moment, in the history and in a file.
  std::array<std::string, 2> sources() const {
    EXPECT_EQ(ctl_at(server_->endpoint(), "snapshot save " + file()).code, 0);
    return {" --revision=" + to_string(revision()), " --from=" + file()};
  }
  std::string file() const { return server_->folder() + "/saved.db"; }
  void delete_all() const { ASSERT_TRUE(client_->del(KeyRange::prefix("")).ok()); }

  std::optional<Server> server_;
  std::optional<client::Client> client_;
};

TEST_P(RestoreKeys, BringsBackTheSameBytesAndNothingElse) {
  const Values restored = {{"/app/json", R"({"x":1})"},
                           {"/app/a b", "dark red\n"},
                           {"/app/empty", ""},
                           {std::string("/app/\0\xff", 7), std::string("\0\xfe", 2)}};
  const int64_t lease = client_->grant(std::chrono::seconds(900))->id;
  for (const char* key : {"/app/json", "/app/gone", "/app/changed", "/app/now-a-lock", "/other"})
    put(key, "old");
  for (const auto& [key, value] : restored) put(key, value);
  put("/app/lock", "", lease);
  ASSERT_TRUE(client_->del("/app/gone").ok());
  for (const std::string& source : sources()) {
    delete_all();
    put("/app/changed", "new");
    const int64_t before = put("/app/now-a-lock", "new", lease);
    const std::string line = "/app/** /app/json" + source, plan = restore(line).out;
    EXPECT_TRUE(has(plan, "Restore 4 keys") && has(plan, "Keep 1 key") && has(plan, "Skip 2 keys")) << plan;
    EXPECT_EQ(revision(), before);
    Values expected = restored;
    expected["/app/changed"] = expected["/app/now-a-lock"] = "new";
    for (int time = 0; time < 2; ++time) {
      EXPECT_EQ(restore(line + " --apply").code, 0);
      EXPECT_EQ(values(), expected);
      EXPECT_EQ(revision(), before + 1);
    }
    EXPECT_EQ(restore(line + " --apply --overwrite").code, 0);
    expected["/app/changed"] = "old";
    EXPECT_EQ(values(), expected);
  }
}

TEST_P(RestoreKeys, RefusalsNameTheirCureAndWriteNothing) {
  fill(200, 10'000);
  put("/marked", R"({"metadata":{"deletionTimestamp":"2026-01-01T00:00:00Z"}})");
  const auto [history, snapshot] = sources();
  delete_all();
  const auto expect_refused = [&](const std::string& line, const char* text) {
    const Ended ended = restore(line + " --apply");
    EXPECT_TRUE(ended.code != 0 && has(ended.err, text) && count() == 0) << line << ended.err;
  };
  expect_refused("/registry/**" + history, "--in-parts");
  expect_refused("/marked /registry/" + snapshot, "no key matches \"/registry/\"");
  expect_refused("/marked --revision=0", "either");
  expect_refused("/marked --revision=999", "future revision");
  expect_refused("/marked --spool-dir=/nonexistent" + history, "--spool-dir");
  EXPECT_TRUE(has(restore("/marked" + history).err, "go back to revision 3"));
  ASSERT_TRUE(client_->compact(revision()).ok());
  expect_refused("/marked" + history, "backup restore");
  std::string bytes = read_text(file());
  bytes.at(bytes.find("vvvv")) = 'w';
  write_text(file(), bytes);
  expect_refused("/marked" + snapshot, "damaged");
}

TEST_P(RestoreKeys, ThousandsOfKeysShareOneRevisionAndARepeatedWriteIsNoConflict) {
  const ctl::Context context(ctl::parse(ctl::v3_program(), {"--endpoints=" + server_->endpoint(),
                                                            "--command-timeout=1m", "restore-keys", "k"}));
  std::vector<mvccpb::KeyValue> keys(5000);
  for (size_t i = 0; i < keys.size(); ++i) keys[i].set_key(to_string(i));
  keys[7].set_mod_revision(put("7", "deleted since the plan"));
  delete_all();
  const int64_t before = put("4321", "created since the plan");
  for (int time = 0; time < 2; ++time) {
    const auto written = ctl::restore_keys::Cluster(context).write(keys);
    ASSERT_TRUE(written);
    EXPECT_EQ(written->conflicts, (Words{"7", "4321"}));
    EXPECT_EQ(revision(), before + 1);
    EXPECT_EQ(count(), 4999);
  }
}

TEST_P(RestoreKeys, AKilledRunInPartsIsCompletedByTheNext) {
  fill(1000, 3000);
  const Values expected = values();
  const std::string line = "** --apply --in-parts" + sources()[1];
  delete_all();
  {
    const uint16_t port = free_port();
    BadLink link(port, server_->port());
    link.bytes_per_second = 500'000;
    Command slow = command(line);
    slow.argv[2] = "--endpoints=127.0.0.1:" + to_string(port);
    Process process(slow, server_->folder() + "/ctl");
    ASSERT_TRUE(wait_until(kWait, [&] { return count() > 0; })) << process.err();
    process.signal(SIGKILL);
  }
  ASSERT_LT(count(), 1000);
  EXPECT_EQ(restore(line).code, 0);
  EXPECT_TRUE(values() == expected);
  for (const auto& [key, fields] : keys_of(*client_->get(KeyRange::prefix(""))))
    ASSERT_EQ(std::get<3>(fields), 1) << key;
}

TEST(RestoreKeysQuota, IsNotFilledAndAnAlarmIsExplained) {
  Server server(quorate(), {{"--quota-backend-bytes=1000000"}, ""});
  ASSERT_TRUE(server.start());
  const client::Client client = connect({server.endpoint()});
  const std::string large(600'000, 'v');
  ASSERT_TRUE(client.put("large", large).ok() && client.put("small", "v").ok());
  for (const char* key : {"large", "small"}) ASSERT_TRUE(client.put(key, "new").ok());
  const auto restore = [&](const char* key) {
    return run({{kCtl, "restore-keys", key, "--revision=3", "--overwrite", "--apply",
                 "--endpoints=" + server.endpoint()}},
               kWait)
        .err;
  };
  EXPECT_PRED2(has, restore("large"), "and the quota has");
  EXPECT_TRUE(client.put("bystander", "v").ok());
  ASSERT_FALSE(client.put("large", large).ok());
  EXPECT_PRED2(has, restore("small"), "alarm disarm");
}

// Run by scripts/soak.d/74-restore-keys.
TEST_P(RestoreKeys, BenchmarkAMillionKeys) {
  fill(1'000'000, 200);
  for (const std::string& source : sources()) {
    delete_all();
    const auto began = std::chrono::steady_clock::now();
    Process process(command("/registry/** --apply --in-parts" + source), server_->folder() + "/ctl");
    uint64_t peak_mib = 0;
    while (!process.wait(Millis(20))) {
      const std::string status = read_text("/proc/" + to_string(process.pid()) + "/status");
      if (const size_t at = status.find("VmHWM:"); at != status.npos)
        peak_mib = std::stoull(status.substr(at + 6)) >> 10;
    }
    std::cout << source << ": "
              << std::chrono::duration<double>(std::chrono::steady_clock::now() - began).count() << " s, "
              << peak_mib << " MiB\n";
    EXPECT_EQ(count(), 1'000'000) << process.err();
    EXPECT_LT(peak_mib, 256u);
  }
}

INSTANTIATE_TEST_SUITE_P(, RestoreKeys, testing::Bool(),
                         [](const auto& is_etcd) { return is_etcd.param ? "etcd" : "quorate"; });

}  // namespace
}  // namespace quorate::test::continuous::restore_keys
