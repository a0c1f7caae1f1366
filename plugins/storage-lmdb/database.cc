#include "database.h"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <map>
#include <string_view>

#include "quorate/plugin/bytes.h"
#include "quorate/plugin/options.h"

namespace quorate::lmdb {
namespace {

using plugin::ByteView;
using plugin::Code;
using plugin::Status;

constexpr size_t kBucketPrefix = 510;
constexpr uint64_t kCopyBytes = 8 << 20;  // of one transaction, whose pages LMDB keeps in memory
constexpr uint64_t kNearlyFull = 1 << 20;

std::string_view text(MDB_val v) { return {static_cast<const char*>(v.mv_data), v.mv_size}; }
MDB_val val(std::string_view v) { return {v.size(), const_cast<char*>(v.empty() ? "" : v.data())}; }

class StoredKey {
 public:
  explicit StoredKey(std::string_view key) {
    bytes_[0] = 0;
    val_ = {1 + key.copy(bytes_ + 1, kBucketPrefix), bytes_};
  }
  StoredKey(const StoredKey&) = delete;
  MDB_val* get() { return &val_; }

 private:
  char bytes_[1 + kBucketPrefix];
  MDB_val val_;
};

// Remainders of keys, and their values. Each is stored as a size of 8 bytes and its bytes.
using Bucket = std::map<std::string_view, std::string_view>;

bool take_field(std::string_view* in, std::string_view* field) {
  uint64_t size = 0;
  if (in->size() < sizeof size) return false;
  std::memcpy(&size, in->data(), sizeof size);
  if (size > in->size() - sizeof size) return false;
  *field = in->substr(sizeof size, size);
  in->remove_prefix(sizeof size + size);
  return true;
}

int decode(std::string_view in, Bucket* out) {
  for (std::string_view rest, value; !in.empty(); out->emplace_hint(out->end(), rest, value))
    if (!take_field(&in, &rest) || !take_field(&in, &value)) return MDB_CORRUPTED;
  return 0;
}

std::string encode(const Bucket& bucket) {
  std::string out;
  for (const auto& [rest, value] : bucket) {
    for (const std::string_view field : {rest, value}) {
      const uint64_t size = field.size();
      out.append(reinterpret_cast<const char*>(&size), sizeof size).append(field);
    }
  }
  return out;
}

int put(MDB_txn* txn, MDB_dbi tree, MDB_val* key, std::string_view value) {
  // Most keys ascend, and appending them leaves full pages.
  MDB_val data = val(value);
  if (const int code = mdb_put(txn, tree, key, &data, MDB_APPEND); code != MDB_KEYEXIST) return code;
  data = val(value);
  return mdb_put(txn, tree, key, &data, 0);
}

int erase(MDB_txn* txn, MDB_dbi tree, MDB_val* key) {
  const int code = mdb_del(txn, tree, key, nullptr);
  return code == MDB_NOTFOUND ? 0 : code;
}

int apply(MDB_txn* txn, MDB_dbi tree, const plugin::WriteOp& op) {
  const bool is_put = op.kind == plugin::WriteKind::kPut;
  StoredKey key(as_text(op.key));
  if (op.key.size < kBucketPrefix)
    return is_put ? put(txn, tree, key.get(), as_text(op.value)) : erase(txn, tree, key.get());
  MDB_val stored{};
  Bucket bucket;
  int code = mdb_get(txn, tree, key.get(), &stored);
  if (code == 0) code = decode(text(stored), &bucket);
  if (code != 0 && code != MDB_NOTFOUND) return code;
  const std::string_view rest = as_text(op.key).substr(kBucketPrefix);
  bucket.erase(rest);
  if (is_put) bucket.emplace(rest, as_text(op.value));
  return bucket.empty() ? erase(txn, tree, key.get()) : put(txn, tree, key.get(), encode(bucket));
}

class Cursor {
 public:
  Cursor() = default;
  Cursor(const Cursor&) = delete;
  ~Cursor() {
    if (cursor_ != nullptr) mdb_cursor_close(cursor_);
  }
  int open(MDB_txn* txn, MDB_dbi tree) { return mdb_cursor_open(txn, tree, &cursor_); }
  int move(MDB_cursor_op op) { return mdb_cursor_get(cursor_, &key, &value, op); }

  // To the entry where a scan starts, or the one just outside its range.
  int seek(const plugin::ScanOptions& options) {
    if (options.reverse != 0 && options.end.empty()) return move(MDB_LAST);
    StoredKey start(as_text(options.reverse != 0 ? options.end : options.begin));
    key = *start.get();
    const int code = move(MDB_SET_RANGE);
    return code == MDB_NOTFOUND && options.reverse != 0 ? move(MDB_LAST) : code;
  }

  MDB_val key{}, value{};

