// What stock clients do must not look like an attack: resets, compression and large metadata.
#include <gtest/gtest.h>

#define ZLIB_CONST
#include <zlib.h>

#include "support/transport/raw_http2.h"

namespace quorate::test {
namespace {

constexpr uint32_t kCancel = 8;
constexpr uint64_t kMiB = 1u << 20;

uint32_t nth_stream(uint64_t i) { return static_cast<uint32_t>(2 * i + 1); }

void echo_size(ServerSide& call) {
  answer_unary(call, [](const std::string& m) { return std::to_string(m.size()); });
}

std::string gzip(const std::string& bytes) {
  z_stream stream{};
  deflateInit2(&stream, Z_BEST_COMPRESSION, Z_DEFLATED, 16 + MAX_WBITS, 8, Z_DEFAULT_STRATEGY);
  std::string out(deflateBound(&stream, bytes.size()), 0);
  stream.next_in = reinterpret_cast<const Bytef*>(bytes.data());
  stream.avail_in = static_cast<uInt>(bytes.size());
  stream.next_out = reinterpret_cast<Bytef*>(out.data());
  stream.avail_out = static_cast<uInt>(out.size());
  EXPECT_EQ(deflate(&stream, Z_FINISH), Z_STREAM_END);
  out.resize(stream.total_out);
  deflateEnd(&stream);
  return out;
}

std::string gzip_call(uint32_t stream, const std::string& body) {
  return headers(stream, request({{"grpc-encoding", "gzip"}})) + frame(kData, kEndStream, stream, body);
}

// Runs loop iterations without moving the clock noticeably.
void settle(RawServer* raw) {
  for (int i = 0; i < 20; ++i) {
    raw->connection->advance(1);
    raw->connection->turn();
    raw->collect();
  }
}

TEST(OrdinaryClients, AResetAfterEachCompleteResponse) {
  RawServer raw;
  raw.handler.keep = false;
  raw.handler.hook = echo_size;
  raw.send(frame(kWindowUpdate, 0, 0, u32(1u << 30)));
  for (uint64_t first = 0; first < 12'000; first += 200) {
    std::string calls, resets;
    for (uint64_t i = first; i < first + 200; ++i) {
      calls += headers(nth_stream(i), request());
      calls += frame(kData, kEndStream, nth_stream(i), message("hi"));
      resets += frame(kRstStream, 0, nth_stream(i), u32(0));
    }
    raw.frames().clear();
    raw.send(calls);
    ASSERT_NE(raw.answer(nth_stream(first + 199)), nullptr) << first;
    ASSERT_EQ(raw.answer(nth_stream(first + 199))->get("grpc-status"), "0");
    raw.send(resets);
    ASSERT_EQ(raw.find(kGoaway), nullptr) << first;
  }
  std::string endless;
  for (int i = 0; i < 6000; ++i) endless += frame(kRstStream, 0, 1, u32(kCancel));
  raw.send(endless);
  EXPECT_TRUE(raw.goaway(11, "too_many_resets")) << "one reset is free for each call, not more";
}

class OrdinaryClient : public testing::TestWithParam<const char*> {};
INSTANTIATE_TEST_SUITE_P(Transports, OrdinaryClient, testing::Values(kGrpc, kTcp));

TEST_P(OrdinaryClient, CancelsEverySecondCall) {
  Loopback net(GetParam());
  net.handler.keep = false;
  net.handler.hook = echo_size;
  for (int i = 0; i < 6000; ++i) {
    const Loopback::ClientSide hedge = net.open();
    ASSERT_TRUE(hedge.status.ok()) << i;
    ASSERT_EQ(net.unary("/p.S/M", "hi").reader->code, 0u) << i;
    hedge.writer->cancel();
  }
  EXPECT_FALSE(net.server->close_asked());
}

TEST_P(OrdinaryClient, ClosesThousandsOfStreamsAtOnce) {
  Loopback net(GetParam());
  net.handler.hook = [](ServerSide& call) { write(call.writer.get(), "created"); };
  std::vector<Loopback::ClientSide> watches;
  for (int i = 0; i < 6000; ++i) {
    watches.push_back(net.open());
    write(watches.back().writer.get(), "create");
    if (i % 100 == 99) net.run();
  }
  for (const Loopback::ClientSide& watch : watches) watch.writer->cancel();
  net.run();
  EXPECT_EQ(net.handler.count, 6000u);
  EXPECT_EQ(net.server->session()->open_calls(), 0u);
  EXPECT_FALSE(net.server->close_asked());
}

TEST_P(OrdinaryClient, SendsALargeToken) {
  plugin::TransportLimits limits;
  limits.max_header_bytes = 64u << 10;
  Loopback net(GetParam(), limits);
  net.run();
  for (size_t size : {17'000, 60'000}) {
    const Metadata token = {{"token", std::string(size, 't')}};
    ASSERT_TRUE(net.open("/p.S/M", token).status.ok());
    net.run();
    ASSERT_FALSE(net.handler.calls.empty());
    EXPECT_EQ(net.handler.calls.back()->metadata.back(), token[0]);
  }
}

TEST(Gzip, MessagesOfAStreamKeepTheirOrder) {
  const std::vector<std::string> sent = {"small", std::string(kMiB, 'a'), "plain", "",
                                         std::string(5000, 'b')};
  std::string body;
  for (const std::string& m : sent) body += m == "plain" ? message(m) : message(gzip(m), 1);
  for (uint64_t piece : {uint64_t{1}, uint64_t{700}, UINT64_MAX}) {
    RawServer raw;
    raw.handler.hook = [](ServerSide& call) { call.writer->request(10); };
    raw.send(gzip_call(1, body), piece);
    settle(&raw);
    const Recorder& reader = *raw.handler.calls.at(0)->reader;
    EXPECT_TRUE(reader.messages == sent);
    EXPECT_EQ(reader.events.back(), "half_close");
  }
}

TEST(Gzip, InvalidDataFailsOnlyItsCall) {
  const std::string good = gzip(std::string(100'000, 'x'));
  std::string understated = good, damaged = good;
  understated.replace(good.size() - 4, 4, std::string("\x10\0\0\0", 4));
  damaged[good.size() - 6] ^= 1;
  const std::pair<std::string, const char*> kCases[] = {{gzip(std::string(3 * kMiB, 0)), "8"},
                                                        {understated, "13"},
                                                        {damaged, "13"},
                                                        {"not gzip", "13"},
                                                        {good + good, "13"}};
  for (const auto& [compressed, code] : kCases) {
    RawServer raw;
    raw.handler.hook = echo_size;
    raw.send(gzip_call(1, message(compressed, 1)) + gzip_call(3, message(good, 1)));
    settle(&raw);
    ASSERT_NE(raw.answer(1), nullptr);
    EXPECT_EQ(raw.answer(1)->get("grpc-status"), code) << raw.answer(1)->get("grpc-message");
    EXPECT_TRUE(raw.handler.calls.at(0)->reader->messages.empty());
    ASSERT_NE(raw.find(kData, 3), nullptr);
    EXPECT_EQ(raw.find(kData, 3)->payload, message("100000"));
  }
}

// 40 clients send 8 KB each, which decompress to 320 MB.
TEST(Gzip, DecompressedRequestsStayWithinTheMemoryBudget) {
  const std::string bomb = message(gzip(std::string(2 * kMiB - 1, 0)), 1);
  std::vector<std::unique_ptr<RawServer>> clients;
  clients.push_back(std::make_unique<RawServer>());
  while (clients.size() < 40) clients.push_back(std::make_unique<RawServer>(*clients[0]));
  for (const auto& client : clients) {
    for (uint64_t i = 0; i < 4; ++i) client->send(gzip_call(nth_stream(i), bomb));
  }
  int served = 0;
  for (int round = 0; round < 400 && served < 160; ++round) {
    for (const auto& client : clients) settle(client.get());
    uint64_t in_memory = 0;
    for (const auto& client : clients) {
      for (const auto& call : client->handler.calls) {
        if (call->reader->messages.empty()) continue;
        in_memory += call->reader->messages[0].size();
        call->reader->messages.clear();
        finish(call->writer.get());
        ++served;
      }
    }
    ASSERT_LE(in_memory, 16 * kMiB);
  }
  EXPECT_EQ(served, 160);
}

}  // namespace
}  // namespace quorate::test
