#include "tools/ctl/status/read.h"

#include "client/internal/reason.h"
#include "quorate/client/proto/rpc.pb.h"

namespace quorate::ctl::status {

client::Status try_read(const UnaryCall& call) {
  etcdserverpb::RangeRequest range;
  range.set_key("health");  // exempt from --limits-file
  range.set_count_only(true);
  etcdserverpb::RangeResponse found;
  client::Status status = call("/etcdserverpb.KV/Range", range, found);
  if (status.code != client::Code::kPermissionDenied &&
      client::reason_of(status) != client::Reason::kTokenRefused)
    return status;
  // Quorate also denies a read whose barrier has failed. This call has the same barrier, and needs no
  // permission. etcd 3.4 ignores its flag, but denies a read only after the barrier.
  etcdserverpb::MemberListRequest list;
  list.set_linearizable(true);
  etcdserverpb::MemberListResponse members;
  return call("/etcdserverpb.Cluster/MemberList", list, members);
}

}  // namespace quorate::ctl::status
