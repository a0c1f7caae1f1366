#include "quorate/migrate.h"

#include <algorithm>
#include <memory>
#include <optional>

#include "mvcc/store.h"
#include "server/disk/data_dir.h"
#include "server/disk/stopped_member.h"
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

class Migration : server::StoppedMember {
 public:
  Migration(const MigrateEnvironment& environment, const NodeOptions& options, const std::string& to,
            Migrated* out)
      : StoppedMember(environment, options), to_(to), out_(*out) {}
  ~Migration() { retire(std::move(store_)); }

  Status run();

 private:
  Status copy();
  Status hash_keys(uint32_t* out);
  Status verify(const snapshot::Receiver& receiver, uint32_t old_hash);
  Status make_switch();

  const std::string to_;
  Migrated& out_;
  EngineChoice new_;
  wal::Base base_;  // the new one
};

Status Migration::run() {
  if (Status s = read_log(); !s.ok()) return s;
  out_.from = DataDir::engine_of(log_.base.directory);
  out_.was_there = out_.from == to_;
  if (out_.was_there) return open_engine();  // which removes what an interrupted run has left
  if (Status s = env_.load(to_, &new_); !s.ok()) return s;
  Status status = open_engine();
  if (!status.ok()) return status;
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

Status Migration::copy() {
  server::Membership members;
  if (!server::decode_members(log_.base.members, &members) ||
      !server::overlay_members(recovered_.meta, &members))
    return Status(Code::kCorruption, "the members in the log's base are malformed");
  base_.index = recovered_.applied;
  base_.term = recovered_.applied_term;
  base_.members = server::encode_members(members);

  uint32_t hash = 0;
  Status status = hash_keys(&hash);
  if (!status.ok()) return status;
  mvcc::Store::Frozen frozen;
  bool done = false;
  store_->freeze([&](const Status& s, mvcc::Store::Frozen f) {
    status = s;
    frozen = std::move(f);
    done = true;
  });
  wait_for(done);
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
    status = source.read(i, &chunk);
    if (status.ok()) status = receiver->add(chunk.view());
  }
  if (status.ok()) status = receiver->close();
  return status.ok() ? verify(*receiver, hash) : status;
}

Status Migration::hash_keys(uint32_t* out) {
  bool done = false;
  Status status;
  store_->hash_kv(0, [&](const mvcc::Store::Hash& hash) {
    if (hash.error != mvcc::ReadError::kNone) status = Status(Code::kIo, hash.text);
    *out = hash.hash;
    done = true;
  });
  wait_for(done);
  return status;
}

// Opened as a node would open it, the new engine must answer what the old one does.
Status Migration::verify(const snapshot::Receiver& receiver, uint32_t old_hash) {
  retire(std::move(store_));
  mvcc::Recovered recovered;
  Status status = open_store(new_, base_.directory, &recovered);
  uint32_t hash = 0;
  if (status.ok()) status = hash_keys(&hash);
  if (!status.ok()) return status;
  const mvcc::State& state = receiver.loader().head().state;
  if (hash != old_hash || store_->state_hash() != state.state_hash ||
      recovered.applied != recovered_.applied || recovered.keys != recovered_.keys ||
      recovered.revision != recovered_.revision)
    return Status(Code::kCorruption, "the engine '" + to_ + "' returns other data than was written to it");
  return {};
}

Status Migration::make_switch() {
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

}  // namespace

Status migrate(const MigrateEnvironment& environment, const NodeOptions& options, const std::string& to,
               Migrated* out) {
  return Migration(environment, options, to, out).run();
}

}  // namespace quorate
