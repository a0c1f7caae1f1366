#include "server/disk/salvage/reader.h"

#include <algorithm>
#include <utility>

#include "mvcc/engine_views.h"

namespace quorate::server::salvage {
namespace {

using plugin::Code;
using plugin::Status;

struct VisitorSink final : plugin::ReadSink {
  explicit VisitorSink(const Visitor& visitor) : visit(visitor) {}
  uint32_t entry(uint64_t, uint32_t, plugin::ByteView key, plugin::ByteView value) noexcept override {
    result = visit(as_text(key), as_text(value));
    return result ? 1 : 0;
  }
  const Visitor& visit;
  bool result = false;
};

}  // namespace

Status Reader::read(const std::function<Status(plugin::ReadView&)>& call) {
  if (failure_.ok() && !view_) failure_ = mvcc::open_view(store_, &view_);
  if (!failure_.ok()) return failure_;
  Status status = call(*view_.get());
  if (status.ok() || status.code() == Code::kNotFound) return status;
  view_.reset();  // an error may outlast the read
  if (status.code() != Code::kCorruption) failure_ = status;
  return status;
}

Reader::Found Reader::get(uint32_t keyspace, std::string_view key, const Visitor& visit) {
  VisitorSink sink(visit);
  const Status status =
      read([&](plugin::ReadView& view) { return view.get(keyspace, as_bytes(key), &sink); });
  if (status.code() == Code::kNotFound) return Found::kAbsent;
  return sink.result ? Found::kIntact : Found::kDamaged;
}

Status Reader::scan_from(plugin::ScanOptions range, std::string_view begin, const Visitor& wants_more) {
  if (begin >= as_text(range.end)) return {};
  range.begin = as_bytes(begin);
  VisitorSink sink(wants_more);
  return read([&](plugin::ReadView& view) { return view.scan(range, &sink); });
}

std::vector<Gap> Reader::scan(uint32_t keyspace, std::string_view begin, std::string_view end,
                              const Visitor& visit) {
  plugin::ScanOptions range;
  range.keyspace = keyspace;
  range.end = as_bytes(end);
  std::vector<Gap> gaps;
  std::string last_intact(begin), last_seen;
  bool is_in_gap = false;
  const auto begin_gap = [&] {
    if (!std::exchange(is_in_gap, true)) gaps.push_back({last_intact, std::string(end)});
  };
  const Visitor take = [&](std::string_view key, std::string_view value) {
    last_seen = key;
    if (visit(key, value)) {
      if (std::exchange(is_in_gap, false)) gaps.back().before = key;
      last_intact = key;
    } else {
      begin_gap();
    }
    return true;
  };
  for (std::string from(begin); !scan_from(range, from, take).ok() && failure_.ok();) {
    begin_gap();
    from = next_readable(range, std::max(from, last_seen));
  }
  return gaps;
}

// The lowest key above `key` at which a scan can begin, or one at or beyond the range's end. It takes keys
// for binary numbers, and does an exponential search and then a binary one.
std::string Reader::next_readable(const plugin::ScanOptions& range, std::string key) {
  constexpr size_t kMinKeyBytes = 64;
  key.resize(std::max(key.size() + 1, kMinKeyBytes));
  const auto is_readable = [&] {
    return scan_from(range, key, [](std::string_view, std::string_view) { return false; }).ok();
  };
  const auto mask = [](size_t bit) { return 0x80 >> (bit % 8); };
  const auto flip = [&](size_t bit) { key[bit / 8] = static_cast<char>(key[bit / 8] ^ mask(bit)); };
  const size_t bits = key.size() * 8;
  for (size_t bit = bits; bit-- > 0;) {
    if ((key[bit / 8] & mask(bit)) != 0) continue;
    flip(bit);
    if (!is_readable()) continue;
    while (++bit < bits) {
      flip(bit);
      if (!is_readable()) flip(bit);
    }
    return key;
  }
  return std::string(as_text(range.end));
}

}  // namespace quorate::server::salvage
