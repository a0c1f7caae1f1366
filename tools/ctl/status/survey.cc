#include "tools/ctl/status/survey.h"

#include <algorithm>
#include <future>
#include <thread>

#include "client/internal/reason.h"
#include "inspect.pb.h"
#include "libs/settings/config_file.h"
#include "standby.pb.h"
#include "telemetry/root_samples.h"
#include "tools/ctl/status/read.h"
#include "tools/ctl/status/response.h"

namespace quorate::ctl::status {
namespace {

using client::Connection;
using client::Reason;
using Clock = std::chrono::steady_clock;

constexpr size_t kMaxEndpoints = 128;  // each takes threads, and a server supplies the list

// For a step that may usually take `timeout`. Never 0 because of the deadline, which libcurl takes for no
// limit.
client::CallOptions within(client::Duration timeout, const SurveyOptions& how) {
  const auto left = std::chrono::duration_cast<client::Duration>(how.deadline - Clock::now());
  return {.timeout = std::min(timeout, std::max(left, client::Duration(1)))};
}

// Replaces the password with a token for all members: a learner, or a member without a leader, cannot log
// anyone in. After a failure other than a refused password, goes on without a login.
client::Status log_in(const Context& context, const SurveyOptions& how, client::Options* options) {
  if (options->user.empty()) return {};
  pb::AuthenticateRequest request;
  request.set_name(std::exchange(options->user, ""));
  request.set_password(std::exchange(options->password, ""));
  const std::string file = std::exchange(options->password_file, "");
  if (!file.empty()) request.set_password(host::read_line_file(file).value_or(""));
  pb::AuthenticateResponse response;
  const auto authenticate = [&] {
    return context.try_call("Auth/Authenticate", request, response, within(options->request_timeout, how));
  };
  client::Status status = authenticate();
  // As the client library does: an editor may have left blanks at the end of the file.
  const std::string trimmed =
      request.password().substr(0, request.password().find_last_not_of(" \t\r\n") + 1);
  if (client::reason_of(status) == Reason::kLoginFailed && !file.empty() && trimmed != request.password()) {
    request.set_password(trimmed);
    status = authenticate();
  }
  check_login(status);
  options->token = response.token();
  return client::reason_of(status) == Reason::kAuthNotEnabled ? client::Status() : status;
}

Cluster list_members(const client::Options& options, const SurveyOptions& how, const client::Status& login,
                     uint64_t* responder) {
  // Not linearizable: the members' states matter most when there is no quorum.
  pb::MemberListResponse list;
  const client::Status status = value_of(Connection::open(options))
                                    ->call("/etcdserverpb.Cluster/MemberList", pb::MemberListRequest(), list,
                                           within(options.request_timeout, how));
  Cluster cluster;
  if (const Reason reason = client::reason_of(status); reason == Reason::kLearner)
    cluster.list_error = "a learner does not list them; add a voting member to --endpoints";
  else if (!status.ok() && !login.ok())
    cluster.list_error = "the login failed (" + describe(login) + "); give all members in --endpoints";
  else if (reason == Reason::kTokenRefused && options.token.empty())
    cluster.list_error = "authentication is enabled; log in with --user";
  else if (!status.ok())
    cluster.list_error = describe(status);
  if (!status.ok()) return cluster;
  *responder = list.header().member_id();
  cluster.id = list.header().cluster_id();
  for (const pb::Member& listed : list.members()) {
    Member& member = cluster.members.emplace_back();
    member.id = listed.id();
    member.name = listed.name();
    member.is_learner = listed.islearner();
    member.peer_urls.assign(listed.peerurls().begin(), listed.peerurls().end());
    member.client_urls.assign(listed.clienturls().begin(), listed.clienturls().end());
  }
  return cluster;
}

// The given endpoints too: behind a port forward, a member's own URL may be of no use here.
std::vector<std::string> endpoints_to_ask(const Cluster& cluster, std::vector<std::string> endpoints) {
  for (const Member& member : cluster.members) {
    for (const std::string& url : member.client_urls)
      if (endpoints.size() < kMaxEndpoints && std::ranges::count(endpoints, url) == 0)
        endpoints.push_back(url);
  }
  return endpoints;
}

// The connection to one endpoint.
class Probe {
 public:
  Probe(const std::string& endpoint, client::Options options, const SurveyOptions& how)
      : options_(options_for_endpoint(std::move(options), endpoint)), how_(how) {}

  Report ask() {
    const std::string& endpoint = options_.endpoints[0];
    Report report;
    client::Result<std::shared_ptr<Connection>> opened = Connection::open(options_);
    client::Status status =
        opened.ok() ? (*opened)->wait_connected(within(options_.dial_timeout, how_)) : opened.status();
    if (status.ok()) {
      connection_ = *opened;
      client::Options for_metrics = options_;
      for_metrics.request_timeout = *within(options_.request_timeout, how_).timeout;
      auto metrics = std::async(std::launch::async, fetch_metrics, endpoint, for_metrics, how_.filter);
      pb::StatusResponse response;
      status = call_status(&response);
      report = metrics.get();
      if (status.ok()) add_status(response, &report);
      if (status.ok() && !report.tls.due_clients.empty()) report.tls.users = ask_certificate_users();
      if (status.ok() && !report.standby.role.empty()) report.standby.sources = ask_sources();
    }
    if (!status.ok())
      report.status_error = connection_ ? describe(status) : without_resolver_details(status.message);
    report.endpoint = endpoint;
    return report;
  }

