#include "quorate/migrate.h"

#include <algorithm>
#include <memory>
#include <optional>

#include "mvcc/store.h"
#include "server/disk/data_dir.h"
#include "server/disk/log_repair.h"
#include "server/disk/rollback_guard.h"
#include "server/state/members_record.h"
#include "snapshot/receiver.h"
#include "snapshot/source.h"
#include "telemetry/progress.h"
#include "wal/wal.h"

namespace quorate {
namespace {

using plugin::Code;
using plugin::Status;
using server::DataDir;

Status with_text(const Status& status, const std::string& what) {
  return status.ok() ? status : Status(status.code(), what + ": " + status.text());
}

class Migration {
 public:
  Migration(const MigrateEnvironment& environment, const NodeOptions& options, const std::string& to,
            Migrated* out)
      : env_(environment), runtime_(environment.runtime), options_(options), to_(to), out_(*out) {}
  ~Migration() {
    retire(std::move(store_));
    directory_.close();
  }

  Status run();

 private:
  Status open_log();
  Status open_store(const EngineChoice& engine, const std::string& directory, bool kept, bool required,
                    mvcc::Recovered* recovered);
  Status check_position() const;
  Status copy();
  Status verify(const snapshot::Receiver& receiver);
  Status make_switch();
  void retire(std::unique_ptr<mvcc::Store> store);
  void wait_for(const bool& done) {
    while (!done) env_.turn();
  }

