// The S3 store against s3_stand_in.py.
#include <gtest/gtest.h>

#include <random>

#include "core/backup/continuous.h"
#include "support/process.h"
#include "tools/ctl/archive/store.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::archive {
namespace {

class S3 : public testing::Test {
 protected:
  void start(const std::string& quirks) {
    const std::string port = std::to_string(test::free_port());
    test::Command command{split(quirks, ' ')};
    command.argv.insert(command.argv.begin(), {test::find_program("python3"),
                                               QUORATE_SOURCE_DIR "/tests/core/backup/s3_stand_in.py", port});
    server_.emplace(command, folder_ / port);
    ASSERT_TRUE(test::wait_until(test::Millis(60'000), [&] { return !server_->out().empty(); }))
        << server_->err();
    test::write_text(options_.credentials_file,
                     "\xef\xbb\xbf[other]\r\naws_access_key_id=no\r\n[default] # ours\r\n"
                     "aws_access_key_id = \"tester\"\r\naws_secret_access_key: pass/word+1 ; rotated\r\n");
    options_.endpoint = "http://localhost:" + port;
    store_ = open_s3(options_);
  }
  bool put(const std::string& name, std::string_view bytes, uint64_t expected_bytes = 0) {
    const std::unique_ptr<Upload> upload = store_->create(name, expected_bytes);
    std::mt19937 random(1);
    // Compressed frames differ in size.
    for (size_t at = 0, size = 0; at < bytes.size(); at += size)
      upload->append(bytes.substr(at, size = 1 + random() % (1 << 19)));
    return upload->commit();
  }
  std::string get(const std::string& name) {
    std::string bytes;
    EXPECT_TRUE(store_->read(name, [&](std::string_view part) { bytes += part; }));
    return bytes;
  }
  static std::string large() {
    std::mt19937 random(1);
    std::string bytes(9 << 20, 0);
    for (size_t i = 0; i < bytes.size(); i += 50) bytes[i] = static_cast<char>(random());
    return bytes;
  }
  // What `backup list` prints with only these variables.
  std::string list_with(const std::string& variables, const std::string& flag = "--bursts=1") {
    return test::run({split(test::find_program("env") + " -i AWS_REGION=eu-west-1 " + variables +
                                " " QUORATE_BINARY_DIR
                                "/bin/quoratectl backup list --from=s3://bucket --s3-endpoint=" +
                                options_.endpoint + " " + flag,
                            ' ')})
        .err;
  }

  test::TempDir folder_;
  S3Options options_{.bucket = "bucket",
                     .prefix = "a b/c+d&",
                     .region = "eu-west-1",
                     .credentials_file = folder_ / "credentials"};
  std::optional<test::Process> server_;
  std::unique_ptr<Store> store_;
};

#define EXPECT_CONTAINS(text, part) EXPECT_PRED_FORMAT2(testing::IsSubstring, part, text)

TEST_F(S3, AListingHasSeveralPages) {
  start("none");
  for (int i = 1000; i < 2010; ++i) ASSERT_TRUE(put("timeline-" + std::to_string(i), "x"));
  EXPECT_EQ(store_->list().size(), 1010u);
  store_->remove("timeline-2000");
  EXPECT_EQ(store_->list("timeline-1004").size(), 1004u);
}

TEST_F(S3, ObjectsSurviveEveryQuirkAndAreNeverReplaced) {
  const std::string bytes = large();
  for (const char* quirks : {"refuses-conditions", "ignores-conditions", "slow-down 429 timeout conflict",
                             "cuts skewed", "cuts-once no-ranges", "error-in-200 only-blanks"}) {
    SCOPED_TRACE(quirks);
    start(quirks);
    EXPECT_TRUE(put("small", "first") && put("large", bytes));
    EXPECT_FALSE(put("small", "second") || put("large", bytes + "more"));
    EXPECT_EQ(get("small"), "first");
    EXPECT_TRUE(get("large") == bytes);
    EXPECT_LT(test::split_lines(server_->err()).size(), 50u) << "retries back off";
  }
}

TEST_F(S3, AllPartsButTheLastHaveOneSize) {
  start("equal-parts");
  const std::string bytes = large() + large() + large();
  EXPECT_TRUE(put("large", bytes));
  EXPECT_TRUE(get("large") == bytes);
  EXPECT_CONTAINS(server_->out(), "parts of 8388608 8388608 8388608 3145728\n");
}

TEST_F(S3, ThePartsOfAHugeObjectGrowToFitTenThousand) {
  start("equal-parts");
  constexpr uint64_t kExpected = uint64_t{100} << 30;
  ASSERT_TRUE(put("huge", large() + large(), kExpected));
  const uint64_t part = std::stoull(split(test::split_lines(server_->out()).at(1), ' ').at(2));
  EXPECT_GE(10'000 * part, kExpected + kExpected / 100);
  EXPECT_LT(9'000 * part, kExpected);
}

TEST_F(S3, RefusedPartsAreNotBlamedOnTheRegion) {
  start("refuses-parts");
  try {
    put("large", large());
    ADD_FAILURE() << "the upload succeeded";
  } catch (const Failure& failure) {
    EXPECT_CONTAINS(failure.what(), "InvalidPart");
    EXPECT_PRED_FORMAT2(testing::IsNotSubstring, "--s3-region", failure.what());
  }
}

TEST_F(S3, ACompletionMayBeSlowOrLoseItsResponse) {
  options_.timeout = std::chrono::seconds(3);
  start("blanks");
  EXPECT_TRUE(put("large", large()));
  start("loses-completion");
  EXPECT_FALSE(put("large", large()));
  EXPECT_TRUE(get("large") == large());
}

TEST_F(S3, RefusalsNameTheirCure) {
  start("no-path-style");
  const std::string file = "AWS_SHARED_CREDENTIALS_FILE=" + options_.credentials_file;
  EXPECT_CONTAINS(list_with(file), "--s3-addressing=virtual");
  EXPECT_CONTAINS(list_with(file, "--s3-addressing=virtual"), "nothing to restore");
  EXPECT_CONTAINS(list_with(file, "--s3-region=us-east-2"), "--s3-region to \"eu-west-1\"");
  EXPECT_CONTAINS(list_with(file + " AWS_PROFILE=other"), "of [other]");
  EXPECT_CONTAINS(list_with("AWS_ACCESS_KEY_ID=tester AWS_SECRET_ACCESS_KEY=x"),
                  "check the key and the secret");
  EXPECT_CONTAINS(list_with("HOME=" + folder_.path()), "no credentials");
}

TEST_F(S3, AnArchivedSnapshotStopsOnlyTheRestoresThatNeedIt) {
  options_.prefix = "";
  start("archives");
  test::Server server(test::quorate());
  ASSERT_TRUE(server.start());
  const client::Client client = test::continuous::connect({server.endpoint()});
  ASSERT_TRUE(client.put("key", "v").ok());
  const std::string program = test::continuous::kCtl + " backup ", local = folder_ / "backup";
  const Archive archive{open_directory(local, true)};
  {
    const test::Process agent({split(program + "run --interval=100ms --snapshot-interval=1s --to=" + local +
                                         " --endpoints=" + server.endpoint(),
                                     ' ')},
                              folder_ / "agent");
    ASSERT_TRUE(test::wait_until(test::continuous::kWait, [&] {
      const std::vector<Timeline> all = archive.timelines();
      return !all.empty() && !all[0].snapshots.empty() && client.put("key", "v").ok() &&
             all[0].snapshots.size() >= 3 && all[0].changes.contains(all[0].snapshots.rbegin()->first);
    })) << agent.err();
  }
  for (const std::string& name : archive.store->list())
    ASSERT_TRUE(put(name, test::read_text(join({local, name}, "/"))));
  const std::string from = " --from=s3://bucket --s3-region=eu-west-1 --s3-endpoint=" + options_.endpoint +
                           " --s3-credentials-file=" + options_.credentials_file,
                    restore = "restore --output=" + folder_ / "restored.db";
  for (const auto& [command, code] : {std::pair(restore + " --revision=2", 1), {restore, 0}, {"list", 0}}) {
    const test::Ended ended = test::run({split(join({program, command, from}, ""), ' ')});
    EXPECT_EQ(ended.code, code) << command << ended.err;
    EXPECT_CONTAINS(ended.err, "InvalidObjectState");
  }
}

TEST_F(S3, APodsTokenGivesCredentialsThatAreRenewed) {
  start("expires doubts-token");
  const std::string token = folder_ / "token";
  const std::string role = "AWS_ROLE_ARN=a:b/c AWS_WEB_IDENTITY_TOKEN_FILE=" + token +
                           " AWS_ENDPOINT_URL_STS=" + options_.endpoint + "/sts";
  test::write_text(token, "jwt\n");
  EXPECT_CONTAINS(list_with(role), "nothing to restore");
  EXPECT_CONTAINS(list_with("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=" + token +
                            " AWS_CONTAINER_CREDENTIALS_FULL_URI=" + options_.endpoint + "/pod"),
                  "nothing to restore");
  test::write_text(token, "other");
  EXPECT_CONTAINS(list_with(role), "InvalidIdentityToken");
}

}  // namespace
}  // namespace quorate::ctl::archive
