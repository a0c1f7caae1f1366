// Compares what the members' engines hold, range by range of revisions, as the scrub of the store gets on
// (mvcc/scrub.h).
//
// Equal state hashes say that members did the same, and a scrub that finds nothing says that an engine has
// what it was given. This is the check of both from the outside: the records themselves, as the engines give
// them back. Members compact at their own pace; only those are compared that have the same revisions left.
// What a majority of the voters holds is right.
//
// [loop]
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "mvcc/contents.h"
#include "peer/acceptor.h"
#include "peer/link.h"
#include "quorate/runtime.h"
#include "raft/config.h"
#include "server/integrity/agreement.h"

namespace quorate::server {

class ContentsCheck {
 public:
  static constexpr uint64_t kPatience = 3'000'000'000;  // ns, for the others' answers

  struct Hooks {
    std::function<const raft::Config&()> config;
    std::function<void(MemberId to, std::string_view method, plugin::Buffer request, uint64_t deadline_ns,
                       peer::Reply)>
        call;  // Peers::call
    // The others hold something else than `own`. kDiverged: a majority does; kUnsettled: nobody knows who is
    // right.
    std::function<void(Verdict, const mvcc::Proof& own)> on_difference;
  };
  ContentsCheck(const Runtime& runtime, MemberId self, Hooks hooks)
      : runtime_(runtime), self_(self), hooks_(std::move(hooks)) {}

  // This member's engine was found to hold that: asks the others.
  void compare(const mvcc::Proof& own);
  // A question of another member (peer::kContentsMethod); `find` answers what is known here of [from, to).
  static void on_request(const peer::Request& request, peer::Answer& answer,
                         const std::function<std::optional<mvcc::Proof>(int64_t from, int64_t to)>& find);

 private:
  struct Round;
  void judge(const Round& round) const;

  const Runtime runtime_;
  const MemberId self_;
  const Hooks hooks_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace quorate::server
