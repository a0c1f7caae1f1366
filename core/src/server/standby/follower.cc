#include "server/standby/follower.h"

#include <set>

#include "base/limits.h"
#include "server/standby/queries.h"

namespace quorate::server::standby {
namespace {

using api::MethodId;
using plugin::Status;

// Of changes that are received and not applied. The log takes four times as much.
constexpr uint64_t kMaxPendingBytes = 16u << 20;
constexpr uint64_t kHistoryStepBytes = 1u << 20;
// The source sends the overlap again with each watch. An event counts for at least so many bytes, because
// etcd's time for fragments is quadratic in their number.
constexpr uint64_t kMaxOverlapBytes = 16u << 20, kMinEventBytes = 2048;
constexpr uint64_t kRetryNs = 100 * kMillisecond;
// A watch that delivers nothing for so long, although the source is ahead, is made anew. etcd prepares a long
// backlog before it sends any of it.
constexpr uint64_t kStallNs = 30 * kSecond;

backup::Event to_event(bool is_delete, const api::KeyValue& kv) {
  if (is_delete) return {true, std::string(kv.key)};
  return {false, std::string(kv.key), std::string(kv.value), kv.create_revision, kv.version, kv.lease};
}

uint64_t size_of(const backup::ChangedRevision& revision) {
  constexpr uint64_t kOverhead = 48;  // at least what an event's other fields take in an entry
  uint64_t bytes = kOverhead;
  for (const backup::Event& event : revision.events)
    bytes += kOverhead + event.key.size() + event.value.size();
  return bytes;
}

std::string too_large(int64_t revision) {
  return "revision " + std::to_string(revision) + " of the source is larger than the limit of " +
         std::to_string(kRequestCeilingBytes >> 20) + " MiB";
}

}  // namespace

Follower::Follower(Session& session)
    : session_(session), lifetime_(session.executor()), attempt_(session.executor()) {
  session_.source.on_disconnect = [this] { restart("the connection was lost"); };
  connect();
}

Follower::~Follower() {
  session_.source.on_disconnect = nullptr;
  stop();
}

void Follower::stop() {
  attempt_.reset();
  if (watch_) std::exchange(watch_, {})->cancel();
  ++watch_number_;
  is_verified_ = is_paused_ = waits_for_log_ = false;
  held_bytes_ = fragment_bytes_ = 0;
  ready_.clear();
}

void Follower::restart(const std::string& why) {
  if (session_.is_broken()) return stop();
  failure_ = why;
  session_.warn("cannot follow the source; retrying", why);
  const bool was_verified = is_verified_;
  stop();
  // Clients wait meanwhile, so a watch that has made progress returns sooner.
  const uint64_t max_pause_ns = session_.revision() > start_.revision ? kSecond : 10 * kSecond;
  const bool backs_off = std::exchange(is_costly_, false) && costly_attempts_ > 2;
  attempt_.after(backs_off      ? backoff_ns(kRetryNs, costly_attempts_ - 2, max_pause_ns)
                 : was_verified ? 0
                                : kRetryNs,
                 [this] { connect(); });
}

void Follower::suspect(const std::string& cause) {
  const uint64_t cluster = session_.state().source_cluster;
  // Until the history has matched once, the URL may simply be wrong.
  const bool is_repeated = std::exchange(suspected_revision_, session_.revision()) == session_.revision();
  if (cluster != 0 && is_repeated) return fail(cause);
  session_.source.move_on(cluster, cause);
  is_costly_ = true;
  ++costly_attempts_;
  restart(cause + (cluster == 0 ? "; check --standby-of, or run `snapshot save` here and then restore the "
                                  "standby from a new snapshot"
                                : "; checking again"));
}

void Follower::fail(const std::string& cause) {
  failure_ = cause;
  stop();
  session_.declare_broken(cause);
}

void Follower::tick(int64_t source_revision) {
  if (!watch_) return;
  const uint64_t now = session_.env.now_ns();
  const bool is_current = is_verified_ && assembler_->position().revision >= source_revision;
  if (is_paused_ || is_current) progress_ns_ = now;
  if (is_verified_ && progress_ns_ > watch_began_ns_ + 10 * kSecond) {
    costly_attempts_ = 0;
    suspected_revision_ = 0;
  }
  if (has_fragments_ && session_.revision() >= source_revision && session_.revision() > start_.revision) {
    stop();
    return connect();
  }
  if (now - progress_ns_ > backoff_ns(kStallNs, costly_attempts_, 8 * kStallNs)) {
    session_.source.move_on(session_.state().source_cluster, "the watch delivers no events");
    restart("the watch delivers no events");
  }
}

// ---- Proving that the history continues

void Follower::connect() {
  // The last watch's entries decide where this one starts.
  if (proposed_entries_ != 0) return attempt_.after(kMillisecond, [this] { connect(); });
  start_ = {session_.revision(), static_cast<int64_t>(session_.replicated.store().keys())};
  check_rights(session_.source, attempt_.guard([this](const api::RpcError& error) {
    error.ok() ? check_revision() : restart(error.text);
  }));
}

void Follower::check_revision() {
  read_header(
      session_.source, attempt_.guard([this](const api::RpcError& error, const api::ResponseHeader& header) {
        if (!error.ok()) return restart(error.text);
        if (header.revision >= start_.revision) return check_keys();
        suspect("the source is at revision " + std::to_string(header.revision) + ", before the standby's " +
                std::to_string(start_.revision) + ", so it was restored or is another cluster");
      }));
}

void Follower::check_keys() {
  is_costly_ = true;
  ++costly_attempts_;
  const auto on_oldest = [this](const api::RpcError& error, int64_t oldest) {
    if (!error.ok()) return restart(error.text);
    // A watch at the compacted revision itself may omit events.
    const int64_t start = std::min(oldest, start_.revision) + 1;
    assembler_.emplace(backup::Position{start - 1});
    history_bytes_.clear();
    read_history({start, 0});
  };
  count_keys(session_.source, start_.revision,
             attempt_.guard([this, on_oldest](const api::RpcError& error, int64_t keys) {
               const std::string revision = std::to_string(start_.revision);
               if (error == api::rpc_error(api::Error::kCompacted))
                 return suspect("the source has compacted the changes after revision " + revision +
                                ", or was restored with a bumped revision");
               if (!error.ok()) return restart(error.text);
               if (keys != start_.keys) {
                 return suspect("at revision " + revision + " the source has " + std::to_string(keys) +
                                " keys and the standby " + std::to_string(start_.keys) +
                                ", so the source was restored or an event was lost");
               }
               constexpr auto kOverlap = static_cast<int64_t>(backup::ChangeAssembler::kMaxDigests);
               const int64_t low = std::max({int64_t{1}, session_.compacted(), start_.revision - kOverlap});
               find_oldest_revision(session_.source, low, start_.revision, attempt_.guard(on_oldest));
             }));
}

// Feeds this standby's own last revisions to the assembler, for their digests.
void Follower::read_history(mvcc::Revision from) {
  if (from.main > start_.revision) return watch(start_of_overlap());
  session_.replicated.store().history(
      from, kHistoryStepBytes, false, attempt_.guard([this](const mvcc::Store::History& history) {
        if (history.error != mvcc::ReadError::kNone) return restart("cannot read the standby's own history");
        for (const mvcc::Event& event : history.events) {
          history_bytes_[event.revision.main] += std::max(event.record.size(), kMinEventBytes);
          wire::Arena arena;
          api::KeyValue kv;
          if (wire::decode(&kv, {event.record.chars(), event.record.size()}, arena) !=
                  wire::DecodeError::kNone ||
              !assembler_->add(event.revision.main, to_event(event.is_delete, kv), 0).ok())
            return fail("the standby's own history is incomplete at revision " +
                        std::to_string(event.revision.main));
        }
        (void)assembler_->take();
        attempt_.after(0, [this, next = history.next] { read_history(next); });
      }));
}

int64_t Follower::start_of_overlap() const {
  int64_t start = start_.revision + 1;
  uint64_t bytes = 0;
  for (auto at = history_bytes_.rbegin(); at != history_bytes_.rend(); ++at) {
    if (bytes += at->second; bytes > kMaxOverlapBytes) break;
    start = at->first;
  }
  return start;
}

void Follower::watch(int64_t start) {
  (void)assembler_->end_response();
  assembler_.emplace(start_, std::string(assembler_->digests()));
  assembler_->begin_watch(start);
  is_unproven_ = is_unproven_ || (start > start_.revision && start_.revision > 1);
  progress_ns_ = watch_began_ns_ = session_.env.now_ns();
  has_fragments_ = std::exchange(needs_fragments_, false);
  constexpr std::string_view kAll("\0", 1);
  const api::WatchCreateRequest create{
      .key = kAll, .range_end = kAll, .start_revision = start, .fragment = has_fragments_};
  api::WatchRequest request;
  request.set_create_request(&create);
  watch_ = session_.source.open({.method = MethodId::kWatch,
                                 .request = wire::encode_to_buffer(request),
                                 .on_message = [this](const plugin::Buffer& message) { on_message(message); },
                                 .on_end =
                                     [this](const api::RpcError& error, bool) {
                                       needs_fragments_ =
                                           error.grpc_code == api::GrpcCode::kResourceExhausted;
                                       restart("the watch has ended: " + error.text);
                                     }});
}

void Follower::on_verified() {
  if (session_.state().source_cluster != 0) {
    is_verified_ = true;
    return;
  }
  StandbyCommand bind{.kind = StandbyCommand::Kind::kBind, .cluster = session_.source.cluster()};
  session_.env.runtime.random->fill(&bind.fence, sizeof bind.fence);
  bind.fence >>= 1;
  // The next attempt finds the standby bound, or binds it.
  stop();
  costly_attempts_ = 0;
  suspected_revision_ = 0;
  ++proposed_entries_;
  session_.propose(bind, lifetime_.guard([this](const api::RpcError&) { --proposed_entries_; }));
  connect();
}

// ---- Following

void Follower::on_message(const plugin::Buffer& message) {
  wire::Arena arena;
  arena.limit_to(4 * kRequestCeilingBytes);
  api::WatchResponse response;
  if (wire::decode(&response, {message.chars(), message.size()}, arena) != wire::DecodeError::kNone)
    return restart("the watch sent a malformed response");
  // The next attempt finds out whether a compaction has left a gap.
  if (response.compact_revision != 0) return restart("the source has compacted a revision of the watch");
  if (response.canceled)
    return restart("the source cancelled the watch: " + std::string(response.cancel_reason));

  Status status;
  const int64_t whole = assembler_->position().revision;
  for (const api::Event& event : response.events) {
    if (event.kv == nullptr) return restart("the watch sent a malformed response");
    const bool is_delete = event.type == api::Event::EventType::kDelete;
    if (status.ok()) status = assembler_->add(event.kv->mod_revision, to_event(is_delete, *event.kv), 0);
  }
  // A progress notification may come between fragments.
  if (!response.events.empty()) {
    progress_ns_ = session_.env.now_ns();
    const bool is_one_revision = assembler_->position().revision == whole;
    fragment_bytes_ = response.fragment && is_one_revision ? fragment_bytes_ + message.size() : 0;
    if (status.ok() && !response.fragment) status = assembler_->end_response();
  }
  if (!status.ok()) return suspect(status.text());
  if (fragment_bytes_ > kRequestCeilingBytes) return fail(too_large(assembler_->position().revision + 1));
  is_paused_ = true;
  if (!is_verified_ && !assembler_->is_comparing()) on_verified();
  if (watch_) propose_received();
  read_on();
}

void Follower::read_on() {
  propose_ready();
  if (!watch_ || !is_paused_ || !ready_.empty() ||
      assembler_->bytes() + held_bytes_ + proposed_bytes_ > kMaxPendingBytes)
    return;
  is_paused_ = false;
  watch_->request_next();
}

// A lease enters the log with its TTL no later than its first key, so that a forced promotion never ends it
// early. What arrives during a look-up shares the next one.
void Follower::propose_received() {
  if (held_bytes_ != 0 || assembler_->bytes() == 0) return;
  const uint64_t bytes = assembler_->bytes();
  backup::ChangeBatch batch = assembler_->take();
  std::set<int64_t> unknown;
  for (const backup::ChangedRevision& revision : batch.revisions) {
    for (const backup::Event& event : revision.events) {
      if (event.lease != 0 && !session_.replicated.lessor.exists(event.lease)) unknown.insert(event.lease);
    }
  }
  if (unknown.empty()) return propose(std::move(batch));
  held_bytes_ = bytes;
  look_up_leases(
      session_.source, {unknown.begin(), unknown.end()},
      attempt_.guard([this, batch = std::move(batch)](const api::RpcError& error,
                                                      const std::vector<backup::LeaseGrant>& leases) mutable {
        if (!error.ok()) return restart(error.text);
        held_bytes_ = 0;
        batch.granted = leases;
        propose(std::move(batch));
        if (watch_) propose_received();
        read_on();
      }));
}

void Follower::propose(backup::ChangeBatch batch) {
  for (backup::ChangedRevision& revision : batch.revisions) {
    if (size_of(revision) > kRequestCeilingBytes) return fail(too_large(revision.revision));
    backup::ChangeBatch entry{.end = {revision.revision}, .granted = std::exchange(batch.granted, {})};
    entry.revisions.push_back(std::move(revision));
    ready_.push_back(std::move(entry));
  }
}

// One response of etcd's can hold 1,000 revisions of any size.
void Follower::propose_ready() {
  constexpr uint64_t kMaxEntries = 2000;
  while (!ready_.empty() && proposed_entries_ < kMaxEntries) {
    const uint64_t bytes = size_of(ready_.front().revisions[0]);
    if (proposed_bytes_ != 0 && proposed_bytes_ + bytes > kMaxPendingBytes) return;
    // The engine is behind. Starting over would make the source send it all again.
    if (session_.is_log_busy()) {
      if (!std::exchange(waits_for_log_, true)) {
        attempt_.after(10 * kMillisecond, [this] {
          waits_for_log_ = false;
          read_on();
        });
      }
      return;
    }
    const backup::ChangeBatch entry = std::move(ready_.front());
    ready_.pop_front();
    ++proposed_entries_;
    proposed_bytes_ += bytes;
    session_.propose(entry,
                     lifetime_.guard([this, bytes, number = watch_number_](const api::RpcError& error) {
                       --proposed_entries_;
                       proposed_bytes_ -= bytes;
                       if (number != watch_number_) return;
                       error.ok() ? read_on() : restart("the standby's log refused a change: " + error.text);
                     }));
  }
}

}  // namespace quorate::server::standby
