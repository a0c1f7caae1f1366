#include "support/requests/generator.h"

#include <algorithm>
#include <stdexcept>

#include "api/ranges.h"
#include "inspect.pb.h"

namespace quorate::test {
namespace {

namespace pb = google::protobuf;
namespace etcd = etcdserverpb;
using Range = etcd::RangeRequest;

constexpr size_t kEarlierRanges = 4;
constexpr int64_t kMaxStableSort = 12;   // Go's sort keeps the order of equal items only up to so many
constexpr int64_t kFirstChunkKeys = 10;  // of a RangeStream

std::string zero_byte() { return std::string(1, '\0'); }

// The most keys that the range can find.
int64_t max_keys(const Range& r) {
  const api::Interval interval = api::Interval::of(r.key(), r.range_end());
  return std::ranges::count_if(RequestGenerator::keys(),
                               [&](const std::string& key) { return interval.contains(key); });
}

}  // namespace

GeneratedRequest GeneratedRequest::of(const std::string& full_name, const pb::Message& request) {
  GeneratedRequest generated{pb::DescriptorPool::generated_pool()->FindMethodByName(full_name),
                             std::unique_ptr<pb::Message>(request.New())};
  if (generated.method == nullptr) throw std::invalid_argument("there is no method " + full_name);
  generated.message->CopyFrom(request);
  return generated;
}

std::unique_ptr<pb::Message> GeneratedRequest::new_response() const {
  return std::unique_ptr<pb::Message>(
      pb::MessageFactory::generated_factory()->GetPrototype(method->output_type())->New());
}

// The main prefix has more than kFirstChunkKeys keys, but not more than kMaxStableSort. Some keys are the
// bounds of a prefix, or the direct successor of another key.
const std::vector<std::string>& RequestGenerator::keys() {
  static const std::vector<std::string> all = {
      "/a/1", "/a/2", "/a/3", "/b",   "/b/",  "/b/a", "/b/b",    "/b/c", "/b/c" + zero_byte(),
      "/b/d", "/b/e", "/b/f", "/b/g", "/b/h", "/b/i", "/b/\xff", "/b0",  "/c/1",
      "/c/2", "/c/3", "\xff"};
  return all;
}

// ---- Parts of requests

int64_t RequestGenerator::between(int64_t low, int64_t high) {
  return low + static_cast<int64_t>(dice_.below(static_cast<uint64_t>(high - low + 1)));
}

void RequestGenerator::choose_scope() {
  constexpr std::string_view kPrefixes[] = {kMainPrefix, kMainPrefix, kMainPrefix, kMainPrefix,
                                            "/a/",       "/c/",       "",          ""};
  prefix_ = kPrefixes[dice_.below(std::size(kPrefixes))];
  const auto in_scope = [this](const std::string& key) { return key.starts_with(prefix_); };
  const auto first = std::ranges::find_if(keys(), in_scope);
  scope_ = {first, std::find_if_not(first, keys().end(), in_scope)};
}

std::string RequestGenerator::key() { return one_in(200) ? "" : scope_[dice_.below(scope_.size())]; }

std::string RequestGenerator::any_bound() {
  if (one_in(12)) return zero_byte();
  const std::string& key = keys()[dice_.below(keys().size())];
  return one_in(5) ? key + '\0' : key;
}

RequestGenerator::Bounds RequestGenerator::bounds() {
  const std::string first = key(), second = key();
  const std::string scope_begin = prefix_.empty() ? zero_byte() : prefix_;
  switch (dice_.below(14)) {
    case 0:
    case 1:
      return {first, ""};
    case 2:
      return {first, first + '\0'};
    case 3:
      return {first, first};
    case 4:
      return {first, zero_byte()};
    case 5:
      return {std::max(first, second), std::min(first, second)};
    case 6:
    case 7:
      return {std::min(first, second), std::max(first, second)};
    case 8:
      return {first, any_bound()};
    case 9:
      return {first, api::prefix_end(prefix_)};
    case 10:
      if (earlier_.empty()) break;
      return {earlier_.back().request.key(), earlier_.back().request.range_end()};
    default:
      break;
  }
  return {scope_begin, api::prefix_end(prefix_)};
}

// Mostly short and often equal, for compares and sorts. A few make a response that is sent in parts.
std::string RequestGenerator::value() {
  const uint64_t size = one_in(150) ? dice_.below(70'000) : dice_.below(3);
  return std::string(size, static_cast<char>('a' + dice_.below(3)));
}

int64_t RequestGenerator::read_revision() {
  switch (dice_.below(16)) {
    case 0:
      return one_in(8) ? INT64_MAX : revision_ + between(1, 2);
    case 1:
      return std::max<int64_t>(1, compacted_ + between(-1, 1));
    case 2:
      // Before the first compaction the response depends on whether the store was ever compacted.
      return compacted_ > 0 ? between(-2, -1) : 0;
    case 3:
    case 4:
    case 5:
      return between(std::max<int64_t>(1, compacted_), revision_);
    case 6:
    case 7:
      return std::max<int64_t>(1, revision_ - between(0, 3));
    default:
      return 0;
  }
}

// ---- Ranges

Range RequestGenerator::new_range() {
  Range r;
  const Bounds drawn = bounds();
  r.set_key(drawn.key);
  r.set_range_end(drawn.end);
  r.set_revision(read_revision());
  if (one_in(2)) r.set_limit(one_in(10) ? INT64_MAX - between(0, 1) : between(-1, one_in(4) ? 13 : 3));
  // The last value of each is invalid.
  if (one_in(3)) r.set_sort_order(static_cast<Range::SortOrder>(dice_.below(one_in(20) ? 4 : 3)));
  if (one_in(3)) r.set_sort_target(static_cast<Range::SortTarget>(dice_.below(one_in(20) ? 6 : 5)));
  r.set_keys_only(one_in(5));
  r.set_count_only(one_in(6));
  r.set_serializable(one_in(3));
  if (!one_in(4)) return r;
  const auto filter = [this] {
    if (!one_in(3)) return int64_t{0};
    return one_in(10) ? int64_t{-1} : std::max<int64_t>(1, revision_ - between(-1, 20));
  };
  r.set_min_mod_revision(filter());
  r.set_max_mod_revision(filter());
  r.set_min_create_revision(filter());
  r.set_max_create_revision(filter());
  return r;
}

// An earlier range with few changes, which reaches whatever the server remembers of it.
Range RequestGenerator::follow_up() {
  const EarlierRange& earlier = earlier_[dice_.below(earlier_.size())];
  Range r = earlier.request;
  switch (dice_.below(8)) {
    case 0:
      break;
    case 1:
      r.set_revision(read_revision());
      break;
    case 2:
      r.set_range_end(any_bound());
      break;
    case 3:
    case 4:
      r.set_key(any_bound());
      break;
    default:
      r.set_key((earlier.last_key.empty() ? key() : earlier.last_key) + '\0');
      break;
  }
  if (one_in(3)) r.set_count_only(!r.count_only());
  if (one_in(6)) r.set_keys_only(!r.keys_only());
  if (one_in(6)) r.set_limit(between(-1, 3));
  return r;
}

Range RequestGenerator::range() {
  Range r = !earlier_.empty() && one_in(2) ? follow_up() : new_range();
  if (max_keys(r) > kMaxStableSort) r.set_sort_target(Range::KEY);
  if (earlier_.size() == kEarlierRanges) earlier_.pop_front();
  earlier_.push_back({r, ""});
  if (r.revision() == 0) earlier_.back().request.set_revision(revision_);
  return r;
}

Range RequestGenerator::range_stream() {
  Range r = range();
  // etcd continues behind the last key of a chunk, even if it has sorted the chunk by something else.
  if (r.limit() > 0 || max_keys(r) > kFirstChunkKeys) r.set_sort_target(Range::KEY);
  return r;
}

// ---- Writes and transactions

etcd::PutRequest RequestGenerator::put() {
  etcd::PutRequest r;
  r.set_key(key());
  r.set_ignore_value(may_ignore_ && one_in(5));
  if (!r.ignore_value() || one_in(20)) r.set_value(value());
  r.set_ignore_lease(may_ignore_ && one_in(5));
  if (one_in(8) && (!r.ignore_lease() || one_in(20))) r.set_lease(lease());
  r.set_prev_kv(one_in(3));
  return r;
}

etcd::DeleteRangeRequest RequestGenerator::delete_range() {
  etcd::DeleteRangeRequest r;
  const Bounds drawn = one_in(3) ? bounds() : Bounds{key(), ""};
  r.set_key(drawn.key);
  // etcd crashes if a transaction keeps the value or lease of a key that an open-ended range has deleted.
  r.set_range_end(may_ignore_ && drawn.end == zero_byte() ? "\xff\xff" : drawn.end);
  r.set_prev_kv(one_in(2));
  return r;
}

etcd::Compare RequestGenerator::compare() {
  etcd::Compare r;
  const Bounds drawn = one_in(3) ? bounds() : Bounds{key(), ""};
  r.set_key(drawn.key);
  r.set_range_end(drawn.end);
  // The last value of each is unknown.
  r.set_result(static_cast<etcd::Compare::CompareResult>(dice_.below(one_in(20) ? 5 : 4)));
  r.set_target(static_cast<etcd::Compare::CompareTarget>(dice_.below(one_in(20) ? 6 : 5)));
  const int64_t revision = one_in(4) ? 0 : std::max<int64_t>(1, revision_ - between(-1, 10));
  // Now and then the operand is not of the target's kind.
  switch (one_in(15) ? between(0, 5) : int64_t{r.target()}) {
    case etcd::Compare::VERSION:
      r.set_version(between(0, 3));
      break;
    case etcd::Compare::CREATE:
      r.set_create_revision(revision);
      break;
    case etcd::Compare::MOD:
      r.set_mod_revision(revision);
      break;
    case etcd::Compare::VALUE:
      r.set_value(value());
      break;
    case etcd::Compare::LEASE:
      r.set_lease(one_in(2) ? 0 : lease());
      break;
    default:
      break;
  }
  return r;
}

// `depth`: of the transactions that it may nest.
etcd::RequestOp RequestGenerator::operation(int depth) {
  etcd::RequestOp op;
  if (one_in(200)) return op;
  const uint64_t kind = dice_.below(depth > 0 ? 8 : 7);
  if (kind < 3) {
    *op.mutable_request_put() = put();
  } else if (kind < 6) {
    *op.mutable_request_range() = range();
  } else if (kind < 7) {
    *op.mutable_request_delete_range() = delete_range();
  } else {
    *op.mutable_request_txn() = txn(depth - 1);
  }
  return op;
}

etcd::TxnRequest RequestGenerator::txn(int depth) {
  etcd::TxnRequest r;
  const bool is_read_only = one_in(4);
  for (uint64_t n = dice_.below(3); n > 0; --n) *r.add_compare() = compare();
  for (auto* branch : {r.mutable_success(), r.mutable_failure()}) {
    for (uint64_t n = dice_.below(4); n > 0; --n) {
      if (is_read_only)
        *branch->Add()->mutable_request_range() = range();
      else
        *branch->Add() = operation(depth);
    }
  }
  return r;
}

// Writes nearly all keys of the scope, so that lists have several pages again after a delete.
etcd::TxnRequest RequestGenerator::fill_scope() {
  etcd::TxnRequest r;
  for (const std::string& key : scope_) {
    if (one_in(12)) continue;
    etcd::PutRequest* put = r.add_success()->mutable_request_put();
    put->set_key(key);
    put->set_value(value());
  }
  return r;
}

// ---- The other services

etcd::WatchRequest RequestGenerator::watch() {
  etcd::WatchRequest request;
  etcd::WatchCreateRequest& r = *request.mutable_create_request();
  const Bounds drawn = bounds();
  r.set_key(drawn.key);
  r.set_range_end(drawn.end);
  r.set_start_revision(read_revision());
  r.set_prev_kv(one_in(2));
  r.set_fragment(one_in(4));
  if (one_in(4)) r.set_watch_id(between(1, 3));
  if (one_in(5)) r.add_filters(etcd::WatchCreateRequest::NOPUT);
  if (one_in(5)) r.add_filters(etcd::WatchCreateRequest::NODELETE);
  return request;
}

GeneratedRequest RequestGenerator::lease_request() {
  const auto call = [this](const std::string& name, auto request) {
    request.set_id(lease());
    return GeneratedRequest::of("etcdserverpb.Lease." + name, request);
  };
  const uint64_t kind = dice_.below(10);
  if (kind < 1) return GeneratedRequest::of("etcdserverpb.Lease.LeaseLeases", etcd::LeaseLeasesRequest());
  if (kind < 2) return call("LeaseRevoke", etcd::LeaseRevokeRequest());
  if (kind < 3) return call("LeaseKeepAlive", etcd::LeaseKeepAliveRequest());
  if (kind < 6) {
    etcd::LeaseTimeToLiveRequest r;
    r.set_keys(!one_in(4));
    return call("LeaseTimeToLive", r);
  }
  etcd::LeaseGrantRequest r;
  r.set_ttl(one_in(20) ? INT64_MAX : kLeaseSeconds);
  return call("LeaseGrant", r);
}

GeneratedRequest RequestGenerator::maintenance_request() {
  if (one_in(2)) {
    etcd::HashKVRequest r;
    r.set_revision(between(compacted_ + 1, revision_ + 1));  // etcd caches the hash of the compacted revision
    return GeneratedRequest::of("etcdserverpb.Maintenance.HashKV", r);
  }
  etcd::CompactionRequest r;
  requested_compaction_ = between(compacted_, revision_ + 1);
  r.set_revision(requested_compaction_);
  r.set_physical(true);
  return GeneratedRequest::of("etcdserverpb.KV.Compact", r);
}

GeneratedRequest RequestGenerator::inspect_request() {
  switch (dice_.below(4)) {
    case 0:
      return GeneratedRequest::of("etcdserverpb.Maintenance.Status", etcd::StatusRequest());
    case 1:
      return GeneratedRequest::of("quoratepb.Inspect.Member", quoratepb::MemberRequest());
    case 2:
      return GeneratedRequest::of("quoratepb.Inspect.Load", quoratepb::LoadRequest());
    default:
      break;
  }
  quoratepb::UsageRequest r;
  r.set_prefix(one_in(3) ? any_bound() : prefix_);
  r.set_depth(dice_.below(3));
  r.set_limit(dice_.below(3));
  r.set_since_revision(read_revision());
  return GeneratedRequest::of("quoratepb.Inspect.Usage", r);
}

// ---- The sequence

GeneratedRequest RequestGenerator::next() {
  choose_scope();
  may_ignore_ = one_in(2);
  const uint64_t kind = dice_.below(inspects_ ? 104 : 100);
  if (kind < 28) return GeneratedRequest::of("etcdserverpb.KV.Range", range());
  if (kind < 38) return GeneratedRequest::of("etcdserverpb.KV.RangeStream", range_stream());
  if (kind < 66) return GeneratedRequest::of("etcdserverpb.KV.Txn", txn(3));
  if (kind < 70) return GeneratedRequest::of("etcdserverpb.KV.Txn", fill_scope());
  if (kind < 82) return GeneratedRequest::of("etcdserverpb.KV.Put", put());
  if (kind < 86) return GeneratedRequest::of("etcdserverpb.KV.DeleteRange", delete_range());
  if (kind < 91) return GeneratedRequest::of("etcdserverpb.Watch.Watch", watch());
  if (kind < 97) return lease_request();
  if (kind < 100) return maintenance_request();
  return inspect_request();
}

void RequestGenerator::observe(const pb::Message& response) {
  if (const auto* chunk = dynamic_cast<const etcd::RangeStreamResponse*>(&response))
    return observe(chunk->range_response());
  if (const pb::FieldDescriptor* field = response.GetDescriptor()->FindFieldByName("header")) {
    const pb::Message& header = response.GetReflection()->GetMessage(response, field);
    revision_ = std::max(revision_, dynamic_cast<const etcd::ResponseHeader&>(header).revision());
  }
  if (dynamic_cast<const etcd::CompactionResponse*>(&response) != nullptr) compacted_ = requested_compaction_;
  const auto* page = dynamic_cast<const etcd::RangeResponse*>(&response);
  if (page != nullptr && !page->kvs().empty()) earlier_.back().last_key = page->kvs().rbegin()->key();
}

}  // namespace quorate::test
