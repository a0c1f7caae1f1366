#include "mvcc/read/value_order.h"

#include <algorithm>
#include <cstring>
#include <functional>

namespace quorate::mvcc {
namespace {

constexpr uint64_t kHeads = 1u << 20;       // bytes of all heads together ...
constexpr uint64_t kLeastWidth = 8;         // ... unless there are very many
constexpr uint64_t kMostWidth = 16u << 10;  // of one
constexpr size_t kSliceRecords = 1024;      // of one turn
constexpr uint64_t kSliceBytes = 512u << 10;
constexpr size_t kSortOnLoop = 4096;  // items; more are sorted on a helper thread

}  // namespace

void ValueOrder::start(Done done) {
  done_ = std::move(done);
  groups_.push_back({0, items_.size()});
  round();
}

// What is alone has its place, and so has what lies beyond the limit.
void ValueOrder::round() {
  std::erase_if(groups_, [this](const Group& g) { return g.end - g.begin < 2 || g.begin >= limit_; });
  size_t members = 0;
  for (const Group& g : groups_) members += g.end - g.begin;
  if (members == 0) return finish(ReadError::kNone, {});
  width_ = std::clamp(kHeads / members, kLeastWidth, kMostWidth);
  heads_.resize(members * (sizeof(uint32_t) + width_));
  group_ = 0;
  at_ = groups_[0].begin;
  slots_ = 0;
  read();
}

void ValueOrder::read() {
  std::vector<KeyVersion> versions;
  uint64_t bytes = 0;
  size_t group = group_, at = at_;
  while (group < groups_.size() && versions.size() < kSliceRecords && bytes < kSliceBytes) {
    KeyVersion version;
    if (!visible(*items_[at].entry, position_, &version))
      return finish(ReadError::kCorrupt, "a key disappeared from the index during a read");
    versions.push_back(version);
    bytes += version.record_size;
    if (++at < groups_[group].end) continue;
    if (++group < groups_.size()) at = groups_[group].begin;
  }
  reading_ = versions.size();
  store_.fetch(
      versions, [self = shared_from_this()](const Fetched& f) { self->arrived(f); }, 0, /*is_urgent=*/false);
}

void ValueOrder::arrived(const Fetched& fetched) {
  if (!wanted_()) return;
  if (fetched.error != ReadError::kNone) return finish(fetched.error, fetched.text);
  for (size_t i = 0; i < reading_; ++i) {
    Item& item = items_[at_];
    KeyValueView kv;
    if (fetched.records[i].empty())
      return finish(ReadError::kCorrupt, "the engine has no record of an indexed key");
    decode(fetched.records[i], &kv);  // its checksum says that it was written so: what fails sorts as empty
    keep_head(item, kv.value);
    if (++at_ < groups_[group_].end) continue;
    if (++group_ < groups_.size()) at_ = groups_[group_].begin;
  }
  if (group_ < groups_.size()) return store_.post_slice([self = shared_from_this()] { self->read(); });
  if (slots_ <= kSortOnLoop) {
    sort();
    return round();
  }
  store_.runtime.executor->offload(
      Lane::kBulk, [self = shared_from_this()] { self->sort(); },
      store_.scope().guard([self = shared_from_this()] {
        if (self->wanted_()) self->round();
      }));
}

void ValueOrder::keep_head(Item& item, std::string_view value) {
  value.remove_prefix(std::min<uint64_t>(offset_, value.size()));
  const auto size = static_cast<uint32_t>(std::min<uint64_t>(width_, value.size()));
  item.slot = slots_++;
  char* into = heads_.data() + item.slot * (sizeof size + width_);
  std::memcpy(into, &size, sizeof size);
  std::copy_n(value.data(), size, into + sizeof size);  // of an empty value there may be no data
  item.rest = std::hash<std::string_view>()(value.substr(size));
}

std::string_view ValueOrder::head(const Item& item) const {
  const char* at = heads_.data() + item.slot * (sizeof(uint32_t) + width_);
  uint32_t size = 0;
  std::memcpy(&size, at, sizeof size);
  return {at + sizeof size, size};
}

// Perhaps on a helper thread: touches nothing but its own memory.
void ValueOrder::sort() {
  std::vector<Group> next;
  for (const Group& group : groups_) sort_group(group, &next);
  groups_ = std::move(next);
  offset_ += width_;
}

void ValueOrder::sort_group(const Group& group, std::vector<Group>* next) {
  auto at = [this](size_t i) { return items_.begin() + static_cast<ptrdiff_t>(i); };
  std::sort(at(group.begin), at(group.end), [this](const Item& a, const Item& b) {
    const int order = head(a).compare(head(b));
    if (order != 0) return descend_ ? order > 0 : order < 0;
    return a.order < b.order;
  });
  for (size_t begin = group.begin, end; begin < group.end; begin = end) {
    const std::string_view first = head(items_[begin]);
    bool equal = true;
    for (end = begin + 1; end < group.end && head(items_[end]) == first; ++end)
      equal = equal && items_[end].rest == items_[begin].rest;
    if (!equal) next->push_back({begin, end});
  }
}

void ValueOrder::finish(ReadError error, const std::string& text) {
  heads_ = std::vector<char>();
  Done done = std::move(done_);
  done(error, text);
}

}  // namespace quorate::mvcc
