// The layout of a response whose records are not in memory: its outline, which is every byte but the records,
// and the places where records belong. The index knows the size of each record, so all lengths in the
// protobuf message are known before the first record is read.
//
// A response is first described as a list of ResponseOp. Their ranges are then measured, and lay_out() turns
// the list into a layout. The result has the same bytes as the encoders in reply.h produce.
//
// These are values and pure functions.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "mvcc/store.h"
#include "server/state/txn.h"

namespace quorate::server {

// The records of one operation, as the query that finds them. It is packed into 64 bytes and its keys, since
// one response may have hundreds of them, and hundreds of responses may wait for clients that do not read.
class RecordRange {
 public:
  explicit RecordRange(const OpOutcome& op);
  // For a range that has a measured cursor already. It keeps only the order, so query() must not be used.
  RecordRange(const mvcc::RangeQuery& query, const mvcc::RangeTotals& totals)
      : records(totals.records), bytes(totals.bytes), order_(query.order), target_(query.target) {}

  // The result points into this object.
  mvcc::RangeQuery query() const;
  // The records are those of the state before this revision.
  const mvcc::Revision& before() const { return before_; }
  bool is_in_key_order() const {
    return target_ == mvcc::SortTarget::kKey && order_ != mvcc::SortOrder::kDescend;
  }

  // Both are 0 until the range has been measured. The bytes include each record's tag and length.
  int64_t records = 0;
  uint64_t bytes = 0;

 private:
  std::unique_ptr<char[]> keys_;                    // the key, followed by the range's end
  uint64_t key_size_ : 28 = 0, end_size_ : 28 = 0;  // a request has at most 128 MiB
  mvcc::SortOrder order_ : 3 = mvcc::SortOrder::kNone;
  mvcc::SortTarget target_ : 4 = mvcc::SortTarget::kKey;
  bool is_keys_only_ : 1 = false;
  int64_t limit_ = 0;
  mvcc::Revision before_;
  std::unique_ptr<mvcc::RangeQuery> filtered_query_;  // only if it filters by revisions, which is rare
};

// One operation of a response. In a list, a transaction is followed by its own operations.
struct ResponseOp {
  OpOutcome::Kind kind = OpOutcome::Kind::kRange;
  bool more = false;                   // of a range
  bool succeeded = false;              // of a transaction
  size_t nested_ops = 0;               // of a transaction, without those of the transactions within it
  int64_t revision = 0;                // for its header inside a transaction
  int64_t count = 0;                   // of a range's keys, or of the deleted ones
  std::unique_ptr<RecordRange> range;  // null if it returns no records
};

std::vector<ResponseOp> describe_response(const OpOutcome& op);
std::vector<ResponseOp> describe_response(const TxnOutcome& txn);

class ResponseLayout {
 public:
  // A run of records, each of which is a protobuf field with the same number.
  struct Section {
    uint32_t offset = 0;  // in the outline
    uint32_t field = 0;
    std::unique_ptr<RecordRange> range;
  };

  void add_bytes(std::string_view bytes);
  // An empty range gets no section.
  void add_records(uint32_t field, std::unique_ptr<RecordRange> range);
  void add_message(uint32_t field, ResponseLayout message);
  void shrink_to_fit();

  // Of the whole response, with its records.
  uint64_t size() const { return size_; }
  const std::string& outline() const { return outline_; }
  std::vector<Section>& sections() { return sections_; }
  const std::vector<Section>& sections() const { return sections_; }

 private:
  std::string outline_;
  std::vector<Section> sections_;
  uint64_t size_ = 0;
};

// `header` is the encoded field with which the response begins. REQUIRES: every range has been measured.
ResponseLayout lay_out(std::string_view header, std::vector<ResponseOp> ops);

}  // namespace quorate::server
