// The store's cursors for one long response. It first measures the response's ranges, one after the other,
// and later opens each again to read it.
//
// The cursor of the oldest range stays open throughout. That keeps compaction from removing any record of the
// response, unless the client stops reading for long (mvcc::RangeCursor::rest). At most one other cursor is
// open, so a response with hundreds of ranges takes little memory.
//
// [loop] The store may be replaced meanwhile. No further cursor can then be opened.
#pragma once

#include <memory>
#include <vector>

#include "server/rpc/long_response/response_layout.h"

namespace quorate::server {

class ResponseCursors {
 public:
  // One of these two comes first. The second is for a single range whose cursor has measured it.
  void open(mvcc::Store& store, std::vector<ResponseOp> ops);
  void adopt(std::shared_ptr<mvcc::RangeCursor> cursor, ResponseOp op);
  // Stops the work that is under way.
  void cancel();

  // ---- Measuring
  bool is_measured() const { return next_op_ == ops_.size(); }
  // Returns false if the store is gone. Otherwise `done` must pass a success on to on_measured().
  // REQUIRES: !is_measured().
  bool measure_next(UniqueFunction<void(const mvcc::RangeTotals&)> done);
  // Returns how many keys the range has scanned, unless its transaction has counted them.
  uint64_t on_measured(const mvcc::RangeTotals& totals);
  // REQUIRES: is_measured(). It may be called once.
  std::vector<ResponseOp> take_ops();
  // The number of records in the ranges that have been measured.
  int64_t records() const { return records_; }

  // ---- Reading
  // Returns the same cursor until close_section(), or null if the store is gone.
  mvcc::RangeCursor* open_section(const ResponseLayout::Section& section);
  void close_section() { current_ = nullptr; }
  // An idle response waits for its client or for memory, so the store may reclaim what its cursors hold.
  void set_idle(bool is_idle);

 private:
  void skip_ops_without_range();
  std::shared_ptr<mvcc::RangeCursor> cursor_for(const RecordRange& range,
                                                const mvcc::RangeTotals* measured) const;

  std::vector<ResponseOp> ops_;
  size_t next_op_ = 0;  // to be measured
  size_t ranges_ = 0;
  int64_t records_ = 0;
  std::shared_ptr<mvcc::RangeCursor> oldest_;
  std::shared_ptr<mvcc::RangeCursor> current_;  // the same as oldest_ if there is only one range
};

}  // namespace quorate::server
