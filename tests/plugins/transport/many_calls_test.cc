// Calls that a client makes while it reads none of the answers: few begin, the others wait as bytes, and all
// are served in their order once it reads.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>

#include "support/transport/raw_http2.h"

namespace quorate::test {
namespace {

constexpr uint32_t kCalls = 5000;
constexpr uint64_t kSecond = 1'000'000'000;

// Header blocks that need those before them, as real clients send them.
class Deflater {
 public:
  Deflater() { nghttp2_hd_deflate_new(&deflater_, 4096); }
  ~Deflater() { nghttp2_hd_deflate_del(deflater_); }
  std::string operator()(const Fields& fields) {
    std::vector<nghttp2_nv> list;
    for (const auto& [name, value] : fields) {
      auto bytes = [](const std::string& s) {
        return reinterpret_cast<uint8_t*>(const_cast<char*>(s.data()));
      };
      list.push_back({bytes(name), bytes(value), name.size(), value.size(), NGHTTP2_NV_FLAG_NONE});
    }
    std::string block(nghttp2_hd_deflate_bound(deflater_, list.data(), list.size()), '\0');
    const ssize_t size = nghttp2_hd_deflate_hd(deflater_, reinterpret_cast<uint8_t*>(block.data()),
                                               block.size(), list.data(), list.size());
    block.resize(static_cast<size_t>(size));
    return block;
  }

 private:
  nghttp2_hd_deflater* deflater_ = nullptr;
};

uint32_t stream_of(uint32_t call) { return 2 * call + 1; }

class ManyCalls : public testing::Test {
 protected:
  ManyCalls() {
    raw_.handler.keep = false;
    raw_.handler.hook = [this](ServerSide& call) {
      for (const auto& [name, value] : call.metadata) {
        if (name == "number") order_.push_back(value);
      }
      if (call.method == "/p.S/Echo") return answer_unary(call, [](const std::string& m) { return m; });
      answer_unary(call, [](const std::string&) { return std::string(1000, 'v'); });
    };
  }
  std::string call(uint32_t number, std::string_view key = "key") {
    return headers_of(number, "/p.S/Get") + frame(kData, kEndStream, stream_of(number), message(key));
  }
  std::string headers_of(uint32_t number, std::string_view path) {
    const std::string block =
        deflate_(request({{":path", std::string(path)}, {"number", std::to_string(number)}}));
    if (number % 100 != 0) return frame(kHeaders, kEndHeaders, stream_of(number), block);
    return frame(kHeaders, 0, stream_of(number), block.substr(0, 3)) +
           frame(kContinuation, kEndHeaders, stream_of(number), block.substr(3));
  }
  // The client reads, as much as a window of 64 KiB at a time, until nothing more comes.
  void read_all() { read_all(&raw_); }
  static void read_all(RawServer* raw) {
    for (int quiet = 0; quiet < 3;) {
      const size_t before = raw->frames().size();
      raw->send(frame(kWindowUpdate, 0, 0, u32(1u << 16)));
      raw->connection->advance(kSecond / 10);
      raw->collect();
      quiet = raw->frames().size() == before ? quiet + 1 : 0;
    }
  }
  uint32_t answered() const { return answered(raw_); }
  static uint32_t answered(RawServer& raw) {
    uint32_t count = 0;
    for (const Frame& f : raw.frames()) count += f.type == kHeaders && (f.flags & kEndStream) != 0;
    return count;
  }
  void expect_order(uint32_t from, uint32_t to) {
    ASSERT_EQ(order_.size(), to - from);
    for (uint32_t n = from; n < to; ++n) ASSERT_EQ(order_[n - from], std::to_string(n));
  }

