#include "server/disk/stopped_member.h"

#include "server/disk/log_repair.h"
#include "snapshot/receiver.h"
#include "telemetry/log.h"

namespace quorate::server {
namespace {

using plugin::Code;
using plugin::Status;

Status with_text(const Status& status, const std::string& what) {
  return status.ok() ? status : Status(status.code(), what + ": " + status.text());
}

}  // namespace

Status StoppedMember::open_log() {
  FileSystem& files = *runtime_.files;
  plugin::FileStat stat;
  const std::string& data = options_.data_directory;
  if (Status s = files.stat((data + "/member").c_str(), &stat); s.code() == Code::kNotFound)
    return Status(Code::kNotFound, "there is no member's data in " + data);
  if (Status s = directory_.open(files, data, options_.wal_directory); !s.ok())
    return s.code() == Code::kBusy ? with_text(s, "the node must be stopped first") : s;
  const wal::Options options{.directory = directory_.wal_directory(),
                             .segment_bytes = options_.wal_segment_bytes};
  Status status = wal::Wal::recover(runtime_, options, &log_, &wal_);
  if (status.code() == Code::kNotFound)
    return Status(Code::kNotFound, "there is no write-ahead log in " + directory_.wal_directory() +
                                       "; if it is elsewhere, name it with --wal-dir");
  if (log_.corruption) {
    return Status(Code::kCorruption, "the write-ahead log is damaged: " + log_.corruption->file +
                                         " at offset " + std::to_string(log_.corruption->offset) + ": " +
                                         log_.corruption->what + "; nothing was changed");
  }
  if (!status.ok()) return status;
  if (log_.torn_tail)
    log_warn(runtime_.log,
             "the last batch of the write-ahead log is incomplete or damaged, and is left out. After a power "
             "cut it was never acknowledged");
  return check_own_log(files, directory_.member_directory(), directory_.wal_directory(), log_.metadata);
}

Status StoppedMember::open_store(const EngineChoice& engine, const std::string& directory, bool kept,
                                 bool required, mvcc::Recovered* recovered) {
  const std::string path = directory_.path(directory);
  if (Status s = runtime_.files->make_dir(path.c_str()); !s.ok()) return s;
  mvcc::StoreOptions options;
  options.cache_bytes = 1 << 20;  // little is read
  options.is_volatile = (engine.capabilities & plugin::kCapVolatile) != 0;
  if (options.is_volatile && kept) options.load = snapshot::load_kept(runtime_.files, path, required);
  return mvcc::Store::open(runtime_, engine.engine.get(), path, engine.options, options, {}, &store_,
                           recovered);
}

// The engine's place in the log: nothing of the log may be lost by beginning there.
Status StoppedMember::check_position() const {
  const Index applied = recovered_.applied;
  if (!applied && log_.base.term <= Term(1)) return {};
  const std::string at = "holds the state of index " + std::to_string(applied.value);
  if (applied < log_.start.index || applied < log_.base.index)
    return Status(Code::kCorruption, at + ", and the log begins behind it");
  if (applied > log_.last.index)
    return Status(Code::kCorruption, at + ", and the log ends at " + std::to_string(log_.last.index.value));
  const Term term = applied == log_.start.index
                        ? log_.start.term
                        : log_.entries[applied.value - log_.start.index.value - 1].term;
  if (term != recovered_.applied_term)
    return Status(Code::kCorruption, at + ", which the log has with another term");
  return {};
}

Status StoppedMember::open_engine() {
  const std::string name(DataDir::engine_of(log_.base.directory));
  if (Status s = env_.load(name, &engine_); !s.ok()) return s;
  // A founding member's base is of term 1; any other stands for data that must be there.
  Status status = open_store(engine_, log_.base.directory, true, log_.base.term > Term(1), &recovered_);
  if (status.ok()) status = check_position();
  return with_text(status, "the current engine '" + name + "'");
}

void StoppedMember::retire(std::unique_ptr<mvcc::Store> store) {
  if (!store) return;
  bool done = false;
  runtime_.executor->offload(Lane::kEngine, mvcc::Store::retire(std::move(store)), [&] { done = true; });
  wait_for(done);
}

}  // namespace quorate::server
