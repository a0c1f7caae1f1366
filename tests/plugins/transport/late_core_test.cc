// A client that keeps within its windows is no flood, however late core reads or refuses its messages.
#include <gtest/gtest.h>

#include "support/transport/raw_http2.h"

namespace quorate::test {
namespace {

std::string data_frames(uint32_t stream, int count, std::string_view payload, uint8_t flags = 0) {
  std::string bytes;
  for (int i = 0; i < count; ++i) bytes += frame(kData, flags, stream, payload);
  return bytes;
}

// As when Go's client cancels 30 streams of 1,000 watches.
TEST(LateCore, SmallMessagesWaitInTheirWindows) {
  RawServer raw;
  for (uint32_t stream = 1; stream < 60; stream += 2)
    raw.send(headers(stream, request()) + data_frames(stream, 1000, message("cancel")));
  ASSERT_EQ(raw.find(kGoaway), nullptr);
  ASSERT_EQ(raw.handler.calls.size(), 30u);
  for (const auto& call : raw.handler.calls) {
    call->writer->request(1000);
    raw.connection->turn();
    EXPECT_EQ(call->reader->messages.size(), 1000u);
  }
}

TEST(LateCore, SmallMessagesBeyondTheWindowEndTheCall) {
  RawServer raw;
  raw.send(headers(1, request()) + data_frames(1, 100'000, message("cancel")), 4096);
  EXPECT_TRUE(raw.connection->close_asked() || raw.handler.calls.at(0)->reader->ended);
  EXPECT_LT(raw.connection->peak_charge(), 200'000);
}

TEST(LateCore, FramesThatCannotHoldAMessageAreStillAFlood) {
  for (const std::string& flood :
       {data_frames(1, 11'000, ""), data_frames(1, 11'000, "x"),
        data_frames(1, 11'000, std::string("\4\0\0\0\0", 5), NGHTTP2_FLAG_PADDED)}) {
    RawServer raw;
    raw.send(headers(1, request()) + frame(kData, 0, 1, message("first")) + flood);
    EXPECT_TRUE(raw.goaway(NGHTTP2_ENHANCE_YOUR_CALM, "too_many_useless_frames"));
  }
}

// From 1.67 on, nghttp2 has a limit of its own for the frames that it ignores.
TEST(LateCore, CancelledUploadsKeepTheConnection) {
  RawServer raw;
  const std::string part(1000, 'x');
  for (uint32_t stream = 1; stream < 1000; stream += 2) {
    raw.send(headers(stream, request()) + frame(kData, 0, stream, '\0' + u32(60'000) + part));
    finish(raw.handler.calls.back()->writer.get(), 4, "context deadline exceeded");
    raw.connection->turn();
    raw.send(data_frames(stream, 50, part) + frame(kRstStream, 0, stream, u32(NGHTTP2_CANCEL)));
    ASSERT_EQ(raw.find(kGoaway), nullptr) << "stream " << stream;
  }
  EXPECT_EQ(raw.handler.count, 500u);
}

}  // namespace
}  // namespace quorate::test
