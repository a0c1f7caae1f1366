#include "mvcc/index/index_records.h"

#include <cstring>
#include <vector>

#include "mvcc/engine_views.h"
#include "telemetry/progress.h"

namespace quorate::mvcc {
namespace {

using plugin::ByteView;
using plugin::Code;
using plugin::Status;
using plugin::WriteKind;
using plugin::WriteOp;

Status malformed(ByteView record_key, const char* what) {
  Revision revision;
  bool tombstone = false;
  if (!parse_record_key(record_key, &revision, &tombstone))
    return {Code::kCorruption, "the engine holds a record with an invalid key"};
  return {Code::kCorruption, "the record of " + describe(revision) + " " + what};
}

// Changes of index records, with the bytes that they refer to.
class IndexChanges {
 public:
  Status put(ByteView record_key, ByteView record) {
    bytes_.append(kIndexPrefix).append(as_text(record_key));
    const size_t key_end = bytes_.size();
    if (!append_index_record(record_key, record, &bytes_))
      return malformed(record_key, "is not a key-value of that revision");
    ends_.push_back({key_end, bytes_.size()});
    return {};
  }
  void remove(ByteView record_key) {
    bytes_.append(kIndexPrefix).append(as_text(record_key));
    ends_.push_back({bytes_.size(), bytes_.size()});
  }
  // Follows the changes of records in `batch`.
  Status follow(plugin::View<WriteOp> batch) {
    for (const WriteOp& op : batch) {
      if (op.keyspace != kRecordsKeyspace) continue;
      if (op.kind != WriteKind::kPut) {
        remove(op.key);
      } else if (Status s = put(op.key, {op.value.data, op.value.size - kChecksumSize}); !s.ok()) {
        return s;
      }
    }
    return {};
  }
  size_t count() const { return ends_.size(); }

  // Writes `others` and then these changes as one batch.
  Status write(plugin::Store* store, plugin::View<WriteOp> others, plugin::Mark mark) const {
    std::vector<WriteOp> batch;
    batch.reserve(others.size + ends_.size());
    batch.assign(others.begin(), others.end());
    append_to(batch);
    return store->write({batch.data(), batch.size()}, mark);
  }

  void append_to(std::vector<WriteOp>& batch) const {
    size_t at = 0;
    for (const auto [key_end, end] : ends_) {
      batch.push_back({end == key_end ? WriteKind::kDelete : WriteKind::kPut,
                       kMetaKeyspace,
                       {bytes_.data() + at, key_end - at},
                       {bytes_.data() + key_end, end - key_end}});
      at = end;
    }
  }

 private:
  struct Ends {
    size_t key, value;  // in bytes_; a removal has no value
  };
  std::string bytes_;
  std::vector<Ends> ends_;
};

class Conversion final : private plugin::ReadSink {
 public:
  Conversion(const Runtime& runtime, plugin::Store* store, State* state)
      : runtime_(runtime), store_(store), state_(*state), mark_(state->batch) {}

  // The engine keeps a prefix of these batches, so the first one covers every crash.
  Status run(bool rebuild) {
    Status status = set_state(IndexRecords::kUnusable);
    if (status.ok()) status = convert(kMetaKeyspace, kIndexPrefix, kIndexEnd, "removing the index records");
    if (status.ok() && rebuild) status = convert(kRecordsKeyspace, {}, {}, "writing the index records");
    if (status.ok()) status = set_state(rebuild ? IndexRecords::kComplete : IndexRecords::kNone);
    return status.ok() ? store_->sync(mark_) : status;
  }

 private:
  static constexpr uint64_t kStepBytes = 16u << 20;
  static constexpr size_t kStepRecords = 16384;

  Status set_state(IndexRecords index_records) {
    state_.index_records = index_records;
    state_.batch = ++mark_;
    const std::string bytes = state_.encode();
    const WriteOp put{WriteKind::kPut, kMetaKeyspace, as_bytes(kStateKey), as_bytes(bytes)};
    return store_->write({&put, 1}, mark_);
  }

