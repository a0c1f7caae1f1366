// What members ask the leader, as bytes: entries for its log, and questions that only it can answer.
// docs/formats.md. Whoever reads is not trusted to have written well: every decoder is total.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "api/errors.h"
#include "base/types.h"
#include "quorate/plugin/base.h"

namespace quorate::server {

// Entries that the sender has marked with their origin, for the log of the leader of `term`.
struct ProposeCall {
  Term term;
  uint64_t first_request = 0;  // the sender's first number of this term (receipts.h)
  std::vector<plugin::Buffer> entries;
  Index applied;  // by the sender. Without it, a leader of 0.10.0 does not check the callers.
};
plugin::Buffer encode(const ProposeCall&);
// The entries share the bytes of `from`.
bool decode(const plugin::Buffer& from, ProposeCall* out);

enum class Question : uint32_t {
  kRenewLease = 1,     // varint: the lease's id; the answer's number: the granted time in seconds, 0: unknown
  kLeaseTime = 2,      // the same; the remaining seconds, or -1
  kChangeMembers = 3,  // a MemberChange and the client's request; the answer's number: the member's id
  // The id of a member that lost its state and wants a snapshot. The bytes: behind which index its log goes
  // on, in decimal; or kRelearns (log_repair.h) and where its new log ends: it has lost that, too.
  kSnapshot = 4,
  // Answered when a majority has confirmed the leader; the number: its term, the index: its last.
  kLogEnd = 5,
  kPass = 6,  // an index: the leader makes its log longer than that, or some way towards it
};
// The number of a kChangeMembers request. Members of all releases must agree on these.
enum class MemberChange : uint64_t { kAdd = 12, kRemove = 13, kUpdate = 14, kPromote = 16 };

struct AskCall {
  Question question = Question::kRenewLease;
  uint64_t number = 0;
  std::string bytes;
  std::string caller;  // encode_caller() of the client that it is asked for; empty: a member's own
  MemberId from;       // set by the receiver; 0: itself
};
plugin::Buffer encode(const AskCall&);
bool decode(const plugin::Buffer& from, AskCall* out);

// The answer to both.
struct LeaderAnswer {
  enum class Kind : uint32_t {
    kDone = 0,
    kNotLeader = 1,  // nothing happened; another member may lead
    kFailed = 2,     // nothing happened; `error` is for the client
  };
  Kind kind = Kind::kDone;
  api::RpcError error;
  int64_t number = 0;
  Index index;  // what the answer speaks of is known to who has applied this

  static LeaderAnswer not_leader() { return {Kind::kNotLeader, {}, 0, {}}; }
  static LeaderAnswer failed(const api::RpcError& error) { return {Kind::kFailed, error, 0, {}}; }
};
plugin::Buffer encode(const LeaderAnswer&);
bool decode(const plugin::Buffer& from, LeaderAnswer* out);

}  // namespace quorate::server
