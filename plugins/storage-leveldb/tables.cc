#include "tables.h"

#include <charconv>
#include <sstream>
#include <string_view>

namespace quorate::level {
namespace {

using plugin::TableExtent;

// LevelDB prints other bytes than printable ASCII as \xNN, and leaves a backslash as it is. A key that is
// misread for that reason makes a compaction or a repair cover another key, which changes no contents.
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

}  // namespace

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

size_t count_tables(leveldb::DB& db, int level) {
  std::string text;
  db.GetProperty("leveldb.num-files-at-level" + std::to_string(level), &text);
  size_t count = 0;
  std::from_chars(text.data(), text.data() + text.size(), count);
  return count;
}

std::vector<std::string> split_keys(leveldb::DB& db) {
  constexpr int kLevels = 7;
  const std::vector<TableExtent> tables = tables_of(db);
  std::vector<std::string> keys;
  size_t begin = count_tables(db, 0);
  for (int level = 1; level < kLevels; ++level) {
    const size_t end = std::min(begin + count_tables(db, level), tables.size());
    for (size_t i = begin + 1; i < end; ++i)
      if (tables[i - 1].last_key == tables[i].first_key) keys.push_back(tables[i].first_key);
    begin = end;
  }
  return keys;
}

}  // namespace quorate::level
