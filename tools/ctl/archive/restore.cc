#include "tools/ctl/archive/restore.h"

#include <algorithm>

#include "backup/replay.h"
#include "libs/io/base/sha256.h"
#include "tools/ctl/archive/start.h"
#include "tools/ctl/archive/times.h"
#include "tools/ctl/snapshot_file.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::archive {
namespace {

struct Changes {
  Header header;
  std::string bytes;
  backup::ChangeBatch batch;
};

// One snapshot and the change files after it. [serial]
class Restorer {
 public:
  Restorer(const Archive& archive, const Timeline& timeline, uint64_t first, const Target& target)
      : archive_(archive), timeline_(timeline), first_(first), target_(target), result_{timeline.number} {}

  // Reads and checks all input. The change files before `needed` must be good even if they are past the
  // target.
  const Restored& scan(uint64_t needed = 0) {
    read_snapshot();
    ProgressBar bar("Reading changes");
    Prefetcher<Changes> files(first_, timeline_.end(), 4,
                              [this](uint64_t sequence) { return fetch(sequence); });
    result_.is_at_end = true;
    for (uint64_t sequence = first_; sequence < timeline_.end() && result_.is_at_end; ++sequence) {
      try {
        result_.is_at_end = take(files.next());
      } catch (const BadObject& error) {
        // The first change file is what ties the snapshot to this backup.
        if (replay_->revision() == target_.revision && sequence > first_ && sequence >= needed) break;
        throw BadObject(error.what() + std::string("; ") + reachable(sequence));
      }
      bar.set(sequence - first_, timeline_.end() - first_);
    }
    if (target_.revision != Target::kLatest && replay_->revision() != target_.revision)
      throw archive_.bad_object(timeline_.changes_name(timeline_.end()),
                                "it is missing; " + reachable(timeline_.end()));
    result_.revision = replay_->revision();
    result_.keys = replay_->keys();
    require_known_time();
    complete_state();
    return result_;
  }

  void write(File& output) {
    ProgressBar bar("Writing", ProgressBar::Unit::kBytes);
    uint64_t size = 0;
    require_ok(replay_->write_base([&](std::string_view bytes) {
      bar.set(size += bytes.size(), 0);
      return output.append(as_bytes(bytes));
    }));
    uint64_t offset = 0, got = 0;
    for (const uint64_t length : spooled_) {
      std::string bytes(length, 0);
      require_ok(spool_->read_at(offset, bytes.data(), length, &got));
      offset += length;
      backup::ChangeBatch batch;
      require_ok(backup::decode(bytes, &batch));
      require_ok(replay_->write(batch));
    }
    std::string header, digest;
    require_ok(replay_->finish(&header));
    require_ok(output.write_at(0, as_bytes(header)));
    const std::unique_ptr<Sha256> hash = host::new_sha256();
    std::string buffer(1 << 20, 0);
    for (offset = 0; offset < size; offset += got) {
      require_ok(output.read_at(offset, buffer.data(), buffer.size(), &got));
      if (got == 0) throw Failure(kError, "the output was truncated while it was written");
      hash->add({buffer.data(), got});
    }
    require_ok(output.append(as_bytes(hash->finish())));
  }

 private:
  std::string reachable(uint64_t sequence) const {
    if (sequence == first_) return "no revision can be reached from " + timeline_.snapshot_name(first_);
    return "the last revision that can be reached is " + std::to_string(good_revision_);
  }

  void read_snapshot() {
    const std::string name = timeline_.snapshot_name(first_);
    const plugin::Ref<File> file = archive_.new_spool_file();
    ProgressBar bar("Reading the snapshot", ProgressBar::Unit::kBytes);
    uint64_t size = 0;
    try {
      const uint64_t total = archive_.read(name).size;
      const Header header = archive_.read(name, [&](std::string_view bytes) {
        require_ok(file->append(as_bytes(bytes)));
        bar.set(size += bytes.size(), total);
      });
      plugin::Status status = base_.open(file, size);
      if (status.ok()) status = replay_.emplace(base_).scan_base();
      if (!status.ok()) throw archive_.bad_object(name, status.text());
      previous_ = header.previous;
      result_.time_ns = result_.end_time_ns = header.time_ns;
      snapshot_ns_ = polled_ns_ = header.time_ns;
      good_revision_ = replay_->revision();
    } catch (const WrongKey&) {
      throw;
    } catch (const BadObject& error) {
      throw BadObject(error.what() +
                      std::string(first_ == timeline_.snapshots.begin()->first
                                      ? "; no revision can be reached from it"
                                      : "; move it away to restore from the snapshot before it"));
    }
  }

