#include "backup/database.h"

#include <algorithm>
#include <optional>
#include <unordered_map>
#include <unordered_set>

#include "base/crc32c.h"
#include "snapshot/chunk.h"

namespace quorate::backup {
namespace {

using plugin::Code;
using plugin::Status;

struct Record {
  mvcc::Revision revision;
  bool tombstone = false;
  mvcc::KeyValueView kv;
};

Status parse_record(std::string_view key, std::string_view value, Record* out) {
  if (!mvcc::parse_record_key(as_bytes(key), &out->revision, &out->tombstone))
    return {Code::kCorruption, "the database is damaged: bucket 'key' has an entry that is not a revision"};
  // `etcdutl snapshot restore --bump-revision` leaves an empty record at the new revision.
  if (value.empty()) return {};
  const mvcc::KeyValueView& kv = out->kv;
  const bool valid =
      mvcc::decode(as_bytes(value), &out->kv) && !kv.key.empty() &&
      value.size() < snapshot::kMaxValueBytes - mvcc::kChecksumSize &&
      (out->tombstone || (kv.mod == out->revision.main && kv.create > 0 && kv.create <= kv.mod &&
                          kv.version > 0 && kv.version <= mvcc::State::kMaxRevision));
  if (valid) return {};
  return {Code::kCorruption,
          "the database is damaged: the record of " + mvcc::describe(out->revision) + " is malformed"};
}

// Packs the engine's entries into chunks.
class ChunkStream {
 public:
  using Add = std::function<Status(plugin::ByteView)>;
  explicit ChunkStream(const Add& add) : add_(add) {}

  Status begin(const mvcc::State& state) { return add_(snapshot::write_head(kStream, {state, {}}).view()); }

  // Appends the checksum to *record.
  Status put(uint32_t keyspace, std::string_view key, std::string* record) {
    uint8_t checksum[mvcc::kChecksumSize];
    mvcc::store_checksum(mvcc::record_checksum(as_bytes(key), as_bytes(*record)), checksum);
    record->append(reinterpret_cast<const char*>(checksum), sizeof checksum);
    ++totals_.entries[keyspace];
    snapshot::EntryPart entry{keyspace, as_bytes(key), record->size(), 0, as_bytes(*record)};
    const uint64_t whole = snapshot::head_size(entry, false) + record->size();
    if (chunk_ && whole > chunk_->room()) {
      if (Status s = flush(); !s.ok()) return s;
    }
    if (whole <= chunk().room()) {
      snapshot::write_entry(entry, false, &chunk());
      return {};
    }
    for (; entry.offset < record->size(); entry.offset += entry.bytes.size) {
      entry.bytes = as_bytes(std::string_view(*record).substr(entry.offset));
      entry.bytes.size = std::min(entry.bytes.size, chunk().room() - snapshot::head_size(entry, true));
      snapshot::write_entry(entry, true, &chunk());
      if (Status s = flush(); !s.ok()) return s;
    }
    return {};
  }

  Status end() {
    if (Status s = flush(); !s.ok()) return s;
    return add_(snapshot::write_end(kStream, number_, totals_).view());
  }

 private:
  static constexpr uint64_t kStream = 1;

  snapshot::ChunkWriter& chunk() {
    if (!chunk_) chunk_.emplace(snapshot::ChunkKind::kEntries, kStream, number_++, snapshot::kMaxChunkBytes);
    return *chunk_;
  }
  Status flush() {
    if (!chunk_) return {};
    const plugin::Buffer bytes = chunk_->finish();
    chunk_.reset();
    return add_(bytes.view());
  }

