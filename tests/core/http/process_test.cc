// Real clients against a real member: the Python scripts of this folder.
#include <gtest/gtest.h>

#include "support/process.h"
#include "support/sanitizer.h"

namespace quorate::test {
namespace {

// Debian's Python, which sees Debian's packages.
void expect_success(const std::string& script, const std::vector<std::string>& arguments) {
  Command command{{"/usr/bin/python3", "-B", QUORATE_SOURCE_DIR "/tests/core/http/" + script,
                   env_or("QUORATE_BIN", QUORATE_BINARY_DIR "/bin/quorate")}};
  command.argv.insert(command.argv.end(), arguments.begin(), arguments.end());
  const Ended ended = run(command, Millis(200'000));
  EXPECT_EQ(ended.code, 0) << ended.out << ended.err;
}

TEST(Curl, GetsEtcdsResponsesOverHttp1) { expect_success("curl_script.py", {"api", "http1"}); }
TEST(Curl, GetsEtcdsResponsesOverHttp2) { expect_success("curl_script.py", {"api", "http2"}); }
TEST(Curl, GetsEtcdsResponsesOverTls) { expect_success("curl_script.py", {"api", "tls"}); }
TEST(Curl, GetsEtcdsResponsesOverHttp1InTls) { expect_success("curl_script.py", {"api", "tls-http1"}); }
TEST(Curl, GetsEtcdsResponsesWithTokens) { expect_success("curl_script.py", {"auth", "http1"}); }
TEST(Curl, GetsEtcdsResponsesWithTokensOverTls) { expect_success("curl_script.py", {"auth", "tls"}); }

TEST(Wire, HasEtcdsShape) { expect_success("wire_shape.py", {}); }

TEST(Clients, Identity) { expect_success("clients.py", {"Identity"}); }
TEST(Clients, Etcd3gw) { expect_success("clients.py", {"Etcd3gw"}); }
TEST(Clients, WebSocket) { expect_success("clients.py", {"WebSocket"}); }
TEST(Clients, Flags) { expect_success("clients.py", {"Flags"}); }

TEST(IoThreads, ShareTheBudgetForUploads) { expect_success("uploads.py", {}); }

TEST(Clients, MemoryIsBounded) {
  if (kSanitized) GTEST_SKIP() << "a sanitizer keeps freed memory";
  expect_success("clients.py", {"Memory"});
}

}  // namespace
}  // namespace quorate::test
