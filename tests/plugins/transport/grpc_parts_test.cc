// The parts of a gRPC session, without one.
#include <gtest/gtest.h>

#include "transport-grpc/call_counts.h"
#include "transport-grpc/call_state.h"
#include "transport-grpc/flood_guard.h"
#include "transport-grpc/frame_tracker.h"
#include "transport-grpc/receive_window.h"

namespace quorate::grpc::parts_test {
namespace {

TEST(FloodGuard, CountsOnlyResetsThatDiscardNewWork) {
  constexpr uint64_t kNowNs = 5'000'000'000;
  Options options;
  options.reset_burst = 1;
  options.reset_rate = 0;
  FloodGuard guard(options);
  EXPECT_EQ(guard.on_reset_of_open_call(false, kNowNs, kNowNs), nullptr);
  EXPECT_EQ(guard.on_reset_of_open_call(true, kNowNs, kNowNs), nullptr);
  EXPECT_EQ(guard.on_reset_of_open_call(false, 0, kNowNs), nullptr);
  EXPECT_STREQ(guard.on_reset_of_ended_call(kNowNs, kNowNs), "too_many_resets");
  guard.on_call_completed();
  EXPECT_EQ(guard.on_reset_of_ended_call(kNowNs, kNowNs), nullptr);
  EXPECT_EQ(guard.on_reset(kNowNs), nullptr);
  EXPECT_NE(guard.on_reset(kNowNs), nullptr);
}

TEST(FloodGuard, LetsProgressPayForNoise) {
  Options options;
  options.noise_burst = 10;
  options.noise_rate = 0;
  FloodGuard guard(options);
  EXPECT_EQ(guard.on_noise(10, 1), nullptr);
  guard.on_progress(2);
  EXPECT_EQ(guard.on_noise(2, 1), nullptr);
  EXPECT_STREQ(guard.on_noise(1, 1), "too_many_useless_frames");
}

TEST(FrameTracker, CountsBytesThatNoFrameExplains) {
  FrameTracker frames;
  frames.expect_preface(24);
  frames.on_frame(100, false, false);
  EXPECT_EQ(frames.on_fed(24 + 109 + 8), 0u);
  EXPECT_EQ(frames.on_fed(1 + 18), 3u);
  frames.expect_late(90);
  EXPECT_EQ(frames.on_fed(99), 1u);
}

TEST(FrameTracker, KnowsAnOpenHeaderBlock) {
  FrameTracker frames;
  frames.on_frame(100, true, false);
  frames.on_fed(109);
  EXPECT_EQ(frames.open_block_bytes(), 100u);
  frames.on_frame(50, true, true);
  frames.on_fed(58);
  EXPECT_EQ(frames.open_block_bytes(), 150u);
  frames.on_fed(1);
  EXPECT_FALSE(frames.is_inside_block());
}

struct Upload {
  struct Reader {
    uint64_t length;
    bool knows_length() const { return true; }
    uint64_t announced() const { return length; }
  } in;
  WindowSlot window_slot{};
};

TEST(ReceiveWindow, AdmitsAFewLargeMessagesAtATimeAndTheOthersInOrder) {
  using Admission = ReceiveWindow<Upload>::Admission;
  ReceiveWindow<Upload> window(1000);
  Upload huge{{20u << 20}}, small{{1000}}, first{{5u << 20}}, gone{{2u << 20}}, second{{5u << 20}};
  EXPECT_EQ(window.admit(huge), Admission::kAdmitted);
  EXPECT_EQ(window.admit(small), Admission::kNotNeeded);
  for (Upload* upload : {&first, &gone, &second}) EXPECT_EQ(window.admit(*upload), Admission::kWaiting);
  std::vector<Upload*> admitted;
  const auto record = [&](Upload* upload) { admitted.push_back(upload); };
  window.leave(gone, record);
  window.leave(huge, record);
  EXPECT_EQ(admitted, std::vector{&first});
  window.leave(first, record);
  EXPECT_EQ(admitted, (std::vector{&first, &second}));
}

TEST(ReceiveWindow, LetsNoNewcomerOvertakeAndMovesUpBehindACancelledCall) {
  using Admission = ReceiveWindow<Upload>::Admission;
  ReceiveWindow<Upload> window(65'535);
  Upload running{{100'000}}, huge{{9u << 20}}, newcomer{{2u << 20}};
  EXPECT_EQ(window.admit(running), Admission::kAdmitted);
  EXPECT_EQ(window.admit(huge), Admission::kWaiting);
  EXPECT_EQ(window.admit(newcomer), Admission::kWaiting);
  std::vector<Upload*> admitted;
  window.leave(huge, [&](Upload* upload) { admitted.push_back(upload); });
  EXPECT_EQ(admitted, std::vector{&newcomer});
}

TEST(ReceiveWindow, LetsSmallerMessagesPassWithoutHoldingUpALargeOne) {
  using Admission = ReceiveWindow<Upload>::Admission;
  ReceiveWindow<Upload> window(65'535);
  Upload running{{100'000}}, huge{{9u << 20}};
  EXPECT_EQ(window.admit(running), Admission::kAdmitted);
  EXPECT_EQ(window.admit(huge), Admission::kWaiting);
  std::vector<Upload> small(11, {{100'000}});
  for (size_t i = 0; i < 10; ++i) EXPECT_EQ(window.admit(small[i]), Admission::kAdmitted);
  EXPECT_EQ(window.admit(small[10]), Admission::kWaiting) << "only 1 MiB passes";
  std::vector<Upload*> admitted;
  window.leave(running, [&](Upload* upload) { admitted.push_back(upload); });
  EXPECT_EQ(admitted, std::vector{&huge});
}

TEST(ReceiveWindow, KeepsThePassingLaneFreeOfMessagesLikeTheWaitingOnes) {
  using Admission = ReceiveWindow<Upload>::Admission;
  ReceiveWindow<Upload> window(65'535);
  std::vector<Upload> large(16, {{1'000'000}});
  for (size_t i = 0; i < large.size(); ++i)
    EXPECT_EQ(window.admit(large[i]), i < 8 ? Admission::kAdmitted : Admission::kWaiting);
  for (int i = 0; i < 100; ++i) {
    Upload smaller{{70'000}};
    ASSERT_EQ(window.admit(smaller), Admission::kAdmitted);
    window.leave(smaller, [](Upload*) { ADD_FAILURE() << "it has freed nothing for the large ones"; });
  }
}

TEST(ReceiveWindow, LetsAMessageThatFitsPassABacklogWithoutDelayingIt) {
  using Admission = ReceiveWindow<Upload>::Admission;
  ReceiveWindow<Upload> window(65'535);
  std::vector<Upload> backlog(60, {{1'400'000}});
  for (size_t i = 0; i < backlog.size(); ++i)
    EXPECT_EQ(window.admit(backlog[i]), i < 5 ? Admission::kAdmitted : Admission::kWaiting);
  Upload fitting{{1'200'000}}, second{{1'200'000}};
  EXPECT_EQ(window.admit(fitting), Admission::kAdmitted);
  EXPECT_EQ(window.admit(second), Admission::kWaiting);
  std::vector<Upload*> admitted;
  window.leave(backlog[0], [&](Upload* upload) { admitted.push_back(upload); });
  EXPECT_EQ(admitted, std::vector{&backlog[5]});
}

TEST(ReceiveWindow, ShrinksTheFirstWindowUntilMostHasBeenTaken) {
  ReceiveWindow<Upload> window(65'535);
  EXPECT_TRUE(window.adapt_first_window(5u << 20, 65'535));
  EXPECT_EQ(window.first_window(), 1024u);
  EXPECT_FALSE(window.adapt_first_window(3u << 20, 65'535));
  EXPECT_TRUE(window.adapt_first_window(1u << 20, 65'535));
  EXPECT_EQ(window.first_window(), 65'535u);
}

TEST(CallCounts, CountsACallOnceHoweverOftenItIsSet) {
  struct Phases {
    CountSlot count_slot;
  } first, second;
  CallCounts<Phases> counts;
  for (Phases* call : {&first, &first, &second}) {
    counts.set_asked(*call, true);
    counts.set_request_bytes(*call, 100);
    counts.set_silent(*call, false);
  }
  counts.set_in_work(first, true);
  counts.set_asked(second, false);
  EXPECT_EQ(counts.asked(), 1u);
  EXPECT_EQ(counts.in_work(), 1u);
  EXPECT_EQ(counts.silent(), 0u);
  EXPECT_EQ(counts.request_bytes(), 200u);
}

TEST(CallState, KeepsItsTasksApartAndStaysShed) {
  CallState state;
  state.add(CallState::Task::kShed);
  state.add(CallState::Task::kDeliverHeld);
  EXPECT_TRUE(state.is_over_budget());
  EXPECT_FALSE(state.take(CallState::Task::kReportWritable));
  EXPECT_TRUE(state.take(CallState::Task::kShed));
  EXPECT_FALSE(state.is_over_budget() || state.has_ended());
  EXPECT_TRUE(state.take(CallState::Task::kDeliverHeld));
  state.end();
  state.shed();
  state.end();
  EXPECT_TRUE(state.is_shed() && state.has_ended());
}

}  // namespace
}  // namespace quorate::grpc::parts_test
