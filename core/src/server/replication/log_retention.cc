#include "server/replication/log_retention.h"

#include <algorithm>
#include <utility>

#include "base/buggify.h"
#include "server/replication/single_member.h"
#include "telemetry/log.h"

namespace quorate::server {
namespace {

constexpr uint64_t kUpdateIntervalNs = 100'000'000;
// For a member that has its snapshot and takes no entries. Snapshots times the transfer itself.
constexpr uint64_t kStallTimeoutNs = 300'000'000'000;
constexpr uint64_t kAbsenceNs = 600'000'000'000;
constexpr uint64_t kReadBytes = 2u << 20;

}  // namespace

LogRetention::LogRetention(const Runtime& runtime, raft::RaftCore& raft, wal::Wal& wal,
                           uint64_t max_memory_bytes, Hooks hooks)
    : runtime_(runtime),
      raft_(raft),
      wal_(wal),
      max_memory_bytes_(max_memory_bytes),
      hooks_(std::move(hooks)) {}

LogRetention::~LogRetention() { runtime_.executor->cancel(timer_); }

Index LogRetention::begin(MemberId member) {
  // The log on disk always reaches back to the applied index, and a new snapshot is not older.
  members_[member] = {.after = raft_.applied_index(), .progress_ns = now_ns()};
  publish();
  return oldest();
}

void LogRetention::update() {
  if (members_.empty()) return;
  for (auto at = members_.begin(); at != members_.end();) {
    if (still_needs_log(at->first, at->second)) {
      ++at;
      continue;
    }
    raft_.retain_log(at->first, std::nullopt);
    at = members_.erase(at);
  }
  publish();
}

void LogRetention::pin(Index index) {
  pinned_ = index;
  update();
}

void LogRetention::trim_memory(Index applied) {
  // What is always kept, and what is kept while some member may lack it.
  constexpr uint64_t kRecentBytes = 2u << 20, kCatchUpBytes = 16u << 20;
  if (is_single_member(raft_)) return raft_.compact(applied);
  retain_for_absent();
  if (buggify("server: the log leaves memory early", 10'000) ||
      (!members_.empty() && buggify("server: a member catches up from the disk", 900'000)))
    return drop_from_memory(applied);
  const raft::RaftLog& log = raft_.log();
  if (log.bytes() <= kRecentBytes) return;
  Index needed_after = pinned_;
  if (const raft::Leader* leader = raft_.as_leader()) {
    for (const auto& [id, progress] : leader->members) {
      if (progress.state != raft::ProgressState::kSnapshot)
        needed_after = std::min(needed_after, progress.match);
    }
  }
  const auto limit_for = [&](Index index) {
    if (index > needed_after) return max_memory_bytes_;
    return index > raft_.held_by_all() ? std::min(kCatchUpBytes, max_memory_bytes_) : kRecentBytes;
  };
  Index to = log.base().index;
  for (uint64_t bytes = log.bytes(); to < applied && bytes > limit_for(to + 1);)
    bytes -= log.at(++to).bytes();
  // Early, because the WAL releases entries before memory drops them.
  if (log.bytes() > max_memory_bytes_ / 4) retain_for_lagging(to);
  drop_from_memory(to);
}

void LogRetention::drop_from_memory(Index up_to) {
  const uint64_t before = raft_.log().bytes();
  raft_.compact(up_to);
  for (auto& [id, member] : members_)
    if (up_to > member.after) member.missed_bytes += before - raft_.log().bytes();
}

// At once, because the WAL may release the member's next entry at any time.
void LogRetention::retain_for_absent() {
  const raft::Leader* leader = raft_.as_leader();
  if (leader == nullptr) return absent_.clear();
  for (const auto& [id, progress] : leader->members) {
    if (progress.state == raft::ProgressState::kReplicate && !absent_.empty()) absent_.erase(id);
    if (progress.state != raft::ProgressState::kProbe || members_.contains(id) ||
        std::exchange(absent_[id], raft_.term()) == raft_.term())
      continue;
    // A new leader does not know the member's log, and keeps all that it has.
    const Index after = std::max({progress.match, raft_.log().base().index, wal_.discarded()});
    if (progress.next <= after || hooks_.out_of_space()) continue;
    members_[id] = {.after = after, .progress_ns = now_ns(), .only_lags = true};
    publish();
  }
}

bool LogRetention::waits_for_absent(MemberId id, const Member& member) {
  absent_[id] = raft_.term();
  const char* reason = space_limit(member);
  if (now_ns() - member.progress_ns > kAbsenceNs) reason = "it was away for 10 minutes";
  // The member writes entries twice, and a snapshot once.
  if (member.missed_bytes != 0 && member.missed_bytes + raft_.log().bytes() > hooks_.store_bytes() / 2)
    reason = "it has missed more than half of the size of the store";
  if (reason == nullptr) return true;
  log_info(runtime_.log, "stopped keeping the log for a member that is away; it may need a snapshot",
           {{"remote-peer-id", id}, {"detail", reason}});
  return false;
}

// Null: the disk allows the member's log.
const char* LogRetention::space_limit(const Member& member) const {
  if (hooks_.out_of_space()) return "the disk is full";
  if (member.after >= wal_.discarded()) return nullptr;
  return "the log exceeds its size limit or half of the free disk space";
}

// A snapshot would fail the calls of a follower that has only had a hiccup during heavy writes.
void LogRetention::retain_for_lagging(Index up_to) {
  const raft::Leader* leader = raft_.as_leader();
  if (leader == nullptr) return;
  for (const auto& [id, progress] : leader->members) {
    if (progress.state != raft::ProgressState::kReplicate || progress.match > up_to ||
        members_.contains(id) || progress.match < std::max(raft_.log().base().index, wal_.discarded()) ||
        hooks_.out_of_space())
      continue;
    members_[id] = {.after = progress.match, .progress_ns = now_ns(), .only_lags = true};
    publish();
  }
}

bool LogRetention::still_needs_log(MemberId id, Member& member) {
  const raft::Leader* leader = raft_.as_leader();
  if (leader == nullptr || !leader->members.contains(id)) return false;
  const raft::Progress& progress = leader->members.at(id);
  if (member.only_lags && progress.state == raft::ProgressState::kSnapshot) return false;
  const bool is_absent = member.only_lags && progress.state == raft::ProgressState::kProbe;
  if (std::exchange(member.is_absent, is_absent) && !is_absent) member.progress_ns = now_ns();
  if (progress.state == raft::ProgressState::kSnapshot) {
    if (progress.snapshot) member.after = progress.snapshot->index;
    member.progress_ns = now_ns();
  } else {
    if (progress.next <= member.after) return false;  // the transfer has failed
    if (progress.match > member.after) {
      member.after = progress.match;
      member.progress_ns = now_ns();
      member.missed_bytes = 0;
    }
    if (is_absent) return waits_for_absent(id, member);
    // To have reached the entries in memory is not enough: under load the oldest ones leave it next.
    const Index target = std::exchange(member.target, raft_.commit_index());
    if (progress.match >= std::max(target, raft_.log().base().index)) return false;
  }
  const char* reason = space_limit(member);
  if (reason == nullptr && now_ns() - member.progress_ns > kStallTimeoutNs)
    reason = "the member takes no entries";
  if (reason == nullptr) return true;
  log_warn(runtime_.log, "stopped keeping the log for a member that is behind; it may need another snapshot",
           {{"remote-peer-id", id}, {"detail", reason}});
  return false;
}

Index LogRetention::oldest() const {
  Index after(UINT64_MAX);
  for (const auto& [id, member] : members_) after = std::min(after, member.after);
  return after;
}

void LogRetention::publish() {
  for (const auto& [id, member] : members_) raft_.retain_log(id, member.after);
  wal_.retain(!members_.empty() ? std::optional<Index>(oldest()) : std::nullopt, hooks_.max_bytes());
  if (members_.empty() || timer_ != 0) return;
  timer_ = runtime_.executor->at(now_ns() + kUpdateIntervalNs, [this] {
    timer_ = 0;
    update();
  });
}

void LogRetention::read(const raft::EntriesWanted& wanted) {
  const auto at = members_.find(wanted.member);
  const wal::ReadCursor cursor = at == members_.end() ? wal::ReadCursor() : at->second.cursor;
  const uint64_t bytes =
      buggify("server: retained entries are read batch by batch", 900'000) ? 1 : kReadBytes;
  wal_.read({wanted.first, wanted.last, wanted.term}, cursor, bytes,
            scope_.guard([this, wanted](const plugin::Status& status, wal::ReadResult result) {
              on_read(wanted, status, std::move(result));
            }));
}

void LogRetention::on_read(const raft::EntriesWanted& wanted, const plugin::Status& status,
                           wal::ReadResult result) {
  if (buggify("server: retained entries cannot be read", 200'000)) result.entries.clear();
  const bool valid = raft_.on_entries_read(wanted, std::move(result.entries));
  hooks_.on_fed();
  const auto at = members_.find(wanted.member);
  // If the entries are not needed any more, their segment may have been deleted during the read.
  if (at == members_.end() || wanted.first <= at->second.after) return publish();
  if (valid) {
    at->second.cursor = result.cursor;
    return;
  }
  log_warn(runtime_.log, "cannot read old log entries for a member; it gets a new snapshot",
           {{"remote-peer-id", wanted.member}, {"index", wanted.first}, {"detail", status.text()}});
  // Members that are further behind need the same entries, and their snapshots must not be shared.
  std::erase_if(members_, [&](const auto& member) {
    if (member.second.after >= wanted.last) return false;
    raft_.retain_log(member.first, std::nullopt);
    return true;
  });
  publish();
}

}  // namespace quorate::server
