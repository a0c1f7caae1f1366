#include "server/lease_checkpointer.h"

#include <algorithm>

#include "base/buggify.h"
#include "base/mutant.h"
#include "server/replication/replica.h"
#include "server/rpc/admin.h"
#include "telemetry/log.h"

namespace quorate::server {
namespace {

constexpr uint64_t kSecond = 1'000'000'000;

}  // namespace

LeaseCheckpointer::LeaseCheckpointer(Replica& replica, const Admin& admin)
    : replica_(replica), admin_(admin), started_ns_(replica.now_ns()) {}

void LeaseCheckpointer::on_leading() {
  pending_ = {};
  warned_ = false;
  is_first_round_ = !QUORATE_MUTANT(83);
  next_round_ns_ = 0;
  tick();
}

void LeaseCheckpointer::tick() {
  if (in_flight_ || !may_propose()) return;
  if (pending_.empty() && replica_.now_ns() >= next_round_ns_) begin_round();
  propose_next();
}

bool LeaseCheckpointer::may_propose() {
  if (replica_.options.lease_checkpoint_interval_ns == 0 || !replica_.lessor.leading() || replica_.halted())
    return false;
  const auto error = admin_.require_protocol(peer::kLeaseCheckpointVersion, "lease checkpoints");
  if (error && replica_.lessor.size() != 0 && !std::exchange(warned_, true))
    log_warn(replica_.runtime.log, "lease checkpoints are postponed", {{"reason", error->text}});
  return !error;
}

void LeaseCheckpointer::begin_round() {
  // The other half of the interval is left for the election that may come just before a round.
  const uint64_t period = replica_.options.lease_checkpoint_interval_ns / 2;
  const uint64_t now = replica_.now_ns();
  // A restart forgets the time since the last round. Rounds are closer after a start, so that a member that
  // keeps crashing still stores half of its uptime.
  next_round_ns_ = now + std::min(std::max(now - started_ns_, kSecond), period);
  const int64_t short_ttl =
      std::exchange(is_first_round_, false) ? 0 : static_cast<int64_t>(period / kSecond);
  pending_ = std::priority_queue<lease::LeaseId>({}, replica_.lessor.to_checkpoint(short_ttl));
}

void LeaseCheckpointer::propose_next() {
  const size_t limit = buggify("lease: one checkpoint per entry") ? 1 : lease::kMaxCheckpointsPerEntry;
  std::vector<lease::Checkpoint> batch;
  for (; !pending_.empty() && batch.size() < limit; pending_.pop()) {
    if (const auto checkpoint = replica_.lessor.next_checkpoint(pending_.top(), replica_.now_ns()))
      batch.push_back(*checkpoint);
  }
  if (batch.empty()) return;
  const auto retry_later = [this, batch] {
    in_flight_ = false;
    for (const lease::Checkpoint& checkpoint : batch) pending_.push(checkpoint.id);
  };
  in_flight_ = true;
  const auto error = replica_.proposals->propose(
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
