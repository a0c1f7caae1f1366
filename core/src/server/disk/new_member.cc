#include "server/disk/new_member.h"

#include <algorithm>

#include "server/disk/data_dir.h"
#include "server/disk/origin.h"
#include "server/state/members_record.h"
#include "snapshot/receiver.h"
#include "telemetry/log.h"
#include "wal/wal.h"

namespace quorate::server {
namespace {

using plugin::Code;
using plugin::Status;

constexpr char kLock[] = "/lock";
// Names the log's directory if that is elsewhere: what an interrupted attempt left there may be removed.
constexpr char kOwnLog[] = "/log-directory";

std::vector<std::string> paths_in(FileSystem& files, const std::string& directory, Status* status) {
  std::vector<std::string> paths = list_names(files, directory, status);
  for (std::string& path : paths) path.insert(0, directory + "/");
  if (status->code() == Code::kNotFound) *status = {};
  return paths;
}

Status has_data(const RestoreEnvironment& environment, const std::string& directory) {
  return {Code::kInvalid, directory + " already has data; " + environment.existing_data_advice};
}

// A start that ended before it made a member leaves a lock file and empty directories.
Status check_unused(const RestoreEnvironment& environment, const std::string& directory) {
  FileSystem& files = *environment.runtime.files;
  Status status;
  for (const std::string& path : paths_in(files, directory, &status)) {
    const bool used =
        is_directory(files, path) ? !check_unused(environment, path).ok() : !path.ends_with(kLock);
    if (used) return has_data(environment, directory);
  }
  return status;
}

Status check_no_log(const RestoreEnvironment& environment, const std::string& directory) {
  FileSystem& files = *environment.runtime.files;
  Status status;
  for (const std::string& path : paths_in(files, directory, &status)) {
    if (path.ends_with(".wal")) return has_data(environment, directory);
  }
  return status;
}

// Whether the log in `wal` is that of an interrupted attempt.
bool owns_log(FileSystem& files, const std::string& staging, const std::string& wal) {
  std::string own;
  return !wal.empty() && read_file(files, staging + kOwnLog, 1u << 16, &own).ok() && own == wal;
}

}  // namespace

backup::Database::Progress progress_of(const RestoreEnvironment& environment, const char* phase,
                                       uint64_t total) {
  if (!environment.progress) return {};
  return [&environment, phase, total, next = uint64_t{0}](uint64_t bytes) mutable {
    if (bytes < next) return;
    next = bytes + (8u << 20);
    environment.progress(phase, bytes, total);
  };
}

NewMember::NewMember(const RestoreEnvironment& environment, const NodeOptions& node, std::string directory,
                     std::string wal)
    : environment_(environment),
      node_(node),
      files_(*environment.runtime.files),
      directory_(std::move(directory)),
      wal_(wal == directory_ + "/wal" ? "" : std::move(wal)),
      engine_(node.engine_name + "-0000000000000001") {
  environment.runtime.random->fill(node_id_.data(), node_id_.size());
}

NewMember::~NewMember() {
  close_store();
  if (!lock_ || !clear_staging().ok()) return;
  (void)remove_tree(files_, staging_);
  if (made_wal_) (void)files_.remove(wal_.c_str());
  (void)files_.sync_dir(parent_of(staging_).c_str());
}

Status NewMember::begin() {
  if (Status s = check_unused(environment_, directory_); !s.ok()) return s;
  if (!environment_.dry_run_directory.empty()) {
    if (Status s = divert_to_dry_run(); !s.ok()) return s;
  }
  staging_ = directory_ + kStagingSuffix;
  if (Status s = files_.make_dir(staging_.c_str()); !s.ok()) return s;
  Status status = files_.lock((staging_ + kLock).c_str(), lock_.out());
  if (status.code() == Code::kBusy) return {Code::kBusy, "another process is writing " + staging_};
  if (status.ok()) status = check_unused(environment_, directory_);  // another one may just have finished
  if (status.ok()) status = clear_staging();
  if (status.ok()) status = files_.sync_dir(parent_of(staging_).c_str());
  if (!status.ok() || wal_.empty()) return status;

  status = check_no_log(environment_, wal_);
  made_wal_ = !is_directory(files_, wal_);
  return status.ok() ? write_file(kOwnLog + 1, wal_) : status;
}

// Makes the remaining checks of the real directories that need no write.
Status NewMember::divert_to_dry_run() {
  if (!wal_.empty() && !owns_log(files_, directory_ + kStagingSuffix, wal_)) {
    if (Status s = check_no_log(environment_, wal_); !s.ok()) return s;
  }
  directory_ = environment_.dry_run_directory + "/member";
  wal_ = environment_.dry_run_directory + "/wal";
  return {};
}

// The log goes first, while the note that it is ours is still there.
Status NewMember::clear_staging() {
  if (owns_log(files_, staging_, wal_)) {
    if (Status s = clear_log(); !s.ok()) return s;
  }
  Status status;
  for (const std::string& path : paths_in(files_, staging_, &status)) {
    if (path == staging_ + kLock) continue;
    if (Status s = is_directory(files_, path) ? remove_tree(files_, path) : files_.remove(path.c_str());
        !s.ok())
      return s;
  }
  return status;
}

Status NewMember::clear_log() {
  Status status;
  const std::vector<std::string> paths = paths_in(files_, wal_, &status);
  for (const std::string& path : paths) {
    if (!path.ends_with(".wal") && !path.ends_with(kLock) && !path.starts_with(wal_ + "/spare-")) continue;
    if (Status s = files_.remove(path.c_str()); !s.ok()) return s;
  }
  return status.ok() && !paths.empty() ? files_.sync_dir(wal_.c_str()) : status;
}

Status NewMember::write_file(const std::string& name, std::string_view text) {
  return replace_file(files_, staging_ + "/" + name,
                      [&](const std::string&, File& file) { return file.append(as_bytes(text)); });
}

Status NewMember::load(const backup::Database& database, const backup::StateRecords& records, int64_t bump,
                       bool allow_gaps, uint64_t index, uint64_t term) {
  mvcc::State state;
  state.applied = Index(index);
  state.applied_term = Term(term);
  state.revision = database.summary().revision + bump;
  state.compacted = bump != 0 ? state.revision : database.summary().compacted;
  // Members compare this hash, so one that was restored from an older file is noticed.
  state.state_hash = static_cast<uint64_t>(state.revision);

  const EngineChoice& engine = environment_.engine;
  const bool is_volatile = (engine.capabilities & plugin::kCapVolatile) != 0;
  const std::string path = staging_ + "/" + engine_;
  if (Status s = files_.make_dir(path.c_str()); !s.ok()) return s;
  std::unique_ptr<snapshot::Receiver> receiver;
  // An offline restore does not know the quota, but such data needs one above the threshold.
  const bool index_records =
      node_.index_records.value_or(node_.keeps_index_records() || database.size() > kIndexRecordsQuotaBytes);
  Status status = snapshot::Receiver::open(
      {&files_, engine.engine.get(), engine.options, is_volatile, path, index_records}, &receiver);
  if (!status.ok()) return status;
  status = database.load({state, &records, allow_gaps, progress_of(environment_, "loading", database.size())},
                         [&](plugin::ByteView chunk) { return receiver->add(chunk); });
  if (status.ok()) status = receiver->close();
  if (!status.ok()) return status;

  // Opening finds what no single record shows, such as a key that is deleted twice.
  if (environment_.progress) environment_.progress("verifying", 0, database.size());
  mvcc::StoreOptions options;
  options.cache_bytes = 1u << 20;
  options.is_volatile = is_volatile;
  if (is_volatile) options.load = snapshot::load_kept(&files_, path, true);
  return mvcc::Store::open(environment_.runtime, engine.engine.get(), path, engine.options, options, {},
                           &store_, &recovered_);
}

Status NewMember::read_keys(const api::Interval& interval,
                            const std::function<bool(const mvcc::KeyValueView&)>& visit) {
  Status status;
  std::string next(interval.begin());
  for (bool more = !interval.empty(); more;) {
    const std::string begin = next;
    bool done = false;
    store_->range({.interval = interval.rest(begin), .limit = 64}, [&](const mvcc::RangeResult& result) {
      done = true;
      if (result.error != mvcc::ReadError::kNone) status = Status(Code::kIo, result.text);
      more = status.ok() && result.more;
      for (const mvcc::Record& record : result.records) {
        mvcc::KeyValueView kv;
        if (!mvcc::decode(record, &kv) || !visit(kv)) {
          more = false;
          break;
        }
        next.assign(kv.key).push_back('\0');
      }
    });
    while (!done) environment_.turn();
  }
  return status;
}

Status NewMember::is_behind(const backup::EtcdLog& log, const backup::StateRecords& records, bool* behind) {
  Status status;
  *behind = backup::is_ahead(log, records, [&](const api::Interval& interval, const auto& visit) {
    if (status.ok()) status = read_keys(interval, visit);
  });
  return status;
}

void NewMember::close_store() {
  if (!store_) return;
  bool done = false;
  environment_.runtime.executor->offload(Lane::kEngine, mvcc::Store::retire(std::move(store_)),
                                         [&] { done = true; });
  while (!done) environment_.turn();
}

Status NewMember::commit(const Membership& membership, Restored* out) {
  // No refusal: the data can still be read, and an offline restore does not know the member's quota.
  const int64_t quota = node_.quota_bytes == 0 ? kDefaultQuotaBytes : node_.quota_bytes;
  if (store_ && quota > 0 && store_->logical_size() >= static_cast<uint64_t>(quota))
    log_warn(environment_.runtime.log,
             "the data exceeds the quota, so writes will fail unless the member has a larger "
             "--quota-backend-bytes",
             {{"data-bytes", store_->logical_size()}, {"quota-bytes", quota}});
  close_store();
  wal::Metadata metadata{.cluster = ClusterId(membership.cluster_id), .member = MemberId(membership.self)};
  metadata.node_id = node_id_;
  const wal::Base base{recovered_.applied, recovered_.applied_term, encode_members(membership), engine_};
  const wal::Options options{.directory = wal_.empty() ? staging_ + "/wal" : wal_,
                             .segment_bytes = node_.wal_segment_bytes};
  std::unique_ptr<wal::Wal> log;
  Status status =
      wal::Wal::create(environment_.runtime, options, metadata, base, {base.term, MemberId()}, &log);
  log.reset();
  if (status.ok()) status = files_.sync_dir(staging_.c_str());
  if (status.ok() && is_directory(files_, directory_)) {
    plugin::Ref<File> lock;  // a member that waits to join has no data yet
    status = files_.lock((directory_ + kLock).c_str(), lock.out());
    if (status.ok()) status = check_unused(environment_, directory_);
    if (status.ok()) status = remove_tree(files_, directory_);
  }
  if (status.ok()) status = files_.rename(staging_.c_str(), directory_.c_str());
  if (!status.ok()) return status;
  lock_.reset();
  out->revision = recovered_.revision;
  out->keys = recovered_.keys;
  out->members = membership.members().size();
  out->member_id = membership.self;
  out->cluster_id = membership.cluster_id;
  if (status = files_.sync_dir(parent_of(directory_).c_str()); !status.ok()) return status;
  if (!wal_.empty()) (void)files_.remove((directory_ + kOwnLog).c_str());
  return {};
}

}  // namespace quorate::server
