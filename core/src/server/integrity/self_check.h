// Compares this member's state with the others', all the time: see agreement.h.
//
// [loop] Once a second: an index that everybody has applied by then, a question to each other member, and a
// verdict as soon as one is certain.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <memory>

#include "peer/acceptor.h"
#include "peer/link.h"
#include "quorate/runtime.h"
#include "raft/config.h"
#include "server/integrity/agreement.h"

namespace quorate::server {

class SelfCheck {
 public:
  static constexpr uint64_t kInterval = 1'000'000'000;  // ns

  struct Hooks {
    std::function<const raft::Config&()> config;
    std::function<void(MemberId to, std::string_view method, plugin::Buffer request, uint64_t deadline_ns,
                       peer::Reply)>
        call;  // Peers::call
    // What the members hold at `index`; told when it changes, and every time for kDiverged.
    std::function<void(Verdict, Index)> on_verdict;
    // Peers::on_clock_offset. The responses carry the time, because they come regularly and from memory.
    std::function<void(MemberId, int64_t offset_ms)> on_clock_offset;
  };
  SelfCheck(const Runtime& runtime, MemberId self, Hooks hooks)
      : runtime_(runtime), self_(self), hooks_(std::move(hooks)) {}

  // An entry was applied.
  void applied(Index index, uint64_t state_hash);
  // To be called often; asks when it is time to.
  void tick(uint64_t now_ns);
  // Compares the state as it is now, before anybody is served from it. `done` runs when a majority agrees, or
  // after any other verdict was told, or when no more can be learned in a moment; not after a reset().
  void compare_now(Index index, uint64_t state_hash, uint64_t now_ns, Task done);
  // A question of another member (peer::kStateHashMethod). `trusted`: this member's own state is.
  void on_request(const peer::Request& request, peer::Answer& answer, bool trusted) const;
  // The state machine is another from now on.
  void reset();
  // How many comparisons have ended with that verdict.
  uint64_t count(Verdict verdict) const { return verdicts_[static_cast<size_t>(verdict)]; }

 private:
  void ask(Index index, uint64_t deadline_ns);
  void ask(MemberId member, uint64_t deadline_ns);
  void ask_again(MemberId member);
  bool is_tie() const;  // members differ, and some that could decide have still to answer
  void on_answer(MemberId member, const api::RpcError& error, const plugin::Buffer& reply);
  void compare_clocks(MemberId member, uint64_t asked_unix_ns, const plugin::Buffer& reply) const;
  void go_on_if_compared();
  void judge(bool last);
  std::optional<uint64_t> hash_at(Index index) const;

  const Runtime runtime_;
  const MemberId self_;
  const Hooks hooks_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  StateHashes latest_;
  StateHashes sparse_;  // every kStride-th entry: reaches back further under load
  uint64_t next_ns_ = 0;
  Index previous_;  // the last entry as of the round before
  uint64_t round_ = 0;
  Index asked_;  // 0: no round is under way
  uint64_t asked_ns_ = 0;
  uint64_t own_ = 0;
  std::map<MemberId, uint64_t> answers_;
  size_t unanswered_ = 0;
  Task on_compared_;  // of compare_now()
  Verdict verdict_ = Verdict::kAgreed;
  std::array<uint64_t, 3> verdicts_{};
};

}  // namespace quorate::server
