// What is counted of a caller or a prefix, and the heaviest of both. client/proto/inspect.proto describes the
// fields. [thread-safe]
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

namespace quorate::load {

struct Counts {
  uint64_t calls = 0, reads = 0, writes = 0, bytes = 0, scanned_keys = 0, watches = 0, events = 0,
           lease_grants = 0, time_ns = 0, limited = 0, behind = 0;

  Counts& operator+=(const Counts& other) {
    calls += other.calls;
    reads += other.reads;
    writes += other.writes;
    bytes += other.bytes;
    scanned_keys += other.scanned_keys;
    watches += other.watches;
    events += other.events;
    lease_grants += other.lease_grants;
    time_ns += other.time_ns;
    limited += other.limited;
    behind += other.behind;
    return *this;
  }
  // A rough cost, in which a small read is 1.
  uint64_t load() const {
    return calls + writes + lease_grants + watches + bytes / 4096 + scanned_keys / 64 + events / 4;
  }
};

// The numbers are those of LoadRequest.Order.
enum class Order : int32_t {
  kLoad,
  kCalls,
  kReads,
  kWrites,
  kBytes,
  kScannedKeys,
  kWatches,
  kEvents,
  kLeaseGrants,
  kTime,
  kLimited,
  kBehind,
};

// Whether `a` comes before `b`. The load decides between equal counts.
bool is_heavier(const Counts& a, const Counts& b, Order order);

struct Entry {
  std::string caller;
  bool is_address = false;
  std::string prefix;
  bool is_other = false;
  Counts counts;
};

struct Report {
  Counts total;
  std::vector<Entry> callers, prefixes;

  // Sorts both lists, and keeps the first `limit` entries of each.
  void keep_heaviest(Order order, size_t limit);
};

// The sum of several members' reports, in no particular order. A caller's prefix, and a prefix's caller, are
// those of the member on which it is heaviest.
Report merge(std::span<const Report> reports, Order order);

}  // namespace quorate::load
