// Plain types to protobuf messages and back.
#include "quorate/client/client.h"

#include "quorate/client/connection.h"
#include "quorate/client/proto/rpc.pb.h"

namespace quorate::client {
namespace {

namespace pb = etcdserverpb;
using std::chrono::seconds;

// As a key, the lowest one. As the end of a range, no limit.
std::string zero_byte() { return std::string(1, '\0'); }

template <class Request>
void set_keys(const KeyRange& keys, Request& request) {
  request.set_key(keys.key);
  request.set_range_end(keys.end);
}

// The enumerations of client.h have the order of the protocol's.
void encode_get(const KeyRange& keys, const GetOptions& options, pb::RangeRequest& request) {
  set_keys(keys, request);
  request.set_limit(options.limit);
  request.set_revision(options.revision);
  request.set_sort_target(static_cast<pb::RangeRequest::SortTarget>(options.sort_by));
  // An explicit order by key would make the server read past the limit.
  if (options.descending || options.sort_by != SortBy::kKey)
    request.set_sort_order(options.descending ? pb::RangeRequest::DESCEND : pb::RangeRequest::ASCEND);
  request.set_serializable(options.serializable);
  request.set_keys_only(options.keys_only);
  request.set_count_only(options.count_only);
  request.set_min_mod_revision(options.min_mod_revision);
  request.set_max_mod_revision(options.max_mod_revision);
  request.set_min_create_revision(options.min_create_revision);
  request.set_max_create_revision(options.max_create_revision);
}

void encode_put(const std::string& key, const std::string& value, const PutOptions& options,
                pb::PutRequest& request) {
  request.set_key(key);
  request.set_value(value);
  request.set_lease(options.lease);
  request.set_prev_kv(options.previous);
  request.set_ignore_value(options.keep_value);
  request.set_ignore_lease(options.keep_lease);
}

void encode_delete(const KeyRange& keys, const DeleteOptions& options, pb::DeleteRangeRequest& request) {
  set_keys(keys, request);
  request.set_prev_kv(options.previous);
}

void encode(const Op& op, pb::RequestOp& request) {
  switch (op.type) {
    case Op::Type::kGet:
      return encode_get(op.keys, op.get_options, *request.mutable_request_range());
    case Op::Type::kPut:
      return encode_put(op.keys.key, op.value, op.put_options, *request.mutable_request_put());
    case Op::Type::kDelete:
      return encode_delete(op.keys, op.delete_options, *request.mutable_request_delete_range());
  }
}

void encode(const Compare& compare, pb::Compare& request) {
  set_keys(compare.keys, request);
  request.set_result(static_cast<pb::Compare::CompareResult>(compare.is));
  request.set_target(static_cast<pb::Compare::CompareTarget>(compare.target));
  switch (compare.target) {
    case Compare::Target::kVersion:
      return request.set_version(compare.number);
    case Compare::Target::kCreateRevision:
      return request.set_create_revision(compare.number);
    case Compare::Target::kModRevision:
      return request.set_mod_revision(compare.number);
    case Compare::Target::kValue:
      return request.set_value(compare.bytes);
    case Compare::Target::kLease:
      return request.set_lease(compare.number);
  }
}

// The decoders move the strings out of their argument.
KeyValue decode(mvccpb::KeyValue& kv) {
  return {std::move(*kv.mutable_key()),
          std::move(*kv.mutable_value()),
          kv.create_revision(),
          kv.mod_revision(),
          kv.version(),
          kv.lease()};
}

std::vector<KeyValue> decode(google::protobuf::RepeatedPtrField<mvccpb::KeyValue>& kvs) {
  std::vector<KeyValue> decoded;
  decoded.reserve(static_cast<size_t>(kvs.size()));
  for (mvccpb::KeyValue& kv : kvs) decoded.push_back(decode(kv));
  return decoded;
}

Response decode(pb::RangeResponse& response) {
  return {response.header().revision(), decode(*response.mutable_kvs()), response.count(), response.more()};
}

Response decode(pb::PutResponse& response) {
  Response decoded{response.header().revision()};
  if (response.has_prev_kv()) decoded.kvs.push_back(decode(*response.mutable_prev_kv()));
  return decoded;
}

Response decode(pb::DeleteRangeResponse& response) {
  return {response.header().revision(), decode(*response.mutable_prev_kvs()), response.deleted()};
}

Response decode(pb::ResponseOp& response) {
  if (response.has_response_range()) return decode(*response.mutable_response_range());
  if (response.has_response_put()) return decode(*response.mutable_response_put());
  return decode(*response.mutable_response_delete_range());
}

Status lease_not_found(const Status& call) {
  return {Code::kNotFound, "etcdserver: requested lease not found", call.endpoint};
}

}  // namespace

KeyRange KeyRange::prefix(std::string prefix) {
  std::string end = prefix;
  while (end.ends_with('\xff')) end.pop_back();
  if (end.empty()) return from(std::move(prefix));
  end.back() = static_cast<char>(static_cast<unsigned char>(end.back()) + 1);
  return {std::move(prefix), std::move(end)};
}

KeyRange KeyRange::from(std::string first) {
  return {first.empty() ? zero_byte() : std::move(first), zero_byte()};
}

Compare Compare::value(KeyRange keys, Is is, std::string value) {
  return {std::move(keys), Target::kValue, is, 0, std::move(value)};
}
Compare Compare::version(KeyRange keys, Is is, int64_t version) {
  return {std::move(keys), Target::kVersion, is, version};
}
Compare Compare::create_revision(KeyRange keys, Is is, Revision revision) {
  return {std::move(keys), Target::kCreateRevision, is, revision};
}
Compare Compare::mod_revision(KeyRange keys, Is is, Revision revision) {
  return {std::move(keys), Target::kModRevision, is, revision};
}
Compare Compare::lease(KeyRange keys, Is is, LeaseId lease) {
  return {std::move(keys), Target::kLease, is, lease};
}

Op Op::get(KeyRange keys, const GetOptions& options) {
  return {.type = Type::kGet, .keys = std::move(keys), .get_options = options};
}
Op Op::put(std::string key, std::string value, const PutOptions& options) {
  return {.type = Type::kPut, .keys = std::move(key), .value = std::move(value), .put_options = options};
}
Op Op::del(KeyRange keys, const DeleteOptions& options) {
  return {.type = Type::kDelete, .keys = std::move(keys), .delete_options = options};
}

Watch::Watch(std::unique_ptr<WatchStream> stream, bool progress)
    : stream_(std::move(stream)), progress_(progress) {}
Watch::Watch(Watch&&) noexcept = default;
Watch& Watch::operator=(Watch&&) noexcept = default;
Watch::~Watch() = default;

void Watch::cancel() { stream_->cancel(); }

Result<WatchBatch> Watch::next() {
  pb::WatchResponse response;
  do {
    if (Status status = stream_->next(response); !status.ok()) {
      if (response.compact_revision() != 0) compact_revision_ = response.compact_revision();
      return status;
    }
  } while (response.events().empty() && !progress_);

  WatchBatch batch{response.header().revision()};
  for (mvccpb::Event& event : *response.mutable_events()) {
    Event& decoded = batch.events.emplace_back();
    decoded.type = event.type() == mvccpb::Event::PUT ? Event::Type::kPut : Event::Type::kDelete;
    decoded.kv = decode(*event.mutable_kv());
    if (event.has_prev_kv()) decoded.previous = decode(*event.mutable_prev_kv());
    batch.revision = decoded.kv.mod_revision;  // the header is ahead while the watch catches up
  }
  return batch;
}

Result<Client> Client::connect(Options options) {
  Result<std::shared_ptr<Connection>> connection = Connection::open(std::move(options));
  if (!connection.ok()) return connection.status();
  if (Status status = (*connection)->wait_connected(); !status.ok()) return status;
  return Client(std::move(*connection));
}

Result<Response> Client::get(const KeyRange& keys, const GetOptions& options, const CallOptions& call) const {
  pb::RangeRequest request;
  encode_get(keys, options, request);
  pb::RangeResponse response;
  const Status status = connection_->call("/etcdserverpb.KV/Range", request, response, call);
  if (!status.ok()) return status;
  return decode(response);
}

Result<Response> Client::put(const std::string& key, const std::string& value, const PutOptions& options,
                             const CallOptions& call) const {
  pb::PutRequest request;
  encode_put(key, value, options, request);
  pb::PutResponse response;
  const Status status = connection_->call("/etcdserverpb.KV/Put", request, response, call);
  if (!status.ok()) return status;
  return decode(response);
}

Result<Response> Client::del(const KeyRange& keys, const DeleteOptions& options,
                             const CallOptions& call) const {
  pb::DeleteRangeRequest request;
  encode_delete(keys, options, request);
  pb::DeleteRangeResponse response;
  const Status status = connection_->call("/etcdserverpb.KV/DeleteRange", request, response, call);
  if (!status.ok()) return status;
  return decode(response);
}

Result<TxnResponse> Client::txn(const Txn& txn, const CallOptions& call) const {
  pb::TxnRequest request;
  for (const Compare& compare : txn.when) encode(compare, *request.add_compare());
  for (const Op& op : txn.then) encode(op, *request.add_success());
  for (const Op& op : txn.otherwise) encode(op, *request.add_failure());
  pb::TxnResponse response;
  const Status status = connection_->call("/etcdserverpb.KV/Txn", request, response, call);
  if (!status.ok()) return status;
  TxnResponse decoded{response.header().revision(), response.succeeded()};
  for (pb::ResponseOp& op : *response.mutable_responses()) decoded.responses.push_back(decode(op));
  if (decoded.responses.size() != (decoded.succeeded ? txn.then : txn.otherwise).size())
    return Status{Code::kInternal, "the response does not match the transaction", status.endpoint, true};
  return decoded;
}

Status Client::compact(Revision revision, const CallOptions& call) const {
  pb::CompactionRequest request;
  request.set_revision(revision);
  pb::CompactionResponse response;
  return connection_->call("/etcdserverpb.KV/Compact", request, response, call);
}

Result<Watch> Client::watch(const KeyRange& keys, const WatchOptions& options,
                            const CallOptions& call) const {
  pb::WatchCreateRequest request;
  set_keys(keys, request);
  request.set_start_revision(options.start_revision);
  request.set_prev_kv(options.previous);
  request.set_fragment(true);
  request.set_progress_notify(true);  // keeps the resume point of a quiet watch ahead of compaction
  if (!options.puts) request.add_filters(pb::WatchCreateRequest::NOPUT);
  if (!options.deletes) request.add_filters(pb::WatchCreateRequest::NODELETE);
  Result<std::unique_ptr<WatchStream>> stream = WatchStream::open(connection_, request, call);
  if (!stream.ok()) return stream.status();
  return Watch(std::move(*stream), options.progress);
}

Result<Lease> Client::grant(seconds ttl, const CallOptions& call) const {
  pb::LeaseGrantRequest request;
  request.set_ttl(ttl.count());
  pb::LeaseGrantResponse response;
  const Status status = connection_->call("/etcdserverpb.Lease/LeaseGrant", request, response, call);
  if (!status.ok()) return status;
  return Lease{response.id(), seconds(response.ttl()), seconds(response.ttl())};
}

// On the wire, a stream of one request and one response is a unary call.
Result<Lease> Client::renew(LeaseId lease, const CallOptions& call) const {
  pb::LeaseKeepAliveRequest request;
  request.set_id(lease);
  pb::LeaseKeepAliveResponse response;
  const Status status = connection_->call("/etcdserverpb.Lease/LeaseKeepAlive", request, response, call);
  if (!status.ok()) return status;
  if (response.ttl() <= 0) return lease_not_found(status);
  return Lease{lease, seconds(response.ttl()), seconds(response.ttl())};
}

Result<Lease> Client::lease_info(LeaseId lease, const CallOptions& call) const {
  pb::LeaseTimeToLiveRequest request;
  request.set_id(lease);
  request.set_keys(true);
  pb::LeaseTimeToLiveResponse response;
  const Status status = connection_->call("/etcdserverpb.Lease/LeaseTimeToLive", request, response, call);
  if (!status.ok()) return status;
  if (response.ttl() < 0) return lease_not_found(status);
  return Lease{lease,
               seconds(response.ttl()),
               seconds(response.grantedttl()),
               {response.keys().begin(), response.keys().end()}};
}

Status Client::revoke(LeaseId lease, const CallOptions& call) const {
  pb::LeaseRevokeRequest request;
  request.set_id(lease);
  pb::LeaseRevokeResponse response;
  return connection_->call("/etcdserverpb.Lease/LeaseRevoke", request, response, call);
}

}  // namespace quorate::client
