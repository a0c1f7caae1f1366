#include "tools/ctl/statefulset/probes.h"

#include <memory>
#include <nlohmann/json.hpp>

#include "libs/settings/config_file.h"
#include "tools/common/curl.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl::statefulset {
namespace {

constexpr size_t kMaxBodyBytes = 64 << 10;

struct Reply {
  long status = 0;  // 0: see `error`
  std::string body, error;
};

Reply get(const std::string& url, std::chrono::seconds timeout, const std::string& ca_file = {},
          const std::string& token = {}) {
  Reply reply;
  tools::Curl curl;
  curl.set(CURLOPT_URL, url);
  curl.set(CURLOPT_PROXY, "");  // these addresses are inside the cluster, whatever http_proxy says
  curl.set(CURLOPT_TIMEOUT, static_cast<long>(timeout.count()));
  curl.collect_body(&reply.body, kMaxBodyBytes);
  if (!token.empty()) {
    curl.set_tls_files(ca_file);
    curl.set(CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
    curl.set(CURLOPT_XOAUTH2_BEARER, token);
  }
  // A response that is too long still shows that a server runs.
  if (const CURLcode code = curl.perform(); code != CURLE_OK && code != CURLE_WRITE_ERROR)
    reply.error = curl.error_text(code);
  else
    reply.status = curl.status();
  return reply;
}

client::Status failure(std::string message) { return {client::Code::kUnavailable, std::move(message)}; }

}  // namespace

std::string empty_state(const Pods& pods, int ordinal) { return "empty " + pods.host(ordinal) + "\n"; }

PodState probe(const Pods& pods, int ordinal, std::chrono::seconds timeout) {
  const Reply reply = get(pods.health_url(ordinal).append(kStatePath), timeout);
  if (reply.status == 0) return PodState::kAbsent;
  return reply.body == empty_state(pods, ordinal) ? PodState::kEmpty : PodState::kRunning;
}

client::Result<int> read_replicas(const std::string& api_server, const std::string& service_account,
                                  const std::string& set, std::chrono::seconds timeout) {
  // Read each time: the kubelet replaces the token before it expires.
  const std::optional<std::string> token = host::read_line_file(service_account + "/token");
  const std::optional<std::string> space = host::read_line_file(service_account + "/namespace");
  if (!token || !space)
    return failure("cannot read token and namespace in " + service_account + "; mount the service account");
  const std::string url =
      api_server + "/apis/apps/v1/namespaces/" + *space + "/statefulsets/" + set + "/scale";
  const Reply reply = get(url, timeout, service_account + "/ca.crt", *token);
  if (reply.status == 0) return failure(url + ": " + reply.error);
  if (reply.status != 200)
    return failure(url + ": HTTP " + std::to_string(reply.status) +
                   (reply.status == 403 ? "; let the service account get statefulsets/scale" : ""));
  try {
    // Kubernetes leaves a zero out.
    return nlohmann::json::parse(reply.body).at("spec").value("replicas", 0);
  } catch (const nlohmann::json::exception& error) {
    return failure(url + ": unexpected response: " + error.what());
  }
}

}  // namespace quorate::ctl::statefulset
