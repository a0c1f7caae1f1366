#include "tools/ctl/context.h"

#include <unistd.h>

#include <algorithm>
#include <cstring>

#include "client/internal/reason.h"
#include "tools/ctl/endpoints.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl {
namespace {

using client::Code;

// Servers close a connection that pings more often. etcdctl has the same floor.
constexpr client::Duration kMinKeepalive = std::chrono::seconds(10);
constexpr int64_t kDefaultRequestBytes = 2 << 20;

client::Duration duration_of(const Arguments& arguments, const std::string& flag) {
  if (arguments.duration(flag).count() < 0)
    throw Failure(kBadArguments, "--" + flag + " must not be negative");
  return std::chrono::ceil<client::Duration>(arguments.duration(flag));
}

std::string file_of(const Arguments& arguments, const std::string& flag) {
  // Usually an unset shell variable. Going on without TLS would hide that.
  if (arguments.given(flag) && arguments.text(flag).empty())
    throw Failure(kBadArguments, "--" + flag + " is empty; name a file, or remove the flag");
  return arguments.text(flag);
}

void print_settings(const Arguments& arguments) {
  for (const Flag& flag : v3_program().flags) {
    std::string value = arguments.text(flag.name);
    if (flag.name == "user") value.resize(std::min(value.find(':'), value.size()));
    if (const size_t at = value.rfind('@'); flag.name == "endpoints" && at != value.npos)
      value.replace(0, at, "***");
    if ((flag.name == "password" || flag.name == "auth-jwt-token") && !value.empty()) value = "(hidden)";
    print_error(variable_of(v3_program(), flag).append("=").append(value).append("\n"));
  }
}

void warn_of_unknown_variables() {
  std::vector<std::string> known = {"ETCDCTL_API", "ETCDCTL_WATCH_KEY", "ETCDCTL_WATCH_RANGE_END"};
  for (const Flag& flag : v3_program().flags) known.push_back(variable_of(v3_program(), flag));
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string name(*entry, strcspn(*entry, "="));
    if (name.starts_with("ETCDCTL_") && std::find(known.begin(), known.end(), name) == known.end())
      print_error(join(
          {"Warning: ignoring the unknown variable ", go_quote(name), suggestion(name, known), "\n"}, ""));
  }
}

}  // namespace

std::string without_resolver_details(std::string text) {
  const size_t begin = text.find("C-ares status is not"), end = text.find(": ", begin);
  return end == text.npos ? text : text.erase(begin, end + 2 - begin);
}

std::string describe(const client::Status& status) {
  if (client::has_server_text(status)) return status.message;
  if (status.code == Code::kCanceled && status.endpoint.empty()) return "context canceled";
  std::string text = without_resolver_details(status.message);
  if (status.code == Code::kUnavailable && status.endpoint.empty()) {
    text = "context deadline exceeded: " + text;
  } else if (status.code == Code::kDeadlineExceeded || status.code == Code::kUnavailable) {
    if (!status.endpoint.empty()) text += " (endpoint " + status.endpoint + ")";
    if (status.outcome_unknown) text += "; the request may have been applied";
  } else if (!status.endpoint.empty()) {
    text = "rpc error: code = " + std::string(code_name(status.code)) + " desc = " + text;
    if (status.code == Code::kUnimplemented)
      text += " (" + status.endpoint +
              (status.message.starts_with("Received http2 header with status")
                   ? " serves HTTP but no gRPC, as a metrics port does; use a client URL)"
                   : " is a peer URL or an older server)");
  }
  if (text.find("DNS resolution failed") != text.npos || text.find("errors resolving") != text.npos)
    text += "; check the host name in --endpoints";
  if (text.find(":2380:") != text.npos || text.find(":2380 ") != text.npos)
    text += "; did you mean port 2379?";
  if (text.find("this client's certificate") != text.npos || text.find("certificate required") != text.npos)
    text += "; a client certificate is given with --cert and --key";
  if (client::reason_of(status) == client::Reason::kTooLargeToSend) text += "; raise --max-request-bytes";
  std::replace(text.begin(), text.end(), '\n', ' ');
  return text;
}

void check_login(const client::Status& status) {
  if (client::reason_of(status) == client::Reason::kLoginFailed)
    throw Failure(kBadConnection, describe(status));
}

void check(const client::Status& status, int exit_code, const std::string& prefix) {
  if (status.ok()) return;
  check_login(status);
  throw Failure(exit_code, prefix.empty() ? describe(status) : prefix + " (" + describe(status) + ")");
}

void check_permitted(const client::Status& status, const std::string& needs, int exit_code) {
  if (status.code != Code::kPermissionDenied) return check(status, exit_code);
  throw Failure(exit_code, describe(status) + "; this needs " + needs +
                               ": use such a user's --user, or --cert and --key");
}

client::KeyRange key_range(const Arguments& arguments, size_t first) {
  forbid_both(arguments, "prefix", "from-key");
  const std::string& key = arguments.operands.at(first);
  const bool prefix = arguments.boolean("prefix"), from_key = arguments.boolean("from-key");
  if (arguments.operands.size() > first + 1) {
    const std::string& end = arguments.operands[first + 1];
    if (!prefix && !from_key) return {key, end};
    throw Failure(kBadArguments, "the range end " + go_quote(end) + " cannot be combined with " +
                                     (prefix ? "--prefix" : "--from-key"));
  }
  if (prefix || (from_key && key.empty())) return client::KeyRange::prefix(key);
  return from_key ? client::KeyRange::from(key) : client::KeyRange(key);
}

