// The gate alone, with frames of any kind in any order and bytes cut anywhere: nothing is lost, added or cut
// up.
#include <gtest/gtest.h>

#include <cstdlib>
#include <map>
#include <random>

#include "support/http2_bytes.h"
#include "transport-grpc/frame_gate.h"

namespace quorate::test {
namespace {

using grpc::CallShare;
using grpc::FrameGate;

struct Sent {
  uint8_t type;
  uint32_t stream;
  std::string bytes;
};

// A third of the steps begins a call, every tenth of them in two frames; the others are frames of any call
// that has begun, or of the connection. One frame in fifty is as large as may be.
class Client {
 public:
  explicit Client(std::mt19937_64* random) : random_(*random) {}
  std::vector<Sent> next() {
    std::vector<Sent> out;
    if (pick(3) == 0) {
      newest_ += 2;
      const bool cut = pick(10) == 0;
      out.push_back(make(kHeaders, cut ? 0 : kEndHeaders, newest_));
      if (cut) out.push_back(make(kContinuation, kEndHeaders, newest_));
      return out;
    }
    constexpr uint8_t kTypes[] = {kData,      kData,     kData, kWindowUpdate,
                                  kRstStream, kPriority, kPing, kSettings};
    const uint8_t type = kTypes[pick(8)];
    const bool is_own = type == kPing || type == kSettings || newest_ < 3;
    out.push_back(make(type, 0, is_own ? 0 : 1 + 2 * static_cast<uint32_t>(pick(newest_ / 2 + 1))));
    return out;
  }

 private:
  uint64_t pick(uint64_t n) { return random_() % n; }
  Sent make(uint8_t type, uint8_t flags, uint32_t stream) {
    std::string payload(pick(50) == 0 ? 16384 : pick(60), '\0');
    for (char& c : payload) c = static_cast<char>(random_());
    return {type, stream, frame(type, flags, stream, payload)};
  }
  std::mt19937_64& random_;
  uint32_t newest_ = 1;  // the first call begins before all
};

// What the gate lets through, as frames; fails where one is not whole.
class Receiver {
 public:
  void take(plugin::ByteView bytes) { pending_.append(bytes.chars(), bytes.size); }
  std::vector<std::string> frames() {
    std::vector<std::string> out;
    auto byte = [&](size_t i) { return static_cast<uint8_t>(pending_[i]); };
    while (pending_.size() >= 9) {
      const size_t size = 9 + (size_t{byte(0)} << 16 | size_t{byte(1)} << 8 | byte(2));
      if (pending_.size() < size) break;
      out.push_back(pending_.substr(0, size));
      pending_.erase(0, size);
    }
    return out;
  }
  bool has_rest() const { return !pending_.empty(); }

 private:
  std::string pending_;
};

bool is_header(const std::string& frame) { return frame[3] == kHeaders || frame[3] == kContinuation; }

TEST(FrameGate, PassesEveryFrameInTheOrderOfItsKind) {
  const char* given = std::getenv("QUORATE_SEED");
  const uint64_t first = given == nullptr ? 1 : std::strtoull(given, nullptr, 10);
  uint64_t held = 0;
  for (uint64_t seed = first; seed < first + (std::getenv("QUORATE_SOAK") == nullptr ? 200 : 5000); ++seed) {
    SCOPED_TRACE("QUORATE_SEED=" + std::to_string(seed));
    std::mt19937_64 random(seed);
    Client client(&random);
    grpc::Unread all;  // others have much, or nothing
    const uint64_t others = *all.calls = random() % 2 == 0 ? 0 : CallShare::Asked::kAll;
    const uint64_t silent = *all.silent = random() % 4 != 0 ? 0 : CallShare::Silent::kAll;
    {
      CallShare share(all);
      FrameGate gate(0);
      Receiver receiver;
      std::vector<Sent> sent = {{kHeaders, 1, frame(kHeaders, kEndHeaders, 1, "x")}};
      for (int i = 0; i < 400; ++i) {
        for (Sent& s : client.next()) sent.push_back(std::move(s));
      }
      std::string bytes;
      for (const Sent& s : sent) bytes += s.bytes;
      for (size_t at = 0; at < bytes.size();) {
        const size_t size =
            std::min<size_t>(bytes.size() - at, 1 + random() % (random() % 4 == 0 ? 20'000 : 40));
        const std::string piece =
            bytes.substr(at, size);  // of its own, so that a view that is kept is found out
        gate.add({piece.data(), piece.size()});
        for (auto run = gate.pass(&share); !run.empty(); run = gate.pass(&share)) receiver.take(run);
        at += size;
        held += gate.holds() ? 1 : 0;
        if (random() % 50 != 0) continue;
        share.set(random() % 20, random() % 100);
        receiver.take(gate.release(&share));
        gate.forget_released();
      }
      receiver.take(gate.release(nullptr));
      gate.forget_released();
      EXPECT_FALSE(gate.holds());
      EXPECT_EQ(gate.memory(), 0u);

      std::vector<std::string> got = receiver.frames();
      ASSERT_FALSE(receiver.has_rest());
      ASSERT_EQ(got.size(), sent.size());
      std::vector<std::string> headers_sent, headers_got;
      std::map<uint32_t, std::vector<std::string>> streams_sent, streams_got;
      for (const Sent& s : sent) {
        if (is_header(s.bytes)) headers_sent.push_back(s.bytes);
        streams_sent[s.stream].push_back(s.bytes);
      }
      for (const std::string& f : got) {
        if (is_header(f)) headers_got.push_back(f);
        uint32_t stream = 0;
        for (int i = 5; i < 9; ++i) stream = stream << 8 | static_cast<uint8_t>(f[static_cast<size_t>(i)]);
        streams_got[stream].push_back(f);
      }
      ASSERT_TRUE(headers_got == headers_sent) << "header blocks depend on those before them";
      ASSERT_TRUE(streams_got == streams_sent);
    }
    EXPECT_EQ(*all.calls, others);
    EXPECT_EQ(*all.silent, silent) << "a share is given back";
  }
  EXPECT_GT(held, 1000u) << "the gate was open all the time";
}

}  // namespace
}  // namespace quorate::test
