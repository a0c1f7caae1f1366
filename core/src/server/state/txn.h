// Transactions: what a request must look like, and what applying it does. etcd-surface §1.3 "Txn".
#pragma once

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "api/errors.h"
#include "api/messages.h"
#include "lease/lessor.h"
#include "mvcc/store.h"

namespace quorate::server {

// ---- Requests. Each answers nothing, or why the request is refused before it is proposed.
std::optional<api::Error> check_range(const api::RangeRequest&);
std::optional<api::Error> check_put(const api::PutRequest&);
std::optional<api::Error> check_delete(const api::DeleteRangeRequest&);
std::optional<api::Error> check_txn(const api::TxnRequest&, uint32_t max_ops);
// Whether what these bytes hold, or a transaction within, has very many more than `max_ops`. Decoded, each
// takes much more memory than its two bytes: nobody should have to find that out.
bool has_too_many_ops(std::string_view txn, uint32_t max_ops);
// Only ranges: answered without the log. A nested transaction counts as a write.
bool is_read_only(const api::TxnRequest&);
// Every operation is a serializable range.
bool is_serializable(const api::TxnRequest&);
// What the quota counts for it: the dearer branch.
uint64_t cost(const api::PutRequest&);
uint64_t cost(const api::TxnRequest&);
// What `of_put` says of all puts of the dearer branch, those of transactions within included.
template <typename F>
uint64_t sum_of_puts(const api::TxnRequest& txn, const F& of_put) {
  const auto sum_of = [&of_put](const wire::Repeated<api::RequestOp>& ops) {
    using Case = api::RequestOp::RequestCase;
    uint64_t sum = 0;
    for (const api::RequestOp& op : ops) {
      if (op.request_case == Case::kRequestPut) sum += of_put(*op.request_put);
      if (op.request_case == Case::kRequestTxn) sum += sum_of_puts(*op.request_txn, of_put);
    }
    return sum;
  };
  return std::max(sum_of(txn.success), sum_of(txn.failure));
}

mvcc::RangeQuery to_query(const api::RangeRequest&);

// ---- Outcomes.
// Bytes of the records in an answer that is put together as a whole. A larger one is read bit by bit.
inline constexpr uint64_t kMostAtOnce = 128u << 10;

struct TxnOutcome;

// What one operation did; its records are fetched where a client waits for them.
struct OpOutcome {
  enum class Kind : uint8_t { kRange, kPut, kDelete, kTxn };
  Kind kind = Kind::kRange;
  int64_t revision = 0;  // the sub-response's header
  // What the answer has records of: a range's own question, or the keys that a put or a delete with prev_kv
  // has changed, as of before. `query` is without its interval, which is (key, range_end).
  mvcc::RangeQuery query{.interval = api::Interval::all()};
  std::string key, range_end;
  bool postponed = false;  // too much to be named here: read it by the query
  // kRange
  mvcc::Apply::Found found;
  // kPut with prev_kv
  std::optional<mvcc::KeyVersion> previous;
  // kDelete
  int64_t deleted = 0;
  bool with_previous = false;
  std::vector<mvcc::KeyVersion> previous_all;
  // kTxn
  std::unique_ptr<TxnOutcome> txn;

  bool has_records() const {
    return (kind == Kind::kRange && !query.count_only) || (kind == Kind::kPut && previous) ||
           (kind == Kind::kDelete && with_previous && deleted != 0);
  }
};

struct TxnOutcome {
  bool succeeded = false;
  int64_t revision = 0;
  std::vector<OpOutcome> ops;
  uint64_t compared_keys = 0;  // by compares of ranges, nested ones included
};

// The records that decide an apply (VALUE compares, ignore_value), by modification revision.
class DecidingRecords {
 public:
  // The value of the record of that version. REQUIRES: it was found by `collect` and resolved.
  std::string_view value(const mvcc::KeyVersion&) const;
  bool has(const mvcc::KeyVersion& version) const { return values_.contains(version.mod); }
  void add(const mvcc::Revision&, std::string value);
  void clear() { values_.clear(); }

