#include "server/standby/comparison.h"

#include "api/ids.h"
#include "server/standby/queries.h"

namespace quorate::server::standby {
namespace {

constexpr uint64_t kHashTimeoutNs = 1800 * kSecond;
constexpr uint64_t kCatchUpNs = 60 * kSecond;
constexpr int kMaxTries = 3;
constexpr uint64_t kMinPauseNs = 10 * kSecond;

}  // namespace

void Comparison::tick(bool is_due) {
  is_due_ = is_due_ || is_due;
  const uint64_t now = session_.env.now_ns();
  if (waiters_.empty()) source_.reset();
  if (!waiters_.empty() || now < earliest_ns_ || !follower_.is_verified() ||
      session_.state().role != StandbyRole::kFollowing)
    return;
  const uint64_t interval_s = session_.env.options.standby.compare_interval_ns / kSecond;
  const uint64_t age_s = session_.executor()->clock().unix_ns() / kSecond - session_.state().compared_unix_s;
  if (!is_due_ && session_.state().compared_revision != 0 && (interval_s == 0 || age_s < interval_s)) return;
  is_due_ = false;
  run([this, now](const api::RpcError& error) {
    // Unprompted comparisons take at most a tenth of the source's time.
    const uint64_t ended = session_.env.now_ns();
    earliest_ns_ = ended + std::max(backoff_ns(kMinPauseNs, failures_, 3600 * kSecond), 9 * (ended - now));
    if (error.ok()) return;
    is_due_ = true;
    session_.warn("cannot compare hashes with the source; retrying", error.text);
  });
}

void Comparison::run(Done done) {
  waiters_.push_back(std::move(done));
  if (waiters_.size() > 1) return;
  tries_ = 0;
  connect();
}

void Comparison::connect() {
  scope_.reset();
  // Not inside a callback of the last connection.
  scope_.after(0, [this] {
    source_.reset();
    // The members forward their clients' calls to the first URL that works.
    options_ = session_.env.options.standby;
    std::reverse(options_.urls.begin(), options_.urls.end());
    source_ = std::make_unique<SourceClient>(session_.executor(), session_.env.host.source, options_,
                                             session_.state().source_cluster);
    source_->accepts = [this](const api::StatusResponse& status, size_t round) {
      const uint64_t member = status.header->member_id;
      const size_t rank = member == differing_member_          ? 3
                          : member == session_.source.member() ? 2
                          : member == status.leader            ? 1
                                                               : 0;
      return rank <= round || options_.urls.size() == 1;
    };
    const auto on_header = [this](const api::RpcError& error, const api::ResponseHeader& header) {
      if (!error.ok()) return finish(error);
      session_.when_applied(header.revision, kCatchUpNs,
                            scope_.guard([this, revision = header.revision](const api::RpcError& failure) {
                              failure.ok() ? ask_source(revision) : finish(failure);
                            }));
    };
    read_header(*source_, scope_.guard(on_header), 30 * kSecond);
  });
}

// The health service takes none of the locks that a hash holds.
void Comparison::ping() {
  scope_.after(5 * kSecond, [this] {
    source_->call_raw({api::MethodId::kHealthCheck, wire::encode_to_buffer(api::HealthCheckRequest()),
                       session_.env.now_ns() + 20 * kSecond},
                      scope_.guard([this](const api::RpcError& error, bool, const plugin::Buffer&) {
                        error.grpc_code == api::GrpcCode::kUnavailable ? finish(error) : ping();
                      }));
  });
}

// Both sides begin at once, so that a compaction during the hash spoils neither.
void Comparison::ask_source(int64_t revision) {
  struct Results {
    std::optional<Hash> source;
    std::optional<mvcc::Store::Hash> own;
  };
  const auto results = std::make_shared<Results>();
  const auto join = [this, results] {
    if (!results->source || !results->own) return;
    const Hash source = *results->source;
    if (results->own->revision == source.revision &&
        std::max<int64_t>(results->own->compacted, 0) == source.compacted)
      return judge(source, *results->own);
    session_.when_applied(source.revision, kCatchUpNs,
                          scope_.guard([this, source](const api::RpcError& error) {
                            error.ok() ? align(source) : finish(error);
                          }));
  };
  hash(revision, [results, join](const mvcc::Store::Hash& own) {
    results->own = own;
    join();
  });
  // etcd 3.5 cannot hash at the compacted revision by number.
  const int64_t asked = revision <= session_.compacted() || tries_ > 0 ? 0 : revision;
  source_->call<api::HashKVResponse>(
      api::MethodId::kMaintenanceHashKV, api::HashKVRequest{.revision = asked},
      scope_.guard(
          [this, asked, results, join](const api::RpcError& error, const api::HashKVResponse& response) {
            if (!error.ok()) return error.grpc_code == api::GrpcCode::kOutOfRange ? retry() : finish(error);
            const int64_t hashed = response.hash_revision != 0 ? response.hash_revision
                                   : asked != 0                ? asked
                                                               : response.header->revision;
            results->source = {response.hash, hashed, std::max<int64_t>(response.compact_revision, 0)};
            join();
          }),
      kHashTimeoutNs);
  ping();
}

void Comparison::align(const Hash& source) {
  const auto hash_again = [this, source](const api::RpcError& error) {
    if (!error.ok()) return finish(error);
    if (source.compacted != session_.compacted()) return retry();
    hash(source.revision, [this, source](const mvcc::Store::Hash& own) { judge(source, own); });
  };
  if (source.compacted <= session_.compacted()) return hash_again({});
  session_.propose(backup::ChangeBatch{.end = {source.revision}, .compacted = source.compacted},
                   scope_.guard(hash_again));
}

void Comparison::hash(int64_t revision, UniqueFunction<void(const mvcc::Store::Hash&)> done) {
  session_.replicated.store().hash_kv_bumped(revision, session_.state().source_bump,
                                             scope_.guard(std::move(done)), {});
}

void Comparison::judge(const Hash& source, const mvcc::Store::Hash& own) {
  if (own.error != mvcc::ReadError::kNone)
    return finish(api::untranslated("the standby cannot hash its data: " + own.text));
  const bool is_equal =
      own.hash == source.hash || (session_.state().source_bump != 0 && own.bumped_hash == source.hash);
  if (is_equal || own.has_live_keys || source.compacted == 0) return conclude(source, own, is_equal);
  // Without live keys, etcd's hash includes whatever its compaction has yet to remove.
  count_keys(*source_, source.revision,
             scope_.guard([this, source, own](const api::RpcError& error, int64_t keys) {
               if (error.ok()) return conclude(source, own, keys == 0);
               error.grpc_code == api::GrpcCode::kOutOfRange ? retry() : finish(error);
             }));
}

void Comparison::conclude(const Hash& source, const mvcc::Store::Hash& own, bool is_equal) {
  const uint64_t earlier = std::exchange(differing_member_, 0);
  if (!is_equal) {
    const std::string cause = "at revision " + std::to_string(source.revision) + " the source's hash is " +
                              std::to_string(source.hash) + " and the standby's " + std::to_string(own.hash);
    if (earlier != 0) {
      session_.declare_broken(cause);
      return finish(api::untranslated(cause));
    }
    differing_member_ = source_->member();
    problem_ = cause + "; checking again";
    return connect();
  }
  problem_ = earlier == 0 || earlier == source_->member()
                 ? ""
                 : "the source's member " + api::to_hex(earlier) + " gave another hash than its member " +
                       api::to_hex(source_->member()) + " and the standby; check its data";
  session_.propose(StandbyCommand{.kind = StandbyCommand::Kind::kCompared,
                                  .revision = source.revision,
                                  .unix_s = session_.executor()->clock().unix_ns() / kSecond},
                   scope_.guard([this](const api::RpcError& error) { finish(error); }));
}

void Comparison::retry() {
  if (++tries_ == kMaxTries)
    return finish(api::untranslated("the source was compacted during every attempt"));
  scope_.after(backoff_ns(kSecond, tries_, kMinPauseNs), [this] { connect(); });
}

void Comparison::finish(const api::RpcError& error) {
  scope_.reset();
  failures_ = error.ok() ? 0 : failures_ + 1;
  if (failures_ >= 3) problem_ = "the last comparisons of hashes have failed: " + error.text;
  for (Done& done : std::exchange(waiters_, {})) done(error);
}

}  // namespace quorate::server::standby