  mutable RawServer raw_;
  Deflater deflate_;
  std::vector<std::string> order_;
};

TEST_F(ManyCalls, WaitUntilTheClientReads) {
  std::string all;
  for (uint32_t n = 0; n < kCalls; ++n) all += call(n);
  raw_.send(all);
  raw_.connection->advance(10 * kSecond);
  EXPECT_GT(order_.size(), 200u);
  EXPECT_LT(order_.size(), 500u) << "that many begin, and no more";
  EXPECT_LT(raw_.connection->charged(), 4 << 20);
  read_all();
  EXPECT_EQ(answered(), kCalls);
  expect_order(0, kCalls);
  EXPECT_LT(raw_.connection->charged(), 1 << 10) << "nothing is kept";
}

// A unary call is answered at its message: whoever leaves the stream open has asked as well.
TEST_F(ManyCalls, WaitWithoutAnEndAsWell) {
  raw_.handler.hook = [this](ServerSide& call) {
    order_.push_back(call.method);
    plugin::Ref<plugin::ServerWriter> writer = call.writer;
    call.reader->message_hook = [writer](const std::string&) {
      write(writer.get(), std::string(1000, 'v'));
      finish(writer.get());
    };
  };
  std::string all;
  for (uint32_t n = 0; n < kCalls; ++n)
    all += headers_of(n, "/p.S/Get") + frame(kData, 0, stream_of(n), message("key"));
  raw_.send(all);
  raw_.connection->advance(10 * kSecond);
  EXPECT_GT(order_.size(), 200u);
  EXPECT_LT(order_.size(), 500u);
  read_all();
  EXPECT_EQ(order_.size(), kCalls);
}

TEST_F(ManyCalls, AreNotHeldUpByEachOtherWhereAnswersAreRead) {
  std::string all = frame(kWindowUpdate, 0, 0, u32(1u << 30));
  for (uint32_t n = 0; n < kCalls; ++n) all += call(n);
  raw_.send(all);
  for (int turn = 0; turn < 50; ++turn) {
    raw_.connection->advance(1);
    raw_.collect();
  }
  EXPECT_EQ(answered(), kCalls);
}

// Core may have each of them until the end of the turn, although their client does not want them any more.
TEST_F(ManyCalls, ThatAreCancelledAtOnceBeginInSeveralTurns) {
  constexpr uint32_t kFew = 1000;
  std::string all;
  for (uint32_t n = 0; n < kFew; ++n) all += call(n) + frame(kRstStream, 0, stream_of(n), u32(8));
  ASSERT_TRUE(raw_.connection->feed(all));
  EXPECT_GT(order_.size(), 0u);
  EXPECT_LE(order_.size(), 256u);
  for (int turn = 0; turn < 50; ++turn) {
    raw_.connection->turn();
    raw_.connection->advance(1);
  }
  expect_order(0, kFew);
}

// What belongs to calls that have begun gets through, whatever waits.
TEST_F(ManyCalls, ThatWaitStopNoOthers) {
  raw_.send(headers_of(0, "/p.S/Echo"));
  std::string all;
  for (uint32_t n = 1; n < kCalls; ++n) all += call(n);
  raw_.send(all);
  const size_t begun = order_.size();
  raw_.send(frame(kData, kEndStream, stream_of(0), message("hello")) +
            frame(kWindowUpdate, 0, stream_of(0), u32(1000)) + frame(kPing, 0, 0, "12345678"));
  EXPECT_NE(raw_.find(kPing), nullptr);
  EXPECT_EQ(order_.size(), begun);
  read_all();
  EXPECT_EQ(answered(), kCalls);
  expect_order(0, kCalls);
}

// Those that core is done with and does not answer yet (locks) do not count, or whoever could end them would
// wait for them.
TEST_F(ManyCalls, ThatWaitForOthersLetThemBegin) {
  raw_.handler.keep = true;
  uint32_t begun = 0;
  std::vector<plugin::Ref<plugin::ServerWriter>> working;
  raw_.handler.hook = [&](ServerSide& side) {
    ++begun;
    working.push_back(side.writer);
  };
  std::string all;
  for (uint32_t n = 0; n < kCalls; ++n) all += call(n);
  raw_.send(all);
  EXPECT_LT(begun, kCalls);
  for (int i = 0; i < 100; ++i) raw_.connection->advance(kSecond / 10);
  EXPECT_LE(begun, 256u) << "they may all turn out to be large";
  raw_.handler.hook = [&](ServerSide& side) {
    ++begun;
    side.writer->request(0);
  };
  for (const auto& writer : working) writer->request(0);
  for (int i = 0; i < 100; ++i) raw_.connection->advance(kSecond / 10);
  EXPECT_EQ(begun, kCalls);
}

// The requests alone would be 36 MB. Who comes last learns which of its calls have begun, and gets their
// answers; a call of before goes on all the time.
TEST_F(ManyCalls, OfACrowdAreRefusedBeforeTheyBegin) {
  const std::string opened = headers_of(0, "/p.S/Echo");
  std::string requests[2];
  for (uint32_t n = 1; n < kCalls; ++n) requests[n > kCalls / 2] += call(n, std::string(190, 'k'));
  std::vector<std::unique_ptr<RawServer>> crowd;
  int64_t held = 0;
  uint32_t begun = 0;
  for (int i = 0; i < 30; ++i) {
    crowd.push_back(std::make_unique<RawServer>(raw_));
    RawServer& client = *crowd.back();
    client.handler.keep = false;
    begun = 0;
    client.handler.hook = [&begun](ServerSide& call) {
      ++begun;
      answer_unary(call, [](const std::string& m) { return m + std::string(1000, 'v'); });
    };
    client.send(opened);
    for (const std::string& some : requests) {
      client.send(some);
      client.connection->advance(kSecond);
    }
    held += client.connection->charged();
  }
  EXPECT_LT(held, 20 << 20);
  EXPECT_EQ(crowd.front()->find(kGoaway), nullptr);

  RawServer& last = *crowd.back();
  last.send(requests[1]);
  const uint32_t begun_then = begun;
  read_all(&last);
  const Frame* goaway = last.find(kGoaway);
  ASSERT_NE(goaway, nullptr);
  EXPECT_EQ(goaway->number(4), 0u) << "nothing is wrong with it";
  EXPECT_EQ(goaway->number(0), stream_of(begun_then - 1));
  EXPECT_EQ(begun, begun_then);
  EXPECT_EQ(answered(last), begun - 1);
  EXPECT_FALSE(last.connection->close_asked());
  last.send(frame(kData, kEndStream, stream_of(0), message("hello")));
  read_all(&last);
  EXPECT_EQ(answered(last), begun);
  EXPECT_TRUE(last.connection->close_asked());
}

// Who may have so many calls on a connection may make them all before it reads.
TEST_F(ManyCalls, AsManyAsTheOperatorAllowsMayWait) {
  constexpr uint32_t kMany = 25'000;
  std::string all;
  for (uint32_t n = 0; n < kMany; ++n) all += call(n, std::string(100, 'k'));
  ASSERT_GT(all.size(), 3u << 20);
  plugin::TransportLimits limits;
  limits.max_concurrent_streams = 30'000;
  RawServer allowed(limits), usual;
  for (RawServer* server : {&allowed, &usual}) {
    server->handler.keep = false;
    server->handler.hook = raw_.handler.hook;
    server->send(all.substr(0, all.size() / 2));  // most of it waits
    server->send(all.substr(all.size() / 2));
  }
  EXPECT_NE(usual.find(kGoaway), nullptr);
  EXPECT_EQ(allowed.find(kGoaway), nullptr);
  read_all(&allowed);
  EXPECT_EQ(answered(allowed), kMany);
}

// Large messages that their clients do not finish, eight of each at a time. Once there is much of them,
// clients are read in turn, and who stands still gives way.
TEST_F(ManyCalls, OfACrowdBringLargeMessagesInTurn) {
  constexpr uint32_t kSize = 1u << 20, kSent = 700'000;
  std::vector<std::unique_ptr<RawServer>> crowd;
  const auto let_in = [](RawServer& client) {
    return std::count_if(client.frames().begin(), client.frames().end(), [](const Frame& f) {
      return f.type == kWindowUpdate && f.stream != 0 && f.number() > kSize / 2;
    });
  };
  std::string calls;
  for (uint32_t n = 0; n < 12; ++n)
    calls += headers_of(n, "/p.S/Get") +
             frame(kData, 0, stream_of(n), std::string(1, '\0') + u32(kSize) + "begun");
  const auto send_more = [](RawServer& client, uint32_t bytes) {
    for (; bytes != 0; bytes -= std::min(bytes, 16384u))
      client.send(frame(kData, 0, stream_of(0), std::string(std::min(bytes, 16384u), 'x')));
  };
  for (int i = 0; i < 18; ++i) {
    crowd.push_back(std::make_unique<RawServer>(raw_));
    crowd.back()->handler.hook = raw_.handler.hook;
    crowd.back()->send(calls);
    EXPECT_EQ(let_in(*crowd.back()), 8);
    send_more(*crowd.back(), kSent);
  }
  EXPECT_FALSE(crowd.front()->connection->is_paused());
  const auto waits = std::find_if(crowd.begin(), crowd.end(),
                                  [](const auto& client) { return client->connection->is_paused(); });
  ASSERT_NE(waits, crowd.end());
  RawServer& next = **waits;
  for (int i = 0; i < 22; ++i) {
    for (auto& client : crowd) client->connection->advance(kSecond / 10);
  }
  crowd.front()->send("");  // a turn of its own
  ASSERT_NE(crowd.front()->answer(stream_of(0)), nullptr);
  EXPECT_EQ(crowd.front()->answer(stream_of(0))->get("grpc-status"), "14");
  EXPECT_FALSE(next.connection->is_paused());
  EXPECT_EQ(next.answer(stream_of(0)), nullptr);
  send_more(next, kSize - kSent - 5);
  next.send(frame(kData, kEndStream, stream_of(0), ""));
  read_all(&next);
  ASSERT_NE(next.answer(stream_of(0)), nullptr);
  EXPECT_EQ(next.answer(stream_of(0))->get("grpc-status"), "0");
}

// Requests of 60 KB, all of them complete, that core is not done with. Once there is much of them, clients
// are read in turn: what a request needs to be done is not theirs to send.
TEST_F(ManyCalls, OfACrowdAreWorkedOnAFewMiBAtATime) {
  std::string large = headers_of(0, "/p.S/Get");
  for (std::string rest = message(std::string(60'000, 'x')); !rest.empty();) {
    const std::string part = rest.substr(0, 16384);
    rest.erase(0, part.size());
    large += frame(kData, rest.empty() ? kEndStream : 0, stream_of(0), part);
  }
  std::vector<std::unique_ptr<RawServer>> crowd;
  const auto paused = [&crowd] {
    return std::count_if(crowd.begin(), crowd.end(),
                         [](const auto& client) { return client->connection->is_paused(); });
  };
  for (int i = 0; i < 200; ++i) {
    crowd.push_back(std::make_unique<RawServer>(raw_));
    crowd.back()->send(large);
  }
  // They were sent already, and whoever waits would not be asked for another.
  EXPECT_GT(paused(), 100);
  EXPECT_LT(paused(), 120);
  for (auto& client : crowd) {
    ASSERT_EQ(client->handler.calls.size(), 1u);
    finish(client->handler.calls[0]->writer.get());
    client->connection->turn();
  }
  EXPECT_EQ(paused(), 0);
}

// A client whose calls time out while they wait has done nothing wrong.
TEST_F(ManyCalls, MayBeCancelledWhileTheyWait) {
  std::string all, resets;
  for (uint32_t n = 0; n < 3 * kCalls; ++n) all += call(n);
  for (uint32_t n = 0; n < 3 * kCalls; ++n) resets += frame(kRstStream, 0, stream_of(n), u32(8));
  raw_.send(all);
  raw_.connection->advance(2 * kSecond);
  raw_.send(resets);
  read_all();
  EXPECT_FALSE(raw_.connection->close_asked());
  EXPECT_EQ(raw_.connection->session()->open_calls(), 0u);
  raw_.send(call(3 * kCalls));
  EXPECT_NE(raw_.answer(stream_of(3 * kCalls)), nullptr);
}

// Frames are found wherever the bytes were cut.
TEST_F(ManyCalls, ComeInAnyPieces) {
  const char* given = std::getenv("QUORATE_SEED");
  const uint64_t seed = given == nullptr ? 1 : std::strtoull(given, nullptr, 10);
  SCOPED_TRACE("QUORATE_SEED=" + std::to_string(seed));
  std::mt19937_64 random(seed);
  std::string all;
  for (uint32_t n = 0; n < kCalls; ++n) all += call(n);
  while (!all.empty()) {
    const size_t size = std::min<size_t>(all.size(), 1 + random() % (random() % 8 == 0 ? 5000 : 30));
    ASSERT_TRUE(raw_.connection->feed(std::string_view(all).substr(0, size)));
    all.erase(0, size);
    if (random() % 100 == 0) raw_.connection->advance(random() % kSecond);
  }
  read_all();
  EXPECT_EQ(answered(), kCalls);
  expect_order(0, kCalls);
}

}  // namespace
}  // namespace quorate::test
