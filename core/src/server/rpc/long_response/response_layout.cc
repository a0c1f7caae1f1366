#include "server/rpc/long_response/response_layout.h"

#include <algorithm>

#include "base/assert.h"
#include "server/rpc/reply.h"
#include "wire/writer.h"

namespace quorate::server {
namespace {

using Kind = OpOutcome::Kind;
using OpIterator = std::vector<ResponseOp>::iterator;

// The fields of etcd's responses.
constexpr uint32_t kRangeKvs = 2, kRangeMore = 3, kRangeCount = 4;
constexpr uint32_t kPutPrevKv = 2;
constexpr uint32_t kDeleteDeleted = 2, kDeletePrevKvs = 3;
constexpr uint32_t kTxnSucceeded = 2, kTxnResponses = 3;

void describe(const OpOutcome& op, std::vector<ResponseOp>* out);

void describe(const TxnOutcome& txn, std::vector<ResponseOp>* out) {
  out->reserve(out->size() + 1 + txn.ops.size());
  out->push_back({.kind = Kind::kTxn, .succeeded = txn.succeeded, .nested_ops = txn.ops.size()});
  for (const OpOutcome& op : txn.ops) describe(op, out);
}

void describe(const OpOutcome& op, std::vector<ResponseOp>* out) {
  if (op.kind == Kind::kTxn) return describe(*op.txn, out);
  out->push_back({.kind = op.kind,
                  .more = op.found.more,
                  .revision = op.revision,
                  .count = op.kind == Kind::kRange ? op.found.count : op.deleted,
                  .range = op.has_records() ? std::make_unique<RecordRange>(op) : nullptr});
}

// Adds the body of the operation at `next`, and moves `next` behind it and its nested operations.
void add_body(OpIterator& next, ResponseLayout* layout) {
  ResponseOp& op = *next++;
  wire::Writer numbers;
  switch (op.kind) {
    case Kind::kRange:
      layout->add_records(kRangeKvs, std::move(op.range));
      numbers.varint_field(kRangeMore, op.more);
      numbers.varint_field(kRangeCount, static_cast<uint64_t>(op.count));
      return layout->add_bytes(numbers.view());
    case Kind::kPut:
      return layout->add_records(kPutPrevKv, std::move(op.range));
    case Kind::kDelete:
      numbers.varint_field(kDeleteDeleted, static_cast<uint64_t>(op.count));
      layout->add_bytes(numbers.view());
      return layout->add_records(kDeletePrevKvs, std::move(op.range));
    case Kind::kTxn:
      numbers.varint_field(kTxnSucceeded, op.succeeded);
      layout->add_bytes(numbers.view());
      for (size_t i = 0; i < op.nested_ops; ++i) {
        const Kind kind = next->kind;
        wire::Writer header;
        write_op_header(kind, next->revision, header);
        ResponseLayout response, response_op;
        response.add_bytes(header.view());
        add_body(next, &response);
        response_op.add_message(response_field(kind), std::move(response));
        layout->add_message(kTxnResponses, std::move(response_op));
      }
  }
}

}  // namespace

RecordRange::RecordRange(const OpOutcome& op)
    : keys_(std::make_unique<char[]>(op.key.size() + op.range_end.size())),
      key_size_(op.key.size()),
      end_size_(op.range_end.size()),
      order_(op.query.order),
      target_(op.query.target),
      is_keys_only_(op.query.keys_only),
      limit_(op.query.limit),
      before_(op.query.before) {
  static_assert(sizeof(RecordRange) <= 64);
  std::copy(op.range_end.begin(), op.range_end.end(), std::copy(op.key.begin(), op.key.end(), keys_.get()));
  if (op.query.has_bounds()) filtered_query_ = std::make_unique<mvcc::RangeQuery>(op.query);
}

mvcc::RangeQuery RecordRange::query() const {
  const std::string_view keys(keys_.get(), key_size_ + end_size_);
  const auto interval = api::Interval::of(keys.substr(0, key_size_), keys.substr(key_size_));
  mvcc::RangeQuery query =
      filtered_query_ != nullptr ? *filtered_query_ : mvcc::RangeQuery{.interval = interval};
  query.interval = interval;
  query.order = order_;
  query.target = target_;
  query.keys_only = is_keys_only_;
  query.limit = limit_;
  query.before = before_;
  return query;
}

std::vector<ResponseOp> describe_response(const OpOutcome& op) {
  std::vector<ResponseOp> ops;
  describe(op, &ops);
  return ops;
}

std::vector<ResponseOp> describe_response(const TxnOutcome& txn) {
  std::vector<ResponseOp> ops;
  describe(txn, &ops);
  return ops;
}

void ResponseLayout::add_bytes(std::string_view bytes) {
  outline_.append(bytes);
  size_ += bytes.size();
}

void ResponseLayout::add_records(uint32_t field, std::unique_ptr<RecordRange> range) {
  if (range == nullptr || range->bytes == 0) return;
  size_ += range->bytes;
  sections_.push_back({static_cast<uint32_t>(outline_.size()), field, std::move(range)});
}

void ResponseLayout::add_message(uint32_t field, ResponseLayout message) {
  wire::Writer header;
  header.message_header(field, message.size());
  add_bytes(header.view());
  for (Section& section : message.sections_) {
    section.offset += static_cast<uint32_t>(outline_.size());
    sections_.push_back(std::move(section));
  }
  outline_.append(message.outline_);
  size_ += message.size_;
}

void ResponseLayout::shrink_to_fit() {
  outline_.shrink_to_fit();
  sections_.shrink_to_fit();
}

ResponseLayout lay_out(std::string_view header, std::vector<ResponseOp> ops) {
  QUORATE_ASSERT(!ops.empty(), "a response has an operation");
  ResponseLayout layout;
  layout.add_bytes(header);
  auto next = ops.begin();
  add_body(next, &layout);
  QUORATE_ASSERT(next == ops.end(), "all other operations are nested in the first");
  layout.shrink_to_fit();  // a client may take long to read
  return layout;
}

}  // namespace quorate::server
