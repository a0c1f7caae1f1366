// Whose requests are read on, with clients that send, stand still and leave as they like.
#include "quorate/plugin/transport_intake.h"

#include <gtest/gtest.h>

#include <memory>
#include <random>
#include <vector>

namespace quorate::test {
namespace {

using plugin::Intake;

constexpr uint64_t kSecond = 1'000'000'000;

struct Client : Intake::Client {
  Client(Intake* intake, bool is_proven = false) : intake(*intake), is_proven(is_proven) {}
  ~Client() { intake.leave(this); }
  void read_on() override { is_read = true; }
  bool is_uploading() const override { return !waits_for_core; }
  void drop_unfinished() override {
    ++dropped;
    bytes = 0;
    tell();
  }
  void tell() { is_read = intake.holds(this, bytes, is_proven, now_ns); }
  void send(uint64_t more) {
    bytes += more;
    heard(more);
    tell();
  }
  void finish() {
    bytes = 0;
    tell();
  }

  Intake& intake;
  const bool is_proven;
  uint64_t bytes = 0, dropped = 0, now_ns = 0;
  bool is_read = true, waits_for_core = false;
};

class IntakeTest : public testing::Test {
 protected:
  Client& add(bool is_proven = false) {
    clients_.push_back(std::make_unique<Client>(&intake_, is_proven));
    return *clients_.back();
  }
  void fill() {
    for (uint64_t all = 0; all <= Intake::kAll; all += 1 << 20) add().send(1 << 20);
  }
  uint64_t now_ = kSecond;
  Intake intake_;
  std::vector<std::unique_ptr<Client>> clients_;
};

TEST_F(IntakeTest, OneAtATimeIsReadOnWhereAllHoldTooMuch) {
  fill();
  Client& first = add();
  Client& second = add();
  Client& little = add();
  first.send(100'000);
  second.send(100'000);
  little.send(Intake::kLittle);
  EXPECT_TRUE(little.is_read);
  // The last one of those that filled it has the turn.
  EXPECT_FALSE(first.is_read);
  EXPECT_FALSE(second.is_read);
  clients_[Intake::kAll >> 20]->finish();
  EXPECT_TRUE(first.is_read);
  first.send(1 << 20);
  EXPECT_TRUE(first.is_read) << "it has its turn to the end";
  EXPECT_FALSE(second.is_read);
  first.finish();
  EXPECT_TRUE(second.is_read);
}

TEST_F(IntakeTest, WhoHasFinishedACallComesFirst) {
  fill();
  Client& stranger = add();
  Client& known = add(true);
  stranger.send(100'000);
  known.send(100'000);
  clients_[Intake::kAll >> 20]->finish();
  EXPECT_TRUE(known.is_read);
  EXPECT_FALSE(stranger.is_read);
}

TEST_F(IntakeTest, OthersPassASlowUploadButNotARequestThatWaitsForCore) {
  fill();
  Client& next = add();
  next.send(60'000);
  const auto look_for_half_a_second = [&] {
    for (int i = 0; i < 5; ++i) intake_.look(now_ += Intake::kPause);
  };
  for (const auto& client : clients_) client->waits_for_core = true;
  look_for_half_a_second();
  EXPECT_FALSE(next.is_read);
  clients_.front()->waits_for_core = false;  // it has no turn, but holds memory
  look_for_half_a_second();
  EXPECT_TRUE(next.is_read);
}

TEST_F(IntakeTest, WhoIsSilentGivesWay) {
  fill();
  Client& waits = add();
  waits.send(2 * Intake::kShare);
  ASSERT_FALSE(waits.is_read);
  // However long the process stood still.
  now_ += 100 * kSecond;
  for (uint32_t i = 0; i < Intake::kSilentLooks; ++i) {
    intake_.look(now_);
    EXPECT_FALSE(waits.is_read);
    now_ += Intake::kPause;
  }
  intake_.look(now_);
  EXPECT_TRUE(waits.is_read);
  EXPECT_EQ(clients_[0]->dropped, 1u);
  EXPECT_EQ(waits.dropped, 0u);
}

TEST_F(IntakeTest, WhoComesAfterACrowdThatDripsDoesNotWaitForIt) {
  for (int i = 0; i < 500; ++i) add().send(48'000);
  for (uint32_t i = 0; i < 3 * Intake::kSilentLooks; ++i) {
    for (const auto& client : clients_) {
      if (client->is_read) client->send(100);
    }
    intake_.look(now_ += Intake::kPause);
  }
  EXPECT_EQ(clients_.back()->dropped, 1u) << "it overtook, and stalled";
  ASSERT_FALSE(clients_[450]->is_read);
  for (const bool is_proven : {false, true}) {
    Client& late = add(is_proven);
    late.send(1'500'000);
    EXPECT_TRUE(late.is_read);
    late.finish();
  }
  Client& greedy = add();
  greedy.send(2 * Intake::kShare);
  greedy.send(Intake::kAll / 2);
  EXPECT_FALSE(greedy.is_read);
}

TEST_F(IntakeTest, SmallRequestsPassALongTurn) {
  fill();
  Client& small = add();
  small.send(100'000);
  for (int i = 0; i < 3; ++i) intake_.look(now_ += Intake::kPause);
  EXPECT_FALSE(small.is_read);
  intake_.look(now_ += Intake::kPause);
  EXPECT_TRUE(small.is_read);
  small.send(Intake::kShare);
  EXPECT_FALSE(small.is_read);
}

TEST_F(IntakeTest, NobodyIsDroppedWhileNobodyWaits) {
  fill();
  for (int i = 0; i < 100; ++i) {
    now_ += kSecond;
    intake_.look(now_);
  }
  for (const auto& client : clients_) EXPECT_EQ(client->dropped, 0u);
}

// A client whose socket keeps what it has sent until that is read.
struct Sender : Client {
  using Client::Client;
  bool has_finished() const { return received == size; }
  void deliver(uint64_t now) {
    now_ns = now;
    const uint64_t part = std::min(written - received, Intake::kAtATime);
    if (!is_read || dropped != 0 || part == 0) return;
    received += part;
    has_finished() ? finish() : send(part);
  }
  uint64_t size = 1'400'000, written = 0, received = 0;
};

struct Crowd {
  size_t frozen;
  uint64_t seconds;  // within which a put among them is through
};

class FrozenCrowd : public testing::TestWithParam<Crowd> {
 protected:
  // Adds the frozen clients, and returns one more that is second to last, so that it does not overtake.
  Sender& add_all() {
    for (size_t i = 0; i <= GetParam().frozen; ++i)
      senders_.emplace_back(std::make_unique<Sender>(&intake_))->written = 700'000;
    return *senders_[senders_.size() - 2];
  }
  // Lets 10 ms pass.
  void step() {
    now_ += kSecond / 100;
    uint64_t all = 0;
    for (const auto& sender : senders_) {
      sender->deliver(now_);
      all += sender->bytes;
    }
    intake_.look(now_);
    ASSERT_LT(all, 2 * Intake::kAll + senders_.size() * (Intake::kLittle + Intake::kAtATime) + (4 << 20));
  }
  uint64_t now_ = kSecond;
  Intake intake_;
  std::vector<std::unique_ptr<Sender>> senders_;
};

TEST_P(FrozenCrowd, IsFoundOutTogether) {
  Sender& healthy = add_all();
  healthy.written = healthy.size;
  while (!healthy.has_finished() && now_ < (1 + GetParam().seconds) * kSecond)
    ASSERT_NO_FATAL_FAILURE(step());
  EXPECT_TRUE(healthy.has_finished());
}

TEST_P(FrozenCrowd, DoesNotTakeASlowSenderWithIt) {
  Sender& slow = add_all();
  while (!slow.has_finished() && now_ < 200 * kSecond) {
    slow.written = std::min(slow.size, now_ / kSecond * 100'000);  // a burst each second
    ASSERT_NO_FATAL_FAILURE(step());
    ASSERT_EQ(slow.dropped, 0u);
  }
  EXPECT_TRUE(slow.has_finished());
}

INSTANTIATE_TEST_SUITE_P(Intake, FrozenCrowd, testing::Values(Crowd{10, 2}, Crowd{36, 5}, Crowd{500, 90}));

// Twenty clients keep sending messages, with a pause of a second in each. The frozen ones come first.
TEST_F(IntakeTest, PausesAreHarmlessBesideOneFrozenClientAndAfterACrowd) {
  for (const size_t frozen : {1, 5}) {
    Intake intake;
    std::vector<std::unique_ptr<Sender>> senders(frozen + 20);
    std::vector<uint64_t> began(senders.size()), paused_until(senders.size());
    const uint64_t start = now_;
    int finished = 0;
    for (; now_ < start + 60 * kSecond; now_ += kSecond / 100) {
      for (size_t i = 0; i < senders.size(); ++i) {
        auto& sender = senders[i];
        const bool is_healthy = i >= frozen;
        if (sender && is_healthy && sender->dropped != 0) {
          ASSERT_TRUE(frozen > 1 && began[i] < start + 4 * kSecond) << frozen << " frozen";
        }
        if (!sender || (is_healthy && (sender->dropped != 0 || sender->has_finished()))) {
          finished += sender && sender->has_finished();
          sender = std::make_unique<Sender>(&intake);
          sender->written = 1'000'000;
          began[i] = now_;
          paused_until[i] = 0;
        }
        if (paused_until[i] == 0 && sender->received == sender->written) paused_until[i] = now_ + kSecond;
        if (is_healthy && paused_until[i] != 0 && now_ >= paused_until[i]) sender->written = sender->size;
        sender->deliver(now_);
      }
      intake.look(now_);
    }
    EXPECT_GT(finished, 100);
  }
}

TEST_F(IntakeTest, ASlowSenderIsNoStallHoweverManyWait) {
  fill();
  Client& slow = *clients_.back();
  for (int i = 0; i < 500; ++i) add().send(2 * Intake::kShare);
  for (int i = 0; i < 100; ++i) {
    slow.send(100'000 * Intake::kPause / kSecond);
    intake_.look(now_ += Intake::kPause);
  }
  EXPECT_EQ(slow.dropped, 0u);
}

// Per run: 200 clients, half of which have finished a call before, and 1,000 s in steps of 50 ms. In each,
// who is read sends up to 64 KiB of a message of up to 1.5 MiB. One in 500 then stands still for ever, and
// one in 20,000 leaves and is replaced.
TEST_F(IntakeTest, EveryMessageComesAndMemoryIsBounded) {
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937_64 random(seed);
    Intake intake;
    std::vector<std::unique_ptr<Client>> clients(200);
    std::vector<uint64_t> left(200), waited_since(200);
    std::vector<bool> is_dead(200);
    for (int step = 0; step < 20'000; ++step) {
      now_ += 50'000'000;
      uint64_t all = 0;
      for (size_t i = 0; i < clients.size(); ++i) {
        if (clients[i] == nullptr || random() % 20'000 == 0) {
          clients[i] = std::make_unique<Client>(&intake, random() % 2 == 0);
          left[i] = 0;
          is_dead[i] = false;
        }
        Client& client = *clients[i];
        if (client.dropped != 0) {
          ASSERT_TRUE(is_dead[i]) << "it was sending";
          clients[i] = nullptr;
          continue;
        }
        all += client.bytes;
        if (!client.is_read) {
          if (waited_since[i] == 0) waited_since[i] = now_;
          ASSERT_LT(now_ - waited_since[i], 700 * kSecond) << "it waits for ever";
          intake.look(now_);
          continue;
        }
        waited_since[i] = 0;
        if (is_dead[i]) continue;
        if (left[i] == 0) left[i] = 1 + random() % (3 << 19);
        const uint64_t part = std::min<uint64_t>(left[i], 1 + random() % (64 << 10));
        left[i] -= part;
        if (left[i] == 0) {
          client.finish();
        } else {
          client.send(part);
          is_dead[i] = random() % 500 == 0;
        }
      }
      ASSERT_LT(all, 2 * Intake::kAll + 200 * (Intake::kLittle + (64 << 10)) + (4 << 20));
    }
  }
}

}  // namespace
}  // namespace quorate::test