Context::Context(const Arguments& arguments) : printer_(arguments), endpoints_(arguments.list("endpoints")) {
  client::capture_grpc_log();
  warn_of_unknown_variables();
  if (arguments.boolean("debug")) print_settings(arguments);
  client::Options options;
  if (const std::string& domain = arguments.text("discovery-srv"); !domain.empty()) {
    const bool insecure = arguments.boolean("insecure-discovery");
    endpoints_ = discover_endpoints(domain, arguments.text("discovery-srv-name"), insecure);
    // DNS is not authenticated, so a certificate for a name that it gave would prove nothing.
    if (!insecure) options.tls.server_name = domain;
  }
  if (endpoints_.empty()) throw Failure(kBadConnection, "--endpoints is empty; name at least one HOST:PORT");
  options.tls.insecure_skip_verify = arguments.boolean("insecure-skip-tls-verify");
  options.token = arguments.text("auth-jwt-token");
  open(arguments, "", std::move(options));
}

Context::Context(const Arguments& arguments, const std::string& destination)
    : printer_(arguments), endpoints_{destination} {
  open(arguments, "dest-", {});
}

void Context::open(const Arguments& arguments, const std::string& flag_prefix, client::Options options) {
  for (std::string& endpoint : endpoints_) {
    options.endpoints.push_back(check_endpoint(endpoint, kError));
    if (endpoint.find('@') != endpoint.npos)
      endpoint = options.endpoints.back();  // so that no password is printed
  }
  options.request_timeout = duration_of(arguments, "command-timeout");
  options.dial_timeout = duration_of(arguments, "dial-timeout");
  if (options.dial_timeout.count() == 0) options.dial_timeout = options.request_timeout;
  options.keepalive_time = duration_of(arguments, "keepalive-time");
  if (options.keepalive_time.count() != 0)
    options.keepalive_time = std::max(options.keepalive_time, kMinKeepalive);
  options.keepalive_timeout = duration_of(arguments, "keepalive-timeout");
  const int64_t request_bytes = arguments.integer("max-request-bytes");
  options.max_send_bytes = request_bytes > 0 ? request_bytes : kDefaultRequestBytes;
  options.max_receive_bytes = std::max<int64_t>(arguments.integer("max-recv-bytes"), 0);

  options.tls.ca_file = file_of(arguments, flag_prefix + "cacert");
  options.tls.cert_file = file_of(arguments, flag_prefix + "cert");
  options.tls.key_file = file_of(arguments, flag_prefix + "key");
  options.tls.enabled = !arguments.boolean(flag_prefix + "insecure-transport");

  if (flag_prefix.empty() && !file_of(arguments, "password-file").empty() && options.token.empty()) {
    options.user = arguments.text("user");
    options.password_file = arguments.text("password-file");
    if (options.user.empty()) throw Failure(kBadArguments, "--password-file needs --user");
  } else if (const std::string& user = arguments.text(flag_prefix + "user");
             !user.empty() && options.token.empty()) {
    options.user = user;
    options.password = arguments.text(flag_prefix + "password");
    if (const size_t colon = user.find(':'); options.password.empty() && colon != user.npos) {
      options.user = user.substr(0, colon);
      options.password = user.substr(colon + 1);
    } else if (options.password.empty()) {
      options.password = read_password(flag_prefix.empty() ? "Password: " : "Destination Password: ");
    }
    if (options.password.empty()) {  // as etcdctl; a client certificate may still name a user
      print_error("Warning: the password is empty; not logging in\n");
      options.user.clear();
    }
  }
  connection_ = value_of(client::Connection::open(std::move(options)), kBadArguments);
}

std::vector<std::string> Context::endpoints_or_cluster(const Arguments& arguments) const {
  if (!arguments.boolean("cluster")) return endpoints_;
  // Not linearizable: the members' states matter most when there is no quorum.
  pb::MemberListResponse list;
  check(try_call("Cluster/MemberList", pb::MemberListRequest(), list), kError, "cannot list the members");
  std::vector<std::string> urls;
  for (const pb::Member& member : list.members())
    urls.insert(urls.end(), member.clienturls().begin(), member.clienturls().end());
  return urls;
}

Context Context::at(const std::string& endpoint) const {
  client::Options options = connection_->options();
  options.endpoints = {check_endpoint(endpoint, kError)};
  Context single = *this;
  single.endpoints_ = {endpoint};
  single.connection_ = value_of(client::Connection::open(std::move(options)), kBadArguments);
  return single;
}

client::Status Context::try_call(std::string_view method, const Message& request, Message& response,
                                 const client::CallOptions& options) const {
  return connection_->call("/etcdserverpb." + std::string(method), request, response, options);
}

client::Result<std::unique_ptr<client::Stream>> Context::stream(std::string_view method,
                                                                const Message& request,
                                                                const client::CallOptions& options) const {
  auto stream = connection_->stream("/etcdserverpb." + std::string(method), options);
  if (stream.ok() && (*stream)->write(request)) (*stream)->close_writes();
  return stream;
}

}  // namespace quorate::ctl
