#include "flow/remote_account.h"

namespace quorate::flow {

Usage RemoteAccount::usage() const {
  return {.charged = own_.charged + core_.charged,
          .kept = core_.kept,
          .long_lived_calls = core_.long_lived_calls};
}

bool RemoteAccount::charge(int64_t bytes) {
  if (pool_ == nullptr) return true;
  const auto change = static_cast<uint64_t>(std::max(bytes, -static_cast<int64_t>(own_.charged)));
  own_.charged += change;
  pool_->add(change);
  notify();
  return bytes < 0 || rules::may_charge(pool_->limits(), terms_, usage(), pool_->total());
}

void RemoteAccount::on_sent(uint64_t bytes) {
  own_.sent += bytes;
  notify();
}

void RemoteAccount::on_blocked(uint64_t bytes) {
  own_.blocked = bytes;
  notify();
}

void RemoteAccount::close() {
  if (pool_ != nullptr) std::exchange(pool_, nullptr)->add(-own_.charged);
}

bool RemoteAccount::has_room(uint64_t bytes) noexcept {
  return pool_ != nullptr &&
         rules::may_respond(pool_->limits(), terms_, usage(), {.charged = pool_->total()}, bytes)
             .is_allowed();
}

void RemoteAccount::notify() {
  if (pool_ == nullptr) return;
  const bool has_flipped = (own_.blocked != 0) != (reported_.blocked != 0);
  const bool may_end_a_wait = core_.has_waiters && own_.charged < reported_.charged;
  link_->on_transport_usage(has_flipped || may_end_a_wait ? rules::kUnreportedBytes
                                                          : rules::distance(own_.charged, reported_.charged));
}

TransportReport RemoteAccount::take_report() {
  own_.open_calls = pool_ != nullptr && owner_ != nullptr ? owner_->open_calls() : 0;
  return reported_ = own_;
}

void RemoteAccount::on_report(const CoreReport& report) {
  core_ = report;
  if (report.has_waiters && own_.charged != reported_.charged) notify();
}

}  // namespace quorate::flow
