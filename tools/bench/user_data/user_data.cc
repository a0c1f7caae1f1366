#include "user_data/user_data.h"

#include <unistd.h>

#include <cstring>
#include <filesystem>
#include <fstream>
#include <set>

#include "backup/database.h"
#include "client/proto.h"
#include "libs/io/base/machine.h"
#include "libs/io/base/sha256.h"

namespace quorate::bench {
namespace {

void require(const plugin::Status& status) {
  if (!status.ok()) throw Failure(status.text());
}

void require_written(const std::ostream& out) {
  if (!out)
    throw Failure(
        format("cannot write a copy (%s); --work-dir needs several times its size", strerror(errno)));
}

// A terminal gets one line that is rewritten; a file gets a line every 5 s.
class ProgressLine {
 public:
  ProgressLine(const char* label, uint64_t total) : label_(label), total_(total) { set(0); }
  ~ProgressLine() {
    if (is_terminal_) fputs("\r\033[K", stderr);
  }
  void set(uint64_t done) {
    throw_if_interrupted();
    if (now_ns() < next_ns_) return;
    next_ns_ = now_ns() + (is_terminal_ ? kSecond / 4 : 5 * kSecond);
    fprintf(stderr, is_terminal_ ? "\r%s: %lu %%\033[K" : "%s: %lu %%\n", label_, 100 * done / total_);
  }

 private:
  const char* const label_;
  const uint64_t total_;
  const bool is_terminal_ = isatty(STDERR_FILENO) == 1;
  uint64_t next_ns_ = 0;
};

std::string digest_of(const backup::Database& database, const char* label) {
  ProgressLine progress(label, database.size());
  std::string digest;
  require(database.compute_digest(
      *host::new_sha256(), [&](uint64_t done) { progress.set(done); }, &digest));
  return digest;
}

class SnapshotCopy {
 public:
  explicit SnapshotCopy(const std::string& path) : path_(path), out_(path, std::ios::binary) {
    out_ << backup::BoltWriter::header({});
  }

  // `kv` is empty in the record that a bumped revision leaves.
  void add(std::string_view revision, mvcc::KeyValueView kv) {
    kv.lease = 0;
    record_.resize(mvcc::encoded_size(kv));
    mvcc::encode(kv, reinterpret_cast<uint8_t*>(record_.data()));
    bolt_.put(revision, record_);
    require_written(out_ << pages_);
    pages_.clear();
  }

  void finish(const backup::Summary& summary) {
    bolt_.end_bucket(backup::kKeyBucket);
    backup::StateWriter(&bolt_).finish(summary, {});
    const backup::BoltLayout layout = bolt_.finish();
    out_ << pages_;
    require_written(out_.seekp(0) << backup::BoltWriter::header(layout) << std::flush);
    backup::Database written;
    require(written.open(host::machine().files, path_));
    require_written(out_.seekp(0, std::ios::end) << digest_of(written, "hashing the copy") << std::flush);
  }

 private:
  const std::string path_;
  std::ofstream out_;
  std::string pages_, record_;
  backup::BoltWriter bolt_{&pages_};
};

class HistoryWriter {
 public:
  explicit HistoryWriter(UserData* data) : data_(*data), out_(data->history, std::ios::binary) {}

  void add(int64_t revision, const mvcc::KeyValueView& kv, bool is_tombstone) {
    constexpr size_t kMaxOperations = 128, kMaxBytes = 1 << 20;
    std::string request;
    append_bytes(request, 1, kv.key);
    if (!is_tombstone) append_bytes(request, 2, kv.value);
    if (std::exchange(revision_, revision) != revision) {
      end_transaction();
      ++data_.revisions;
    } else if (operations_ == kMaxOperations ||
               txn_.size() + request.size() + key_bytes_ + kv.key.size() > kMaxBytes) {
      end_transaction();
      data_.split_revisions += std::exchange(last_split_, revision) != revision;
    }
    append_txn_op(txn_, is_tombstone ? kTxnDelete : kTxnPut, request);
    ++operations_;
    key_bytes_ += kv.key.size();
    ++changes_;
    deletions_ += is_tombstone ? 1 : 0;
  }

  void finish() {
    end_transaction();
    require_written(out_.flush());
    data_.profile.push_back({"revisions", "Revisions since the last compaction", 1.0 * data_.revisions});
    if (changes_ == 0) return;
    data_.profile.insert(
        data_.profile.end(),
        {{"history_mib", "Their size, MiB", data_.history_bytes / 1048576.0},
         {"changes_per_revision", "Changes per revision", 1.0 * changes_ / data_.revisions},
         {"deletions_percent", "Deletions among the changes, %", 100.0 * deletions_ / changes_}});
  }

 private:
  void end_transaction() {
    if (std::exchange(operations_, 0) == 0) return;
    const uint64_t size = txn_.size();
    require_written(out_.write(reinterpret_cast<const char*>(&size), sizeof size) << txn_);
    data_.history_bytes += size;
    ++data_.transactions;
    txn_.clear();
    key_bytes_ = 0;
  }

