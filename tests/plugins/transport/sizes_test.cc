// An idle connection costs its session, and an idle stream its call. The sessions' order of fields also
// decides what is prefetched, so a change of these sizes needs a look at the benchmarks.
#include <gtest/gtest.h>

#include "transport-grpc/server_session.h"
#include "transport-tcp/server_session.h"

namespace quorate::test {
namespace {

TEST(Sizes, OfSessionsAndCallsDoNotGrow) {
  EXPECT_LE(sizeof(grpc::ServerSession), 3232u);
  EXPECT_LE(sizeof(grpc::ServerCall), 216u);
  EXPECT_LE(sizeof(quorate::tcp::ServerSession), 920u);
  EXPECT_LE(sizeof(quorate::tcp::ServerCall), 648u);
}

}  // namespace
}  // namespace quorate::test
