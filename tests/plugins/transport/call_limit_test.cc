// A client of the plugin keeps to the limit of calls by itself, so only raw frames reach the server's check.
#include <gtest/gtest.h>

#include "plugins/transport/raw_tcp.h"

namespace quorate::test::tcp {
namespace {

TEST(Tcp, TheFirstCallAboveTheLimitIsRefused) {
  plugin::TransportLimits limits;
  limits.max_concurrent_streams = 2;
  Raw raw(true, limits);
  for (uint32_t id = 1; id <= 3; ++id) raw.put(kOpen, 0, id, open_payload());
  EXPECT_EQ(raw.find(kReset, 2), nullptr);
  EXPECT_NE(raw.find(kReset, 3), nullptr);
  EXPECT_EQ(raw.connection->session()->open_calls(), 2U);
}

}  // namespace
}  // namespace quorate::test::tcp
