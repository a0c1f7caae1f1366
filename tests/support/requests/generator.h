// Generates sequences of client requests, ordinary and degenerate, over so few keys that they collide. Later
// requests are drawn from earlier ones: the same revision, the same end, the next page.
//
// A sequence depends only on the seed and on the observed responses. It leaves out the requests for which
// docs/reference/compatibility.md lists a difference from etcd 3.7.1.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "rpc.pb.h"
#include "support/dice.h"

namespace quorate::test {

struct GeneratedRequest {
  const google::protobuf::MethodDescriptor* method = nullptr;
  std::unique_ptr<google::protobuf::Message> message;

  // `full_name`: such as "etcdserverpb.KV.Range". The message is a copy of `request`.
  static GeneratedRequest of(const std::string& full_name, const google::protobuf::Message& request);
  bool is(std::string_view name) const { return method->name() == name; }
  std::string path() const { return "/" + method->service()->full_name() + "/" + method->name(); }
  std::string text() const { return method->name() + " " + message->ShortDebugString(); }
  std::unique_ptr<google::protobuf::Message> new_response() const;
};

class RequestGenerator {
 public:
  // Most requests stay within one prefix, and most of those within this one.
  static constexpr std::string_view kMainPrefix = "/b/";
  // Requests name the leases from kFirstLease to kLastLease, none of which expires during a test.
  static constexpr int64_t kFirstLease = 7, kLastLease = 9, kLeaseSeconds = 60'000;
  // All keys that requests write, in order.
  static const std::vector<std::string>& keys();

  // `inspects`: also generates Status and the calls of the Inspect service, which describe the server.
  explicit RequestGenerator(uint64_t seed, bool inspects = false) : dice_(seed), inspects_(inspects) {}

  // A Watch request creates one watch, and is meant for a stream of its own.
  GeneratedRequest next();
  // Takes each response to the last request, except those of a watch, and to any other write to the store.
  void observe(const google::protobuf::Message& response);
  int64_t revision() const { return revision_; }

 private:
  struct Bounds {
    std::string key, end;
  };
  struct EarlierRange {
    etcdserverpb::RangeRequest request;  // with the revision that it read
    std::string last_key;                // of its response, if known
  };

  bool one_in(uint64_t n) { return dice_.below(n) == 0; }
  int64_t between(int64_t low, int64_t high);
  void choose_scope();
  std::string key();
  std::string any_bound();
  Bounds bounds();
  std::string value();
  int64_t lease() { return between(kFirstLease, kLastLease); }
  int64_t read_revision();

  etcdserverpb::RangeRequest new_range();
  etcdserverpb::RangeRequest follow_up();
  etcdserverpb::RangeRequest range();
  etcdserverpb::RangeRequest range_stream();
  etcdserverpb::PutRequest put();
  etcdserverpb::DeleteRangeRequest delete_range();
  etcdserverpb::Compare compare();
  etcdserverpb::RequestOp operation(int depth);
  etcdserverpb::TxnRequest txn(int depth);
  etcdserverpb::TxnRequest fill_scope();
  etcdserverpb::WatchRequest watch();
  GeneratedRequest lease_request();
  GeneratedRequest maintenance_request();
  GeneratedRequest inspect_request();

  Dice dice_;
  const bool inspects_;
  int64_t revision_ = 1, compacted_ = 0, requested_compaction_ = 0;
  std::deque<EarlierRange> earlier_;

  // Of the request that is being generated.
  std::string prefix_;                  // empty: all keys
  std::span<const std::string> scope_;  // the keys with that prefix
  bool may_ignore_ = false;             // its puts may have ignore_value or ignore_lease
};

}  // namespace quorate::test
