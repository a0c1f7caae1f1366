#include "snapshot/source.h"

#include <algorithm>
#include <utility>

namespace quorate::snapshot {
namespace {

using plugin::ByteView;
using plugin::Code;
using plugin::Status;

// A follower asks for a few chunks at a time; one that asks for more than that ahead is not one.
constexpr uint64_t kMostAhead = 16;

// Index records belong to one engine. The receiver makes its own, if it wants them.
mvcc::State without_index_records(mvcc::State state) {
  state.index_records = mvcc::IndexRecords::kNone;
  return state;
}

}  // namespace

// Fills one chunk from a scan, and notes where the next one begins.
class Source::Sink final : public plugin::ReadSink {
 public:
  Sink(ChunkWriter* chunk, Place* place, std::optional<SplitValue>* split)
      : chunk_(*chunk), place_(*place), split_(*split) {}

  uint32_t entry(uint64_t, uint32_t, ByteView key, ByteView value) noexcept override {
    // The state is the head's, and the receiver's engine gets one of its own.
    if (place_.keyspace == mvcc::kMetaKeyspace && as_text(key) == mvcc::kStateKey) return 1;
    if (as_text(key) != place_.key) place_.offset = 0;
    const uint64_t offset = place_.offset;
    if (offset > value.size) {
      status = Status(Code::kCorruption, "the engine's view has changed");
      return stop();
    }
    EntryPart entry{place_.keyspace, key, value.size, offset, {value.data + offset, value.size - offset}};
    const bool fits = offset == 0 && head_size(entry, false) + value.size <= chunk_.room();
    if (fits) {
      write_entry(entry, false, &chunk_);
    } else if (!chunk_.empty()) {
      place_.key.assign(key.chars(), key.size);
      return stop();  // perhaps it fits into the next one
    } else {
      const uint64_t head = head_size(entry, true);
      if (head >= chunk_.room()) {
        status = Status(Code::kCorruption, "the engine has a key of " + std::to_string(key.size) + " bytes");
        return stop();
      }
      entry.bytes.size = std::min(entry.bytes.size, chunk_.room() - head);
      write_entry(entry, true, &chunk_);
      if (offset + entry.bytes.size < value.size) {
        place_.key.assign(key.chars(), key.size);
        place_.offset = offset + entry.bytes.size;
        if (!split_ || !split_->is_at(place_))
          split_ = SplitValue{place_.keyspace, place_.key, std::string(as_text(value))};
        return stop();
      }
    }
    place_.offset = 0;
    ++place_.entries[place_.keyspace];
    return place_.keyspace == mvcc::kRecordsKeyspace ? check_record(key, value) : 1;
  }

  Status status;
  bool full = false;

 private:
  uint32_t check_record(ByteView key, ByteView value) {
    mvcc::Revision revision;
    bool tombstone = false;
    ByteView record;
    if (!mvcc::parse_record_key(key, &revision, &tombstone) || !mvcc::open_record(key, value, &record)) {
      status = Status(Code::kCorruption, "the record of " + mvcc::describe(revision) + " fails its checksum");
      return stop();
    }
    place_.records += mvcc::tally_of(revision, tombstone);
    return 1;
  }
  uint32_t stop() {
    full = true;
    return 0;
  }
  ChunkWriter& chunk_;
  Place& place_;
  std::optional<SplitValue>& split_;
};

Source::Source(uint64_t stream, mvcc::Store::Frozen frozen, std::string members, uint64_t chunk_bytes)
    : stream_(stream),
      view_(std::move(frozen.view)),
      head_{without_index_records(frozen.state), std::move(members)},
      chunk_bytes_(std::clamp(chunk_bytes, kMinChunkBytes, kMaxChunkBytes)),
      places_(1) {}

Status Source::read(uint64_t number, plugin::Buffer* out) {
  if (number == 0) {
    *out = write_head(stream_, head_);
    return {};
  }
  if (number > places_.size() + kMostAhead || (last_ != 0 && number > last_))
    return Status(Code::kNotFound, "the snapshot has no chunk " + std::to_string(number) + " yet");
  for (;;) {
    const uint64_t at = std::min<uint64_t>(number, places_.size());
    const Place& place = places_[at - 1];
    if (place.keyspace == mvcc::kKeyspaces) {
      last_ = at;
      if (at != number) return Status(Code::kNotFound, "the snapshot ends with chunk " + std::to_string(at));
      if (const auto& contents = head_.state.contents; contents && contents->records != place.records)
        return Status(Code::kCorruption, mvcc::describe_difference(contents->records, place.records));
      *out = write_end(stream_, number, {place.entries});
      return {};
    }
    Place next;
    if (Status s = cut(at, place, out, &next); !s.ok()) return s;
    if (at == places_.size()) places_.push_back(std::move(next));
    if (at == number) return {};
  }
}

Status Source::cut(uint64_t number, Place place, plugin::Buffer* out, Place* next) {
  ChunkWriter chunk(ChunkKind::kEntries, stream_, number, chunk_bytes_);
  Sink sink(&chunk, &place, &split_);
  if (split_ && split_->is_at(place)) {
    sink.entry(0, 1, as_bytes(split_->key), as_bytes(split_->value));
    if (!sink.status.ok()) return sink.status;
    if (!sink.full) {
      split_.reset();
      place.key.push_back('\0');  // the scan goes on after it
    }
  }
  while (!sink.full && place.keyspace < mvcc::kKeyspaces) {
    const std::string begin = place.key;  // the sink moves the place on
    plugin::ScanOptions options;
    options.keyspace = place.keyspace;
    options.begin = as_bytes(begin);
    // No reading ahead: each chunk is a scan of its own, and an engine reads ahead in every file that it
    // merges.
    options.fill_cache = 0;
    Status status = view_->scan(options, &sink);
    if (!sink.status.ok()) return sink.status;
    if (!status.ok()) return status;
    if (sink.full) break;
    ++place.keyspace;
    place.key = mvcc::kStateKey;  // after the index records
    place.offset = 0;
  }
  *out = chunk.finish();
  *next = std::move(place);
  return {};
}

}  // namespace quorate::snapshot
