#include "ctl/statefulset/probes.h"

#include <curl/curl.h>

#include <memory>
#include <nlohmann/json.hpp>

#include "ctl/terminal.h"
#include "host/config/config_file.h"

namespace quorate::ctl::statefulset {
namespace {

constexpr long kTimeoutMs = 3000;
constexpr size_t kMaxBodyBytes = 64 << 10;

struct Reply {
  long status = 0;  // 0: see `error`
  std::string body, error;
};

size_t on_data(char* data, size_t, size_t size, void* reply) {
  std::string& body = static_cast<Reply*>(reply)->body;
  body.append(data, std::min(size, kMaxBodyBytes - body.size()));
  return size;
}

Reply get(const std::string& url, const std::string& ca_file = {}, const std::string& token = {}) {
  Reply reply;
  char error[CURL_ERROR_SIZE] = {};
  const std::unique_ptr<CURL, decltype(&curl_easy_cleanup)> easy(curl_easy_init(), curl_easy_cleanup);
  const auto set = [&](CURLoption option, auto value) { curl_easy_setopt(easy.get(), option, value); };
  set(CURLOPT_URL, url.c_str());
  set(CURLOPT_PROXY, "");  // these addresses are inside the cluster, whatever http_proxy says
  set(CURLOPT_NOSIGNAL, 1L);
  set(CURLOPT_TIMEOUT_MS, kTimeoutMs);
  set(CURLOPT_ERRORBUFFER, +error);
  set(CURLOPT_WRITEFUNCTION, &on_data);
  set(CURLOPT_WRITEDATA, &reply);
  if (!token.empty()) {
    set(CURLOPT_CAINFO, ca_file.c_str());
    set(CURLOPT_CAPATH, static_cast<const char*>(nullptr));
    set(CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
    set(CURLOPT_XOAUTH2_BEARER, token.c_str());
  }
  if (const CURLcode code = curl_easy_perform(easy.get()); code != CURLE_OK)
    reply.error = error[0] != 0 ? error : curl_easy_strerror(code);
  else
    curl_easy_getinfo(easy.get(), CURLINFO_RESPONSE_CODE, &reply.status);
  return reply;
}

client::Status failure(std::string message) { return {client::Code::kUnavailable, std::move(message)}; }

}  // namespace

std::string empty_state(const Pods& pods, int ordinal) { return "empty " + pods.host(ordinal) + "\n"; }

PodState probe(const Pods& pods, int ordinal) {
  const Reply reply = get(pods.health_url(ordinal).append(kStatePath));
  if (reply.status == 0) return PodState::kAbsent;
  return reply.body == empty_state(pods, ordinal) ? PodState::kEmpty : PodState::kRunning;
}

client::Result<int> read_replicas(const std::string& api_server, const std::string& service_account,
                                  const std::string& set) {
  // Read each time: the kubelet replaces the token before it expires.
  const std::optional<std::string> token = host::read_line_file(service_account + "/token");
  const std::optional<std::string> space = host::read_line_file(service_account + "/namespace");
  if (!token || !space)
    return failure("cannot read token and namespace in " + service_account + "; mount the service account");
  const std::string url =
      api_server + "/apis/apps/v1/namespaces/" + *space + "/statefulsets/" + set + "/scale";
  const Reply reply = get(url, service_account + "/ca.crt", *token);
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