  const MigrateEnvironment& env_;
  const Runtime& runtime_;
  const NodeOptions& options_;
  const std::string to_;
  Migrated& out_;
  DataDir directory_;
  wal::Recovered log_;
  std::unique_ptr<wal::Wal> wal_;
  EngineChoice old_, new_;
  std::unique_ptr<mvcc::Store> store_;  // the old one, then the new one
  mvcc::Recovered recovered_;           // from the old one
  wal::Base base_;                      // the new one
};

Status Migration::run() {
  if (Status s = open_log(); !s.ok()) return s;
  out_.from = DataDir::engine_of(log_.base.directory);
  if (Status s = directory_.remove_others(log_.base.directory); !s.ok()) return s;
  if (out_.from == to_) {
    out_.was_there = true;
    return {};
  }
  if (Status s = env_.load(out_.from, &old_); !s.ok()) return s;
  if (Status s = env_.load(to_, &new_); !s.ok()) return s;
  // A founding member's base is of term 1; any other stands for data that must be there.
  const bool required = log_.base.term > Term(1);
  Status status = open_store(old_, log_.base.directory, true, required, &recovered_);
  if (status.ok()) status = check_position();
  if (!status.ok()) return with_text(status, "the current engine '" + out_.from + "'");
  out_.keys = recovered_.keys;
  out_.revision = recovered_.revision;
  out_.log_entries = log_.last.index.value - std::max(recovered_.applied, log_.base.index).value;

  base_ = log_.base;
  if (status = directory_.new_engine_directory(to_, &base_.directory); !status.ok()) return status;
  // An engine that holds nothing yet (a volatile one always) leaves everything to the log.
  if (recovered_.applied) status = copy();
  retire(std::move(store_));
  if (status.ok()) status = make_switch();
  if (!status.ok()) {
    // What the switch has become is for the log to say at the next start: only then this may go.
    if (!wal_->failed()) (void)directory_.remove_others(log_.base.directory);
    return status;
  }
  return directory_.remove_others(base_.directory);
}

Status Migration::open_log() {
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
  return server::check_own_log(files, directory_.member_directory(), directory_.wal_directory(),
                               log_.metadata);
}

Status Migration::open_store(const EngineChoice& engine, const std::string& directory, bool kept,
                             bool required, mvcc::Recovered* recovered) {
  const std::string path = directory_.path(directory);
  if (Status s = runtime_.files->make_dir(path.c_str()); !s.ok()) return s;
  mvcc::StoreOptions options;
  options.cache_bytes = 1 << 20;  // nobody reads
  options.is_volatile = (engine.capabilities & plugin::kCapVolatile) != 0;
  if (options.is_volatile && kept) options.load = snapshot::load_kept(runtime_.files, path, required);
  return mvcc::Store::open(runtime_, engine.engine.get(), path, engine.options, options, {}, &store_,
                           recovered);
}

// The engine's place in the log: nothing of the log may be lost by beginning there.
Status Migration::check_position() const {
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

Status Migration::copy() {
  server::Membership members;
  if (!server::decode_members(log_.base.members, &members) ||
      !server::overlay_members(recovered_.meta, &members))
    return Status(Code::kCorruption, "the members in the log's base are malformed");
  base_.index = recovered_.applied;
  base_.term = recovered_.applied_term;
  base_.members = server::encode_members(members);

  Status status;
  mvcc::Store::Frozen frozen;
  mvcc::Store::Hash hash;
  bool done = false;
  store_->freeze(
      [&](const Status& s, mvcc::Store::Frozen f) {
        status = s;
        frozen = std::move(f);
        done = !s.ok();
      },
      [&](const mvcc::Store::Hash& h) {
        hash = h;
        done = true;
      });
  wait_for(done);
  if (status.ok() && hash.error != mvcc::ReadError::kNone) status = Status(Code::kIo, hash.text);
  if (!status.ok()) return status;

  uint64_t stream = 0;
  runtime_.random->fill(&stream, sizeof stream);
  const bool index_records = frozen.state.index_records != mvcc::IndexRecords::kNone;
  const uint64_t records = frozen.state.contents ? frozen.state.contents->records.count : 0;
  snapshot::Source source(stream, std::move(frozen), base_.members);
  std::unique_ptr<snapshot::Receiver> receiver;
  status = snapshot::Receiver::open({.files = runtime_.files,
                                     .engine = new_.engine.get(),
                                     .engine_options = new_.options,
                                     .is_volatile = (new_.capabilities & plugin::kCapVolatile) != 0,
                                     .directory = directory_.path(base_.directory),
                                     .index_records = index_records},
                                    &receiver);
  telemetry::Progress progress(runtime_, "copying the records", "records");
  for (uint64_t i = 0; status.ok() && !receiver->loader().complete(); ++i) {
    progress.report(receiver->loader().records(), records);
    plugin::Buffer chunk;
    status = source.read(i, hash.hash, &chunk);
    if (status.ok()) status = receiver->add(chunk.view());
  }
  if (status.ok()) status = receiver->close();
  return status.ok() ? verify(*receiver) : status;
}

// Opened as a node would open it, the new engine must answer what the old one does.
Status Migration::verify(const snapshot::Receiver& receiver) {
  retire(std::move(store_));
  mvcc::Recovered recovered;
  Status status = open_store(new_, base_.directory, true, true, &recovered);
  if (!status.ok()) return status;
  bool done = false;
  mvcc::Store::Hash hash;
  store_->hash_kv(0, [&](const mvcc::Store::Hash& h) {
    hash = h;
    done = true;
  });
  wait_for(done);
  if (hash.error != mvcc::ReadError::kNone) return Status(Code::kIo, hash.text);
  const mvcc::State& state = receiver.loader().head().state;
  if (hash.hash != receiver.loader().totals().hash_kv || store_->state_hash() != state.state_hash ||
      recovered.applied != recovered_.applied || recovered.keys != recovered_.keys ||
      recovered.revision != recovered_.revision)
    return Status(Code::kCorruption, "the engine '" + to_ + "' returns other data than was written to it");
  return {};
}

Status Migration::make_switch() {
  wal_->require_version(std::max(server::wal_version_for_state(recovered_.meta),
                                 server::wal_version_for_entries(log_.entries)));
  // The directory's own entry came with new_engine_directory(); what is in it was synced when it was closed.
  Status status;
  bool done = false;
  wal_->append({.base = base_}, [&](const Status& s, const wal::Appended&) {
    status = s;
    done = true;
  });
  wait_for(done);
  return status;
}

void Migration::retire(std::unique_ptr<mvcc::Store> store) {
  if (!store) return;
  bool done = false;
  runtime_.executor->offload(Lane::kEngine, mvcc::Store::retire(std::move(store)), [&] { done = true; });
  wait_for(done);
}

}  // namespace

Status migrate(const MigrateEnvironment& environment, const NodeOptions& options, const std::string& to,
               Migrated* out) {
  return Migration(environment, options, to, out).run();
}

}  // namespace quorate
