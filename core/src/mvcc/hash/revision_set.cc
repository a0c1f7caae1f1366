#include "mvcc/hash/revision_set.h"

#include <algorithm>

#include "wire/primitive.h"

namespace quorate::mvcc {

void RevisionSet::add(std::vector<Revision> revisions) {
  if (revisions.empty()) return;
  std::sort(revisions.begin(), revisions.end());
  constexpr size_t kMaxBytesEach = 20;  // two varints
  std::vector<uint8_t> encoded(revisions.size() * kMaxBytesEach);
  uint8_t* end = encoded.data();
  int64_t main = 0;
  for (const Revision revision : revisions) {
    end = wire::write_varint(end, static_cast<uint64_t>(revision.main - main));
    end = wire::write_varint(end, static_cast<uint64_t>(revision.sub));
    main = revision.main;
  }
  const std::vector<uint8_t>& run = runs_.emplace_back(encoded.data(), end);
  bytes_ += run.size();
  heap_.push_back({{}, run.data(), run.data() + run.size()});
  heap_.back().advance();
  std::push_heap(heap_.begin(), heap_.end(), is_later);
}

bool RevisionSet::Cursor::advance() {
  if (next == end) return false;
  uint64_t delta = 0, sub = 0;
  next = wire::read_varint(next, end, &delta);
  next = wire::read_varint(next, end, &sub);
  current = {current.main + static_cast<int64_t>(delta), static_cast<int64_t>(sub)};
  return true;
}

bool RevisionSet::contains(Revision revision) {
  while (!heap_.empty() && heap_.front().current < revision) {
    std::pop_heap(heap_.begin(), heap_.end(), is_later);
    while (heap_.back().current < revision && heap_.back().advance()) {
    }
    if (heap_.back().current >= revision)
      std::push_heap(heap_.begin(), heap_.end(), is_later);
    else
      heap_.pop_back();
  }
  return !heap_.empty() && heap_.front().current == revision;
}

}  // namespace quorate::mvcc