  UserData& data_;
  std::ofstream out_;
  std::string txn_;
  size_t operations_ = 0;
  size_t key_bytes_ = 0;  // of txn_; the replay repeats each key in a comparison
  uint64_t changes_ = 0, deletions_ = 0;
  int64_t revision_ = 0, last_split_ = 0;
};

// Keeps the keys with the lowest hashes, so it sees every later version of a key that it holds.
class KeySample {
 public:
  void add(const mvcc::KeyValueView& kv, bool is_tombstone) {
    const uint64_t size = kv.key.size() + kv.value.size();
    largest_.insert(size);
    if (largest_.size() > kPageKeys) largest_.erase(std::prev(largest_.end()));
    const uint64_t hash = scramble(std::hash<std::string_view>()(kv.key));
    if (hash >= hash_limit_) return;
    remove(hash);
    if (is_tombstone) return;
    entries_[hash] = {std::string(kv.key), size};
    for (bytes_ += kv.key.size() + kOverhead; bytes_ > kMaxBytes;)
      remove(hash_limit_ = entries_.rbegin()->first);
  }

  void finish(UserData* data) {
    uint64_t total = 0, page = 0;
    Histogram key_sizes, value_sizes;
    data->keys.reserve(entries_.size());
    for (auto& [hash, entry] : entries_) {
      key_sizes.add(entry.key.size());
      value_sizes.add(entry.size - entry.key.size());
      data->keys.push_back(std::move(entry.key));
      total += entry.size;
    }
    if (entries_.empty()) throw Failure("it has no keys");
    data->mean_entry_bytes = total / entries_.size();
    const double share =
        std::ldexp(static_cast<double>(hash_limit_), -64);  // of the keys that are in the sample
    data->profile = {{"keys", "Keys", std::round(entries_.size() / share)},
                     {"live_mib", "Their size with the values, MiB", total / share / 1048576},
                     {"key_p50_bytes", "Key size p50, bytes", std::floor(key_sizes.quantile(0.5))},
                     {"key_max_bytes", "Key size max, bytes", key_sizes.max()},
                     {"value_p10_bytes", "Value size p10, bytes", std::floor(value_sizes.quantile(0.1))},
                     {"value_p50_bytes", "Value size p50, bytes", std::floor(value_sizes.quantile(0.5))},
                     {"value_p99_bytes", "Value size p99, bytes", std::floor(value_sizes.quantile(0.99))},
                     {"value_max_bytes", "Value size max, bytes", value_sizes.max()}};
    data->largest_entry_bytes = *largest_.begin();
    for (const uint64_t size : largest_) {
      page += size;
      if (page <= kPageBytes || data->page_keys == 0) ++data->page_keys;
    }
  }

 private:
  static constexpr uint64_t kMaxBytes = 128 << 20, kOverhead = 144, kPageKeys = 500, kPageBytes = 32 << 20;
  struct Entry {
    std::string key;
    uint64_t size;
  };

  void remove(uint64_t hash) {
    if (const auto old = entries_.extract(hash)) bytes_ -= old.mapped().key.size() + kOverhead;
  }

  std::map<uint64_t, Entry> entries_;
  std::multiset<uint64_t, std::greater<>> largest_;
  uint64_t bytes_ = 0, hash_limit_ = UINT64_MAX;
};

void read_records(const backup::Database& database, SnapshotCopy* copy, UserData* data) {
  ProgressLine progress("reading the snapshot", database.size());
  HistoryWriter history(data);
  KeySample sample;
  uint64_t done = 0;
  require(database.bolt().for_each(backup::kKeyBucket, [&](std::string_view key, std::string_view value) {
    progress.set(done += key.size() + value.size());
    mvcc::Revision revision;
    mvcc::KeyValueView kv;
    bool is_tombstone = false;
    if (!mvcc::parse_record_key({key.data(), key.size()}, &revision, &is_tombstone) ||
        (!value.empty() && !mvcc::decode({value.data(), value.size()}, &kv)))
      return plugin::Status(plugin::Code::kCorruption, "a record is damaged; save a new snapshot");
    copy->add(key, kv);
    if (value.empty()) return plugin::Status();
    sample.add(kv, is_tombstone);
    if (revision.main > database.summary().compacted) history.add(revision.main, kv, is_tombstone);
    return plugin::Status();
  }));
  sample.finish(data);
  history.finish();
}

}  // namespace

UserData read_user_data(const std::string& file, const std::string& scratch) try {
  backup::Database database;
  require(database.open(host::machine().files,
                        std::filesystem::weakly_canonical(std::filesystem::absolute(file))));
  if (!database.has_digest())
    throw Failure("it has no SHA-256, so it may be cut off; make one with `quoratectl snapshot save`");
  if (!database.check_digest(digest_of(database, "checking the snapshot")).ok())
    throw Failure("its SHA-256 is wrong, so it is damaged; save a new snapshot");
  const std::filesystem::path folder = std::filesystem::canonical(scratch);
  UserData data{.snapshot = folder / "snapshot.db", .history = folder / "history"};
  SnapshotCopy copy(data.snapshot);
  read_records(database, &copy, &data);
  copy.finish(database.summary());
  return data;
} catch (const Failure& failure) {
  throw Failure(format("cannot use the snapshot '%s': %s", file.c_str(), failure.what()));
}

}  // namespace quorate::bench
