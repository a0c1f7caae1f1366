#include "server/standby/comparison.h"

#include "base/mutant.h"

namespace quorate::server::standby {
namespace {

constexpr uint64_t kHashTimeoutNs = 1800 * kSecond;
constexpr uint64_t kCatchUpNs = 60 * kSecond;
constexpr int kMaxTries = 5;
constexpr uint64_t kMinPauseNs = 10 * kSecond;

}  // namespace

void Comparison::tick(bool is_due) {
  is_due_ = is_due_ || is_due;
  const uint64_t now = session_.replica.now_ns();
  // Its request may never be answered.
  if (!waiters_.empty() && watch_number_ != follower_.watch_number())
    finish({api::GrpcCode::kUnavailable, follower_.failure()});
  if (!waiters_.empty() || now < earliest_ns_ || !follower_.is_verified() ||
      session_.state().role != StandbyRole::kFollowing)
    return;
  const uint64_t interval_s = session_.replica.options.standby.compare_interval_ns / kSecond;
  const uint64_t age_s = session_.executor()->clock().unix_ns() / kSecond - session_.state().compared_unix_s;
  if (!is_due_ && session_.state().compared_revision != 0 && (interval_s == 0 || age_s < interval_s)) return;
  is_due_ = false;
  run([this, now](const api::RpcError& error) {
    // Unprompted comparisons take at most a tenth of the source's time.
    const uint64_t ended = session_.replica.now_ns();
    earliest_ns_ = ended + std::max(kMinPauseNs, 9 * (ended - now));
    if (error.ok()) return;
    is_due_ = true;
    earliest_ns_ = ended + kMinPauseNs;
    session_.warn("cannot compare hashes with the source; retrying", error.text);
  });
}

void Comparison::run(Done done) {
  waiters_.push_back(std::move(done));
  if (waiters_.size() > 1) return;
  tries_ = 0;
  watch_number_ = follower_.watch_number();
  ask_source();
}

// At its current revision, because etcd 3.5 cannot hash at the compacted one by number.
void Comparison::ask_source() {
  session_.source.call<api::HashKVResponse>(
      api::MethodId::kMaintenanceHashKV, api::HashKVRequest(),
      scope_.guard([this](const api::RpcError& error, const api::HashKVResponse& response) {
        if (!error.ok()) return finish(error);
        const Hash source{response.hash,
                          response.hash_revision != 0 ? response.hash_revision : response.header->revision,
                          std::max<int64_t>(response.compact_revision, 0)};
        session_.when_applied(source.revision, kCatchUpNs,
                              scope_.guard([this, source](const api::RpcError& failure) {
                                failure.ok() ? align(source) : finish(failure);
                              }));
      }),
      kHashTimeoutNs);
}

void Comparison::align(const Hash& source) {
  if (source.compacted <= session_.compacted()) return hash(source);
  session_.propose(backup::ChangeBatch{.end = {source.revision}, .compacted = source.compacted},
                   scope_.guard([this, source](const api::RpcError& error) {
                     error.ok() ? hash(source) : finish(error);
                   }));
}

void Comparison::hash(const Hash& source) {
  if (source.compacted != session_.compacted()) return retry();
  session_.replica.store->hash_kv(source.revision, scope_.guard([this, source](const mvcc::Store::Hash& own) {
    if (own.error != mvcc::ReadError::kNone || std::max<int64_t>(own.compacted, 0) != source.compacted)
      return retry();
    if (own.hash != source.hash && !QUORATE_MUTANT(93)) {
      const std::string cause = "at revision " + std::to_string(source.revision) + " the source's hash is " +
                                std::to_string(source.hash) + " and the standby's " +
                                std::to_string(own.hash);
      session_.declare_broken(cause);
      return finish(api::untranslated(cause));
    }
    session_.propose(StandbyCommand{.kind = StandbyCommand::Kind::kCompared,
                                    .revision = source.revision,
                                    .unix_s = session_.executor()->clock().unix_ns() / kSecond},
                     scope_.guard([this](const api::RpcError& error) { finish(error); }));
  }));
}

void Comparison::retry() {
  if (++tries_ < kMaxTries) return scope_.after(100 * kMillisecond, [this] { ask_source(); });
  finish(api::untranslated(
      "the source was compacted during every attempt, or the standby cannot read its data"));
}

void Comparison::finish(const api::RpcError& error) {
  scope_.reset();
  for (Done& done : std::exchange(waiters_, {})) done(error);
}

}  // namespace quorate::server::standby
