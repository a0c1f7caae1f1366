// What operators see of a standby whose source is unusual, full, lost or fenced.
#include "system/standby_e2e/migration.h"

namespace quorate::test {
namespace {

class SingleSource : public testing::Test {
 protected:
  void SetUp() override { ASSERT_TRUE(source_.start()) << source_.log(); }
  static std::string ctl(const Server& server, const std::string& line) {
    return outcome(server.endpoint(), line);
  }
  static testing::AssertionResult soon_prints(const Server& server, const std::string& line,
                                              const std::string& part) {
    std::string text;
    return testing::AssertionResult(wait_until(60s, [&] { return has(text = ctl(server, line), part); }))
           << text;
  }
  static std::string http_status(const Server& server, const std::string& path) {
    return run({{find_program("curl"), "-so/dev/null", "-w%{http_code}", "--noproxy", "*",
                 server.client_url() + path}})
        .out;
  }
  void start(Server& standby) {
    EXPECT_HAS(ctl(source_, "snapshot save " + seed_), "0 Snapshot saved");
    standby.setup().flags = {"--restore-from=" + seed_, "--standby-of=" + source_.client_url()};
    ASSERT_TRUE(standby.start()) << standby.log();
    ASSERT_TRUE(soon_prints(standby, "standby status", "equal at revision"));
  }
  static client::Client connect(const Server& server) {
    return client::Client(
        *client::Connection::open({.endpoints = {server.endpoint()}, .request_timeout = 60s}));
  }
  void fill(int transactions, int keys, size_t value_bytes) {
    const client::Client client = connect(source_);
    for (int i = 0; i < transactions; ++i) {
      client::Txn txn;
      for (int j = 0; j < keys; ++j)
        txn.then.push_back(client::Op::put("many/" + to_string(i * keys + j), std::string(value_bytes, 'x')));
      ASSERT_TRUE(client.txn(txn).ok());
    }
  }

