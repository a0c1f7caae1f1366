#include <gtest/gtest.h>

#include "support/e2e/raw_client.h"
#include "support/http2_bytes.h"
#include "support/process_server/server.h"

namespace quorate::test {
namespace {

TEST(CloseLog, NamesTheReasonOnceForEachHost) {
  Server server(quorate());
  ASSERT_TRUE(server.start()) << server.log();
  std::string pings;
  for (int i = 0; i < 20'000; ++i) pings += frame(kPing, 0, 0, "12345678");
  for (const auto& [bytes, reason] :
       {std::pair{frame(kData, 0, 1, "x"), "GOAWAY PROTOCOL_ERROR: DATA: stream in idle"},
        {pings, "GOAWAY ENHANCE_YOUR_CALM: too_many_pings"}}) {
    std::vector<std::unique_ptr<RawClient>> clients(20);
    for (auto& client : clients) {
      client = std::make_unique<RawClient>(server.port());
      client->send(RawClient::preface() + bytes);
    }
    EXPECT_TRUE(wait_until(Millis(20'000), [&, text = reason] {
      return server.log().find(text) != std::string::npos;
    })) << server.log();
  }
  ASSERT_EQ(server.stop(), 0);
  EXPECT_EQ(server.log().find("stream in idle"), server.log().rfind("stream in idle")) << server.log();
}

}  // namespace
}  // namespace quorate::test
