#include "snapshot/loader.h"

#include <utility>

#include "mvcc/index/index_records.h"

namespace quorate::snapshot {
namespace {

using plugin::ByteView;
using plugin::Code;
using plugin::Status;

Status damaged(const std::string& text) { return Status(Code::kCorruption, "the snapshot " + text); }

// What the store itself could have written under that key.
bool is_ours(uint32_t keyspace, ByteView key) {
  if (keyspace == mvcc::kMetaKeyspace) return key.size > 1 && key.chars()[0] == mvcc::kNodeMetaPrefix;
  mvcc::Revision revision;
  bool tombstone = false;
  return mvcc::parse_record_key(key, &revision, &tombstone);
}

// Null: the engine has none, or there is no engine.
plugin::BulkLoader* bulk_loader_of(plugin::Store* store) {
  return store == nullptr ? nullptr : static_cast<plugin::BulkLoader*>(store->query(plugin::BulkLoader::kId));
}

}  // namespace

Status Loader::add(ByteView bytes) {
  Chunk chunk;
  if (Status s = open_chunk(bytes, &chunk); !s.ok()) return s;
  if (chunk.number != next_ || complete())
    return damaged("sent chunk " + std::to_string(chunk.number) + " where " + std::to_string(next_) +
                   " was expected");
  if (next_ != 0 && chunk.stream != stream_) return damaged("sent a chunk of another snapshot");
  if ((chunk.kind == ChunkKind::kHead) != (next_ == 0))
    return damaged("does not begin with exactly one header chunk");
  Status status;
  if (chunk.kind == ChunkKind::kHead) {
    status = read_head(chunk.body, &head_);
    stream_ = chunk.stream;
  } else {
    status = chunk.kind == ChunkKind::kEntries ? add_entries(chunk.body) : finish(chunk.body);
  }
  if (status.ok()) ++next_;
  return status;
}

Status Loader::add_entries(ByteView body) {
  Batch batch;
  while (body.size != 0) {
    EntryPart entry;
    if (!next_entry(&body, &entry)) return damaged("has a malformed entry");
    if (Status s = collect(entry, &batch); !s.ok()) return s;
  }
  plugin::BulkLoader* const bulk = bulk_loader_of(store_);
  if (bulk == nullptr) return write(batch.operations);
  const plugin::View<plugin::WriteOp> puts(batch.operations.data(), batch.operations.size());
  return index_records_ ? mvcc::load_with_index_records(bulk, puts) : bulk->load(puts);
}

Status Loader::check_order(const EntryPart& entry) {
  const std::string_view key = as_text(entry.key);
  if (part_of_ != 0) {
    const bool goes_on = entry.keyspace == keyspace_ && key == key_ && entry.value_size == part_of_ &&
                         entry.offset == part_.size();
    return goes_on ? Status() : damaged("has a truncated value");
  }
  const bool ascends = entry.keyspace > keyspace_ || (entry.keyspace == keyspace_ && key > key_);
  if (!ascends || entry.offset != 0) return damaged("has entries out of order");
  if (!is_ours(entry.keyspace, entry.key)) return damaged("has an entry with an invalid key");
  keyspace_ = entry.keyspace;
  key_ = key;
  return {};
}

Status Loader::collect(const EntryPart& entry, Batch* batch) {
  if (Status s = check_order(entry); !s.ok()) return s;
  ByteView value = entry.bytes;
  if (!entry.is_whole()) {
    if (value.size == 0) return damaged("has an empty part of a value");
    part_.append(value.chars(), value.size);
    part_of_ = entry.value_size;
    if (part_.size() < part_of_) return {};
    // Only one can have begun in an earlier chunk.
    if (!batch->value.empty()) return damaged("has a value that is split needlessly");
    batch->value = std::exchange(part_, {});
    part_of_ = 0;
    value = as_bytes(batch->value);
  }
  ByteView record;
  if (!mvcc::open_record(entry.key, value, &record))
    return damaged("has an entry that fails its own checksum: the sender's engine is damaged");
  batch->operations.push_back({plugin::WriteKind::kPut, entry.keyspace, entry.key, value});
  ++entries_[entry.keyspace];
  mvcc::Revision revision;
  bool tombstone = false;
  if (entry.keyspace == mvcc::kRecordsKeyspace && mvcc::parse_record_key(entry.key, &revision, &tombstone))
    digest_ += mvcc::digest_of(mvcc::tally_of(revision, tombstone), value);
  return {};
}

Status Loader::finish(ByteView body) {
  Totals totals;
  if (Status s = read_totals(body, &totals); !s.ok()) return s;
  if (part_of_ != 0 || totals.entries != entries_) return damaged("is incomplete");
  if (plugin::BulkLoader* const bulk = bulk_loader_of(store_)) {
    if (Status s = bulk->finish_load(); !s.ok()) return s;
  }
  // Last of all, and atomic: from here on the engine is a store's.
  mvcc::State state = head_.state;
  state.batch = mark_ + 1;
  state.index_records = index_records_ ? mvcc::IndexRecords::kComplete : mvcc::IndexRecords::kNone;
  const std::string bytes = state.encode();
  Status status =
      write({{plugin::WriteKind::kPut, mvcc::kMetaKeyspace, as_bytes(mvcc::kStateKey), as_bytes(bytes)}});
  if (status.ok() && store_ != nullptr) status = store_->sync(mark_);
  is_complete_ = status.ok();
  return status;
}

Status Loader::write(const std::vector<plugin::WriteOp>& operations) {
  if (operations.empty()) return {};
  ++mark_;
  if (store_ == nullptr) return {};
  const plugin::View<plugin::WriteOp> batch(operations.data(), operations.size());
  return index_records_ ? mvcc::write_with_index_records(store_, batch, mark_) : store_->write(batch, mark_);
}

}  // namespace quorate::snapshot