 private:
  MDB_cursor* cursor_ = nullptr;
};

// Passes the entries within a scan's range to its sink. The methods return false to end the scan.
struct ScanFilter {
  bool entry(std::string_view key, std::string_view value) {
    if (key < as_text(options.begin)) return options.reverse == 0;
    if (!options.end.empty() && key >= as_text(options.end)) return options.reverse != 0;
    return sink->entry(position++, 1, as_bytes(key), as_bytes(value)) != 0;
  }
  bool bucket(std::string_view prefix, const Bucket& entries) {
    std::string key;
    const auto visit = [&](const auto& e) { return entry(key.assign(prefix).append(e.first), e.second); };
    return options.reverse != 0 ? std::all_of(entries.rbegin(), entries.rend(), visit)
                                : std::all_of(entries.begin(), entries.end(), visit);
  }

  const plugin::ScanOptions& options;
  plugin::ReadSink* sink;
  uint64_t position = 0;
};

// LMDB maps this file for writing, so a hole in it would be a SIGBUS on a full disk.
Status allocate_reader_table(plugin::Files* files, const std::string& path, uint64_t readers) {
  constexpr uint64_t kSlotBytes = 64, kHeaderBytes = 256;
  plugin::Ref<plugin::File> file;
  const uint32_t flags = plugin::kOpenWrite | plugin::kOpenCreate;
  if (Status s = files->open(path.c_str(), flags, file.out()); !s.ok()) return s;
  return file->allocate(kHeaderBytes + readers * kSlotBytes);
}

}  // namespace

plugin::OptionTable Settings::table() {
  return plugin::OptionTable()
      .size("map_headroom", &map_headroom, 1 << 20, uint64_t{1} << 44)
      .integer("max_readers", &max_readers, 64, 1 << 20)
      .boolean("read_ahead", &read_ahead)
      .boolean("verify", &verify);
}

Status Settings::apply(plugin::View<plugin::Option> options) { return table().apply(options); }

Database::~Database() {
  if (env_ != nullptr) mdb_env_close(env_);
}

Status Database::status_of(int code, const char* action) const {
  if (code == 0) return Status();
  const auto error = [&](Code kind, const char* advice = "") {
    return Status(kind, "cannot " + std::string(action) + " the LMDB database in " + directory_ + ": " +
                            mdb_strerror(code) + advice);
  };
  uint64_t free = 0;
  switch (code) {
    case ENOSPC:
    case EDQUOT:
      return error(Code::kNoSpace);
    case EIO:  // also LMDB's code for a short write
      if (files_->free_space(directory_.c_str(), &free).ok() && free < kNearlyFull)
        return error(Code::kNoSpace, "; the disk is full");
      return error(Code::kIo);
    case MDB_MAP_FULL:
      return error(Code::kNoSpace, "; reopening extends the map by the option map_headroom");
    case MDB_READERS_FULL:
      return error(Code::kRetryable, "; raise the option max_readers");
    case ENOMEM:
      return error(Code::kRetryable, "; if address space is limited, lower the option map_headroom");
    case EMFILE:
    case ENFILE:
      return error(Code::kBusy);
    case MDB_NOTFOUND:  // of a keyspace
    case MDB_CORRUPTED:
    case MDB_PAGE_NOTFOUND:
    case MDB_INVALID:
    case MDB_INCOMPATIBLE:
      return error(Code::kCorruption);
    case MDB_VERSION_MISMATCH:
      return error(Code::kIncompatible);
    default:
      return error(Code::kIo);
  }
}

Status Database::open(const std::string& path, uint32_t keyspaces, Mode mode, const Settings& settings) {
  plugin::FileStat stat;
  if (mode != Mode::kCreate) {
    if (Status s = files_->stat(path.c_str(), &stat); !s.ok()) return s;
    if (stat.size == 0) return Status(Code::kCorruption, path + " is damaged: it is empty");
  }
  if (Status s = allocate_reader_table(files_, path + kLockSuffix, settings.max_readers); !s.ok()) return s;
  // Never MDB_NOSYNC: a power cut could then leave a meta page that refers to pages that were not written.
  const unsigned flags = MDB_NOSUBDIR | MDB_NOTLS | (settings.read_ahead ? 0 : MDB_NORDAHEAD) |
                         (mode == Mode::kRead ? MDB_RDONLY : 0);
  // A map cannot grow under open transactions, so it gets its size here.
  constexpr uint64_t kAlignment = 1 << 16;
  const uint64_t map_size = (stat.size + settings.map_headroom) / kAlignment * kAlignment;
  int code = mdb_env_create(&env_);
  if (code == 0) code = mdb_env_set_maxdbs(env_, keyspaces);
  if (code == 0) code = mdb_env_set_maxreaders(env_, static_cast<unsigned>(settings.max_readers));
  if (code == 0) code = mdb_env_set_mapsize(env_, map_size);
  if (code == 0) code = mdb_env_open(env_, path.c_str(), flags, 0600);
  if (code == 0) code = open_trees(keyspaces, mode);
  if (code == 0 && mode == Mode::kWrite) code = mdb_env_sync(env_, 1);
  return status_of(code, "open");
}

int Database::open_trees(uint32_t keyspaces, Mode mode) {
  Transaction txn;
  int code = begin(mode == Mode::kCreate ? 0 : MDB_RDONLY, &txn);
  trees_.resize(keyspaces);
  for (uint32_t i = 0; code == 0 && i < keyspaces; ++i)
    code = mdb_dbi_open(txn.get(), std::to_string(i).c_str(), mode == Mode::kCreate ? MDB_CREATE : 0,
                        &trees_[i]);
  return code == 0 ? mdb_txn_commit(txn.release()) : code;
}

int Database::begin(unsigned flags, Transaction* out) const {
  MDB_txn* txn = nullptr;
  const int code = mdb_txn_begin(env_, nullptr, flags, &txn);
  out->reset(txn);
  return code;
}

Status Database::write(plugin::View<plugin::WriteOp> batch) {
  Transaction txn;
  int code = begin(0, &txn);
  for (uint64_t i = 0; code == 0 && i < batch.size; ++i)
    code = apply(txn.get(), trees_[batch[i].keyspace], batch[i]);
  if (code == 0) code = mdb_txn_commit(txn.release());
  return status_of(code, "write");
}

// mdb_env_copy2() would drop free pages, but leave the others as empty as deletions made them.
Status Database::copy_from(const Database& source) {
  Transaction from;
  int code = source.begin(MDB_RDONLY, &from);
  for (uint32_t i = 0; code == 0 && i < keyspaces(); ++i)
    code = copy_tree(from.get(), source.trees_[i], trees_[i]);
  return status_of(code, "defragment");
}

int Database::copy_tree(MDB_txn* from, MDB_dbi source, MDB_dbi target) {
  Cursor cursor;
  int read = cursor.open(from, source);
  if (read == 0) read = cursor.move(MDB_FIRST);
  while (read == 0) {
    Transaction txn;
    int code = begin(0, &txn);
    for (uint64_t size = 0; code == 0 && read == 0 && size < kCopyBytes; read = cursor.move(MDB_NEXT)) {
      size += cursor.key.mv_size + cursor.value.mv_size;
      code = mdb_put(txn.get(), target, &cursor.key, &cursor.value, MDB_APPEND);
    }
    if (code == 0) code = mdb_txn_commit(txn.release());
    if (code != 0) return code == MDB_KEYEXIST ? MDB_CORRUPTED : code;
  }
  return read == MDB_NOTFOUND ? 0 : read;
}

Status Database::begin_read(Transaction* out) const { return status_of(begin(MDB_RDONLY, out), "read"); }

Status Database::get(MDB_txn* txn, uint32_t keyspace, ByteView key, ByteView* value) const {
  MDB_val stored{};
  const int code = mdb_get(txn, trees_[keyspace], StoredKey(as_text(key)).get(), &stored);
  if (code != 0) return code == MDB_NOTFOUND ? Status(Code::kNotFound) : status_of(code, "read");
  *value = as_bytes(text(stored));
  if (key.size < kBucketPrefix) return Status();
  Bucket bucket;
  if (Status s = status_of(decode(text(stored), &bucket), "read"); !s.ok()) return s;
  const auto found = bucket.find(as_text(key).substr(kBucketPrefix));
  if (found == bucket.end()) return Status(Code::kNotFound);
  *value = as_bytes(found->second);
  return Status();
}

Status Database::scan(MDB_txn* txn, const plugin::ScanOptions& options, plugin::ReadSink* sink) const {
  ScanFilter filter{options, sink};
  Cursor cursor;
  int code = cursor.open(txn, trees_[options.keyspace]);
  if (code == 0) code = cursor.seek(options);
  for (; code == 0; code = cursor.move(options.reverse != 0 ? MDB_PREV : MDB_NEXT)) {
    if (!text(cursor.key).starts_with('\0')) return status_of(MDB_CORRUPTED, "read");
    const std::string_view key = text(cursor.key).substr(1);
    if (key.size() < kBucketPrefix) {
      if (!filter.entry(key, text(cursor.value))) break;
      continue;
    }
    Bucket bucket;
    code = decode(text(cursor.value), &bucket);
    if (code != 0 || !filter.bucket(key, bucket)) break;
  }
  return code == MDB_NOTFOUND ? Status() : status_of(code, "read");
}

uint64_t Database::file_bytes() const {
  mdb_filehandle_t fd = -1;
  struct stat info {};
  return mdb_env_get_fd(env_, &fd) == 0 && fstat(fd, &info) == 0 ? static_cast<uint64_t>(info.st_size) : 0;
}

Status Database::usage(Usage* out) const {
  Transaction txn;
  MDB_envinfo info{};
  int code = begin(MDB_RDONLY, &txn);
  if (code == 0) code = mdb_env_info(env_, &info);
  *out = {.file_bytes = file_bytes(), .transactions = info.me_last_txnid, .reader_slots = info.me_numreaders};
  for (uint32_t i = 0; code == 0 && i < keyspaces(); ++i) {
    MDB_stat stat{};
    code = mdb_stat(txn.get(), trees_[i], &stat);
    out->tree_bytes += (stat.ms_branch_pages + stat.ms_leaf_pages + stat.ms_overflow_pages) * stat.ms_psize;
    out->overflow_bytes += stat.ms_overflow_pages * stat.ms_psize;
    out->entries += stat.ms_entries;
    out->depth = std::max<uint64_t>(out->depth, stat.ms_depth);
  }
  return status_of(code, "read");
}

}  // namespace quorate::lmdb