  // The members respond at different moments, so under load some would seem to lag. Compared with the commit
  // indexes of the first round, an applied index of a second round shows only real lag.
  Report update_applied(Report report) const {
    pb::StatusResponse response;
    if (report.status_error.empty() && call_status(&response).ok() &&
        response.header().member_id() == report.id)
      report.applied = response.raftappliedindex();
    return report;
  }

  // A learner serves no such read, and one without a leader would only wait for the timeout.
  Report add_read(Report report) const {
    if (report.is_learner || !report.has_leader) return report;
    const client::Status status = try_read([&](const char* path, const Message& request, Message& response) {
      return connection_->call(path, request, response, within(options_.request_timeout, how_));
    });
    // A missing login is no fault of the member, and the missing status already reports it.
    const bool lacks_login =
        client::reason_of(status) == Reason::kTokenRefused && !report.status_error.empty();
    report.has_read = status.ok();
    if (!status.ok() && !lacks_login) report.read_error = describe(status);
    return report;
  }

 private:
  // Empty unless the caller is root or a monitor.
  std::map<std::string, std::string> ask_certificate_users() const {
    quoratepb::MemberRequest request;
    request.add_metrics(std::string(telemetry::kCertificateUserMetric));
    quoratepb::MemberResponse response;
    if (!call_locally("/quoratepb.Inspect/Member", request, response).ok()) return {};
    return parse_metrics(how_.filter ? how_.filter(response.metrics()) : response.metrics()).tls.users;
  }

  // Empty unless the caller is root or a monitor.
  std::vector<std::string> ask_sources() const {
    quoratepb::StandbyResponse response;
    (void)call_locally("/quoratepb.Standby/Status", quoratepb::StandbyStatusRequest(), response);
    return {response.source_urls().begin(), response.source_urls().end()};
  }

  client::Status call_status(pb::StatusResponse* response) const {
    return call_locally("/etcdserverpb.Maintenance/Status", pb::StatusRequest(), *response);
  }

  // A call that needs no leader.
  client::Status call_locally(const char* path, const Message& request, Message& response) const {
    client::CallOptions call = within(options_.request_timeout, how_);
    call.require_leader = false;
    return connection_->call(path, request, response, call);
  }

  client::Options options_;
  const SurveyOptions& how_;
  std::shared_ptr<Connection> connection_;
};

// Runs `ask(0)` to `ask(count - 1)` at once, so that dead members cost one timeout together.
std::vector<Report> ask_all(size_t count, const std::function<Report(size_t)>& ask) {
  std::vector<std::future<Report>> pending(count);
  for (size_t i = 0; i < count; ++i) pending[i] = std::async(std::launch::async, ask, i);
  std::vector<Report> reports(count);
  for (size_t i = 0; i < count; ++i) reports[i] = pending[i].get();
  return reports;
}

// `lister`: the endpoint that gives the list of members; by default any.
Survey inspect(const Context& context, const SurveyOptions& how, const std::string& lister = {}) {
  client::Options options = context.connection()->options();
  check(context.connection()->wait_connected(within(options.dial_timeout, how)));
  const client::Status login = log_in(context, how, &options);
  client::Options listing = options;
  if (!lister.empty()) listing.endpoints = {lister};
  uint64_t responder = 0;
  Cluster cluster = list_members(listing, how, login, &responder);
  std::vector<Probe> probes;
  for (const std::string& endpoint : endpoints_to_ask(cluster, options.endpoints))
    probes.emplace_back(endpoint, options, how);
  const std::vector<Report> first = ask_all(probes.size(), [&](size_t i) { return probes[i].ask(); });
  // A member that is cut off, or was removed without learning of it, has an old list.
  const auto is_cut_off = [&](const Report& one) { return one.id == responder && one.leader == 0; };
  if (lister.empty() && responder != 0 && std::ranges::any_of(first, is_cut_off)) {
    for (size_t i = 0; i < options.endpoints.size(); ++i)
      if (first[i].leader != 0 && !first[i].is_learner && first[i].cluster_id == cluster.id)
        return inspect(context, how, first[i].endpoint);
  }
  const auto ask_again = [&](size_t i) { return probes[i].add_read(probes[i].update_applied(first[i])); };
  add_reports(ask_all(probes.size(), ask_again), &cluster);
  return {std::move(cluster), std::move(options)};
}

}  // namespace

Survey survey(const Context& context, const SurveyOptions& how) {
  const Clock::time_point start = Clock::now();
  Survey first = inspect(context, how);
  const auto rivals = rival_leaders(first.cluster);
  const std::chrono::seconds pause(kRivalSeconds);
  // A second look that the deadline cuts short would show less than the first.
  if (rivals.empty() || how.deadline - Clock::now() < pause + (Clock::now() - start)) return first;
  std::this_thread::sleep_for(pause);
  Survey second = inspect(context, how);
  second.cluster.has_lasting_rivals = rival_leaders(second.cluster) == rivals;
  return second;
}

}  // namespace quorate::ctl::status
