#include "client/internal/reason.h"

namespace quorate::client {
namespace {

enum Match { kWhole, kPrefix, kSuffix, kPart };

struct Rule {
  Reason reason;
  Match match;
  std::string_view text;
  std::optional<Code> code = std::nullopt;  // none: any, since some differ between versions of etcd
};

constexpr Rule kRules[] = {
    {Reason::kMemberRefuses, kWhole, "etcdserver: no leader"},
    {Reason::kMemberRefuses, kWhole, "etcdserver: too many requests"},
    {Reason::kMemberRefuses, kWhole, "etcdserver: not capable"},
    {Reason::kMemberRefuses, kWhole, "etcdserver: this member is joining its cluster"},
    {Reason::kMemberRefuses, kWhole, "etcdserver: this member is behind its cluster"},
    {Reason::kMemberRefuses, kWhole, "etcdserver: this member is repairing its data; use another member"},
    {Reason::kLearner, kWhole, "etcdserver: rpc not supported for learner"},
    {Reason::kInterrupted, kPrefix, "context ", Code::kUnknown},
    {Reason::kInterrupted, kPrefix, "raft", Code::kUnknown},
    {Reason::kInterrupted, kWhole, "Stream removed", Code::kUnknown},
    {Reason::kInterrupted, kWhole, "No status received", Code::kUnknown},  // a proxy's timeout
    {Reason::kInterrupted, kPart, "RST_STREAM", Code::kInternal},
    {Reason::kNotConnected, kPrefix, "failed to connect to all addresses", Code::kUnavailable},
    {Reason::kTooLargeToSend, kPrefix, "trying to send message larger"},
    {Reason::kTooLargeToReceive, kPrefix, "grpc: received message larger than max", Code::kResourceExhausted},
    {Reason::kTokenRefused, kWhole, "etcdserver: user name is empty"},
    {Reason::kTokenRefused, kSuffix, "revision of auth store is old"},
    {Reason::kTokenRefused, kWhole, "auth: revision in header is old"},
    {Reason::kLoginFailed, kPart, ": authentication failed"},
    {Reason::kAuthNotEnabled, kWhole, "etcdserver: authentication is not enabled"},
    {Reason::kRootLacksRole, kWhole, "etcdserver: root user does not have root role"},
    {Reason::kRoleExists, kWhole, "etcdserver: role name already exists"},
};

bool matches(const Rule& rule, std::string_view text) {
  if (rule.match == kPrefix) return text.starts_with(rule.text);
  if (rule.match == kSuffix) return text.ends_with(rule.text);
  return rule.match == kPart ? text.find(rule.text) != text.npos : text == rule.text;
}

}  // namespace

Reason reason_of(const Status& status) {
  if (status.ok()) return Reason::kOther;
  for (const Rule& rule : kRules)
    if (rule.code.value_or(status.code) == status.code && matches(rule, status.message)) return rule.reason;
  return Reason::kOther;
}

bool has_server_text(const Status& status) { return status.message.starts_with("etcdserver: "); }

}  // namespace quorate::client
