#include "tools/ctl/restore_keys/cluster.h"

#include <algorithm>
#include <thread>

namespace quorate::ctl::restore_keys {
namespace {

using namespace std::chrono_literals;

bool says(const client::Status& status, const char* text) {
  return status.message.find(text) != std::string::npos;
}

bool is_too_large(const client::Status& status) {
  return says(status, "request is too large") || says(status, "larger than max") ||
         says(status, "too many operations") || says(status, "needs too much memory");
}

// --max-txn-ops limits the sum of the widths along a path, so a narrow tree takes any number of keys.
void add_puts(std::span<const KeyValue> keys, pb::TxnRequest* txn) {
  constexpr size_t kWidth = 8;
  if (keys.size() == 1) {
    pb::Compare& compare = *txn->add_compare();
    compare.set_key(keys[0].key());
    compare.set_target(pb::Compare::MOD);
    compare.set_mod_revision(keys[0].mod_revision());
    pb::PutRequest& put = *txn->add_success()->mutable_request_put();
    put.set_key(keys[0].key());
    return put.set_value(keys[0].value());
  }
  size_t share = 1;
  while (share * kWidth < keys.size()) share *= kWidth;
  for (size_t at = 0; at < keys.size(); at += share)
    add_puts(keys.subspan(at, std::min(share, keys.size() - at)), txn->add_success()->mutable_request_txn());
}

void collect_results(const pb::TxnResponse& txn, std::vector<bool>* was_put) {
  if (txn.responses().empty() || !txn.responses(0).has_response_txn())
    return was_put->push_back(txn.succeeded());
  for (const pb::ResponseOp& op : txn.responses()) collect_results(op.response_txn(), was_put);
}

void require_complete(bool is_complete) {
  if (!is_complete) throw Failure(kError, "the server's response does not match the transaction");
}

void check_access(const client::Status& status) {
  if (status.code == client::Code::kPermissionDenied)
    throw Failure(
        kError,
        describe(status) +
            "; the user must be allowed to read and write all keys below each pattern's first wildcard");
  check(status);
}

}  // namespace

client::Status Cluster::call(std::string_view method, const Message& request, Message& response) const {
  for (const auto deadline = std::chrono::steady_clock::now() + 1min;; std::this_thread::sleep_for(200ms)) {
    client::Status status = context_.try_call(method, request, response);
    if (says(status, "database space exceeded"))
      throw Failure(kError, describe(status) + "; " + kQuotaAdvice + kAlarmAdvice);
    if (says(status, "the quota of the prefix"))
      throw Failure(kError,
                    describe(status) + ". Raise the quota: a compaction may drop the keys to restore");
    const bool may_pass = status.outcome_unknown || status.code == client::Code::kUnavailable ||
                          status.code == client::Code::kDeadlineExceeded || says(status, "too many requests");
    if (!may_pass || is_too_large(status) || std::chrono::steady_clock::now() > deadline) return status;
  }
}

pb::RangeResponse Cluster::range(const pb::RangeRequest& request) const {
  pb::RangeResponse response;
  const client::Status status = call("KV/Range", request, response);
  const std::string revision = std::to_string(request.revision());
  if (says(status, "has been compacted"))
    throw Failure(kError, "revision " + revision +
                              " has been compacted; make a file with `quoratectl backup restore --revision " +
                              revision +
                              "`, or take a snapshot from before the mistake, and give it to --from");
  check_access(status);
  return response;
}

bool Cluster::may_check_permissions() const {
  pb::AuthStatusResponse response;
  return !context_.try_call("Auth/AuthStatus", pb::AuthStatusRequest(), response).ok() || response.enabled();
}

bool Cluster::rehearse(std::vector<KeyValue> keys) const {
  for (KeyValue& kv : keys) kv.set_mod_revision(INT64_MAX);
  pb::TxnRequest request;
  pb::TxnResponse response;
  add_puts(keys, &request);
  const client::Status status = call("KV/Txn", request, response);
  if (is_too_large(status)) return false;
  check_access(status);
  return true;
}

std::vector<KeyValue> Cluster::look_up(std::span<const KeyValue> keys) {
  std::vector<KeyValue> found;
  while (found.size() < keys.size()) {
    pb::TxnRequest request;
    pb::TxnResponse response;
    for (const KeyValue& kv :
         keys.subspan(found.size(), std::min(keys_per_look_up_, keys.size() - found.size())))
      request.add_success()->mutable_request_range()->set_key(kv.key());
    const client::Status status = call("KV/Txn", request, response);
    if (is_too_large(status) && keys_per_look_up_ > 1) {
      keys_per_look_up_ /= 2;
      continue;
    }
    check_access(status);
    require_complete(response.responses_size() == request.success_size());
    for (pb::ResponseOp& op : *response.mutable_responses()) {
      pb::RangeResponse& range = *op.mutable_response_range();
      found.push_back(range.kvs().empty() ? KeyValue() : std::move(*range.mutable_kvs(0)));
    }
  }
  return found;
}

std::optional<Cluster::Written> Cluster::write(std::span<const KeyValue> keys) {
  pb::TxnRequest request;
  pb::TxnResponse response;
  add_puts(keys, &request);
  const client::Status status = call("KV/Txn", request, response);
  if (is_too_large(status)) return std::nullopt;
  check_access(status);
  std::vector<bool> was_put;
  collect_results(response, &was_put);
  require_complete(was_put.size() == keys.size());
  std::vector<KeyValue> refused;
  for (size_t i = 0; i < keys.size(); ++i) {
    if (!was_put[i]) refused.push_back(keys[i]);
  }
  // An attempt whose response was lost has changed the revisions, too.
  Written written{response.header().revision()};
  const std::vector<KeyValue> current = look_up(refused);
  for (size_t i = 0; i < refused.size(); ++i) {
    if (current[i].mod_revision() == 0 || current[i].value() != refused[i].value())
      written.conflicts.push_back(refused[i].key());
  }
  return written;
}

}  // namespace quorate::ctl::restore_keys
