#include "server/leases/lease_checkpointer.h"

#include <algorithm>

#include "base/buggify.h"
#include "base/durations.h"
#include "server/state/applier.h"

namespace quorate::server {

void LeaseCheckpointer::on_leading() {
  pending_ = {};
  is_first_round_ = true;
  next_round_ns_ = 0;
  tick();
}

void LeaseCheckpointer::tick() {
  if (in_flight_ || !may_propose()) return;
  if (pending_.empty() && parts_.scheduler.now_ns() >= next_round_ns_) begin_round();
  propose_next();
}

bool LeaseCheckpointer::may_propose() const {
  return parts_.interval_ns != 0 && parts_.lessor.leading() && !parts_.status.is_stopping() &&
         !parts_.scheduler.stop_error();
}

void LeaseCheckpointer::begin_round() {
  // The other half of the interval is left for the election that may come just before a round.
  const uint64_t period = parts_.interval_ns / 2;
  const uint64_t now = parts_.scheduler.now_ns();
  // A restart forgets the time since the last round. Rounds are closer after a start, so that a member that
  // keeps crashing still stores half of its uptime.
  next_round_ns_ = now + std::min(std::max(now - parts_.started_ns, kSecond), period);
  const int64_t short_ttl =
      std::exchange(is_first_round_, false) ? 0 : static_cast<int64_t>(period / kSecond);
  pending_ = std::priority_queue<lease::LeaseId>({}, parts_.lessor.to_checkpoint(short_ttl));
}

void LeaseCheckpointer::propose_next() {
  const size_t limit = buggify("lease: one checkpoint per entry") ? 1 : lease::kMaxCheckpointsPerEntry;
  std::vector<lease::Checkpoint> batch;
  for (; !pending_.empty() && batch.size() < limit; pending_.pop()) {
    if (const auto checkpoint = parts_.lessor.next_checkpoint(pending_.top(), parts_.scheduler.now_ns()))
      batch.push_back(*checkpoint);
  }
  if (batch.empty()) return;
  const auto retry_later = [this, batch] {
    in_flight_ = false;
    for (const lease::Checkpoint& checkpoint : batch) pending_.push(checkpoint.id);
  };
  in_flight_ = true;
  const auto error = parts_.proposals.propose(
      encode_entry(EntryKind::kLeaseCheckpoint, lease::encode_checkpoints(batch)),
      [this, retry_later](Outcome& outcome) {
        if (outcome.error) return retry_later();
        in_flight_ = false;
        tick();
      },
      /*as_leader=*/true);
  if (error) retry_later();
}

}  // namespace quorate::server
