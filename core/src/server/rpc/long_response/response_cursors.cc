#include "server/rpc/long_response/response_cursors.h"

#include "base/assert.h"

namespace quorate::server {

void ResponseCursors::open(mvcc::Store& store, std::vector<ResponseOp> ops) {
  QUORATE_ASSERT(ops_.empty(), "it serves one response");
  ops_ = std::move(ops);
  const RecordRange* oldest = nullptr;
  for (const ResponseOp& op : ops_) {
    if (op.range == nullptr) continue;
    ++ranges_;
    if (oldest == nullptr || op.range->before() < oldest->before()) oldest = op.range.get();
  }
  if (oldest != nullptr) oldest_ = store.cursor(oldest->query());
  skip_ops_without_range();
}

void ResponseCursors::adopt(std::shared_ptr<mvcc::RangeCursor> cursor, ResponseOp op) {
  QUORATE_ASSERT(ops_.empty(), "it serves one response");
  oldest_ = std::move(cursor);
  records_ = op.range->records;
  ops_.push_back(std::move(op));
  ranges_ = next_op_ = 1;
}

void ResponseCursors::cancel() {
  if (oldest_ != nullptr) oldest_->cancel();
  if (current_ != nullptr) current_->cancel();
}

bool ResponseCursors::measure_next(UniqueFunction<void(const mvcc::RangeTotals&)> done) {
  QUORATE_ASSERT(!is_measured() && current_ == nullptr, "each range is measured once, and one at a time");
  current_ = cursor_for(*ops_[next_op_].range, nullptr);
  if (current_ == nullptr) return false;
  current_->measure(std::move(done));
  return true;
}

uint64_t ResponseCursors::on_measured(const mvcc::RangeTotals& totals) {
  QUORATE_ASSERT(current_ != nullptr, "a range was being measured");
  ResponseOp& op = ops_[next_op_++];
  uint64_t scanned_keys = 0;
  if (op.kind == OpOutcome::Kind::kRange) {
    if (op.count == 0) scanned_keys = op.range->query().scanned(totals.count);
    op.more = totals.more;
    op.count = totals.count;
  }
  op.range->records = totals.records;
  op.range->bytes = totals.bytes;
  records_ += totals.records;
  current_ = nullptr;
  skip_ops_without_range();
  return scanned_keys;
}

std::vector<ResponseOp> ResponseCursors::take_ops() {
  QUORATE_ASSERT(is_measured() && !ops_.empty(), "the operations are taken once, with their sizes");
  next_op_ = 0;
  return std::exchange(ops_, {});
}

mvcc::RangeCursor* ResponseCursors::open_section(const ResponseLayout::Section& section) {
  if (current_ != nullptr) return current_.get();
  mvcc::RangeTotals measured;
  measured.records = section.range->records;
  measured.bytes = section.range->bytes;
  current_ = cursor_for(*section.range, &measured);
  if (current_ != nullptr) current_->encode_as(section.field);
  return current_.get();
}

void ResponseCursors::set_idle(bool is_idle) {
  if (oldest_ != nullptr) oldest_->rest(is_idle);
  if (current_ != nullptr && current_ != oldest_) current_->rest(is_idle);
}

void ResponseCursors::skip_ops_without_range() {
  while (next_op_ < ops_.size() && ops_[next_op_].range == nullptr) ++next_op_;
}

std::shared_ptr<mvcc::RangeCursor> ResponseCursors::cursor_for(const RecordRange& range,
                                                               const mvcc::RangeTotals* measured) const {
  return ranges_ == 1 ? oldest_ : oldest_->beside(range.query(), measured);
}

}  // namespace quorate::server
