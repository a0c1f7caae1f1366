#include "tools/check/storage/reads.h"

#include <algorithm>

namespace quorate::check {
namespace {

using plugin::Code;
using plugin::Status;

void require_value(const char* call, const Answers::Entry& entry, const std::string* expected) {
  if (entry.found != (expected != nullptr))
    fail(std::string(call) + " reports " + quote(entry.key) + " wrongly as " +
         (entry.found ? "found" : "absent"));
  if (entry.found && entry.value != *expected)
    fail(std::string(call) + " returned " + quote(entry.value) + " for " + quote(entry.key) +
         "; the value was " + quote(*expected) + " when the view was taken");
}

}  // namespace

Lookup lookup_in(const Model::Map& map) {
  return [&map](const std::string& key) {
    const auto found = map.find(key);
    return found == map.end() ? nullptr : &found->second;
  };
}

Status checked_get(plugin::ReadView* view, uint32_t keyspace, const std::string& key,
                   const Lookup& expected) {
  Answers sink;
  Status status = view->get(keyspace, Lender()(key), &sink);
  if (!status.ok() && status.code() != Code::kNotFound) return status;
  require(sink.entries.size() == (status.ok() ? 1 : 0),
          "get() must call the sink once if the key exists, and otherwise not at all");
  require(!status.ok() || (sink.entries[0].position == 0 && sink.entries[0].key == key),
          "get() must report its key, at position 0");
  require_value("get()", status.ok() ? sink.entries[0] : Answers::Entry{0, false, key, ""}, expected(key));
  return {};
}

Status checked_multi_get(plugin::ReadView* view, uint32_t keyspace, const std::vector<std::string>& keys,
                         const Lookup& expected) {
  Lender lend;
  std::vector<plugin::ByteView> list;
  list.reserve(keys.size());
  for (const std::string& key : keys) list.push_back(lend(key));
  Answers sink;
  Status status = view->multi_get(keyspace, {list.data(), list.size()}, &sink);
  require(status.ok() ? sink.entries.size() == keys.size() : sink.entries.size() <= keys.size(),
          "multi_get() must call the sink once for each key, absent and repeated keys included");
  for (size_t i = 0; i < sink.entries.size(); ++i) {
    const Answers::Entry& entry = sink.entries[i];
    require(entry.position < keys.size() && entry.key == keys[entry.position] &&
                (entry.position == i || !status.ok()),
            "multi_get() must report each key with its position, in the order of the list");
    require_value("multi_get()", entry, expected(entry.key));
  }
  return status;
}

Status checked_scan(plugin::ReadView* view, const plugin::ScanOptions& options, uint64_t limit,
                    const Model::Map& expected) {
  const std::string begin(options.begin.chars(), options.begin.size),
      end(options.end.chars(), options.end.size);
  const auto call = [&] {
    return std::string(options.reverse != 0 ? "a reverse" : "a") + " scan() from " + quote(begin) + " to " +
           (end.empty() ? "the last key" : quote(end));
  };
  Answers sink;
  sink.limit = limit;
  Status status = view->scan(options, &sink);
  require(sink.entries.size() <= limit, "scan() went on after the sink returned 0");
  auto low = expected.lower_bound(begin);
  auto high = end.empty() ? expected.end() : expected.lower_bound(std::max(begin, end));
  for (size_t i = 0; i < sink.entries.size(); ++i) {
    const Answers::Entry& entry = sink.entries[i];
    if (low == high)
      fail(call() + " returned " + quote(entry.key) + " too; the range includes `begin` and excludes `end`");
    const auto& [key, value] = options.reverse != 0 ? *--high : *low++;
    if (entry.key != key)
      fail(call() + " returned " + quote(entry.key) + " where " + quote(key) +
           " is next; keys are ordered as unsigned bytes, like memcmp()");
    require(entry.position == i, "scan() must number its entries from 0");
    require_value("scan()", entry, &value);
  }
  if (status.ok() && low != high && sink.entries.size() < limit)
    fail(call() + " returned ok after " + std::to_string(sink.entries.size()) + " entries, without " +
         quote(options.reverse != 0 ? std::prev(high)->first : low->first));
  return status;
}

}  // namespace quorate::check
