// Frames for streams that have not begun, which gRPC's C++ client sends and grpc-go ignores.
#include <gtest/gtest.h>

#include "support/transport/raw_http2.h"

namespace quorate::test {
namespace {

TEST(IdleStream, AResetOrAWindowUpdateFailsNoOtherCall) {
  for (const uint8_t type : {kRstStream, kWindowUpdate}) {
    for (const uint64_t piece : {1, 5, 11, 4096}) {
      RawServer raw;
      raw.handler.hook = [](ServerSide& call) { answer_unary(call, [](const std::string& m) { return m; }); };
      raw.send(headers(1, request()) + frame(type, 0, 3, u32(8)) + headers(5, request()) +
                   frame(type, 0, 3, u32(8)) + frame(kData, kEndStream, 1, message("a")) +
                   frame(kData, kEndStream, 5, message("b")),
               piece);
      EXPECT_EQ(raw.find(kGoaway), nullptr);
      for (const uint32_t stream : {1, 5}) {
        ASSERT_NE(raw.answer(stream), nullptr) << "stream " << stream << ", pieces of " << piece;
        EXPECT_EQ(raw.answer(stream)->get("grpc-status"), "0");
      }
    }
  }
}

TEST(IdleStream, AGoawayThatNamesTheClientsOwnStreamIsNoError) {
  RawServer raw;
  raw.handler.hook = [](ServerSide& call) { answer_unary(call, [](const std::string& m) { return m; }); };
  raw.send(headers(1, request()) + frame(kGoaway, 0, 0, u32(1) + u32(0) + "client transport shutdown") +
           frame(kData, kEndStream, 1, message("a")));
  EXPECT_EQ(raw.find(kGoaway), nullptr);
  ASSERT_NE(raw.answer(1), nullptr);
  EXPECT_EQ(raw.answer(1)->get("grpc-status"), "0");
}

TEST(IdleStream, FloodsAreStillCutOff) {
  for (const uint8_t type : {kRstStream, kWindowUpdate}) {
    RawServer raw;
    std::string bytes;
    for (uint32_t i = 0; i < 11'000; ++i) bytes += frame(type, 0, 2 * i + 1, u32(8));
    raw.send(bytes, 4096);
    EXPECT_TRUE(raw.goaway(NGHTTP2_ENHANCE_YOUR_CALM,
                           type == kRstStream ? "too_many_resets" : "too_many_useless_frames"));
  }
}

}  // namespace
}  // namespace quorate::test
