#include "tools/ctl/archive/recorder.h"

#include <algorithm>

#include "tools/ctl/archive/survey.h"

namespace quorate::ctl::archive {
namespace {

// Beyond this the watch is not read, and the source's history holds the changes.
constexpr int64_t kMaxQueuedBytes = 64 << 20;
// A small store is not saved again for every few changes.
constexpr int64_t kMinBytesBetweenSnapshots = 64 << 20;

}  // namespace

Recorder::Recorder(Environment& environment, Tip tip)
    : env_(environment),
      timeline_(std::move(tip.timeline)),
      next_sequence_(timeline_.end()),
      last_(std::move(tip.last)),
      stored_{env_.progress.current_ns, last_.end.revision},
      must_write_(next_sequence_ == 0),
      checked_revision_(last_.end.revision),
      reached_ns_(last_.interval_ns == 0 ? last_.time_ns : last_.current_ns),
      follower_(source_->follow(last_.cluster_id, backup::ChangeAssembler(last_.end, last_.digests))) {
  env_.progress.queued_bytes = 0;
  last_.snapshot = tip.snapshot ? tip.snapshot->name : "";
  last_.current_ns = reached_ns_;
  last_.interval_ns = env_.schedule.interval_ns;
  if (tip.snapshot) chain_.emplace(timeline_.number, timeline_.snapshots.rbegin()->first, *tip.snapshot);
}

std::optional<Recorder::End> Recorder::step() {
  const Follower::State state = follower_->state();
  has_matched_ |= state.is_verified;
  const bool is_stopping = env_.stop.stop_requested(), has_stepped = env_.clock.has_stepped();
  const bool is_urgent = state.is_full || !state.broken.empty() || is_stopping || has_stepped ||
                         (state.is_verified && (!was_verified_ || must_write_) && !did_poll_fail_);
  was_verified_ = state.is_verified;
  leases_.note_uses(follower_->take_leases());
  if (state.is_verified) leases_.advance();
  if (broken_.empty() && env_.progress.queued_bytes < kMaxQueuedBytes &&
      (is_urgent || steady_ns() >= tick_at_)) {
    tick_at_ = steady_ns() + env_.schedule.interval_ns;
    broken_ = has_stepped ? "the machine's clock was set to another time" : state.broken;
    last_.clock_stepped = has_stepped;
    tick();
  }
  if ((is_stopping || steady_ns() >= store_at_) && !store_queued(is_stopping)) return End::kOvertaken;
  if (is_stopping && last_.end.revision > stored_.revision)
    throw Failure(kError,
                  "the revisions " + std::to_string(stored_.revision + 1) + " to " +
                      std::to_string(last_.end.revision) +
                      " could not be stored; the next start fetches them if the cluster still has them");
  if (is_stopping) return End::kStopped;
  if (!broken_.empty() && queue_.empty()) {
    env_.log.warn("timeline " + std::to_string(timeline_.number) + " ends at revision " +
                      std::to_string(stored_.revision),
                  broken_);
    return has_matched_ ? End::kBroken : End::kRejected;
  }
  advance_audit();
  advance_snapshot();
  if (chain_ && has_matched_) {
    stored_.snapshot_time_ns = chain_->snapshot().time_ns;
    stored_.publish(env_.progress);
  }
  return std::nullopt;
}

void Recorder::tick() {
  const backup::AuthVersion known_auth = last_.source_auth;
  const std::optional<Poll> polled = poll();
  backup::ChangeBatch batch = follower_->take(&last_.digests);
  batch.compacted = last_.compacted;
  batch.auth = std::exchange(new_auth_, std::nullopt);
  if (batch.auth) last_.source_auth = last_.auth = backup::AuthVersion::of(*batch.auth);
  batch.time_ns = polled || batch.auth ? env_.clock.now_ns() : reached_ns_;
  leases_.note_uses(follower_->take_leases());
  if (polled) {
    if (!check_compaction(*polled, batch)) return;
    leases_.drain();
    last_.source_auth = polled->auth;
    polls_.push_back(*polled);
  }
  match_polls(batch, leases_.take(batch));

  const bool is_last = !broken_.empty() || env_.stop.stop_requested();
  const bool may_download =
      polled && !is_last && !transfer_ && queue_.empty() && steady_ns() >= snapshot_at_ && !batch.auth;
  const bool wants_snapshot = may_download && is_snapshot_due();
  const bool has_news = !batch.revisions.empty() || batch.compacted != last_.compacted ||
                        !batch.granted.empty() || !batch.ended.empty() || batch.all_leases || batch.auth ||
                        last_.source_auth != known_auth ||
                        (!queued_members_.empty() && members_ != queued_members_);
  // An empty file shows a restore that nothing has changed, and another agent that this one is alive.
  const bool is_due = is_last ? has_matched_ : polled && (must_write_ || steady_ns() >= heartbeat_at_);
  // A snapshot is named after the next change file, so each gets a new one before it.
  if (has_news || is_due || wants_snapshot) enqueue(std::move(batch));
  // Only a snapshot has the password hashes.
  if (wants_snapshot || (may_download && polled->auth.is_ahead_of(last_.auth)))
    start_download(wants_snapshot, *polled);
}

std::optional<Recorder::Poll> Recorder::poll() {
  const Follower::State state = follower_->state();
  if (state.is_failing) ++env_.progress.errors;
  if (!state.is_verified) return std::nullopt;
  Poll poll{env_.clock.now_ns()};
  did_poll_fail_ = !env_.attempt("cannot poll the source", [&] {
    // If the source has just died, what it sent before must not wait long for the store.
    const Source::Head head = source_->head(!did_poll_fail_);
    if (head.cluster_id != last_.cluster_id || head.revision < last_.end.revision)
      throw Failure(kError, "a member of another cluster has answered");
    source_->check_alarms();
    poll.revision = head.revision;
    poll.compacted = source_->compacted(last_.compacted);
    poll.auth = source_->auth_version();
    leases_.note_list(source_->leases());
    if (auto members = source_->members(); !members.empty()) members_ = std::move(members);
  });
  if (did_poll_fail_) return std::nullopt;
  if (poll.auth.revision == 0 || poll.auth.revision >= last_.auth.revision) return poll;
  broken_ = "the source has earlier users and roles than the backup, so it was restored";
  return std::nullopt;
}

// If a compaction reaches a revision before the watch has sent it, the watch omits its deletes without an
// error. That shows in the number of keys.
bool Recorder::check_compaction(const Poll& poll, backup::ChangeBatch& batch) {
  if (poll.compacted > batch.end.revision) return true;
  if (poll.compacted > checked_revision_) {
    std::optional<int64_t> keys;
    env_.attempt("cannot check the compaction", [&] { keys = source_->count_keys(batch.end.revision); });
    if (!keys) return true;
    if (*keys != batch.end.keys) {
      broken_ = "the compaction at revision " + std::to_string(poll.compacted) + " has overtaken the watch";
      return false;
    }
  }
  checked_revision_ = std::min(poll.revision, batch.end.revision);
  batch.compacted = poll.compacted;
  return true;
}

// The polls show which revisions came late, and up to what time the backup is complete.
void Recorder::match_polls(backup::ChangeBatch& batch, bool has_all_ttls) {
  const int64_t was_current_ns = last_.current_ns;
  const auto complete = [&](const Poll& poll) {
    if (!has_all_ttls || poll.auth.is_ahead_of(last_.auth)) return false;
    last_.current_ns = std::max(last_.current_ns, poll.time_ns);
    incomplete_.reset();
    return true;
  };
  const auto reach = [&](int64_t revision) {
    for (; !polls_.empty() && polls_.front().revision <= revision; polls_.pop_front()) {
      reached_ns_ = polls_.front().time_ns;
      if (!complete(polls_.front()) && !incomplete_) incomplete_ = polls_.front();
    }
  };
  if (incomplete_) complete(*incomplete_);
  for (backup::ChangedRevision& revision : batch.revisions) {
    reach(revision.revision - 1);
    if (revision.time_ns - reached_ns_ > max_poll_gap_ns())
      revision.after_ns = std::max<int64_t>(reached_ns_, 1);
  }
  reach(batch.end.revision);

  if (last_.current_ns == was_current_ns) return;
  const int64_t now = steady_ns(), elapsed = now - was_current_at_.value_or(now);
  was_current_at_ = chain_ && queue_.empty() ? std::optional(now) : std::nullopt;
  if (was_current_at_ && elapsed <= env_.schedule.max_age_ns()) last_.recorded_ns += elapsed;
}

void Recorder::enqueue(backup::ChangeBatch batch) {
  // The clock may drift back a little.
  int64_t time = last_.time_ns;
  for (backup::ChangedRevision& revision : batch.revisions)
    revision.time_ns = time = std::max(time, revision.time_ns);
  batch.time_ns = std::max(time, batch.time_ns);
  if (members_ != queued_members_) batch.members = queued_members_ = members_;
  const std::string body = backup::encode(batch);
  last_.name = timeline_.changes_name(next_sequence_++);
  last_.previous = last_.id;
  last_.time_ns = batch.time_ns;
  last_.end = batch.end;
  last_.size += std::ssize(body);
  last_.compacted = batch.compacted;
  last_.bursts = bursts_of(batch);

  Queued& queued = queue_.emplace_back(Queued{last_.name, {}, batch.end.revision, last_.current_ns});
  ObjectWriter writer(env_.archive.key, last_, [&](std::string_view bytes) { queued.bytes += bytes; });
  writer.append(body);
  writer.finish();
  queued.bytes.shrink_to_fit();
  last_.id = writer.id();
  env_.progress.queued_bytes += std::ssize(queued.bytes);
  must_write_ = false;
  heartbeat_at_ = tick_at_ + (Header::kHeartbeatIntervals - 1) * env_.schedule.interval_ns;
}

bool Recorder::store(const Queued& queued) const {
  const std::unique_ptr<Upload> upload = env_.archive.store->create(queued.name);
  upload->append(queued.bytes);
  if (upload->commit()) return true;
  // An earlier attempt may have succeeded without our knowledge.
  std::string stored;
  env_.archive.store->read(
      queued.name, [&](std::string_view bytes) { stored += bytes; }, kMaxHeaderBytes);
  return !stored.empty() && queued.bytes.starts_with(stored);
}

bool Recorder::store_queued(bool waits) {
  // The polls and the look-ups of leases must go on while S3's requests are retried.
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(100);
  while (!queue_.empty()) {
    if (!storing_.valid())
      storing_ = std::async(env_.launch, &Recorder::store, this, std::cref(queue_.front()));
    if (!waits && storing_.wait_until(deadline) == std::future_status::timeout) return true;
    bool is_ours = true;
    if (!env_.attempt("cannot store the changes; retrying", [&] { is_ours = storing_.get(); })) {
      store_at_ = steady_ns() + std::min(env_.schedule.interval_ns, 2 * kSecond);
      return true;
    }
    if (!is_ours) return false;
    stored_ = {queue_.front().current_ns, queue_.front().revision};
    env_.progress.queued_bytes -= std::ssize(queue_.front().bytes);
    queue_.pop_front();
  }
  stored_.current_ns = last_.current_ns;  // the polls since the last file have found nothing new
  return true;
}

void Recorder::advance_audit() {
  if (is_ready(audit_)) {
    audit_at_ = steady_ns() + env_.schedule.audit_interval_ns();
    Audit::Findings findings;
    env_.attempt("cannot check the stored objects", [&] { findings = audit_.get(); });
    if (findings.is_shadowed) broken_ = "another agent has left a later timeline";
    if (findings.problem.empty()) return;
    ++env_.progress.errors;
    env_.log.warn("the backup is broken; taking a new snapshot", findings.problem);
    findings.remaining.publish(env_.progress);
    chain_.reset();
  }
  if (!chain_ || !has_matched_ || audit_.valid() || steady_ns() < audit_at_) return;
  audit_ = std::async(env_.launch, &Audit::run, &*chain_, std::cref(env_), next_sequence_ - queue_.size(),
                      last_.cluster_id);
}

bool Recorder::is_snapshot_due() const {
  return !chain_ || env_.clock.now_ns() - chain_->snapshot().time_ns >= env_.schedule.snapshot_interval_ns ||
         last_.size > std::max(chain_->snapshot().size, kMinBytesBetweenSnapshots);
}

void Recorder::start_download(bool is_wanted, const Poll& poll) {
  snapshot_began_ = steady_ns();
  transfer_ = {
      is_wanted,
      timeline_.number,
      next_sequence_,
      {.previous = last_.id, .end = last_.end, .cluster_id = last_.cluster_id, .current_ns = poll.time_ns}};
  download_ = std::async(env_.launch, [this] { transfer_->download(env_, *source_); });
}

// Snapshots take the source at most a fifth of the time, however often users change. Each failure in a row
// doubles the pause, up to 64 intervals.
void Recorder::end_transfer(bool succeeded) {
  transfer_.reset();
  snapshot_failures_ = succeeded ? 0 : std::min(snapshot_failures_ + 1, 7);
  const int64_t backoff = succeeded ? 0 : env_.schedule.interval_ns << (snapshot_failures_ - 1);
  snapshot_at_ = steady_ns() + 4 * download_time_ + backoff;
}

void Recorder::advance_snapshot() {
  if (is_ready(download_)) {
    download_time_ = steady_ns() - snapshot_began_;
    if (!env_.attempt("cannot take a snapshot", [this] { download_.get(); })) return end_transfer(false);
    follower_->reconnect();
  }
  if (is_ready(upload_) && !audit_.valid()) {
    return end_transfer(env_.attempt("cannot store the snapshot", [this] {
      chain_.emplace(timeline_.number, transfer_->sequence, upload_.get());
      last_.snapshot = chain_->snapshot().name;
      last_.size = 0;
      must_write_ = true;  // so that a missing snapshot can be told from one that was never taken
      env_.log.info("stored the snapshot " + last_.snapshot);
    }));
  }
  // The snapshot belongs to this timeline if the source still continues it after the download, and if the
  // change files before it are ours.
  if (!transfer_ || download_.valid() || upload_.valid() || !follower_->state().is_verified) return;
  if (transfer_->auth) {
    new_auth_ = std::exchange(transfer_->auth, std::nullopt);
    must_write_ = true;
  }
  if (!transfer_->is_wanted) return end_transfer(true);
  if (!queue_.empty() || stored_.revision < transfer_->header.end.revision) return;
  transfer_->header.recorded_ns = last_.recorded_ns + (was_current_at_ ? steady_ns() - *was_current_at_ : 0);
  upload_ = std::async(env_.launch, [this] { return transfer_->upload(env_.archive, cancel_.get_token()); });
}

}  // namespace quorate::ctl::archive
