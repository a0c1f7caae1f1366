#include "tools/ctl/keys/atomic_writer.h"

#include <algorithm>

#include "tools/ctl/restore_keys/key_list.h"

namespace quorate::ctl::keys {
namespace {

using restore_keys::KeyValue;

// --max-txn-ops limits the sum of the widths along a path, so a narrow tree leaves room for comparisons.
void add_operation_tree(AtomicWriter::Writes writes, pb::TxnRequest* txn) {
  constexpr size_t kWidth = 4;
  const size_t share = (writes.size() + kWidth - 1) / kWidth;
  for (size_t at = 0; at < writes.size(); at += share) {
    if (share == 1)
      restore_keys::add_operation(writes[at], txn);
    else
      add_operation_tree(writes.subspan(at, std::min(share, writes.size() - at)),
                         txn->add_success()->mutable_request_txn());
  }
}

// At most `count` ranges that cover the keys. They part at busy keys, and then where neighbours have least in
// common, so that they rarely span other prefixes, which may be large or forbidden.
std::vector<client::KeyRange> covering_ranges(AtomicWriter::Writes writes, size_t count,
                                              const std::set<std::string>& busy_keys) {
  std::vector<std::string> keys;
  keys.reserve(writes.size());
  for (const KeyValue& kv : writes) keys.push_back(kv.key());
  std::ranges::sort(keys);
  std::vector<std::pair<ptrdiff_t, size_t>> gaps;  // the shared bytes, and the key after the gap
  for (size_t i = 1; i < keys.size(); ++i) {
    const bool is_busy = busy_keys.upper_bound(keys[i - 1]) != busy_keys.lower_bound(keys[i]);
    gaps.emplace_back(is_busy ? -1 : std::ranges::mismatch(keys[i], keys[i - 1]).in1 - keys[i].begin(), i);
  }
  std::ranges::sort(gaps);
  std::set<size_t> ends = {keys.size()};
  for (size_t i = 0; i < gaps.size() && ends.size() < count; ++i) ends.insert(gaps[i].second);
  std::vector<client::KeyRange> ranges;
  size_t begin = 0;
  for (const size_t end : ends) {
    ranges.emplace_back(keys[begin], end - begin == 1 ? "" : keys[end - 1] + '\0');
    begin = end;
  }
  return ranges;
}

}  // namespace

// No call reports the server's limit, so this tries fewer and fewer comparisons.
std::optional<pb::TxnResponse> AtomicWriter::send(Writes writes, pb::TxnRequest* request) const {
  constexpr size_t kDefaultMaxTxnOps = 128;
  if (in_parts_ && writes.size() > kDefaultMaxTxnOps) return std::nullopt;
  for (const KeyValue& kv : writes) {
    restore_keys::add_comparison(kv, request);
    restore_keys::add_operation(kv, request);
  }
  std::optional<pb::TxnResponse> response = cluster_.txn(*request);
  if (response || in_parts_) return response;
  *request = pb::TxnRequest();
  // etcd 3.4 checks no rights in nested transactions. With one write outside, it refuses a read-only user.
  restore_keys::add_operation(writes.front(), request);
  add_operation_tree(writes.subspan(1), request);
  for (size_t count = kDefaultMaxTxnOps / 2; count > 0 && !response; count /= 4) {
    request->clear_compare();
    for (const client::KeyRange& range : covering_ranges(writes, count, busy_keys_)) {
      pb::Compare& compare = *request->add_compare();
      compare.set_key(range.key);
      compare.set_range_end(range.end);
      compare.set_target(pb::Compare::MOD);
      compare.set_result(pb::Compare::LESS);
      compare.set_mod_revision(revision_ + 1);
    }
    response = cluster_.txn(*request);
  }
  return response;
}

// True after an attempt whose response was lost. False if no key has changed. Anything else is a conflict.
bool AtomicWriter::is_already_written(Writes writes, const std::string& outcome) {
  constexpr size_t kKeysAtOnce = 128;
  restore_keys::KeyList conflicts;
  bool is_written = true;
  for (size_t at = 0; at < writes.size();) {
    for (const KeyValue& current :
         cluster_.look_up(writes.subspan(at, std::min(kKeysAtOnce, writes.size() - at)))) {
      const KeyValue& planned = writes[at++];
      is_written = is_written && restore_keys::has_taken_effect(planned, current) && current.lease() == 0;
      if (current.mod_revision() != planned.mod_revision()) conflicts.add(planned.key(), limit_);
    }
  }
  if (is_written || conflicts.count == 0) return is_written;
  restore_keys::print_list("Conflict:", conflicts, " changed meanwhile");
  throw Failure(kError, "another client has changed keys of the plan, and " + outcome +
                            "; check them, and make a new plan");
}

void AtomicWriter::find_busy_keys(const pb::TxnRequest& refused) {
  for (const pb::Compare& compare : refused.compare()) {
    if (compare.range_end().empty()) continue;
    pb::RangeRequest request;
    request.set_key(compare.key());
    request.set_range_end(compare.range_end());
    request.set_min_mod_revision(compare.mod_revision());
    request.set_keys_only(true);
    request.set_limit(1000);
    const pb::RangeResponse response = cluster_.range(request);
    for (const KeyValue& kv : response.kvs()) busy_keys_.insert(kv.key());
  }
}

std::optional<restore_keys::Cluster::Written> AtomicWriter::write(Writes writes) {
  constexpr int kAttempts = 8;
  std::string outcome = in_parts_ ? "this part was not written" : "nothing was written";
  for (int attempt = 0; attempt < kAttempts; ++attempt) {
    const uint64_t lost_before = cluster_.lost_responses();
    pb::TxnRequest request;
    const std::optional<pb::TxnResponse> response = send(writes, &request);
    if (!response) return std::nullopt;
    if (cluster_.lost_responses() != lost_before)
      outcome = "an attempt whose response was lost may have been applied";
    revision_ = response->header().revision();
    if (response->succeeded() || is_already_written(writes, outcome))
      return restore_keys::Cluster::Written{revision_};
    find_busy_keys(request);
  }
  throw Failure(kError, "other clients keep changing keys between those of the plan, and " + outcome +
                            "; raise the cluster's --max-txn-ops, or use --in-parts");
}

}  // namespace quorate::ctl::keys
