#include "tools/ctl/local_cluster/plan.h"

#include "tools/ctl/commands.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::local_cluster {
namespace {

using std::to_string;

constexpr int64_t kDefaultMembers = 3, kMaxMembers = 9;
constexpr int64_t kDefaultPort = 2379, kMaxPort = 65535;
constexpr int64_t kPortsToTry = 200;
constexpr char kDefaultEngine[] = "rocksdb";
constexpr char kHeading[] = "quoratectl local-cluster 1";

uint16_t parse_port(std::string_view text) {
  const uint64_t port = to_uint(text).value_or(0);
  return port <= kMaxPort ? static_cast<uint16_t>(port) : 0;
}

}  // namespace

std::string Plan::url(uint16_t port) const {
  return (tls ? "https://127.0.0.1:" : "http://127.0.0.1:") + to_string(port);
}

std::string Plan::endpoints() const {
  std::vector<std::string> urls;
  urls.reserve(members.size());
  for (const Member& member : members) urls.push_back(url(member.client_port));
  return join(urls, ",");
}

void check_request(const Request& request) {
  if (request.members && (*request.members < 1 || *request.members > kMaxMembers))
    throw Failure(kBadArguments, "--members must be from 1 to " + to_string(kMaxMembers));
  if (request.port && (*request.port < 1 || *request.port > kMaxPort))
    throw Failure(kBadArguments, "--port must be from 1 to " + to_string(kMaxPort));
}

Plan make_plan(const Request& request, const std::function<bool(uint16_t)>& is_free) {
  const auto count = static_cast<size_t>(request.members.value_or(kDefaultMembers));
  if (request.engines.size() > count)
    throw Failure(kBadArguments, "--engines names more engines than there are members; add --members=" +
                                     to_string(request.engines.size()));
  Plan plan;
  plan.tls = request.tls.value_or(false);
  plan.first_port = static_cast<uint16_t>(request.port.value_or(kDefaultPort));
  const int64_t last = std::min(plan.first_port + kPortsToTry - 1, kMaxPort);
  int64_t next = plan.first_port;
  const auto take_port = [&] {
    for (; next <= last; ++next)
      if (is_free(static_cast<uint16_t>(next))) return static_cast<uint16_t>(next++);
    throw Failure(kError, "too few of the ports from " + to_string(plan.first_port) + " to " +
                              to_string(last) + " are free; choose another --port");
  };
  for (size_t i = 0; i < count; ++i) {
    const std::string engine =
        request.engines.empty() ? kDefaultEngine : request.engines[i % request.engines.size()];
    plan.members.push_back({engine, take_port(), take_port()});
  }
  return plan;
}

std::string conflicts(const Plan& plan, const Request& request) {
  std::vector<std::string> flags, engines;
  bool engines_differ = request.engines.size() > plan.members.size();
  for (size_t i = 0; i < plan.members.size(); ++i) {
    engines.push_back(plan.members[i].engine);
    if (!request.engines.empty() && request.engines[i % request.engines.size()] != engines[i])
      engines_differ = true;
  }
  if (request.members && *request.members != std::ssize(plan.members))
    flags.push_back("--members=" + to_string(plan.members.size()));
  if (engines_differ) flags.push_back("--engines=" + join(engines, ","));
  if (request.tls && *request.tls != plan.tls) flags.emplace_back(plan.tls ? "--tls" : "--tls=false");
  if (request.port && *request.port != plan.first_port)
    flags.push_back("--port=" + to_string(plan.first_port));
  return join(flags, " ");
}

// The heading, "http|https FIRST_PORT", and "ENGINE CLIENT_PORT PEER_PORT" for each member.
std::string format_plan(const Plan& plan) {
  std::string text =
      join({kHeading, plan.tls ? "\nhttps " : "\nhttp ", to_string(plan.first_port), "\n"}, "");
  for (const Plan::Member& member : plan.members)
    text += join({member.engine, to_string(member.client_port), to_string(member.peer_port)}, " ") + "\n";
  return text;
}

std::optional<Plan> parse_plan(std::string_view text) {
  const std::vector<std::string> lines = split(text, '\n');
  if (lines.size() < 4 || std::ssize(lines) > kMaxMembers + 3) return std::nullopt;
  Plan plan;
  plan.tls = lines[1].starts_with("https ");
  plan.first_port = parse_port(lines[1].substr(lines[1].find(' ') + 1));
  for (size_t i = 2; i + 1 < lines.size(); ++i) {
    const std::vector<std::string> words = split(lines[i], ' ');
    if (words.size() != 3 || parse_port(words[1]) == 0 || parse_port(words[2]) == 0) return std::nullopt;
    plan.members.push_back({words[0], parse_port(words[1]), parse_port(words[2])});
  }
  if (format_plan(plan) != text) return std::nullopt;
  return plan;
}

}  // namespace quorate::ctl::local_cluster
