#include "tools/common/probe_server.h"

#include <gtest/gtest.h>

#include "support/e2e/raw_client.h"
#include "support/process.h"
#include "tools/common/curl.h"

namespace quorate::test {
namespace {

TEST(ProbeServer, RespondsWhileOtherConnectionsAreIdle) {
  const uint16_t port = free_port();
  const auto echo = [](std::string_view path) {
    return tools::ProbeServer::Response{503, std::string(path)};
  };
  const tools::ProbeServer server("127.0.0.1", port, echo);
  std::vector<std::unique_ptr<RawClient>> idle(200);
  for (auto& client : idle) client = std::make_unique<RawClient>(port);
  idle[0]->send("GET /unfinished");

  tools::Curl curl;
  std::string body;
  curl.set(CURLOPT_URL, "http://127.0.0.1:" + std::to_string(port) + "/readyz?verbose");
  curl.set(CURLOPT_PROXY, "");
  curl.set(CURLOPT_TIMEOUT, 20L);
  curl.collect_body(&body, 100);
  ASSERT_EQ(curl.perform(), CURLE_OK);
  EXPECT_EQ(curl.status(), 503);
  EXPECT_EQ(body, "/readyz");
  try {
    const tools::ProbeServer second("127.0.0.1", port, echo);
    ADD_FAILURE() << "two servers share the port";
  } catch (const std::runtime_error& error) {
    EXPECT_PRED_FORMAT2(testing::IsSubstring, "Address already in use", error.what());
  }
}

}  // namespace
}  // namespace quorate::test
