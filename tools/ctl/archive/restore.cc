#include "tools/ctl/archive/restore.h"

#include <algorithm>

#include "backup/replay.h"
#include "host/base/sha256.h"
#include "tools/ctl/archive/times.h"
#include "tools/ctl/snapshot_file.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::archive {
namespace {

using mvcc::bytes_of;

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
    return result_;
  }

  void write(File& output) {
    ProgressBar bar("Writing", ProgressBar::Unit::kBytes);
    uint64_t size = 0;
    require_ok(replay_->write_base([&](std::string_view bytes) {
      bar.set(size += bytes.size(), 0);
      return output.append(bytes_of(bytes));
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
    require_ok(output.write_at(0, bytes_of(header)));
    const std::unique_ptr<Sha256> hash = host::new_sha256();
    std::string buffer(1 << 20, 0);
    for (offset = 0; offset < size; offset += got) {
      require_ok(output.read_at(offset, buffer.data(), buffer.size(), &got));
      if (got == 0) throw Failure(kError, "the output was truncated while it was written");
      hash->add({buffer.data(), got});
    }
    require_ok(output.append(bytes_of(hash->finish())));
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
        require_ok(file->append(bytes_of(bytes)));
        bar.set(size += bytes.size(), total);
      });
      plugin::Status status = base_.open(file, size);
      if (status.ok()) status = replay_.emplace(base_).scan_base();
      if (!status.ok()) throw archive_.bad_object(name, status.text());
      previous_ = header.previous;
      result_.time_ns = result_.end_time_ns = header.time_ns;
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
        if (revision.revision > last) result_.next_time_ns = revision.time_ns;
        break;
      }
      if (revision.revision <= last) continue;
      last = revision.revision;
      result_.time_ns = std::max(result_.time_ns, revision.time_ns);
      result_.changes += revision.events.size();
    }
    const bool is_whole = batch.end.revision <= last && batch.time_ns <= target_.time_ns;
    if (const plugin::Status status = replay_->scan(batch, last, is_whole); !status.ok())
      throw archive_.bad_object(header.name, status.text());
    require_ok(spool_->append(bytes_of(bytes)));
    spooled_.push_back(bytes.size());
    previous_ = header.id;
    good_revision_ = replay_->revision();
    result_.end_time_ns = std::max(result_.end_time_ns, batch.time_ns);
    return is_whole;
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
  const plugin::Ref<File> spool_ = archive_.new_spool_file();
  std::vector<uint64_t> spooled_;  // the sizes of the batches in it
};

struct Start {
  const Timeline* timeline = nullptr;
  uint64_t snapshot = 0;
};

Start start_for_revision(const Archive& archive, const std::vector<Timeline>& timelines, int64_t revision) {
  std::vector<Start> starts;
  std::vector<std::string> numbers, spans;
  for (const Timeline& timeline : timelines) {
    if (timeline.snapshots.empty()) continue;
    int64_t last = timeline.snapshots.rbegin()->second;
    try {
      if (!timeline.changes.empty())
        last = std::max(last, archive.read(timeline.changes_name(*timeline.changes.rbegin())).end.revision);
      spans.push_back("timeline " + std::to_string(timeline.number) + " has the revisions " +
                      std::to_string(timeline.snapshots.begin()->second) + " to " + std::to_string(last));
    } catch (const WrongKey&) {
      throw;
    } catch (const BadObject& error) {
      last = Target::kLatest;  // the restore finds out whether it needs that file
      spans.emplace_back(error.what());
    }
    const auto snapshot = std::find_if(timeline.snapshots.rbegin(), timeline.snapshots.rend(),
                                       [&](const auto& entry) { return entry.second <= revision; });
    if (snapshot == timeline.snapshots.rend() || revision > last) continue;
    starts.push_back({&timeline, snapshot->first});
    numbers.push_back(std::to_string(timeline.number));
  }
  const std::string what = "revision " + std::to_string(revision);
  if (starts.empty()) throw Failure(kError, "the backup does not have " + what + ": " + join(spans, "; "));
  if (starts.size() > 1)
    throw Failure(kError, "the timelines " + join(numbers, " and ") + " each have a " + what +
                              "; choose one with --timeline, by the times that `backup list` shows");
  return starts[0];
}

Start start_for_time(const Archive& archive, const std::vector<Timeline>& timelines, int64_t time_ns) {
  std::string reason;
  for (auto timeline = timelines.rbegin(); timeline != timelines.rend(); ++timeline) {
    for (auto snapshot = timeline->snapshots.rbegin(); snapshot != timeline->snapshots.rend(); ++snapshot) {
      if (time_ns == Target::kLatest) return {&*timeline, snapshot->first};
      try {
        const int64_t taken = archive.read(timeline->snapshot_name(snapshot->first)).time_ns;
        if (taken <= time_ns) return {&*timeline, snapshot->first};
        reason = "the backup begins at " + format_time(taken);
      } catch (const BadObject& error) {
        reason = error.what();  // an older snapshot may do
      }
    }
  }
  throw Failure(kError, "cannot restore to " + format_time(time_ns) + ": " + reason);
}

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
  const bool by_revision = target.revision != Target::kLatest;
  const Start start = by_revision ? start_for_revision(archive, timelines, target.revision)
                                  : start_for_time(archive, timelines, target.time_ns);
  Restorer restorer(archive, *start.timeline, start.snapshot, target);
  const Restored result = restorer.scan();
  // The source has gone on after this timeline, so its end is not the moment that was asked for.
  if (!by_revision && result.is_at_end && target.time_ns > result.end_time_ns &&
      start.timeline != &timelines.back()) {
    require_no_lost_snapshot(archive, *std::next(start.timeline));
    throw Failure(kError, "the backup has a gap there: timeline " + std::to_string(result.timeline) +
                              " ends at " + format_time(result.end_time_ns) +
                              ", and the last revision that can be reached is " +
                              std::to_string(result.revision) + "; restore that with --timeline " +
                              std::to_string(result.timeline));
  }
  restorer.write(output);
  return result;
}

Restored verify(const Archive& archive, const Timeline& timeline, uint64_t snapshot) {
  const auto next = timeline.snapshots.upper_bound(snapshot);
  const bool is_last = next == timeline.snapshots.end();
  Restorer restorer(archive, timeline, snapshot, {.revision = is_last ? Target::kLatest : next->second});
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