  Server source_{source_kind()}, standby_{quorate()};
  const std::string seed_ = source_.folder() + "/seed.db";
};

TEST_F(SingleSource, ALargeDeleteAndALargeBacklogAreFollowed) {
  fill(500, 100, 10);
  ASSERT_NO_FATAL_FAILURE(start(standby_));
  EXPECT_EQ(ctl(source_, "del --prefix many/ --command-timeout=30s"), "0 50000\n");
  EXPECT_TRUE(soon_prints(standby_, "put k v", "0 OK"));
  standby_.stop();
  // From etcd, this is more than one message can hold.
  fill(source_kind().ours ? 30 : 300, 1, 1'000'000);
  ASSERT_TRUE(standby_.start());
  EXPECT_TRUE(soon_prints(standby_, "put k v", "0 OK"));
  EXPECT_TRUE(soon_prints(standby_, "standby promote", "took over"));
}

TEST_F(SingleSource, OneThatWasRestoredWithABumpIsFollowed) {
  const std::string tool = std::filesystem::path(source_kind().binary).parent_path() /
                           (source_kind().ours ? "quoratectl" : "etcdutl");
  for (const std::string key : {"a", "b"}) {
    ctl(source_, "put " + key + " v");
    ctl(source_, "snapshot save " + seed_);
    source_.stop();
    std::filesystem::remove_all(source_.data_dir());
    ASSERT_EQ(run({{tool, "snapshot", "restore", seed_, "--data-dir", source_.data_dir(),
                    "--bump-revision=1000", "--mark-compacted"}})
                  .code,
              0);
    ASSERT_TRUE(source_.start());
  }
  ASSERT_NO_FATAL_FAILURE(start(standby_));
  for (const char* line : {"put c v", "del a z", "compact 2005"}) {
    EXPECT_EQ(ctl(standby_, line)[0], '0');
    EXPECT_HAS(ctl(standby_, "standby promote --dry-run --ignore-clients"), "hashes are equal");
  }
  EXPECT_HAS(ctl(standby_, "standby promote"), "took over");
}

TEST_F(SingleSource, ALostOneIsAFindingAndEndsWatches) {
  ASSERT_NO_FATAL_FAILURE(start(standby_));
  EXPECT_HAS(ctl(standby_, "status"), "Nothing needs attention");
  const auto watch = connect(standby_).connection()->stream("/etcdserverpb.Watch/Watch");
  source_.kill9();
  pb::WatchResponse response;
  EXPECT_FALSE((*watch)->read_within(response, 60s));
  EXPECT_EQ((*watch)->status().message, "etcdserver: no leader");
  EXPECT_TRUE(soon_prints(standby_, "standby status", "Problem:     etcdserver: the standby cannot reach"));
  EXPECT_EQ(ctl(standby_, "status")[0], '1');
  EXPECT_EQ(http_status(standby_, "/readyz") + http_status(standby_, "/livez"), "503200");

  Process promotion(command_for(standby_.endpoint(), "standby promote --force --bump-revision=0"),
                    standby_.folder() + "/promote");
  ASSERT_TRUE(wait_until(60s, [&] { return has(standby_.log(), "a promotion was requested"); }));
  promotion.signal(SIGINT);
  ASSERT_TRUE(promotion.wait(60s));
  EXPECT_HAS(promotion.err(), "the promotion has stopped");
  ASSERT_TRUE(source_.start());
  EXPECT_TRUE(soon_prints(standby_, "status", "Nothing needs attention"));
}

TEST_F(SingleSource, AFullOneShowsItsAlarmAndTheCure) {
  source_.stop();
  source_.setup().flags = {"--quota-backend-bytes=500000"};
  ASSERT_TRUE(source_.start());
  ASSERT_NO_FATAL_FAILURE(start(standby_));
  EXPECT_HAS(connect(standby_).put("k", std::string(600'000, 'x')).status().message, "space exceeded");
  EXPECT_TRUE(soon_prints(standby_, "alarm list", "NOSPACE"));
  EXPECT_HAS(ctl(standby_, "standby status"), "disarm the alarm there");
  EXPECT_HAS(ctl(standby_, "status"), "NOSPACE");
  EXPECT_HAS(ctl(standby_, "alarm disarm"), "is the source's");
  EXPECT_EQ(http_status(standby_, "/health"), "503");
  ctl(source_, "alarm disarm");
  EXPECT_TRUE(soon_prints(standby_, "status", "Nothing needs attention"));
}

TEST_F(SingleSource, AFenceIsNamedEverywhereAndItsLossIsNoticed) {
  Server second(quorate());
  ASSERT_NO_FATAL_FAILURE(start(standby_));
  ASSERT_NO_FATAL_FAILURE(start(second));
  EXPECT_HAS(ctl(standby_, "standby promote --ignore-clients"), "took over");
  EXPECT_EQ(http_status(second, "/readyz"), "503");
  EXPECT_HAS(ctl(second, "get k"), "another standby was promoted");
  EXPECT_HAS(ctl(second, "alarm list"), "CORRUPT");
  const bool is_ours = source_.kind().ours;
  EXPECT_HAS(ctl(source_, "status -w json"), is_ours ? "replaced and sealed" : "Do not disarm");
  EXPECT_EQ(has(ctl(source_, "get k"), "use the new primary"), is_ours);
  EXPECT_HAS(ctl(source_, "snapshot save " + seed_), "0 Snapshot saved");
  EXPECT_HAS(ctl(standby_, "status"), "Nothing needs attention");
  const std::string refusal = ctl(source_, "alarm disarm");
  EXPECT_TRUE(refusal.starts_with("1 ") && has(refusal, "--fence")) << refusal;
  EXPECT_HAS(ctl(source_, "put k stale"), "corrupt cluster");
  EXPECT_HAS(ctl(source_, "alarm disarm --fence"), "0 memberID");
  EXPECT_EQ(ctl(source_, "put k v"), "0 OK\n");
  EXPECT_TRUE(soon_prints(standby_, "status -w json", "two clusters accept writes"));
  EXPECT_HAS(ctl(standby_, "standby status"), "The source is not fenced");
}

}  // namespace
}  // namespace quorate::test
