// How a member that was added to a running cluster finds out who it is: it asks those it was told of for the
// list of members and looks for its own peer URLs. As with etcd, what it was told of the others must be true.
//
// [loop] One question at a time, each address in turn, until one gives the same answer twice or the time is
// over. The log says whom it asks, and what came of it: of each address at once, and then now and then.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "api/messages.h"
#include "quorate/dialer.h"
#include "quorate/runtime.h"
#include "server/state/membership.h"

namespace quorate::server {

class Joiner {
 public:
  // ok, and the members with the cluster's id and this one's (Membership::self); or why not.
  using Done = UniqueFunction<void(const plugin::Status&, Membership)>;
  static constexpr uint64_t kPatience = 30'000'000'000;  // ns

  // `others`: peer URLs of each of the other members; `own`: this one's. Borrows `dialer`.
  Joiner(const Runtime& runtime, Dialer& dialer, std::vector<std::vector<std::string>> others,
         std::vector<std::string> own, Done done);
  ~Joiner();

  // The member at the peer URLs `own` (sorted), where the cluster was told a name and this member its
  // address, or the other way round: the only one that has not started yet, at the same ports. 0: there is
  // none.
  static uint64_t by_another_name(const std::vector<std::string>& own, const Membership& members);

  // Empty, or what is wrong with what a member was told of the others (`others`, each sorted): counted, and
  // compared where all are addresses, since a name may stand for any.
  static std::string objection(const std::vector<std::vector<std::string>>& others,
                               const Membership& members);

 private:
  class Attempt;
  void ask();
  void ask_again();  // the same member, at once
  void after(uint64_t ns, Task task);
  bool was_said_before(api::MemberListResponse response);
  void answered(const plugin::Buffer& reply);
  void failed(const plugin::Status& why);
  void finish(const plugin::Status& status, Membership membership);
  void complain(const plugin::Status& why, uint64_t now_ns);

  const Runtime runtime_;
  Dialer& dialer_;
  std::vector<std::vector<std::string>> told_;  // of each of the others
  const std::vector<std::string> others_;       // all of them
  std::vector<std::string> own_;                // sorted
  Done done_;
  const uint64_t deadline_ns_;
  size_t next_ = 0;
  std::set<std::string> slow_urls_;  // an attempt has timed out there
  std::string said_;                 // by the member that is being asked
  struct Complaint {
    std::string text;
    uint64_t at_ns = 0;
  };
  std::string objection_;                        // to the latest list
  std::map<std::string, Complaint> complaints_;  // the last one that was logged, by URL
  // The list of a member that is behind may lack this one, or name one of the same URLs that was removed: so
  // a majority is asked. There may be none without the one that joins, as when a second member is added; a
  // member's own list has to do then.
  const uint64_t majority_until_ns_;
  bool asks_majority_;
  TimerId timer_ = 0;
  std::shared_ptr<Attempt> attempt_;
};

}  // namespace quorate::server