  // [thread-safe]
  Changes fetch(uint64_t sequence) const {
    Changes changes;
    const std::string name = timeline_.changes_name(sequence);
    changes.header = archive_.read(name, [&](std::string_view bytes) { changes.bytes += bytes; });
    if (const plugin::Status status = backup::decode(changes.bytes, &changes.batch); !status.ok())
      throw archive_.bad_object(name, status.text());
    return changes;
  }

  // False if the file has something after the target.
  bool take(const Changes& changes) {
    const auto& [header, bytes, batch] = changes;
    if (header.previous != previous_)
      throw archive_.bad_object(header.name,
                                "it does not follow the object before it, so one of them is foreign");
    int64_t last = replay_->revision();
    for (const backup::ChangedRevision& revision : batch.revisions) {
      if (revision.revision > target_.revision || revision.time_ns > target_.time_ns) {
        if (revision.revision <= last) continue;  // the snapshot has it
        result_.next_time_ns = revision.time_ns;
        next_after_ns_ = revision.after_ns;
        break;
      }
      if (revision.revision <= last) continue;
      last = revision.revision;
      result_.time_ns = std::max(result_.time_ns, revision.time_ns);
      result_.changes += revision.events.size();
    }
    const bool is_whole = batch.end.revision <= last && batch.time_ns <= target_.time_ns;
    note_users(changes, is_whole);
    if (const plugin::Status status = replay_->scan(batch, last, is_whole); !status.ok())
      throw archive_.bad_object(header.name, status.text());
    require_ok(spool_->append(as_bytes(bytes)));
    spooled_.push_back(bytes.size());
    previous_ = header.id;
    current_ns_ = header.current_ns;
    good_revision_ = replay_->revision();
    result_.end_time_ns = std::max(result_.end_time_ns, batch.time_ns);
    return is_whole;
  }

  // Before the file is replayed.
  void note_users(const Changes& changes, bool is_whole) {
    const auto& [header, bytes, batch] = changes;
    if (header.time_ns <= snapshot_ns_) return;
    if (!is_whole) {
      const int64_t moment_ns = target_.time_ns == Target::kLatest ? result_.time_ns : target_.time_ns;
      users_changed_unseen_ = moment_ns - polled_ns_ > header.max_silence_ns() &&
                              header.source_auth.is_ahead_of(replay_->auth_version());
      return;
    }
    if (batch.auth && batch.end.revision == target_.revision &&
        backup::AuthVersion::of(*batch.auth) != replay_->auth_version())
      result_.warnings = {"users or roles changed around this revision, and are restored as of " +
                          format_time(batch.time_ns) + "; for earlier ones, use --time"};
    source_auth_ = header.source_auth;
    polled_ns_ = header.time_ns;
  }

  // Visits the change files from the last scanned one on, until `visit` returns false or the chain ends.
  void look_ahead(const std::function<bool(const backup::ChangeBatch&)>& visit) const {
    constexpr uint64_t kMaxFiles = 1000;
    if (spooled_.empty()) return;
    const uint64_t from = first_ + spooled_.size() - 1, end = std::min(timeline_.end(), from + kMaxFiles);
    Prefetcher<Changes> files(from, end, 4, [this](uint64_t sequence) { return fetch(sequence); });
    std::string previous;
    try {
      for (uint64_t sequence = from; sequence < end; ++sequence) {
        const Changes changes = files.next();
        if ((sequence != from && changes.header.previous != previous) || !visit(changes.batch)) return;
        previous = changes.header.id;
      }
    } catch (const BadObject&) {
      return;  // the caller names what it lacks
    }
  }

  void require_known_time() const {
    if (target_.time_ns == Target::kLatest || result_.is_at_end) return;
    // A poll that the watch had reached proves that the next revision came later.
    if (result_.next_time_ns != 0 ? next_after_ns_ == 0 : current_ns_ >= target_.time_ns) return;
    int64_t last = result_.revision, until_ns = 0;
    look_ahead([&](const backup::ChangeBatch& batch) {
      for (const backup::ChangedRevision& revision : batch.revisions) {
        if (revision.revision <= last) continue;
        if (revision.after_ns == 0 || revision.after_ns >= target_.time_ns) return false;
        last = revision.revision;
        until_ns = revision.time_ns;
      }
      return true;
    });
    if (last == result_.revision) return;
    throw Failure(kError, "the agent was down or behind at " + format_time(target_.time_ns) + ", until " +
                              format_time(until_ns) + ". The cluster was at one of the revisions " +
                              std::to_string(result_.revision) + " to " + std::to_string(last) +
                              "; choose one with --revision");
  }

