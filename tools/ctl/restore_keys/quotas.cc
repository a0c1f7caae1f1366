#include "tools/ctl/restore_keys/quotas.h"

#include <algorithm>
#include <future>

#include "inspect.pb.h"
#include "tools/ctl/status/metrics.h"
#include "tools/ctl/status/response.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::restore_keys {
namespace {

// Beside key and value: what a record takes at most, and what a server demands to admit a put.
constexpr uint64_t kRecordOverhead = 64, kPutOverhead = 256;

struct Demand {
  void add(const KeyValue& kv) {
    constexpr uint64_t kHalfPage = 2048;
    const uint64_t record = kv.key().size() + kv.value().size() + kRecordOverhead;
    bytes += record;
    // etcd's quota counts whole pages, and each of its leaves has at least two records.
    etcd_bytes += record + std::min(record, kHalfPage);
    largest = std::max(largest, record);
    new_keys += kv.mod_revision() == 0 ? 1 : 0;
  }
  // etcd rewrites its last leaf with each commit, and the pages that this frees count until they are reused.
  uint64_t in_etcd() const { return etcd_bytes + std::min(32 * largest, 4 * bytes); }
  uint64_t bytes = 0, etcd_bytes = 0, largest = 0, new_keys = 0;
};

void warn_unchecked(const std::string& subject, const std::string& cause) {
  print_error("Warning: the quota of " + subject + " was not checked: " + status::printable(cause) + "\n");
}

// The metrics need no login, and have the quota of an older etcd too.
status::Report fetch_report(uint64_t id, const std::vector<std::string>& urls,
                            const client::Options& options) {
  status::Report unknown;
  unknown.metrics_error = "another member answers at its URL";
  for (const std::string& url : urls) {
    status::Report report = status::fetch_metrics(url, options);
    if (report.id == id) return report;
    if (report.id == 0) unknown.metrics_error = report.metrics_error;
  }
  return unknown;
}

// Every member counts, because the first that is full raises the alarm for all.
status::Cluster read_quotas(const Context& context) {
  constexpr size_t kMaxMembers = 128;  // each takes a thread
  const client::Options& options = context.connection()->options();
  pb::StatusResponse own;
  const bool has_status = context.try_call("Maintenance/Status", pb::StatusRequest(), own).ok();
  const auto list = context.call<pb::MemberListResponse>("Cluster/MemberList", pb::MemberListRequest());
  status::Cluster cluster;
  std::vector<std::future<status::Report>> pending;
  for (const pb::Member& listed : list.members()) {
    if (listed.clienturls().empty() || pending.size() == kMaxMembers) continue;
    status::Member& member = cluster.members.emplace_back();
    member.id = listed.id();
    member.name = listed.name();
    // Behind a port forward, a member's own URL is of no use.
    if (member.id == list.header().member_id()) member.client_urls = options.endpoints;
    member.client_urls.insert(member.client_urls.end(), listed.clienturls().begin(),
                              listed.clienturls().end());
    pending.push_back(std::async(std::launch::async, fetch_report, member.id, member.client_urls, options));
  }
  for (size_t i = 0; i < pending.size(); ++i) {
    status::Member& member = cluster.members[i];
    status::Report& report = member.report.emplace(pending[i].get());
    if (has_status && member.id == own.header().member_id()) status::add_status(own, &report);
    if (report.metrics_error.empty()) continue;
    if (report.quota == 0) warn_unchecked(status::label_of(member), report.metrics_error);
    // The kind of server is unknown, and etcd's rule is the stricter one.
    report.is_etcd = true;
    report.used = std::max<int64_t>(own.dbsize(), 0);
  }
  return cluster;
}

void check_member_quota(const status::Member& member, const Demand& demand, uint64_t keys_per_txn,
                        const Advice& advice) {
  const status::Report& report = *member.report;
  if (report.quota == 0) return;
  const uint64_t needed =
      (report.is_etcd ? demand.in_etcd() : demand.bytes) + keys_per_txn * (kPutOverhead - kRecordOverhead);
  const uint64_t left = report.quota - std::min(report.used, report.quota);
  const uint64_t reserve = std::min<uint64_t>(report.quota / 20, 4 << 20);
  if (needed + reserve <= left) return;
  throw Failure(kError, "this needs up to " + format_bytes(needed) + ", plus " + format_bytes(reserve) +
                            " for other clients, and the quota has " + format_bytes(left) + " left on " +
                            status::label_of(member) + "; " + (report.is_etcd ? "defragment, " : "") +
                            advice.if_full);
}

void check_prefix_quota(const Cluster& target, const std::string& prefix, const Demand& demand) {
  const std::string subject = "the prefix " + go_quote(prefix);
  quoratepb::UsageRequest request;
  request.set_prefix(prefix + "\xff\xff");  // returns the quota without a scan of its keys
  quoratepb::UsageResponse response;
  if (const auto called = target.context().connection()->call("/quoratepb.Inspect/Usage", request, response);
      !called.ok())
    return warn_unchecked(subject, describe(called));
  for (const quoratepb::QuotaUsage& quota : response.quotas()) {
    if (!quota.is_enforced()) continue;
    if (quota.is_counting()) warn_unchecked(subject, "the member is still counting its keys");
    const auto refuse = [&](const std::string& result, const std::string& limit) {
      throw Failure(kError,
                    join({subject, " would have ", result, ", which uses up its quota of ", limit,
                          ". Raise the quota in --limits-file, or ", target.advice().verb, " fewer keys"},
                         ""));
    };
    const uint64_t keys = quota.keys() + demand.new_keys,
                   used = quota.current_bytes() + quota.history_bytes();
    if (demand.new_keys != 0 && quota.max_keys() >= 0 && keys >= static_cast<uint64_t>(quota.max_keys()))
      refuse(std::to_string(keys) + " keys", std::to_string(quota.max_keys()));
    if (quota.max_bytes() < 0) continue;
    const auto size = static_cast<uint64_t>(quota.max_bytes());
    // A prefix that is full already still takes overwrites, for another quarter.
    if (used + demand.bytes >= size + (demand.new_keys == 0 && used >= size ? size / 4 : 0))
      refuse(format_bytes(used + demand.bytes), format_bytes(size));
  }
}

}  // namespace

void check_quotas(const Cluster& target, const Plan& plan, uint64_t max_keys_per_txn) {
  if (plan.puts() == 0) return;
  const status::Cluster cluster = read_quotas(target.context());
  for (const status::Alarm& alarm : status::alarms_of(cluster)) {
    if (alarm.type == "NOSPACE")
      throw Failure(kError, "the alarm NOSPACE is active; " + target.advice().if_full + kAlarmAdvice);
  }
  Demand total;
  std::map<std::string, Demand> by_prefix;
  for (const status::Member& member : cluster.members) {
    for (const auto& [prefix, use] : member.report->prefix_quotas)
      if (use.second) by_prefix.try_emplace(prefix);
  }
  plan.for_each_write([&](const KeyValue& kv) {
    if (is_deletion(kv)) return;
    total.add(kv);
    for (auto& [prefix, demand] : by_prefix)
      if (kv.key().starts_with(prefix)) demand.add(kv);
  });
  for (const status::Member& member : cluster.members)
    check_member_quota(member, total, std::min(plan.puts(), max_keys_per_txn), target.advice());
  for (const auto& [prefix, demand] : by_prefix)
    if (demand.bytes != 0) check_prefix_quota(target, prefix, demand);
}

}  // namespace quorate::ctl::restore_keys
