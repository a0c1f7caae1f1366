#include "tools/ctl/restore_keys/cluster.h"

#include <algorithm>
#include <thread>

namespace quorate::ctl::restore_keys {
namespace {

using namespace std::chrono_literals;

bool message_contains(const client::Status& status, const char* text) {
  return status.message.find(text) != std::string::npos;
}

bool is_too_large(const client::Status& status) {
  return message_contains(status, "request is too large") || message_contains(status, "larger than max") ||
         message_contains(status, "too many operations") || message_contains(status, "needs too much memory");
}

// --max-txn-ops limits the sum of the widths along a path, so a narrow tree takes any number of keys.
void add_writes(std::span<const KeyValue> keys, pb::TxnRequest* txn) {
  constexpr size_t kWidth = 8;
  if (keys.size() == 1) {
    add_comparison(keys[0], txn);
    return add_operation(keys[0], txn);
  }
  size_t share = 1;
  while (share * kWidth < keys.size()) share *= kWidth;
  for (size_t at = 0; at < keys.size(); at += share)
    add_writes(keys.subspan(at, std::min(share, keys.size() - at)),
               txn->add_success()->mutable_request_txn());
}

void collect_results(const pb::TxnResponse& txn, std::vector<bool>* was_written) {
  if (txn.responses().empty() || !txn.responses(0).has_response_txn())
    return was_written->push_back(txn.succeeded());
  for (const pb::ResponseOp& op : txn.responses()) collect_results(op.response_txn(), was_written);
}

void require_complete(bool is_complete) {
  if (!is_complete) throw Failure(kError, "the server's response does not match the transaction");
}

}  // namespace

bool has_taken_effect(const KeyValue& write, const KeyValue& current) {
  if (is_deletion(write)) return current.mod_revision() == 0;
  return current.mod_revision() != 0 && current.value() == write.value();
}

void add_comparison(const KeyValue& write, pb::TxnRequest* txn) {
  pb::Compare& compare = *txn->add_compare();
  compare.set_key(write.key());
  compare.set_target(pb::Compare::MOD);
  compare.set_mod_revision(write.mod_revision());
}

void add_operation(const KeyValue& write, pb::TxnRequest* txn) {
  if (is_deletion(write)) return txn->add_success()->mutable_request_delete_range()->set_key(write.key());
  pb::PutRequest& put = *txn->add_success()->mutable_request_put();
  put.set_key(write.key());
  put.set_value(write.value());
}

client::Status Cluster::call(std::string_view method, const Message& request, Message& response) const {
  for (const auto deadline = std::chrono::steady_clock::now() + retry_time_;;
       std::this_thread::sleep_for(200ms)) {
    client::Status status = context_.try_call(method, request, response);
    if (message_contains(status, "database space exceeded"))
      throw Failure(kError, describe(status) + "; " + advice_.if_full + kAlarmAdvice);
    if (message_contains(status, "the quota of the prefix"))
      throw Failure(kError, describe(status) + ". " + advice_.if_prefix_full);
    if (status.outcome_unknown) ++lost_responses_;
    const bool may_pass = status.outcome_unknown || status.code == client::Code::kUnavailable ||
                          status.code == client::Code::kDeadlineExceeded ||
                          message_contains(status, "too many requests");
    if (!may_pass || is_too_large(status) || std::chrono::steady_clock::now() > deadline) return status;
  }
}

void Cluster::check_call(const client::Status& status, int64_t read_revision) const {
  if (message_contains(status, "has been compacted")) {
    const std::string revision = std::to_string(read_revision);
    const std::string from_backup = "make a file with `quoratectl backup restore --revision " + revision +
                                    "`, or take a snapshot from before the mistake, and give it to --from";
    throw Failure(kError, "revision " + revision + " has been compacted; " +
                              (advice_.if_compacted.empty() ? from_backup : advice_.if_compacted));
  }
  if (status.code == client::Code::kPermissionDenied)
    throw Failure(kError, describe(status) + "; the user must be allowed to " + advice_.needed_access);
  check(status);
}

int64_t Cluster::current_revision(const std::string& key) const {
  pb::RangeRequest request;
  request.set_key(key);
  request.set_count_only(true);
  return range(request).header().revision();
}

pb::RangeResponse Cluster::range(const pb::RangeRequest& request) const {
  pb::RangeResponse response;
  check_call(call("KV/Range", request, response), request.revision());
  return response;
}

std::optional<pb::TxnResponse> Cluster::txn(const pb::TxnRequest& request) const {
  pb::TxnResponse response;
  const client::Status status = call("KV/Txn", request, response);
  if (is_too_large(status)) return std::nullopt;
  check_call(status);
  return response;
}

bool Cluster::may_check_permissions() const {
  pb::AuthStatusResponse response;
  return !context_.try_call("Auth/AuthStatus", pb::AuthStatusRequest(), response).ok() || response.enabled();
}

bool Cluster::rehearse(std::vector<KeyValue> keys) const {
  for (KeyValue& kv : keys) kv.set_mod_revision(INT64_MAX);
  pb::TxnRequest request;
  add_writes(keys, &request);
  return txn(request).has_value();
}

std::vector<KeyValue> Cluster::look_up(std::span<const KeyValue> keys, int64_t revision) {
  std::vector<KeyValue> found;
  while (found.size() < keys.size()) {
    pb::TxnRequest request;
    pb::TxnResponse response;
    for (const KeyValue& kv :
         keys.subspan(found.size(), std::min(keys_per_look_up_, keys.size() - found.size()))) {
      pb::RangeRequest& range = *request.add_success()->mutable_request_range();
      range.set_key(kv.key());
      range.set_revision(revision);
    }
    const client::Status status = call("KV/Txn", request, response);
    if (is_too_large(status) && keys_per_look_up_ > 1) {
      keys_per_look_up_ /= 2;
      continue;
    }
    check_call(status, revision);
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
  add_writes(keys, &request);
  const std::optional<pb::TxnResponse> response = txn(request);
  if (!response) return std::nullopt;
  std::vector<bool> was_written;
  collect_results(*response, &was_written);
  require_complete(was_written.size() == keys.size());
  std::vector<KeyValue> refused;
  for (size_t i = 0; i < keys.size(); ++i) {
    if (!was_written[i]) refused.push_back(keys[i]);
  }
  // An attempt whose response was lost has changed the revisions, too.
  Written written{response->header().revision()};
  const std::vector<KeyValue> current = look_up(refused);
  for (size_t i = 0; i < refused.size(); ++i) {
    if (!has_taken_effect(refused[i], current[i])) written.conflicts.push_back(refused[i].key());
  }
  return written;
}

}  // namespace quorate::ctl::restore_keys
