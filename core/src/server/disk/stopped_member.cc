#include "server/disk/stopped_member.h"

#include "server/disk/log_repair.h"
#include "snapshot/receiver.h"

namespace quorate::server {
namespace {

using plugin::Code;
using plugin::Status;

Status with_text(const Status& status, const std::string& what) {
  return status.ok() ? status : Status(status.code(), what + ": " + status.text());
}

Status with_hint(const Status& status) {
  if (status.code() != Code::kCorruption) return status;
  return {status.code(), std::string(status.text()) + "; nothing was changed. " + kSalvageHint};
}

mvcc::StoreOptions options_for(const EngineChoice& engine) {
  return {.cache_bytes = 1 << 20,  // little is read
          .is_volatile = (engine.capabilities & plugin::kCapVolatile) != 0,
          .checks_values = true};
}

}  // namespace

Status StoppedMember::read_log(bool is_salvage) {
  FileSystem& files = *runtime_.files;
  plugin::FileStat stat;
  const std::string& data = options_.data_directory;
  if (Status s = files.stat((data + "/member").c_str(), &stat); s.code() == Code::kNotFound)
    return Status(Code::kNotFound, "there is no member's data in " + data);
  if (Status s = directory_.open(files, data, options_.wal_directory); !s.ok())
    return s.code() == Code::kBusy ? with_text(s, "the node must be stopped first") : s;
  const wal::Options options{.directory = directory_.wal_directory(),
                             .segment_bytes = options_.wal_segment_bytes,
                             .reads_up_to_damage = is_salvage};
  Status status = read_checked_log(runtime_, directory_, options, &log_, &open_log_);
  if (is_salvage) {
    // A start may have quarantined the files, or some of them, and received nothing in their place.
    const bool is_empty = status.ok() && !log_.base.index;
    if (!is_empty && !files.stat(directory_.path(kNewLog).c_str(), &stat).ok()) return status;
    open_log_ = nullptr;
    log_ = {};
    status = undo_quarantine(files, directory_.member_directory(), directory_.wal_directory(), is_empty);
    return status.ok() ? read_checked_log(runtime_, directory_, options, &log_, &open_log_) : status;
  }
  if (status.code() != Code::kNotFound) return with_hint(status);
  directory_.leave_as_found();
  return {Code::kNotFound, "there is no write-ahead log in " + directory_.wal_directory() +
                               "; if it is elsewhere, name it with --wal-dir. If it is lost, " +
                               kSalvageHint};
}

Status StoppedMember::open_store(const EngineChoice& engine, const std::string& directory,
                                 mvcc::Recovered* recovered) {
  const std::string path = directory_.path(directory);
  mvcc::StoreOptions options = options_for(engine);
  if (options.is_volatile) options.load = snapshot::load_kept(runtime_.files, path, false);
  return mvcc::Store::open(runtime_, engine.engine.get(), path, engine.options, options, {}, &store_,
                           recovered);
}

Status StoppedMember::open_engine() {
  if (Status s = env_.load(std::string(DataDir::engine_of(log_.base.directory)), &engine_); !s.ok()) return s;
  const auto open = [this](const std::string& path, const mvcc::StoreOptions& options) {
    return mvcc::Store::open(runtime_, engine_.engine.get(), path, engine_.options, options, {}, &store_,
                             &recovered_);
  };
  const Status status = open_checked_store(*runtime_.files, directory_, log_, options_for(engine_), open);
  return status.ok() ? open_log_(&wal_) : with_hint(status);
}

void StoppedMember::retire(std::unique_ptr<mvcc::Store> store) {
  if (!store) return;
  bool done = false;
  runtime_.executor->offload(Lane::kEngine, mvcc::Store::retire(std::move(store)), [&] { done = true; });
  wait_for(done);
}

}  // namespace quorate::server
