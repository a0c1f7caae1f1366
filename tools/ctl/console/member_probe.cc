#include "tools/ctl/console/member_probe.h"

#include <algorithm>

#include "client/internal/address.h"
#include "telemetry/select_samples.h"
#include "tools/ctl/status/metrics.h"

namespace quorate::ctl::console {

client::Status MemberProbe::status_at(const std::string& endpoint, pb::StatusResponse* status,
                                      const std::stop_token& stop) const {
  const client::Duration timeout = context_.connection()->options().dial_timeout;
  return context_.try_call("Maintenance/Status", pb::StatusRequest(), *status, {timeout, stop, endpoint});
}

std::vector<std::string> MemberProbe::endpoints_of(const pb::Member& member,
                                                   const std::stop_token& stop) const {
  const client::Options& options = context_.connection()->options();
  // Behind a port forward, a member's own URL is of no use.
  std::call_once(identified_, [&] {
    for (const std::string& endpoint : options.endpoints) {
      pb::StatusResponse status;
      if (status_at(endpoint, &status, stop).ok()) given_[status.header().member_id()] = endpoint;
    }
  });
  if (const auto given = given_.find(member.id()); given != given_.end()) return {given->second};

  std::vector<std::string> urls(member.clienturls().begin(), member.clienturls().end());
  const auto is_plain = [&](const std::string& endpoint) {
    const client::Result<client::Address> address = client::parse_endpoint(endpoint, options.tls);
    return !address.ok() || !address->tls;
  };
  // Credentials that the user sends only over TLS must not follow a member's URL into the clear.
  if (std::ranges::none_of(options.endpoints, is_plain)) std::erase_if(urls, is_plain);
  return urls;
}

client::Status MemberProbe::inspect(const quoratepb::MemberRequest& request,
                                    quoratepb::MemberResponse* response, const std::stop_token& stop) const {
  pb::MemberListResponse list;
  client::Status listed =
      context_.try_call("Cluster/MemberList", pb::MemberListRequest(), list, {.stop = stop});
  if (!listed.ok()) return listed;
  const uint64_t id = request.id() != 0 ? request.id() : list.header().member_id();
  const auto member = std::find_if(list.members().begin(), list.members().end(),
                                   [id](const pb::Member& one) { return one.id() == id; });
  if (member == list.members().end()) return {client::Code::kNotFound, "etcdserver: member not found"};

  response->set_error("it has no client URL to ask");
  for (const std::string& endpoint : endpoints_of(*member, stop)) {
    pb::StatusResponse status;
    const client::Status called = status_at(endpoint, &status, stop);
    if (called.code == client::Code::kPermissionDenied) return called;
    if (!called.ok() || status.header().member_id() != id) {
      response->set_error(called.ok() ? endpoint + " leads to another member" : describe(called));
      continue;
    }
    const std::vector<std::string_view> names(request.metrics().begin(), request.metrics().end());
    const std::string page = ctl::status::fetch_metrics_text(endpoint, context_.connection()->options());
    response->set_metrics(telemetry::select_samples(page, names));
    *response->mutable_status() = std::move(status);
    response->clear_error();
    break;
  }
  return {};
}

}  // namespace quorate::ctl::console
