#include "api_values.h"

namespace quorate::sim {

namespace {

KeyValue value_of(const api::KeyValue& kv) {
  return {
      std::string(kv.key), std::string(kv.value), kv.create_revision, kv.mod_revision, kv.version, kv.lease};
}

api::PutRequest put_of(const Op& op) {
  return {.key = op.key, .value = op.value, .lease = op.lease, .prev_kv = op.previous};
}
api::DeleteRangeRequest delete_of(const Op& op) {
  return {.key = op.key, .range_end = op.end, .prev_kv = op.previous};
}
api::RangeRequest range_of(const Op& op, const Request& request) {
  return {.key = op.key,
          .range_end = op.end,
          .limit = op.limit,
          .revision = request.revision,
          .serializable = request.serializable,
          .count_only = op.count_only};
}

api::Compare compare_of(const Comparison& c) {
  api::Compare out;
  out.key = c.key;
  out.result = static_cast<api::Compare::CompareResult>(c.result);
  out.target = static_cast<api::Compare::CompareTarget>(c.target);
  switch (c.target) {
    case Comparison::kVersion:
      out.set_version(c.number);
      break;
    case Comparison::kCreate:
      out.set_create_revision(c.number);
      break;
    case Comparison::kMod:
      out.set_mod_revision(c.number);
      break;
    case Comparison::kValue:
      out.set_value(c.value);
      break;
    case Comparison::kLease:
      out.set_lease(c.number);
      break;
  }
  return out;
}

api::RequestOp operation_of(const Op& op, const Request& request, wire::Arena& arena) {
  api::RequestOp out;
  switch (op.kind) {
    case Op::kPut: {
      auto* put = arena.make<api::PutRequest>();
      *put = put_of(op);
      out.set_request_put(put);
      break;
    }
    case Op::kDelete: {
      auto* remove = arena.make<api::DeleteRangeRequest>();
      *remove = delete_of(op);
      out.set_request_delete_range(remove);
      break;
    }
    case Op::kRange: {
      auto* range = arena.make<api::RangeRequest>();
      *range = range_of(op, request);
      out.set_request_range(range);
      break;
    }
  }
  return out;
}

OpAnswer answer_of(const api::PutResponse& r) {
  OpAnswer out;
  if (r.prev_kv != nullptr) out.kvs.push_back(value_of(*r.prev_kv));
  return out;
}
OpAnswer answer_of(const api::DeleteRangeResponse& r) {
  OpAnswer out;
  out.count = r.deleted;
  for (const api::KeyValue& kv : r.prev_kvs) out.kvs.push_back(value_of(kv));
  return out;
}
OpAnswer answer_of(const api::RangeResponse& r) {
  OpAnswer out;
  out.count = r.count;
  out.more = r.more;
  for (const api::KeyValue& kv : r.kvs) out.kvs.push_back(value_of(kv));
  return out;
}

template <typename Response>
bool decode_one(std::string_view message, Answer* answer, int64_t* revision) {
  wire::Arena arena;
  Response response;
  if (wire::decode(&response, message, arena) != wire::DecodeError::kNone || response.header == nullptr)
    return false;
  *revision = response.header->revision;
  answer->ops.push_back(answer_of(response));
  return true;
}

}  // namespace

std::vector<Event> events_of(const api::WatchResponse& response) {
  std::vector<Event> events;
  for (const api::Event& e : response.events) {
    Event event;
    event.deleted = e.type == api::Event::EventType::kDelete;
    if (e.kv != nullptr) event.kv = value_of(*e.kv);
    if (e.prev_kv != nullptr) event.previous = value_of(*e.prev_kv);
    events.push_back(std::move(event));
  }
  return events;
}

std::string_view method_of(const Request& request) {
  constexpr std::string_view kMethods[] = {"/etcdserverpb.KV/Put", "/etcdserverpb.KV/DeleteRange",
                                           "/etcdserverpb.KV/Range", "/etcdserverpb.KV/Txn"};
  return kMethods[request.call];
}

void send(const Request& request, test::RemoteCall* call) {
  wire::Arena arena;
  switch (request.call) {
    case Request::kPut:
      call->send(put_of(request.success[0]));
      break;
    case Request::kDeleteRange:
      call->send(delete_of(request.success[0]));
      break;
    case Request::kRange:
      call->send(range_of(request.success[0], request));
      break;
    case Request::kTxn: {
      api::TxnRequest txn;
      for (const Comparison& c : request.comparisons) txn.compare.push_back(arena, compare_of(c));
      for (const Op& op : request.success) txn.success.push_back(arena, operation_of(op, request, arena));
      for (const Op& op : request.failure) txn.failure.push_back(arena, operation_of(op, request, arena));
      call->send(txn);
    }
  }
  call->half_close();
}

bool receive(const Request& request, std::string_view message, Answer* answer, int64_t* revision) {
  switch (request.call) {
    case Request::kPut:
      return decode_one<api::PutResponse>(message, answer, revision);
    case Request::kDeleteRange:
      return decode_one<api::DeleteRangeResponse>(message, answer, revision);
    case Request::kRange:
      return decode_one<api::RangeResponse>(message, answer, revision);
    case Request::kTxn:
      break;
  }
  wire::Arena arena;
  api::TxnResponse response;
  if (wire::decode(&response, message, arena) != wire::DecodeError::kNone || response.header == nullptr)
    return false;
  *revision = response.header->revision;
  answer->succeeded = response.succeeded;
  for (const api::ResponseOp& op : response.responses) {
    if (op.response_put != nullptr) {
      answer->ops.push_back(answer_of(*op.response_put));
    } else if (op.response_delete_range != nullptr) {
      answer->ops.push_back(answer_of(*op.response_delete_range));
    } else if (op.response_range != nullptr) {
      answer->ops.push_back(answer_of(*op.response_range));
    } else {
      return false;
    }
  }
  return answer->ops.size() == (answer->succeeded ? request.success : request.failure).size();
}

}  // namespace quorate::sim