  // No view is open during a write: it would keep an engine such as LMDB from reusing space.
  Status convert(uint32_t keyspace, std::string_view first, std::string_view end, std::string_view message) {
    telemetry::Progress progress(runtime_, message, "records");
    keyspace_ = keyspace;
    uint64_t done = 0;
    for (std::string begin(first);; begin = resume_) {
      if (Status s = read_step(begin, end); !s.ok()) return s;
      if (changes_.count() == 0) return {};
      if (Status s = changes_.write(store_, {}, ++mark_); !s.ok()) return s;
      progress.report(done += changes_.count(), state_.contents ? state_.contents->records.count : 0);
      if (resume_.empty()) return {};
    }
  }

  Status read_step(const std::string& begin, std::string_view end) {
    changes_ = {};
    step_bytes_ = 0;
    resume_.clear();
    plugin::Ref<plugin::ReadView> view;
    if (Status s = open_view(store_, &view); !s.ok()) return s;
    plugin::ScanOptions options;
    options.keyspace = keyspace_;
    options.begin = as_bytes(begin);
    options.end = as_bytes(end);
    options.fill_cache = 0;
    const Status status = view->scan(options, this);
    return damage_.ok() ? status : damage_;
  }

  uint32_t entry(uint64_t, uint32_t, ByteView key, ByteView value) noexcept override {
    if (step_bytes_ >= kStepBytes || changes_.count() >= kStepRecords) {
      resume_ = as_text(key);
      return 0;
    }
    step_bytes_ += value.size;
    ByteView record;
    if (keyspace_ == kMetaKeyspace)
      changes_.remove(as_bytes(as_text(key).substr(kIndexPrefix.size())));
    else
      damage_ =
          open_record(key, value, &record) ? changes_.put(key, record) : malformed(key, "fails its checksum");
    return damage_.ok() ? 1 : 0;
  }

  const Runtime& runtime_;
  plugin::Store* const store_;
  State& state_;
  plugin::Mark mark_;
  uint32_t keyspace_ = 0;
  IndexChanges changes_;
  uint64_t step_bytes_ = 0;
  std::string resume_;  // the first key of the next step; empty: none
  Status damage_;
};

}  // namespace

bool append_index_record(ByteView record_key, ByteView record, std::string* out) {
  Revision revision;
  bool tombstone = false;
  KeyValueView kv;
  if (!parse_record_key(record_key, &revision, &tombstone) || !decode(record, &kv) || kv.key.empty() ||
      (!tombstone && kv.mod != revision.main) || record.size > UINT32_MAX)
    return false;
  kv.value = {};
  kv.mod = 0;
  const auto record_size = static_cast<uint32_t>(record.size);
  const size_t at = out->size(), size = sizeof record_size + encoded_size(kv);
  out->resize(at + size + kChecksumSize);
  auto* const into = reinterpret_cast<uint8_t*>(out->data()) + at;
  std::memcpy(into, &record_size, sizeof record_size);
  encode(kv, into + sizeof record_size);
  store_checksum(record_checksum(record_key, {into, size}), into + size);
  return true;
}

bool open_index_record(ByteView record_key, ByteView stored, KeyValueView* kv, uint32_t* record_size) {
  ByteView bytes;
  if (!open_record(record_key, stored, &bytes) || bytes.size < sizeof *record_size) return false;
  std::memcpy(record_size, bytes.data, sizeof *record_size);
  return decode({bytes.data + sizeof *record_size, bytes.size - sizeof *record_size}, kv) && !kv->key.empty();
}

Status write_with_index_records(plugin::Store* store, plugin::View<WriteOp> batch, plugin::Mark mark) {
  IndexChanges changes;
  const Status status = changes.follow(batch);
  return status.ok() ? changes.write(store, batch, mark) : status;
}

// Index records come first: the node's meta records, which may be among `puts`, have higher keys.
Status load_with_index_records(plugin::BulkLoader* loader, plugin::View<WriteOp> puts) {
  IndexChanges changes;
  if (Status s = changes.follow(puts); !s.ok()) return s;
  std::vector<WriteOp> all;
  all.reserve(changes.count() + puts.size);
  changes.append_to(all);
  all.insert(all.end(), puts.begin(), puts.end());
  return loader->load({all.data(), all.size()});
}

Status convert_index_records(const Runtime& runtime, plugin::Store* store, bool rebuild, State* state) {
  return Conversion(runtime, store, state).run(rebuild);
}

}  // namespace quorate::mvcc