  // TTLs and users are stored a little after the moment that they belong to.
  void complete_state() {
    auto leases = replay_->leases_without_ttl();
    const auto lacks_users = [this] { return source_auth_.is_ahead_of(replay_->auth_version()); };
    if (!leases.empty() || lacks_users()) {
      look_ahead([&](const backup::ChangeBatch& batch) {
        for (const backup::LeaseGrant& grant : batch.granted)
          if (leases.erase(grant.id) != 0) replay_->set_ttl(grant);
        if (batch.auth && lacks_users() && backup::AuthVersion::of(*batch.auth) == source_auth_)
          replay_->set_auth(*batch.auth);
        return !leases.empty() || lacks_users();
      });
    }
    std::vector<std::string> refusals;
    const auto report = [&](bool is_accepted, const std::string& problem, const char* cure) {
      is_accepted ? result_.warnings.push_back(problem) : refusals.push_back(problem + cure);
    };
    const int64_t ttl = target_.unknown_ttl_seconds;
    for (const auto& [id, key] : leases) replay_->set_ttl({id, ttl});
    if (!leases.empty())
      report(ttl != 0,
             "the backup lacks the TTL of " + std::to_string(leases.size()) +
                 " leases, such as that of the key " + go_quote(leases.begin()->second.substr(0, 200)),
             "; give them one, for example with --unknown-lease-ttl=1h");
    if (lacks_users() || users_changed_unseen_)
      report(target_.accepts_old_users, "the backup may lack a change of users or roles before that moment",
             "; restore the earlier ones with --accept-old-users, and check them before clients connect: "
             "revoked access may be back");
    if (!refusals.empty()) throw Failure(kError, join(refusals, "\nAlso, "));
  }

  const Archive& archive_;
  const Timeline& timeline_;
  const uint64_t first_;
  const Target target_;
  Restored result_;
  backup::Database base_;
  std::optional<backup::Replay> replay_;
  std::string previous_;
  int64_t good_revision_ = 0;
  int64_t snapshot_ns_ = 0, current_ns_ = 0;
  int64_t next_after_ns_ = 0;  // of the revision after the target
  // Of the last file before the target.
  backup::AuthVersion source_auth_;
  int64_t polled_ns_ = 0;
  bool users_changed_unseen_ = false;  // while the agent was down, before or after the target
  const plugin::Ref<File> spool_ = archive_.new_spool_file();
  std::vector<uint64_t> spooled_;  // the sizes of the batches in it
};

}  // namespace

void require_no_lost_snapshot(const Archive& archive, const Timeline& timeline) {
  if (!timeline.snapshots.empty()) return;
  const std::string name = archive.read(timeline.changes_name(timeline.end() - 1)).snapshot;
  if (!name.empty())
    throw archive.bad_object(name, "it is missing; no revision of its timeline can be reached");
}

Restored restore(const Archive& archive, const Target& target, File& output) {
  std::vector<Timeline> timelines = archive.timelines();
  if (target.timeline != 0)
    std::erase_if(timelines, [&](const Timeline& timeline) { return timeline.number != target.timeline; });
  if (std::all_of(timelines.begin(), timelines.end(),
                  [](const Timeline& one) { return one.snapshots.empty(); })) {
    for (const Timeline& timeline : timelines) require_no_lost_snapshot(archive, timeline);
    throw Failure(kError, "there is no snapshot in " + archive.store->location() +
                              (target.timeline != 0 ? " for that timeline"
                                                    : "; name the place that `backup run` writes to"));
  }
  const Start start = choose_start(archive, timelines, target);
  Restorer restorer(archive, *start.timeline, start.snapshot, target);
  Restored result = restorer.scan();
  result.warnings.insert(result.warnings.end(), start.warnings.begin(), start.warnings.end());
  restorer.write(output);
  return result;
}

Restored verify(const Archive& archive, const Timeline& timeline, uint64_t snapshot) {
  const auto next = timeline.snapshots.upper_bound(snapshot);
  const bool is_last = next == timeline.snapshots.end();
  Restorer restorer(archive, timeline, snapshot,
                    {.revision = is_last ? Target::kLatest : next->second,
                     .unknown_ttl_seconds = 60,
                     .accepts_old_users = true});
  const Restored result = restorer.scan(is_last ? 0 : next->first + 1);
  const plugin::Ref<File> file = archive.new_spool_file();
  restorer.write(*file);

  const ProgressBar bar("Checking the result");
  uint64_t size = 0;
  backup::Database database;
  backup::StateRecords records;
  require_ok(file->size(&size));
  plugin::Status status = database.open(file, size);
  if (status.ok()) status = backup::read_state_records(database.bolt(), &records);
  mvcc::State state;
  state.revision = database.summary().revision;
  state.compacted = database.summary().compacted;
  if (status.ok())
    status = database.load({state, &records, false, {}}, [](plugin::ByteView) { return plugin::Status(); });
  if (!status.ok()) throw archive.bad_object(timeline.snapshot_name(snapshot), status.text());
  return result;
}

}  // namespace quorate::ctl::archive
