// Responses in etcdctl 3.7's output formats. A format that etcdctl lacks for a response is a Failure.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "quorate/client/proto/rpc.pb.h"
#include "tools/ctl/command.h"
#include "tools/ctl/text.h"

namespace quorate::ctl {

namespace pb = etcdserverpb;
using Message = google::protobuf::Message;

// One endpoint's response.
template <typename Response>
struct FromEndpoint {
  std::string endpoint;
  Response response;
};

struct Health {
  std::string endpoint, took, error;  // healthy: no error
};

class Printer {
 public:
  enum class Format { kSimple, kJson, kFields, kTable, kProtobuf };
  using Text = std::function<std::string()>;
  // A response in each format. Without `json` and `protobuf`, those come from `message`.
  struct Forms {
    const Message* message = nullptr;
    Text simple = {}, fields = {}, json = {}, table = {};
  };

  explicit Printer(const Arguments& arguments);
  Format format() const { return format_; }

  void show(const Forms& forms) const;
  // For a response that has `simple` as its text and no fields.
  void text(const Message& response, const std::string& simple) const;
  // The same, with its header as the fields.
  template <typename Response>
  void confirmation(const Response& response, const std::string& simple) const {
    show({&response, [&] { return simple + "\n"; }, [&] { return fields(response.header()); }});
  }

  void range(const pb::RangeResponse& response, bool values_only = false) const;
  void put(const pb::PutResponse& response) const;
  void del(const pb::DeleteRangeResponse& response) const;
  void txn(const pb::TxnResponse& response) const;
  void watch(const pb::WatchResponse& response) const;

  void lease(const pb::LeaseGrantResponse& response) const;
  void lease(const pb::LeaseKeepAliveResponse& response) const;
  void lease(const pb::LeaseTimeToLiveResponse& response, bool with_keys) const;
  void leases(const pb::LeaseLeasesResponse& response) const;

  void member_change(const Message& response, const std::string& simple) const;
  void members(const pb::MemberListResponse& response) const;
  void health(const std::vector<Health>& endpoints) const;
  void status(const std::vector<FromEndpoint<pb::StatusResponse>>& endpoints) const;
  void hashes(const std::vector<FromEndpoint<pb::HashKVResponse>>& endpoints) const;
  void alarms(const pb::AlarmResponse& response) const;

  void role(const std::string& name, const pb::AuthRoleGetResponse& response) const;
  void roles(const pb::AuthRoleListResponse& response) const;

 private:
  std::string simple(const mvccpb::KeyValue& kv, bool value_only = false) const;
  std::string simple(const pb::RangeResponse& response, bool values_only = false) const;
  std::string simple(const pb::PutResponse& response) const;
  std::string simple(const pb::DeleteRangeResponse& response) const;
  std::string fields(const pb::ResponseHeader& header) const;
  std::string fields(const mvccpb::KeyValue& kv, const std::string& prefix) const;
  std::string fields(const pb::RangeResponse& response) const;
  std::string fields(const pb::PutResponse& response) const;
  std::string fields(const pb::DeleteRangeResponse& response) const;
  std::string member_id(uint64_t id) const;
  std::string lease_id(int64_t id) const;

  std::string name_;
  Format format_ = Format::kSimple;
  bool hex_ = false;
};

// A line of the fields format.
std::string field(std::string_view name, std::string_view value);
// The simple form of a table.
std::string comma_separated(const std::vector<Row>& rows);

}  // namespace quorate::ctl
