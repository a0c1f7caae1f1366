#include "compactor.h"

#include <charconv>
#include <memory>
#include <sstream>
#include <string_view>
#include <utility>
#include <vector>

#include "store.h"

namespace quorate::level {
namespace {

using leveldb::Slice;
using leveldb::Status;
using plugin::TableExtent;

constexpr uint64_t kStepMemtables = 8;

// LevelDB prints other bytes than printable ASCII as \xNN, and leaves a backslash as it is. A key that is
// misread for that reason makes a compaction cover another range, and does no other harm.
std::string unescape(std::string_view text) {
  std::string key;
  while (!text.empty()) {
    uint8_t byte = 0;
    const bool is_escape = text.size() >= 4 && text.starts_with("\\x") &&
                           std::from_chars(text.data() + 2, text.data() + 4, byte, 16).ptr == text.data() + 4;
    key.push_back(is_escape ? static_cast<char>(byte) : text.front());
    text.remove_prefix(is_escape ? 4 : 1);
  }
  return key;
}

// LevelDB lists its tables only as text, in lines of the form: NUMBER:BYTES['FIRST' @ 7 : 1 .. 'LAST' @ 9 :
// 1]
std::vector<TableExtent> tables_of(leveldb::DB& db) {
  std::string text;
  db.GetProperty("leveldb.sstables", &text);
  std::vector<TableExtent> tables;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    const size_t first = line.find("['");
    const size_t first_end = line.find("' @ ", first);
    const size_t last = line.find(" .. '", first_end);
    const size_t last_end = line.rfind("' @ ");
    if (last == std::string::npos || first_end < first + 2 || last_end < last + 5) continue;
    TableExtent& table = tables.emplace_back();
    table.first_key = unescape(line.substr(first + 2, first_end - first - 2));
    table.last_key = unescape(line.substr(last + 5, last_end - last - 5));
    std::from_chars(line.data() + line.find(':') + 1, line.data() + first, table.bytes);
  }
  return tables;
}

}  // namespace

Compactor::Compactor(Database* database, const Settings& settings)
    : database_(*database), step_bytes_(kStepMemtables * settings.memtable), trigger_(step_bytes_) {}

Status Compactor::reclaim(uint64_t live_bytes, bool* more) {
  const std::string end(1, 1);  // of keyspace 0
  *more = true;
  if (pass_position_) {
    Status s = step(&*pass_position_, end);
    if (*pass_position_ == end) pass_position_.reset();
    return s;
  }
  const leveldb::Range records(Slice(), end);
  uint64_t file_bytes = 0;
  database_.db->GetApproximateSizes(&records, 1, &file_bytes);
  *more = trigger_.is_due(file_bytes, live_bytes, database_);
  if (*more) pass_position_ = std::string();
  return Status::OK();
}

// In steps, because LevelDB would merge many small tables of tombstones with all that they overlap at once.
Status Compactor::compact(std::string first, const std::string& last) {
  while (first < last && !database_.closing())
    if (Status s = step(&first, last); !s.ok()) return s;
  return Status::OK();
}

// Advances *position, also when it fails. REQUIRES: *position < end.
Status Compactor::step(std::string* position, const std::string& end) {
  leveldb::DB& db = *database_.db;
  const std::string first =
      std::exchange(*position, plugin::end_of_step(tables_of(db), *position, end, step_bytes_));
  database_.compact_range(first, *position);
  for (const TableExtent& table : tables_of(db)) {
    if (table.last_key <= first || table.first_key > *position) continue;
    bool is_wasteful = false;
    if (Status s = has_garbage(table, &is_wasteful); !s.ok()) return s;
    if (!is_wasteful) continue;
    if (Status s = write_again(table.first_key); !s.ok()) return s;
    database_.compact_range(table.first_key, table.first_key);
  }
  return Status::OK();
}

// Whether the table is clearly larger than the live entries in its range.
Status Compactor::has_garbage(const TableExtent& table, bool* result) const {
  constexpr uint64_t kEntryOverhead = 11;        // sequence number and three lengths
  constexpr uint64_t kTableOverhead = 64 << 10;  // not worth a compaction
  leveldb::ReadOptions options;
  options.fill_cache = false;
  options.verify_checksums = true;
  const std::unique_ptr<leveldb::Iterator> it(database_.db->NewIterator(options));
  uint64_t live = 0;
  const auto is_explained = [&] { return table.bytes <= live + live / 16 + kTableOverhead; };
  for (it->Seek(table.first_key); it->Valid() && it->key().compare(table.last_key) <= 0 && !is_explained();
       it->Next())
    live += it->key().size() + it->value().size() + kEntryOverhead;
  *result = !is_explained();
  return it->status();
}

// Leaves the contents as they are.
Status Compactor::write_again(const std::string& key) {
  leveldb::ReadOptions options;
  options.verify_checksums = true;
  std::string value;
  const std::lock_guard lock(database_.write_mutex);
  const Status s = database_.db->Get(options, key, &value);
  if (s.IsNotFound()) return database_.db->Delete({}, key);
  return s.ok() ? database_.db->Put({}, key, value) : s;
}

}  // namespace quorate::level
