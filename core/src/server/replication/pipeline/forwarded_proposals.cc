#include "server/replication/pipeline/forwarded_proposals.h"

namespace quorate::server {
namespace {

LeaderAnswer malformed_entries() {
  return LeaderAnswer::failed(
      {api::GrpcCode::kInvalidArgument, "etcdserver: malformed entries from a member"});
}

}  // namespace

LeaderAnswer ForwardedProposals::accept(MemberId from, const plugin::Buffer& message) {
  ProposeCall call;
  if (!decode(message, &call)) return malformed_entries();
  if (!parts_.raft.is_leader() || parts_.raft.term() != call.term) return LeaderAnswer::not_leader();
  QUORATE_ASSERT(seen_term_ <= call.term, "the numbers of a term are forgotten only when it is over");
  if (std::exchange(seen_term_, call.term) != call.term) seen_.clear();
  std::vector<plugin::Buffer> fresh;
  for (plugin::Buffer& entry : call.entries) {
    const Origin origin = origin_of(entry);
    const std::optional<EntryView> view = decode_entry(entry);
    if (origin.member != from.value || !view) return malformed_entries();
    // The sender may have admitted it by older users and roles.
    if (const MaybeError denial = parts_.authorize(*view))
      entry = with_origin(encode_refusal(*denial), origin);
    const Receipts::Verdict verdict = seen_.add(origin.member, call.first_request, origin.request);
    if (verdict == Receipts::Verdict::kNonsense) return malformed_entries();
    if (verdict == Receipts::Verdict::kNew) fresh.push_back(std::move(entry));
  }
  return fresh.empty() ? LeaderAnswer() : append(from, std::move(fresh));
}

LeaderAnswer ForwardedProposals::append(MemberId from, std::vector<plugin::Buffer> entries) {
  if (const MaybeError error = parts_.own.refusal()) return LeaderAnswer::failed(*error);
  const raft::Proposed proposed = parts_.raft.propose(std::move(entries));
  parts_.raft.tell_commit(parts_.raft.log().last().index, from);
  parts_.scheduler.schedule();
  if (proposed.error == raft::ProposeError::kNoSpace)
    return LeaderAnswer::failed(api::rpc_error(api::Error::kRequestTooManyRequests));
  if (!proposed.ok()) return LeaderAnswer::not_leader();
  QUORATE_ASSERT(proposed.term == seen_term_, "an entry has the term that it was forwarded for");
  return {};
}

}  // namespace quorate::server
