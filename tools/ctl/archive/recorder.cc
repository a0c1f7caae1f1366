#include "tools/ctl/archive/recorder.h"

#include <algorithm>

#include "auth/auth_store.h"
#include "backup/database.h"
#include "tools/ctl/archive/times.h"
#include "tools/ctl/snapshot_file.h"

namespace quorate::ctl::archive {
namespace {

using namespace std::chrono_literals;

// Beyond this the watch is not read, and the source's history holds the changes.
constexpr int64_t kMaxQueuedBytes = 64 << 20;
// A small store is not saved again for every few changes.
constexpr int64_t kMinBytesBetweenSnapshots = 64 << 20;

template <typename T>
bool is_ready(const std::future<T>& result) {
  return result.valid() && result.wait_for(0s) == std::future_status::ready;
}

// What four fifths of the keys begin with. REQUIRES: there are some.
std::string main_prefix(std::vector<std::string_view>& keys) {
  std::sort(keys.begin(), keys.end());
  const std::string_view first = keys[keys.size() / 10].substr(0, kMaxBurstPrefix),
                         last = keys[keys.size() - 1 - keys.size() / 10];
  return {first.begin(), std::mismatch(first.begin(), first.end(), last.begin(), last.end()).first};
}

}  // namespace

std::vector<Burst> bursts_of(const backup::ChangeBatch& batch) {
  constexpr int64_t kLargeRevision = 10;
  std::vector<Burst> bursts;
  std::vector<std::vector<std::string_view>> keys;
  for (const backup::ChangedRevision& revision : batch.revisions) {
    const int64_t deletes = std::count_if(revision.events.begin(), revision.events.end(),
                                          [](const backup::Event& event) { return event.is_delete; });
    if (deletes == 0) continue;
    // A large revision starts its own, so that it is not dated by an unrelated delete just before it.
    if (bursts.empty() || revision.time_ns - bursts.back().time_ns >= kSecond ||
        (deletes >= kLargeRevision && deletes > bursts.back().deletes)) {
      bursts.push_back({revision.revision, revision.time_ns});
      keys.emplace_back();
    }
    bursts.back().deletes += deletes;
    for (const backup::Event& event : revision.events)
      if (event.is_delete) keys.back().emplace_back(event.key);
  }
  for (size_t i = 0; i < bursts.size(); ++i) bursts[i].prefix = main_prefix(keys[i]);
  std::stable_sort(bursts.begin(), bursts.end(),
                   [](const Burst& a, const Burst& b) { return a.deletes > b.deletes; });
  bursts.resize(std::min(bursts.size(), kMaxBursts));
  std::sort(bursts.begin(), bursts.end(),
            [](const Burst& a, const Burst& b) { return a.revision < b.revision; });
  return bursts;
}

Recorder::Recorder(const Context& context, const Archive& archive, const Schedule& schedule, AgentLog& log,
                   Progress& progress, Tip tip, const std::stop_token& stop)
    : archive_(archive),
      schedule_(schedule),
      log_(log),
      progress_(progress),
      stop_(stop),
      source_(context, cancel_.get_token()),
      timeline_(std::move(tip.timeline)),
      next_sequence_(timeline_.end()),
      last_(std::move(tip.last)),
      stored_revision_(last_.end.revision),
      must_write_(next_sequence_ == 0),
      checked_revision_(last_.end.revision),
      follower_(context, log, last_.cluster_id, backup::ChangeAssembler(last_.end, last_.digests)),
      stored_snapshot_(std::move(tip.snapshot)) {
  progress_.queued_bytes = 0;
  last_.snapshot = stored_snapshot_ ? stored_snapshot_->name : "";
}

Recorder::End Recorder::run(const std::function<void()>& on_idle) {
  bool was_verified = false;
  for (Clock::time_point next_tick; true; std::this_thread::sleep_for(20ms)) {
    const Follower::State state = follower_.state();
    const bool is_stopping = stop_.stop_requested();
    const bool is_urgent = state.is_full || !state.broken.empty() || is_stopping ||
                           (state.is_verified && (!was_verified || must_write_) && !did_poll_fail_);
    was_verified = state.is_verified;
    if (broken_.empty() && progress_.queued_bytes < kMaxQueuedBytes &&
        (is_urgent || Clock::now() >= next_tick)) {
      next_tick = Clock::now() + schedule_.interval;
      tick();
      if (broken_.empty()) broken_ = state.broken;
    }
    if ((is_stopping || Clock::now() >= store_again_at_) && !store_queued()) return End::kOvertaken;
    if (is_stopping) return End::kStopped;
    if (!broken_.empty() && queue_.empty()) {
      log_.warn("timeline " + std::to_string(timeline_.number) + " ends at revision " +
                    std::to_string(stored_revision_),
                broken_);
      return End::kBroken;
    }
    check_snapshot();
    advance_snapshot();
    update_age();
    on_idle();
  }
}

bool Recorder::attempt(const std::string& failure_message, const std::function<void()>& action) {
  try {
    action();
    return true;
  } catch (const HistoryBroken& error) {
    broken_ = error.what();
  } catch (const std::exception& error) {
    if (stop_.stop_requested()) return false;
    ++progress_.errors;
    log_.warn(failure_message, error.what());
  }
  return false;
}

void Recorder::tick() {
  const std::optional<Poll> polled = poll();
  backup::ChangeBatch batch = follower_.take(&last_.digests);
  batch.compacted = last_.compacted;
  if (polled) {
    attempt("cannot check the compaction", [&] { check_compaction(*polled, batch); });
    if (!broken_.empty()) return;
    attempt("cannot look the leases up", [&] { note_leases(*polled, batch); });
    batch.time_ns = now_ns();
    // The oldest mark stays, so that the age also falls while the store lags.
    marks_.resize(std::min<size_t>(marks_.size(), 1));
    marks_.emplace_back(polled->time_ns, polled->revision);
  }
  batch.auth = std::exchange(new_auth_, std::nullopt);

  const bool may_download = polled && !download_.valid() && !downloaded_ && !upload_.valid() &&
                            queue_.empty() && Clock::now() >= snapshot_again_at_ && !batch.auth;
  const bool wants_snapshot = may_download && is_snapshot_due();
  // Only a snapshot has the password hashes.
  const bool wants_auth = may_download && (polled->auth.authrevision() > last_.auth_revision ||
                                           polled->auth.enabled() != last_.auth_enabled);
  const bool has_news = !batch.revisions.empty() || batch.compacted != last_.compacted ||
                        !batch.granted.empty() || !batch.ended.empty() || batch.all_leases || batch.auth;
  // A snapshot is named after the next change file, so each gets a new one before it.
  if (has_news || wants_snapshot || (must_write_ && polled)) enqueue(std::move(batch));
  if (!wants_snapshot && !wants_auth) return;
  snapshot_began_ = Clock::now();
  download_ = std::async(std::launch::async, &Recorder::download, this,
                         Snapshot{wants_snapshot, next_sequence_, {.previous = last_.id, .end = last_.end}});
}

std::optional<Recorder::Poll> Recorder::poll() {
  if (!follower_.state().is_verified) return std::nullopt;
  Poll poll{now_ns()};
  did_poll_fail_ = !attempt("cannot poll the source", [&] {
    // If the source has just died, what it sent before must not wait long for the store.
    const pb::ResponseHeader header = did_poll_fail_ ? source_.header() : source_.header(1s);
    if (header.cluster_id() != last_.cluster_id)
      throw Failure(kError, "a member of another cluster has answered");
    poll.revision = header.revision();
    poll.compacted = source_.compacted(last_.compacted);
    poll.auth = source_.auth_status();
    poll.leases = source_.leases();
  });
  return did_poll_fail_ ? std::nullopt : std::optional(std::move(poll));
}

// If a compaction reaches a revision before the watch has sent it, the watch omits its deletes without an
// error. That shows in the number of keys.
void Recorder::check_compaction(const Poll& poll, backup::ChangeBatch& batch) {
  if (poll.compacted > batch.end.revision) return;
  if (poll.compacted > checked_revision_) {
    const std::optional<Source::Count> count = source_.count_keys(batch.end.revision);
    if (!count) return;
    if (count->keys != batch.end.keys)
      throw HistoryBroken("the compaction at revision " + std::to_string(poll.compacted) +
                          " has overtaken the watch");
  }
  checked_revision_ = std::min(poll.revision, batch.end.revision);
  batch.compacted = poll.compacted;
}

void Recorder::note_leases(const Poll& poll, backup::ChangeBatch& batch) {
  const std::unordered_set<int64_t> listed(poll.leases.begin(), poll.leases.end());
  // An earlier agent may have recorded leases that this one has never seen.
  if (!std::exchange(has_listed_leases_, true)) batch.all_leases = poll.leases;
  for (const int64_t id : known_leases_)
    if (!listed.contains(id)) batch.ended.push_back(id);
  for (const int64_t id : batch.ended) known_leases_.erase(id);
  // What does not fit into this time is looked up at the next poll.
  const Clock::time_point deadline = Clock::now() + 1s;
  for (const int64_t id : poll.leases) {
    if (known_leases_.contains(id)) continue;
    if (Clock::now() > deadline) return;
    if (const int64_t ttl = source_.granted_ttl(id); ttl > 0) batch.granted.push_back({id, ttl});
    known_leases_.insert(id);
  }
}

void Recorder::enqueue(backup::ChangeBatch batch) {
  // Times must not fall, even if the clock does.
  int64_t time = last_.time_ns;
  for (backup::ChangedRevision& revision : batch.revisions)
    revision.time_ns = time = std::max(time, revision.time_ns);
  batch.time_ns = std::max(time, batch.auth ? now_ns() : batch.time_ns);
  if (batch.auth) {
    const auto revision = batch.auth->find(std::string(auth::kRevisionRecord));
    last_.auth_revision = revision == batch.auth->end() ? 1 : to_uint(revision->second).value_or(0);
    last_.auth_enabled = batch.auth->contains(std::string(auth::kEnabledRecord));
  }
  const std::string body = backup::encode(batch);
  last_.name = timeline_.changes_name(next_sequence_++);
  last_.previous = last_.id;
  last_.time_ns = batch.time_ns;
  last_.end = batch.end;
  last_.size += std::ssize(body);
  last_.compacted = batch.compacted;
  last_.bursts = bursts_of(batch);

  Queued& queued = queue_.emplace_back(Queued{last_.name, {}, batch.end.revision});
  ObjectWriter writer(archive_.key, last_, [&](std::string_view bytes) { queued.bytes += bytes; });
  writer.append(body);
  writer.finish();
  queued.bytes.shrink_to_fit();
  last_.id = writer.id();
  progress_.queued_bytes += std::ssize(queued.bytes);
  must_write_ = false;
}

bool Recorder::store_queued() {
  bool is_ours = true;
  const auto store_front = [&] {
    const Queued& queued = queue_.front();
    const std::unique_ptr<Upload> upload = archive_.store->create(queued.name);
    upload->append(queued.bytes);
    if (upload->commit()) return;
    // An earlier attempt may have succeeded without our knowledge.
    std::string stored;
    archive_.store->read(
        queued.name, [&](std::string_view bytes) { stored += bytes; }, kMaxHeaderBytes);
    is_ours = !stored.empty() && queued.bytes.starts_with(stored);
  };
  while (!queue_.empty()) {
    if (!attempt("cannot store the changes; retrying", store_front)) {
      store_again_at_ = Clock::now() + std::min<Clock::duration>(schedule_.interval, 2s);
      break;
    }
    if (!is_ours) return false;
    stored_revision_ = queue_.front().revision;
    progress_.queued_bytes -= std::ssize(queue_.front().bytes);
    queue_.pop_front();
  }
  return true;
}

void Recorder::update_age() {
  if (!stored_snapshot_) return;
  progress_.revision = stored_revision_;
  progress_.snapshot_time_ns = stored_snapshot_->time_ns;
  for (; !marks_.empty() && marks_.front().second <= stored_revision_; marks_.pop_front())
    progress_.current_at_ns = marks_.front().first;
}

// Without this, changes would be stored in vain for up to a day after someone has emptied the store.
void Recorder::check_snapshot() {
  if (!stored_snapshot_ || !queue_.empty() || Clock::now() < check_again_at_) return;
  attempt("cannot read the last snapshot", [this] {
    try {
      archive_.read(stored_snapshot_->name);
    } catch (const BadObject&) {
      stored_snapshot_.reset();
      throw;
    }
  });
  check_again_at_ = Clock::now() + 6 * schedule_.interval;
}

bool Recorder::is_snapshot_due() const {
  return !stored_snapshot_ || now_ns() - stored_snapshot_->time_ns >= schedule_.snapshot_interval.count() ||
         last_.size > std::max(stored_snapshot_->size, kMinBytesBetweenSnapshots);
}

void Recorder::advance_snapshot() {
  // Snapshots take the source at most a fifth of the time, however often users change or the store fails.
  const auto rest = [this] { snapshot_again_at_ = Clock::now() + 4 * (Clock::now() - snapshot_began_); };
  if (is_ready(download_)) {
    rest();
    attempt("cannot take a snapshot", [&] {
      Snapshot snapshot = download_.get();
      new_auth_ = std::move(snapshot.auth);
      must_write_ = true;
      if (!snapshot.is_wanted) return;
      downloaded_ = std::move(snapshot);
      follower_.reconnect();
    });
  }
  // The snapshot belongs to this timeline if the source still continues it after the download, and if the
  // change files before it are ours.
  if (downloaded_ && follower_.state().is_verified && queue_.empty() &&
      stored_revision_ >= downloaded_->header.end.revision)
    upload_ =
        std::async(std::launch::async, &Recorder::upload, this, *std::exchange(downloaded_, std::nullopt));
  if (is_ready(upload_) && !attempt("cannot store the snapshot", [&] {
        stored_snapshot_ = upload_.get();
        last_.snapshot = stored_snapshot_->name;
        last_.size = 0;
        must_write_ = true;  // so that a missing snapshot can be told from one that was never taken
        log_.info("stored the snapshot " + last_.snapshot);
      }))
    rest();
}

Recorder::Snapshot Recorder::download(Snapshot snapshot) const {
  Header& header = snapshot.header;
  snapshot.file = archive_.new_spool_file();
  source_.download_snapshot([&](std::string_view bytes) {
    require_ok(snapshot.file->append(mvcc::bytes_of(bytes)));
    header.size += std::ssize(bytes);
  });
  header.time_ns = now_ns();
  backup::Database database;
  require_ok(database.open(snapshot.file, header.size));
  if (database.summary().revision < header.end.revision)
    throw Failure(kError, "the member that sent it lags");
  header.end = {database.summary().revision};
  header.name = timeline_.snapshot_name(snapshot.sequence, header.end.revision);
  require_ok(backup::read_state_records(database.bolt(), &snapshot.auth));
  std::erase_if(snapshot.auth, [](const auto& record) { return !backup::is_auth_record(record.first); });
  return snapshot;
}

Header Recorder::upload(const Snapshot& snapshot) const {
  const std::unique_ptr<Upload> upload = archive_.store->create(snapshot.header.name);
  ObjectWriter writer(archive_.key, snapshot.header, [&](std::string_view bytes) { upload->append(bytes); });
  std::string buffer(1 << 20, 0);
  for (uint64_t offset = 0, size = 0; offset < static_cast<uint64_t>(snapshot.header.size); offset += size) {
    require_ok(snapshot.file->read_at(offset, buffer.data(), buffer.size(), &size));
    if (cancel_.stop_requested() || size == 0) throw Failure(kInterrupted, "the upload was interrupted");
    writer.append({buffer.data(), size});
  }
  writer.finish();
  return upload->commit() ? snapshot.header : archive_.read(snapshot.header.name);
}

}  // namespace quorate::ctl::archive
