// Decides between processes that call as the same member (docs/adr/0044-copies-of-a-member.md).
//
// [loop]
#pragma once

#include <map>
#include <set>

#include "peer/link.h"
#include "runtime/scope.h"

namespace quorate::peer {

class TwinGuard {
 public:
  enum class Verdict : uint8_t {
    kNoTwin,     // admit it
    kAtPeerUrl,  // admit it, and disconnect any other
    kSecond,     // refuse it for now: the other connection may be that of a dead process
    kCopy,       // refuse it, and order it to stay out
  };

  // Borrows `dialer`. `hello` makes the greeting for a member's bulk lane.
  TwinGuard(const Runtime& runtime, Dialer& dialer, std::function<Hello(MemberId)> hello)
      : runtime_(runtime), dialer_(dialer), hello_(std::move(hello)) {}

  // `urls`: the member's peer URLs. `has_rival`: another process of the member is admitted.
  Verdict judge(const Hello& hello, const std::vector<std::string>& urls, bool has_rival);
  // Whether a connection that this process has offered may be used.
  bool may_call(MemberId member, uint64_t boot) const;
  // The copies that still call, with their addresses.
  std::set<std::pair<MemberId, std::string>> copies() const;
  void stop();

 private:
  struct Refused {
    std::string address;
    uint64_t last_ns = 0;
    bool is_copy = false;
  };
  struct Dispute {
    std::map<uint64_t, Refused> refused;  // by boot
    std::vector<std::string> urls;
    std::unique_ptr<Link> probe;  // shows which process responds at `urls`; younger than all of `refused`
  };
  Dispute& dispute_of(MemberId member, const std::vector<std::string>& urls);
  void probe(MemberId member, Dispute& dispute);
  bool keeps_out(MemberId member, uint64_t boot) const;
  void expire_later(MemberId member);
  uint64_t now_ns() const { return runtime_.executor->clock().monotonic_ns(); }

  const Runtime runtime_;
  Dialer& dialer_;
  const std::function<Hello(MemberId)> hello_;
  std::map<MemberId, Dispute> disputes_;
  Scope scope_{runtime_.executor};
};

}  // namespace quorate::peer
