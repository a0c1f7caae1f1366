// What applying a put, a delete or a transaction does.
#include "server/state/txn.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "wire/reader.h"

namespace quorate::server {

using api::Error;
using OpCase = api::RequestOp::RequestCase;
using Target = api::Compare::CompareTarget;
using Union = api::Compare::TargetUnionCase;

constexpr uint64_t kWantedBytes = 256u << 10;  // of records that decide, read at once
constexpr uint64_t kPostponedCost = 4096;      // of a range that turns out to be much, in keys

std::string_view DecidingRecords::value(const mvcc::KeyVersion& version) const {
  auto at = values_.find(version.mod);
  QUORATE_ASSERT(at != values_.end(), "the value of a deciding record was not resolved before the apply");
  return at->second;
}

void DecidingRecords::add(const mvcc::Revision& revision, std::string value) {
  values_.insert_or_assign(revision, std::move(value));
}

std::string_view value_of(mvcc::Record record, bool* well_formed) {
  std::string_view value;
  wire::FieldReader fields({record.chars(), record.size});
  while (fields.next()) {
    if (fields.number() == 5 && fields.is_bytes()) value = fields.bytes();
  }
  if (well_formed != nullptr) *well_formed = fields.ok() && record.size != 0;
  return value;
}

void collect_deciding(const api::TxnRequest& txn, const mvcc::Store& store,
                      std::vector<mvcc::KeyVersion>* out, mvcc::Walk* walk) {
  auto look = [&](std::string_view key, std::string_view range_end, bool decides) {
    if (!decides && walk == nullptr) return;
    if (!decides && range_end.empty()) {
      walk->step(key);  // one, whether it is there or not
      return;
    }
    store.scan(
        api::Interval::of(key, range_end),
        [&](std::string_view, const mvcc::KeyVersion& v) {
          if (decides) out->push_back(v);
          return true;
        },
        walk);
  };
  for (const api::Compare& c : txn.compare) look(c.key, c.range_end, c.target == Target::kValue);
  for (const auto* branch : {&txn.success, &txn.failure}) {
    for (const api::RequestOp& op : *branch) {
      if (walk != nullptr && walk->rest) return;
      if (op.request_case == OpCase::kRequestTxn) collect_deciding(*op.request_txn, store, out, walk);
      if (op.request_case == OpCase::kRequestPut) look(op.request_put->key, {}, op.request_put->ignore_value);
      if (op.request_case == OpCase::kRequestDeleteRange)
        look(op.request_delete_range->key, op.request_delete_range->range_end, false);
    }
  }
}

// ---- Single operations
// ------------------------------------------------------------------------------------------------

std::optional<Error> Effects::check(const api::PutRequest& r) const {
  if (r.lease != 0 && !lessor_.exists(r.lease)) return Error::kLeaseNotFound;
  if ((r.ignore_value || r.ignore_lease) && !apply_.get(r.key)) return Error::kKeyNotFound;
  return std::nullopt;
}

std::optional<Error> Effects::check(const api::RangeRequest& r) const {
  if (r.revision == 0) return std::nullopt;
  if (r.revision > apply_.revision()) return Error::kFutureRev;
  // A store that was never compacted counts as compacted at -1, so that even absurd revisions get etcd's
  // answer.
  if (r.revision < compacted_) return Error::kCompacted;
  return std::nullopt;
}

// What the answer is to show is what is there now.
void Effects::remember(std::string_view key, std::string_view range_end, OpOutcome* out) const {
  out->key = key;
  out->range_end = range_end;
  out->query.before =
      out->query.revision > 0 ? mvcc::Revision{out->query.revision + 1, 0} : apply_.position();
}

void Effects::put(const api::PutRequest& r, OpOutcome* out) {
  out->kind = OpOutcome::Kind::kPut;
  if (r.prev_kv && answer_) remember(r.key, {}, out);
  std::string_view value = r.value;
  int64_t lease = r.lease;
  if (r.ignore_value || r.ignore_lease) {
    auto current = apply_.get(r.key);
    QUORATE_ASSERT(current.has_value(), "a put that keeps value or lease was not checked");
    if (r.ignore_value) value = deciding_.value(*current);
    if (r.ignore_lease) lease = current->lease;
  }
  std::optional<mvcc::KeyVersion> previous = apply_.put(r.key, value, lease);
  lessor_.move_key(r.key, previous ? previous->lease : 0, lease);
  if (r.prev_kv) out->previous = std::move(previous);
  out->revision = apply_.revision();
}

void Effects::remove(const api::DeleteRangeRequest& r, OpOutcome* out, mvcc::Walk* walk) {
  api::Interval interval = api::Interval::of(r.key, r.range_end);
  std::optional<std::string> from;
  if (walk != nullptr) from = std::exchange(walk->rest, std::nullopt);
  if (from) {
    interval = interval.rest(*from);
  } else {
    out->kind = OpOutcome::Kind::kDelete;
    out->with_previous = r.prev_kv && answer_;
    if (out->with_previous) remember(r.key, r.range_end, out);
  }
  out->deleted += apply_.remove(
      interval,
      [&](std::string_view key, const mvcc::KeyVersion& version) {
        lessor_.move_key(key, version.lease, 0);
        if (!out->with_previous || out->postponed) return;
        out->postponed = version.record_size > at_once_;
        if (out->postponed) return;
        at_once_ -= version.record_size;
        out->previous_all.push_back(version);
      },
      walk);
  out->revision = apply_.revision();
}

void Effects::range(const api::RangeRequest& r, OpOutcome* out) {
  out->kind = OpOutcome::Kind::kRange;
  out->query = to_query(r);
  out->revision = apply_.revision();
  if (!answer_) return;
  remember(r.key, r.range_end, out);
  mvcc::RangeQuery query = out->query;
  query.before = {};
  query.max_bytes = std::max<uint64_t>(at_once_, 1);
  out->found = apply_.range(query);
  out->postponed = out->found.postponed;
  for (const auto& item : out->found.items)
    at_once_ -= std::min<uint64_t>(at_once_, item.version.record_size);
  out->query.interval = api::Interval::all();  // the request's bytes will be gone
}

// ---- Compares
// ------------------------------------------------------------------------------------------------------

namespace {

bool satisfies(api::Compare::CompareResult wanted, int order) {
  switch (wanted) {
    case api::Compare::CompareResult::kEqual:
      return order == 0;
    case api::Compare::CompareResult::kGreater:
      return order > 0;
    case api::Compare::CompareResult::kLess:
      return order < 0;
    case api::Compare::CompareResult::kNotEqual:
      return order != 0;
  }
  return true;  // an unknown result, as etcd has it
}

int order_of(int64_t a, int64_t b) { return a < b ? -1 : a > b ? 1 : 0; }

}  // namespace

bool Execution::holds(const api::Compare& c, const mvcc::KeyVersion& v) const {
  // An operand of another kind than the target asks for counts as absent.
  auto operand = [&](Union kind, int64_t value) { return c.target_union_case == kind ? value : 0; };
  switch (c.target) {
    case Target::kVersion:
      return satisfies(c.result, order_of(v.version, operand(Union::kVersion, c.version)));
    case Target::kCreate:
      return satisfies(c.result, order_of(v.create_main, operand(Union::kCreateRevision, c.create_revision)));
    case Target::kMod:
      return satisfies(c.result, order_of(v.mod.main, operand(Union::kModRevision, c.mod_revision)));
    case Target::kLease:
      return satisfies(c.result, order_of(v.lease, operand(Union::kLease, c.lease)));
    case Target::kValue: {
      std::string_view value = c.target_union_case == Union::kValue ? c.value : std::string_view();
      return satisfies(c.result, deciding_.value(v).compare(value));
    }
  }
  return satisfies(c.result, 0);  // an unknown target compares nothing
}

// Asks for the record of a version, if it is not among those that were asked for last, and then for those
// that follow, as many as are read at once. False: enough.
bool Execution::want(const mvcc::KeyVersion& version) {
  if (!wanted_.empty() && wanted_bytes_ + version.record_size > kWantedBytes) return false;
  wanted_bytes_ += version.record_size;
  wanted_.push_back(version);
  return true;
}

// False: more of it is left, from walk_.rest on.
bool Execution::compare(const api::Compare& c) {
  api::Interval interval = api::Interval::of(c.key, c.range_end);
  const std::optional<std::string> from = std::exchange(walk_.rest, std::nullopt);
  if (from) interval = interval.rest(*from);
  std::optional<std::string> asked;
  apply_.scan(
      interval,
      [&](std::string_view key, const mvcc::KeyVersion& v) {
        if (asked || (c.target == Target::kValue && !deciding_.has(v))) {
          if (!asked) asked = key;
          return want(v);
        }
        any_ = true;
        out_->compared_keys += c.range_end.empty() ? 0 : 1;
        return all_ = holds(c, v);
      },
      &walk_);
  if (asked) walk_.rest = std::move(asked);
  if (walk_.rest) return false;
  // No key: a value can be compared with nothing; everything else compares as zero.
  if (!any_) all_ = c.target != Target::kValue && holds(c, mvcc::KeyVersion());
  any_ = false;
  return true;
}

// False: not yet.
bool Execution::choose_path() {
  while (!undecided_.empty()) {
    const api::TxnRequest& txn = *undecided_.back();
    for (; all_ && compare_ < txn.compare.size(); ++compare_) {
      if (!compare(txn.compare[compare_])) return false;
    }
    undecided_.pop_back();
    const auto& branch = all_ ? txn.success : txn.failure;
    path_.push_back(all_);
    for (size_t i = branch.size(); i > 0; --i) {
      if (branch[i - 1].request_case == OpCase::kRequestTxn) undecided_.push_back(branch[i - 1].request_txn);
    }
    compare_ = 0;
    all_ = true;
  }
  return true;
}

// ---- Transactions: all that can fail comes before the first write
// -----------------------------------------------------

std::optional<Error> Execution::check_path(const api::TxnRequest& txn, size_t* at) const {
  const auto& branch = path_[(*at)++] ? txn.success : txn.failure;
  for (const api::RequestOp& op : branch) {
    std::optional<Error> error;
    if (op.request_case == OpCase::kRequestRange) error = effects_.check(*op.request_range);
    if (op.request_case == OpCase::kRequestPut) error = effects_.check(*op.request_put);
    if (op.request_case == OpCase::kRequestTxn) error = check_path(*op.request_txn, at);
    if (error) return error;
  }
  return std::nullopt;
}

void Execution::lay_out(const api::TxnRequest& txn, size_t* at, TxnOutcome* out) {
  out->succeeded = path_[(*at)++];
  const auto& branch = out->succeeded ? txn.success : txn.failure;
  out->ops.resize(branch.size());
  for (size_t i = 0; i < branch.size(); ++i) {
    OpOutcome& outcome = out->ops[i];
    if (branch[i].request_case != OpCase::kRequestTxn) {
      steps_.push_back({&branch[i], &outcome});
      continue;
    }
    outcome.kind = OpOutcome::Kind::kTxn;
    outcome.txn = std::make_unique<TxnOutcome>();
    lay_out(*branch[i].request_txn, at, outcome.txn.get());
  }
}

// False: not yet, or not the whole of it.
bool Execution::take(const Step& step) {
  if (walk_.left == 0) return false;
  uint64_t cost = 1;
  switch (step.op->request_case) {
    case OpCase::kRequestRange:
      effects_.range(*step.op->request_range, step.out);
      cost += step.out->postponed ? kPostponedCost : step.out->found.items.size();
      break;
    case OpCase::kRequestPut: {
      const api::PutRequest& put = *step.op->request_put;
      if (put.ignore_value) {
        const mvcc::KeyVersion current = *apply_.get(put.key);  // it was checked
        if (!deciding_.has(current)) return !want(current);
      }
      effects_.put(put, step.out);
      break;
    }
    case OpCase::kRequestDeleteRange:
      effects_.remove(*step.op->request_delete_range, step.out, &walk_);
      return !walk_.rest;
    case OpCase::kRequestTxn:
    case OpCase::kNone:
      break;
  }
  walk_.left -= std::min(walk_.left, cost);
  return true;
}

Execution::Progress Execution::go_on(uint64_t keys) {
  walk_.left = keys;
  wanted_.clear();
  wanted_bytes_ = 0;
  if (!undecided_.empty()) {
    if (!choose_path()) return wanted_.empty() ? Progress::kMore : Progress::kRecords;
    size_t at = 0;
    if ((error_ = check_path(txn_, &at))) return Progress::kDone;
    at = 0;
    lay_out(txn_, &at, out_);
  }
  for (; step_ < steps_.size(); ++step_) {
    if (!take(steps_[step_])) return wanted_.empty() ? Progress::kMore : Progress::kRecords;
  }
  out_->revision = apply_.revision();
  return Progress::kDone;
}

}  // namespace quorate::server