  const Add& add_;
  uint64_t number_ = 1;
  std::optional<snapshot::ChunkWriter> chunk_;
  snapshot::Totals totals_;
};

}  // namespace

Status Database::open(FileSystem& files, const std::string& path) {
  plugin::FileStat stat;
  if (Status s = files.stat(path.c_str(), &stat); !s.ok()) return s;
  if (stat.is_directory != 0) return {Code::kInvalid, "it is a directory"};
  // Also keeps a pipe from being opened, which would block.
  if (stat.size == 0) return {Code::kCorruption, "it is empty, or not a regular file"};
  plugin::Ref<File> file;
  if (Status s = files.open(path.c_str(), plugin::kOpenRead, file.out()); !s.ok()) return s;
  return open(std::move(file), stat.size);
}

Status Database::open(plugin::Ref<File> file, uint64_t size) {
  file_ = std::move(file);
  size_ = size;
  if (Status s = bolt_.open(file_.get(), size); !s.ok()) return s;
  return read_summary(bolt_, &summary_);
}

// etcd's rule: a database is a whole number of sectors.
bool Database::has_digest() const { return size_ % 512 == Sha256::kBytes; }

Status Database::compute_digest(Sha256& sha256, const Progress& progress, std::string* out) const {
  const uint64_t end = has_digest() ? size_ - Sha256::kBytes : size_;
  std::string buffer(1u << 20, '\0');
  uint64_t got = 0;
  for (uint64_t offset = 0; offset < end; offset += got) {
    if (Status s =
            file_->read_at(offset, buffer.data(), std::min<uint64_t>(buffer.size(), end - offset), &got);
        !s.ok())
      return s;
    if (got == 0) return {Code::kCorruption, "the file was truncated while it was read"};
    sha256.add({buffer.data(), got});
    if (progress) progress(offset + got);
  }
  *out = sha256.finish();
  return {};
}

Status Database::stored_digest(std::string* out) const {
  out->resize(Sha256::kBytes);
  uint64_t got = 0;
  Status status = file_->read_at(size_ - Sha256::kBytes, out->data(), out->size(), &got);
  out->resize(got);
  return status;
}

Status Database::check_digest(const std::string& computed) const {
  std::string stored;
  if (Status s = stored_digest(&stored); !s.ok()) return s;
  if (stored == computed) return {};
  return {Code::kCorruption, "the snapshot is damaged: its SHA-256 does not match its contents"};
}

Status Database::status(SnapshotStatus* out) const {
  *out = {.total_size = static_cast<int64_t>(bolt_.bytes()), .version = summary_.storage_version};
  const auto hash = [&](std::string_view bytes) {
    out->hash = crc32c(bytes.data(), bytes.size(), out->hash);
  };
  std::unordered_set<std::string> live;
  for (const std::string& bucket : bolt_.buckets()) {
    hash(bucket);
    Status status = bolt_.for_each(bucket, [&](std::string_view key, std::string_view value) {
      hash(key);
      hash(value);
      if (bucket != kKeyBucket) return Status();
      Record record;
      if (Status s = parse_record(key, value, &record); !s.ok()) return s;
      out->revision = record.revision.main;
      if (record.tombstone)
        live.erase(std::string(record.kv.key));
      else
        live.emplace(record.kv.key);
      return Status();
    });
    if (!status.ok()) return status;
  }
  out->revision = std::max(out->revision, summary_.compacted);  // a raised revision has no record
  out->total_keys = static_cast<int64_t>(live.size());
  return {};
}

Status Database::hash_kv(int64_t revision, uint32_t* out) const {
  if (revision < summary_.compacted) return {Code::kInvalid, "required revision has been compacted"};
  if (revision > summary_.revision) return {Code::kInvalid, "required revision is a future revision"};
  const auto for_each = [&](const auto& visit) {
    return bolt_.for_each(kKeyBucket, [&](std::string_view key, std::string_view value) {
      Record record;
      Status status = parse_record(key, value, &record);
      if (status.ok() && record.revision.main <= revision) visit(record, key, value);
      return status;
    });
  };
  std::unordered_map<std::string, mvcc::Revision> live;
  Status status = for_each([&](const Record& record, std::string_view, std::string_view) {
    live[std::string(record.kv.key)] = record.revision;
    if (record.tombstone) live.erase(std::string(record.kv.key));
  });
  if (!status.ok()) return status;
  const std::string_view bucket = kKeyBucket;
  *out = crc32c(bucket.data(), bucket.size());
  // Of the compacted part, etcd hashes what is live at `revision`, or everything if no key is.
  return for_each([&](const Record& record, std::string_view key, std::string_view value) {
    if (record.revision.main == summary_.compacted && record.tombstone) return;
    if (record.revision.main <= summary_.compacted && !live.empty()) {
      const auto found = live.find(std::string(record.kv.key));
      if (found == live.end() || found->second != record.revision) return;
    }
    *out = crc32c(value.data(), value.size(), crc32c(key.data(), key.size(), *out));
  });
}

Status Database::for_each_version(const std::function<void(const mvcc::KeyValueView&, bool)>& visit) const {
  return bolt_.for_each(kKeyBucket, [&](std::string_view key, std::string_view value) {
    Record record;
    Status status = parse_record(key, value, &record);
    if (status.ok() && !value.empty()) visit(record.kv, record.tombstone);
    return status;
  });
}

Status Database::load(const Load& load, const std::function<Status(plugin::ByteView)>& add) const {
  ChunkStream stream(add);
  if (Status s = stream.begin(load.state); !s.ok()) return s;
  std::string bytes;
  uint64_t done = 0;
  int64_t last = std::max<int64_t>(summary_.compacted, 1);
  Status status = bolt_.for_each(kKeyBucket, [&](std::string_view key, std::string_view value) {
    Record record;
    if (Status s = parse_record(key, value, &record); !s.ok()) return s;
    if (!load.allow_gaps &&
        (record.revision.main - 1 > last || (value.empty() && record.revision.main > last))) {
      return Status(Code::kCorruption,
                    "the database is damaged: revision " + std::to_string(last + 1) +
                        " is missing; if there is no other backup, --skip-hash-check restores the rest");
    }
    last = std::max(last, record.revision.main);
    if (value.empty()) return Status();
    // The store relies on the canonical encoding, which is also what etcd writes.
    if (record.tombstone) record.kv = {.key = record.kv.key};
    bytes.resize(mvcc::encoded_size(record.kv));
    mvcc::encode(record.kv, reinterpret_cast<uint8_t*>(bytes.data()));
    done += key.size() + value.size();
    if (load.progress) load.progress(done);
    return stream.put(mvcc::kRecordsKeyspace, key, &bytes);
  });
  if (!status.ok()) return status;
  for (const auto& [name, value] : *load.records) {
    bytes = value;
    if (Status s = stream.put(mvcc::kMetaKeyspace, mvcc::kNodeMetaPrefix + name, &bytes); !s.ok()) return s;
  }
  return stream.end();
}

}  // namespace quorate::backup
