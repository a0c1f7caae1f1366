#include "mvcc/contents.h"

#include <cstring>

#include "base/crc32c.h"
#include "mvcc/records.h"

namespace quorate::mvcc {
namespace {

constexpr int64_t kMostTried = 1024;  // changes within one entry, to name a record by its digest

// Spreads every bit of the argument over the whole result; a bijection (the finalizer of splitmix64).
uint64_t mix(uint64_t v) {
  v += 0x9e3779b97f4a7c15;
  v = (v ^ (v >> 30)) * 0xbf58476d1ce4e5b9;
  v = (v ^ (v >> 27)) * 0x94d049bb133111eb;
  return v ^ (v >> 31);
}

// The one record that a tally is of; false: it is of none, of several, or of one far into a large entry.
bool find_record(const Tally& tally, Revision* out) {
  if (tally.count != 1) return false;
  for (int64_t sub = 0; sub < kMostTried; ++sub) {
    *out = {static_cast<int64_t>(tally.mains), sub};
    if (tally == tally_of(*out, false) || tally == tally_of(*out, true)) return true;
  }
  return false;
}

uint32_t checksum_of(plugin::ByteView stored) {
  uint32_t checksum = 0;
  if (stored.size >= kChecksumSize)
    std::memcpy(&checksum, stored.data + stored.size - kChecksumSize, kChecksumSize);
  return checksum;
}

std::string entries(uint64_t count, const char* what) {
  return std::to_string(count) + " " + what + (count == 1 ? "" : "s");
}

}  // namespace

Tally tally_of(Revision revision, bool tombstone) {
  const auto main = static_cast<uint64_t>(revision.main);
  const uint64_t within = static_cast<uint64_t>(revision.sub) * 2 + (tombstone ? 1 : 0);
  return {1, main, mix(mix(main) + within)};
}

Tally tally_of_meta(plugin::ByteView key, plugin::ByteView stored) {
  return {1, 0, mix(uint64_t{crc32c(key.data, key.size)} << 32 | checksum_of(stored))};
}

uint64_t digest_of(const Tally& place, plugin::ByteView stored) {
  return mix(place.digest + checksum_of(stored));
}

std::string describe_difference(const Tally& expected, const Tally& found) {
  if (expected == found) return {};
  Tally missing = expected;
  missing -= found;
  Tally needless = found;
  needless -= expected;
  Revision revision;
  if (find_record(missing, &revision)) return "the engine has no record of " + describe(revision);
  if (find_record(needless, &revision))
    return "the engine still has the record of " + describe(revision) + ", which was removed";
  if (expected.count == found.count) return "the engine's records differ from those written";
  return "the engine holds " + entries(found.count, "record") + " where " + std::to_string(expected.count) +
         " were written";
}

std::string describe_difference(const Contents& expected, const Contents& found) {
  if (expected.records != found.records) return describe_difference(expected.records, found.records);
  if (expected.meta == found.meta) return {};
  return "the engine's leases, members or alarms differ from those written: " +
         entries(found.meta.count, "meta record") + " where there should be " +
         std::to_string(expected.meta.count);
}

}  // namespace quorate::mvcc
