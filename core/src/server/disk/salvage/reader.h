// Reads what can be read from a damaged engine that nobody writes.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/plugin/storage.h"

namespace quorate::server::salvage {

// Entries may be lost between these keys. Each is that of an intact entry, or a bound of the scan.
struct Gap {
  std::string after, before;
};

// Returns whether the entry is intact. It must not use the Reader.
using Visitor = std::function<bool(std::string_view key, std::string_view value)>;

// [serial], blocking.
class Reader {
 public:
  // `store` is borrowed.
  explicit Reader(plugin::Store* store) : store_(store) {}

  // Visits the entries of [begin, end) in order, and resumes behind each damaged place. REQUIRES: begin <
  // end.
  std::vector<Gap> scan(uint32_t keyspace, std::string_view begin, std::string_view end,
                        const Visitor& visit);

  // An LSM engine reads fewer blocks for this than for a scan, so it may succeed within a gap.
  enum class Found { kIntact, kAbsent, kDamaged };
  Found get(uint32_t keyspace, std::string_view key, const Visitor& visit);

  // The first error that says nothing about the data, such as a lack of file descriptors. It voids all
  // results.
  const plugin::Status& failure() const { return failure_; }

 private:
  plugin::Status read(const std::function<plugin::Status(plugin::ReadView&)>& call);
  plugin::Status scan_from(plugin::ScanOptions range, std::string_view begin, const Visitor& wants_more);
  std::string next_readable(const plugin::ScanOptions& range, std::string key);

  plugin::Store* const store_;
  plugin::Ref<plugin::ReadView> view_;
  plugin::Status failure_;
};

}  // namespace quorate::server::salvage
