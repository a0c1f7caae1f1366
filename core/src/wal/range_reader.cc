#include "wal/range_reader.h"

#include "base/crc32c.h"
#include "wal/segment_reader.h"

namespace quorate::wal {

using plugin::Buffer;
using plugin::ByteView;
using plugin::Code;

namespace {

constexpr uint64_t kReadAhead = 128 << 10;

class RangeReader {
 public:
  RangeReader(const SegmentDirectory& directory, const EntryRange& range, const ReadCursor& from,
              uint64_t bytes)
      : directory_(directory), range_(range), wanted_bytes_(bytes), at_(from) {
    at_.next = range.first;
  }

  Status read(uint64_t last_sequence, ReadResult* out) {
    for (; at_.sequence <= last_sequence; ++at_.sequence, at_.offset = 0) {
      if (Status s = read_segment(); !s) return s;
      if (!done()) continue;
      *out = {std::move(entries_), at_};
      return {};
    }
    return damaged("entry " + std::to_string(at_.next.value) + " is missing");
  }

 private:
  bool done() const { return at_.next > range_.last || (bytes_ >= wanted_bytes_ && !entries_.empty()); }

  Status damaged(const std::string& what) const { return Status(Code::kCorruption, path_ + ": " + what); }

  // A segment may be retained at any moment, so that name is tried second.
  Status open(Reader* reader, SegmentHeader* header) {
    path_ = directory_.segment_path(at_.sequence);
    Status s = reader->open(directory_.files(), path_);
    if (s.code() == Code::kNotFound) {
      path_ = directory_.retained_path(at_.sequence);
      s = reader->open(directory_.files(), path_);
    }
    if (!s) return s;
    if (find_header(reader, header, &s) == HeaderCheck::kGood && header->sequence == at_.sequence) return {};
    return s.ok() ? damaged("the segment header is damaged") : std::move(s);
  }

  // Returns at the first place that is no batch. The next segment's header tells whether that was the end.
  Status read_segment() {
    const std::string previous = path_;
    Reader reader(kReadAhead);
    SegmentHeader header;
    if (Status s = open(&reader, &header); !s) return s;
    if (at_.offset == 0) {
      if (!previous.empty() && at_.batch != header.first_batch)
        return Status(Code::kCorruption, previous + ": batch " + std::to_string(at_.batch) + " is damaged");
      at_.offset = header.data_start();
      at_.batch = header.first_batch;
    }
    while (!done() && at_.offset + kSector <= std::min(header.segment_bytes, reader.size())) {
      ByteView raw;
      BatchHeader batch;
      if (Status s = reader.at(at_.offset, kSector, &raw); !s) return s;
      if (!begins_batch(raw, header, at_.offset, at_.batch, &batch)) break;
      if (Status s = reader.at(at_.offset, batch.padded_bytes(), &raw); !s) return s;
      const bool whole = raw.size == batch.padded_bytes() &&
                         crc32c(raw.data + kBatchFixed, raw.size - kBatchFixed) == batch.payload_crc;
      if (!whole || !take_entries({raw.data + kBatchFixed, batch.length}))
        return damaged("batch " + std::to_string(at_.batch) + " is damaged");
      if (at_.next > range_.last) break;  // the next range may begin in this batch
      at_.offset += batch.padded_bytes();
      ++at_.batch;
    }
    return {};
  }

  // False: a record is malformed.
  bool take_entries(ByteView records) {
    Buffer shared;  // one copy of the batch; its entries are slices
    ByteView rest = records;
    Record record;
    const char* error = nullptr;
    while (at_.next <= range_.last && next_record(&rest, &record, &error)) {
      if (record.type != RecordType::kEntry) continue;
      raft::Entry entry;
      ByteView data;
      if (decode_entry(record, &entry, &data) != nullptr) return false;
      if (entry.index != at_.next || entry.term != range_.term) continue;
      if (!data.empty()) {
        if (shared.empty()) shared = Buffer::copy_of(records);
        entry.data = shared.slice(static_cast<uint64_t>(data.data - records.data), data.size);
      }
      bytes_ += entry.bytes();
      entries_.push_back(std::move(entry));
      ++at_.next;
    }
    return error == nullptr;
  }

  const SegmentDirectory& directory_;
  const EntryRange range_;
  const uint64_t wanted_bytes_;
  ReadCursor at_;
  std::string path_;  // of the segment that was opened last
  std::vector<raft::Entry> entries_;
  uint64_t bytes_ = 0;
};

}  // namespace

Status read_range(const SegmentDirectory& directory, const EntryRange& range, const ReadCursor& from,
                  uint64_t last_sequence, uint64_t bytes, ReadResult* out) {
  return RangeReader(directory, range, from, bytes).read(last_sequence, out);
}

}  // namespace quorate::wal
