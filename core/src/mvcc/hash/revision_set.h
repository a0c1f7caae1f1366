// A large set of revisions that is filled in any order and then asked in ascending order. It takes about 4
// bytes for each, in sorted and delta-encoded runs, and never moves or sorts more than one run at a time.
#pragma once

#include <cstdint>
#include <vector>

#include "mvcc/types.h"

namespace quorate::mvcc {

// [serial], any thread.
class RevisionSet {
 public:
  // Adds a run. REQUIRES: contains() has not been called, and no part of a revision is negative.
  void add(std::vector<Revision> revisions);
  // REQUIRES: `revision` is not below that of an earlier call.
  bool contains(Revision revision);
  // A set with its own position, which refers to the runs of this one.
  RevisionSet borrow() const {
    RevisionSet other;
    other.heap_ = heap_;
    return other;
  }
  uint64_t bytes() const { return bytes_; }

 private:
  struct Cursor {
    Revision current;
    const uint8_t* next;
    const uint8_t* end;
    bool advance();  // false: the run is used up
  };
  static bool is_later(const Cursor& a, const Cursor& b) { return a.current > b.current; }

  std::vector<std::vector<uint8_t>> runs_;
  std::vector<Cursor> heap_;  // the lowest revision first
  uint64_t bytes_ = 0;
};

}  // namespace quorate::mvcc
