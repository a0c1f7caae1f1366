#include "server/replication/pipeline/read_barriers.h"

#include <algorithm>

#include "api/messages.h"
#include "server/state/entry.h"
#include "wire/codec.h"

namespace quorate::server {

void ReadBarriers::Read::done(const MaybeError& error, uint64_t confirmed_ns) {
  if (auto* proxyable = std::get_if<ProxyableDone>(&callback))
    return (*proxyable)({.error = error, .confirmed_ns = confirmed_ns});
  std::get<Done>(callback)(error);
}

void ReadBarriers::enqueue(Read read) {
  if (const MaybeError& error = parts_.scheduler.stop_error()) return read.done(error);
  read.expires_ns = parts_.scheduler.now_ns() + parts_.timeout_ns;
  queued_.push_back(std::move(read));
  parts_.scheduler.schedule();
}

size_t ReadBarriers::size() const {
  size_t count = queued_.size();
  for (const Round& round : rounds_) count += round.reads.size();
  return count;
}

bool ReadBarriers::submit() {
  if (queued_.empty()) return false;
  QUORATE_ASSERT(!parts_.scheduler.stop_error(), "no read is queued after a stop");
  if (!parts_.raft.read_index(++last_context_)) return false;  // tried again once there is a leader
  rounds_.push_back({last_context_, std::nullopt, std::exchange(queued_, {})});
  return true;
}

void ReadBarriers::on_ready(const raft::Ready& ready, Index applied) {
  const auto find = [this](uint64_t context) {
    return std::find_if(rounds_.begin(), rounds_.end(),
                        [context](const Round& round) { return round.context == context; });
  };
  for (const raft::ReadState& state : ready.reads) {
    const auto round = find(state.context);
    if (round != rounds_.end() && !round->index) confirm(*round, state.index, applied);
  }
  for (const uint64_t context : ready.reads_failed) {
    const auto round = find(context);
    if (round == rounds_.end()) continue;
    // A read has no effect, so the next leader can be asked.
    queued_.insert(queued_.begin(), std::make_move_iterator(round->reads.begin()),
                   std::make_move_iterator(round->reads.end()));
    rounds_.erase(round);
    expire();
  }
}

void ReadBarriers::confirm(Round& round, Index index, Index applied) {
  constexpr uint64_t kSlowNs = 500'000'000;
  QUORATE_ASSERT(!round.reads.empty(), "no read leaves a round before it is confirmed");
  round.index = index;
  round.confirmed_ns = parts_.stopwatch.monotonic_ns();
  const uint64_t began_ns = round.reads.front().expires_ns - parts_.timeout_ns;
  if (parts_.scheduler.now_ns() - began_ns > kSlowNs) ++parts_.metrics.slow_read_indexes;
  if (index <= applied) return;
  std::vector<Done> renewals;
  std::erase_if(round.reads, [&](Read& read) {
    if (read.lease == 0 || lease_changes_.affect(read.lease, index)) return false;
    renewals.push_back(std::get<Done>(std::move(read.callback)));
    return true;
  });
  for (Done& done : renewals) done(std::nullopt);
}

void ReadBarriers::on_append(std::span<const raft::Entry> entries) {
  if (!entries.empty()) lease_changes_.truncate(entries.front().index);
  for (const raft::Entry& entry : entries) {
    if (entry.type != raft::EntryType::kNormal) continue;
    const std::optional<EntryView> view = decode_entry(entry.data);
    if (!view) continue;
    if (view->kind == EntryKind::kAuthChange || view->kind == EntryKind::kLeaseCheckpoint)
      lease_changes_.add(entry.index, LeaseChanges::kAllLeases);
    if (view->kind != EntryKind::kLeaseRevoke) continue;
    wire::Arena arena;
    api::LeaseRevokeRequest request;
    if (wire::decode(&request, view->request, arena) == wire::DecodeError::kNone)
      lease_changes_.add(entry.index, request.ID);
  }
}

void ReadBarriers::release(Index applied) {
  while (!rounds_.empty() && rounds_.front().index && *rounds_.front().index <= applied) {
    Round round = std::move(rounds_.front());
    rounds_.pop_front();
    for (Read& read : round.reads) read.done(std::nullopt, round.confirmed_ns);
  }
}

void ReadBarriers::expire() {
  const uint64_t now = parts_.scheduler.now_ns();
  const auto end =
      std::find_if(queued_.begin(), queued_.end(), [now](const Read& read) { return read.expires_ns > now; });
  std::vector<Read> expired(std::make_move_iterator(queued_.begin()), std::make_move_iterator(end));
  queued_.erase(queued_.begin(), end);
  parts_.metrics.failed_read_indexes += expired.size();
  for (Read& read : expired) read.done(api::rpc_error(api::Error::kTimeout));
}

void ReadBarriers::fail_proxyable(const api::RpcError& error) {
  std::vector<ProxyableDone> failed;
  for (Round& round : rounds_) {
    if (!round.index) continue;
    std::erase_if(round.reads, [&](Read& read) {
      auto* done = std::get_if<ProxyableDone>(&read.callback);
      if (done != nullptr) failed.push_back(std::move(*done));
      return done != nullptr;
    });
  }
  for (ProxyableDone& done : failed) done(ProxyableResult::proxy_or(error));
}

void ReadBarriers::fail_all(const api::RpcError& error) {
  auto queued = std::exchange(queued_, {});
  auto rounds = std::exchange(rounds_, {});
  for (Read& read : queued) read.done(error);
  for (Round& round : rounds) {
    for (Read& read : round.reads) read.done(error);
  }
  QUORATE_ASSERT(is_idle(), "no read is accepted after a stop");
}

}  // namespace quorate::server
