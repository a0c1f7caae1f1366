#include "server/disk/open_rules.h"

#include <algorithm>

#include "api/ids.h"
#include "server/disk/member_check.h"
#include "server/state/members_record.h"
#include "telemetry/log.h"

namespace quorate::server {

using plugin::Code;
using plugin::Status;

namespace {

LogNote note_from(const wal::Recovered& log) {
  return {log.metadata, log.hard_state.term, members_in(log), {}, {}};
}

std::string force_hint(const NodeOptions& options) {
  return options.force_new_cluster
             ? ". If other members are running, remove --force-new-cluster, which prevents a repair from them"
             : "";
}

}  // namespace

const std::string& members_in(const wal::Recovered& log) {
  return log.members.empty() ? log.base.members : log.members;
}

Membership membership_in(const wal::Recovered& log) {
  Membership members;
  return decode_members(members_in(log), &members) ? members : Membership();
}

bool is_complete(const wal::Recovered& log) {
  return log.base.term <= Term(1) && log.start.index == log.base.index;
}

// A member publishes its name before it serves. A member that has lost its log begins an empty one, too.
bool has_joined_unformed_cluster(const wal::Recovered& log) {
  if (log.last.index || log.metadata.config == kRelearns) return false;
  const Membership known = membership_in(log);
  return std::ranges::all_of(known.members(), [](const auto& member) { return member.second.name.empty(); });
}

Membership founding_members(const NodeOptions& options) {
  Membership founders;
  std::vector<MemberId> ids;
  for (const auto& [name, urls] : options.initial_cluster) {
    MemberInfo info{.id = api::member_id(urls, options.cluster_token).value, .name = "", .peer_urls = urls};
    std::sort(info.peer_urls.begin(), info.peer_urls.end());
    if (name == options.name) founders.self = info.id;
    ids.emplace_back(info.id);
    founders.set(std::move(info));
  }
  std::sort(ids.begin(), ids.end());
  founders.cluster_id = api::cluster_id(ids).value;
  return founders;
}

std::vector<std::string> own_peer_urls(const NodeOptions& options) {
  for (const auto& [name, urls] : options.initial_cluster) {
    if (name == options.name) return urls;
  }
  return options.peer_urls;
}

std::string started_as(const NodeOptions& options) {
  std::string text = options.name;
  for (const std::string& url : own_peer_urls(options)) text.append(" ").append(url);
  return text;
}

Status OpenRules::check_engine(const std::string& engine) const {
  if (engine == options_.engine_name) return {};
  return Status(Code::kIncompatible,
                "the data directory " + options_.data_directory + " was written by the engine '" + engine +
                    "', but this node would use '" + options_.engine_name + "'; name storage-" + engine +
                    " in plugins.toml, or move the data with `quorate migrate --to " + options_.engine_name +
                    " --data-dir " + options_.data_directory +
                    (options_.wal_directory.empty() ? "" : " --wal-dir " + options_.wal_directory) +
                    (options_.plugins_file.empty() ? "" : " --plugins " + options_.plugins_file) + "`");
}

Status OpenRules::check_force(const wal::Recovered& log, const Membership& members) {
  const uint64_t self = log.metadata.member.value;
  if (members.find(self) == nullptr) {
    return Status(Code::kInvalid, "--force-new-cluster: member " + api::to_hex(self) +
                                      " was removed from its cluster, and lacks later writes: use the data "
                                      "directory of a member that was not removed");
  }
  // A member that is joining, or has lost its log, begins without data.
  if (!log.base.index) {
    return Status(Code::kInvalid,
                  "--force-new-cluster: this member has not received its data from the others yet, and would "
                  "start empty: use the data directory of another member, or a backup. " +
                      std::string(kQuarantineHint));
  }
  return {};
}

bool OpenRules::founds_with(const wal::Recovered& log) const {
  if (options_.join_existing || options_.force_new_cluster || !has_joined_unformed_cluster(log)) return false;
  const Membership founders = founding_members(options_);
  if (founders.cluster_id != log.metadata.cluster.value || founders.self != log.metadata.member.value)
    return false;
  // An older log may have come back, beside the state that the member has received since.
  return encode_members(founders) == members_in(log) && !has_newer_engine(Status(Code::kCorruption), log);
}

// A learner never leads, and so cannot send a snapshot.
bool OpenRules::has_other_voters(const LogNote& note) const {
  Membership known;
  return can_dial_ && !options_.force_new_cluster && decode_members(note.members, &known) &&
         std::ranges::any_of(known.members(), [&](const auto& member) {
           return member.first != note.metadata.member.value && !member.second.is_learner;
         });
}

// The log names an engine that is gone, and another one has data, which must not be taken for garbage.
bool OpenRules::has_newer_engine(const Status& why, const wal::Recovered& log) const {
  plugin::FileStat stat;
  std::string other;
  return why.code() == Code::kCorruption &&
         files().stat(directory_.path(log.base.directory).c_str(), &stat).code() == Code::kNotFound &&
         directory_.find_used_engine(&other).ok() && !other.empty();
}

Status OpenRules::unrecoverable(const Status& why) const {
  return Status(
      Code::kCorruption,
      std::string(why.text()) +
          "; there is no other member to recover from. First move the damaged files aside. Restore " +
          options_.data_directory + ", with the log, from a copy. Without one, " + kSalvageHint +
          force_hint(options_));
}

// A damaged log is never guessed at, but the other members have what it held.
Status OpenRules::on_damaged_log(const Status& why, const wal::Recovered& log, NewLog* out) const {
  *out = {why.text(), note_from(log)};
  if (identify(&out->note) && has_other_voters(out->note)) return {};
  return {Code::kCorruption,
          std::string(why.text()) +
              "; nothing was changed. Move the data directory aside and restore it from a copy, or " +
              std::string(kReplaceMember) + ". Otherwise " + kSalvageHint + force_hint(options_)};
}

// The engine holds entries that the log lacks: the log's end is gone, or an older log came back. The member
// has forgotten what it acknowledged, as with a damaged log.
Status OpenRules::on_older_log(const Status& why, const wal::Recovered& log, NewLog* out) const {
  *out = {why.text(), note_from(log)};
  if (!identify(&out->note) || !has_other_voters(out->note)) return unrecoverable(why);
  return {};
}

// A directory with a member's data and no log is not a new member's: nothing in it may be taken for garbage.
Status OpenRules::on_lost_log(NewLog* out) const {
  std::string trace;
  if (Status s = directory_.find_used_engine(&trace); !s.ok()) return s;
  LogNote kept;
  Status read = read_note(files(), directory_.path(kIdentity), &kept);
  if (trace.empty()) trace = kIdentity;
  if (trace == kIdentity && read.code() == Code::kNotFound) return read;
  const std::string& directory = directory_.wal_directory();
  const std::string why = "there is no write-ahead log in " + directory + ", and " + directory_.path(trace) +
                          " belongs to a member that had one";
  const std::string& flag = options_.wal_directory;
  const bool moved = read.ok() && kept.log_directory != flag;
  // An empty --wal-dir may be a mount point whose disk is missing.
  plugin::FileStat stat;
  const bool lost = !moved && (flag.empty() || files().stat((directory + "/lock").c_str(), &stat).ok());
  *out = {why, {}};
  if (lost && identify(&out->note) && has_other_voters(out->note)) return {};
  const std::string where = !moved ? "elsewhere (is its disk mounted?) or lost"
                            : kept.log_directory.empty()
                                ? "in " + directory_.path("wal") + ", without --wal-dir"
                                : "in " + kept.log_directory + ": give --wal-dir";
  return Status(Code::kCorruption, why + ". The log is " + where +
                                       "; nothing was changed. If it is lost, move the data directory aside "
                                       "and restore both from one copy, or " +
                                       std::string(kReplaceMember) + ". Otherwise " + kSalvageHint +
                                       force_hint(options_));
}

Status OpenRules::on_damaged_state(const Status& why, const wal::Recovered& log) const {
  if (why.code() != Code::kCorruption) return why;
  const bool can_replay =
      is_complete(log) && !options_.force_new_cluster && membership_in(log).members().size() > 1;
  return can_replay || has_other_voters(note_from(log)) ? Status() : unrecoverable(why);
}

// Completes what the log records about this member from the identity file. False: neither identifies it.
bool OpenRules::identify(LogNote* note) const {
  const std::string path = directory_.path(kIdentity);
  LogNote kept;
  if (!read_note(files(), path, &kept).ok()) return note->metadata.member != MemberId();
  if (note->metadata.member) {
    // Members and terms may have changed in the damaged part of the log.
    if (kept.metadata.member == note->metadata.member && kept.metadata.node_id == note->metadata.node_id) {
      note->members = std::move(kept.members);
      note->term = std::max(note->term, kept.term);
    }
    return true;
  }
  if (kept.started_as == started_as(options_)) {
    *note = std::move(kept);
    return true;
  }
  log_error(runtime_.log, path + " is ignored: it belongs to a member that was started as " +
                              kept.started_as + ", and this one is started as " + started_as(options_));
  return false;
}

}  // namespace quorate::server