 private:
  struct Hash {
    size_t operator()(const mvcc::Revision& r) const {
      return std::hash<int64_t>()(r.main * 1'000'003 + r.sub);
    }
  };
  std::unordered_map<mvcc::Revision, std::string, Hash> values_;
};

// The value in an encoded mvccpb.KeyValue.
std::string_view value_of(mvcc::Record record, bool* well_formed = nullptr);

// The live versions whose values decide how the request applies, both branches, as of now. Compares look at
// the state before the transaction writes anything, and a key that a branch puts is touched by nothing else
// in it. `walk`: of all of them, and of the keys that its deletes take; where it is over, so is this.
void collect_deciding(const api::TxnRequest&, const mvcc::Store&, std::vector<mvcc::KeyVersion>* out,
                      mvcc::Walk* walk = nullptr);

// What single operations do within one apply. `answer`: a client waits here, so what ranges find is kept;
// elsewhere they are skipped.
class Effects {
 public:
  Effects(mvcc::Apply& apply, lease::Lessor& lessor, const DecidingRecords& deciding, bool answer,
          int64_t compacted)
      : apply_(apply), lessor_(lessor), deciding_(deciding), answer_(answer), compacted_(compacted) {}

  std::optional<api::Error> check(const api::PutRequest&) const;
  std::optional<api::Error> check(const api::RangeRequest&) const;
  // REQUIRES: it was checked; what decides was resolved.
  void put(const api::PutRequest&, OpOutcome* out);
  void range(const api::RangeRequest&, OpOutcome* out);
  // As far as the walk goes; again with the same arguments, as long as that has a rest.
  void remove(const api::DeleteRangeRequest&, OpOutcome* out, mvcc::Walk* walk = nullptr);

 private:
  void remember(std::string_view key, std::string_view range_end, OpOutcome* out) const;

  mvcc::Apply& apply_;
  lease::Lessor& lessor_;
  const DecidingRecords& deciding_;
  const bool answer_;
  const int64_t compacted_;
  uint64_t at_once_ = kMostAtOnce;  // what the outcome may still name
};

// A transaction, as a whole or in slices: go_on() until that answers kDone.
class Execution {
 public:
  // The request and `out` live as long.
  Execution(mvcc::Apply& apply, lease::Lessor& lessor, const DecidingRecords& deciding, bool answer,
            int64_t compacted, const api::TxnRequest& txn, TxnOutcome* out)
      : apply_(apply),
        deciding_(deciding),
        effects_(apply, lessor, deciding, answer, compacted),
        txn_(txn),
        out_(out) {
    undecided_.push_back(&txn);
  }

  enum class Progress : uint8_t {
    kDone,     // or refused, and nothing has changed: error()
    kMore,     // so many keys were looked at
    kRecords,  // goes on once those of wanted() are resolved; earlier ones are not needed any more
  };
  Progress go_on(uint64_t keys = UINT64_MAX);
  std::optional<api::Error> error() const { return error_; }
  const std::vector<mvcc::KeyVersion>& wanted() const { return wanted_; }

 private:
  struct Step {
    const api::RequestOp* op;
    OpOutcome* out;
  };
  bool choose_path();
  bool compare(const api::Compare&);
  bool holds(const api::Compare&, const mvcc::KeyVersion&) const;
  bool want(const mvcc::KeyVersion&);
  std::optional<api::Error> check_path(const api::TxnRequest&, size_t* at) const;
  void lay_out(const api::TxnRequest&, size_t* at, TxnOutcome* out);
  bool take(const Step&);

  mvcc::Apply& apply_;
  const DecidingRecords& deciding_;
  Effects effects_;
  const api::TxnRequest& txn_;
  TxnOutcome* const out_;
  std::optional<api::Error> error_;
  mvcc::Walk walk_;  // of this slice; its rest: of the compare or the delete that is under way
  std::vector<mvcc::KeyVersion> wanted_;
  uint64_t wanted_bytes_ = 0;

  // Few in most transactions.
  template <typename T>
  using List = boost::container::small_vector<T, 8>;
  List<const api::TxnRequest*> undecided_;  // the next one last
  size_t compare_ = 0;                      // of the next one
  bool any_ = false, all_ = true;           // of the keys that this compare has met: there are some; it holds
  List<bool> path_;  // the branch of each transaction met, in order: chosen before anything is written
  List<Step> steps_;
  size_t step_ = 0;
};

}  // namespace quorate::server
