#include "tools/ctl/v2/client.h"

#include <algorithm>
#include <cstring>
#include <memory>
#include <nlohmann/json.hpp>
#include <thread>

#include "tools/common/curl.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::v2 {

struct Client::Request {
  std::string method;
  std::string target;  // path and query, escaped
  std::string body = {};
  bool is_json = false;  // otherwise the body is a form
  bool is_watch = false;

  bool has_body() const { return method == "PUT" || method == "POST"; }
};

struct Client::Reply {
  std::string endpoint;
  long status = 0;     // 0: no response began
  uint64_t index = 0;  // X-Etcd-Index
  std::string body;
  std::string error;       // why the exchange is incomplete
  bool connected = false;  // the request may have been sent
  bool unreachable = false;
};

namespace {

using Clock = std::chrono::steady_clock;
using Json = nlohmann::json;
using Reply = Client::Reply;
using Request = Client::Request;

constexpr size_t kMaxResponseBytes = size_t{1} << 30;
constexpr int kMaxNodeDepth = 4096;
constexpr int kIndexCleared = 401;
constexpr std::chrono::milliseconds kWatchRetryPause(100);
constexpr char kMembersPath[] = "/v2/members";
constexpr char kMaybeApplied[] = "; the request may have been applied, so it was not repeated";

Clock::time_point deadline_after(std::chrono::nanoseconds timeout) {
  const Clock::time_point now = Clock::now();
  const bool is_limited = timeout.count() > 0 && timeout < Clock::time_point::max() - now;
  return is_limited ? now + timeout : Clock::time_point::max();
}

std::string escape(std::string_view text) {
  if (text.empty()) return {};
  const std::unique_ptr<char, decltype(&curl_free)> escaped(
      QUORATE_CURL(easy_escape)(nullptr, text.data(), static_cast<int>(text.size())), QUORATE_CURL(free));
  if (!escaped) throw RequestError("client: the request is too large");
  return escaped.get();
}

std::string encode(const Parameters& parameters) {
  std::string text;
  for (const auto& [name, value] : parameters) {
    text.append(text.empty() ? "" : "&").append(name).append("=");
    std::vector<std::string> words = split(value, ' ');
    for (std::string& word : words) word = escape(word);
    text += join(words, "+");
  }
  return text;
}

// ".." is resolved here, so that a key cannot name a route outside /v2/keys.
std::string key_target(const std::string& key, const Parameters& query) {
  std::vector<std::string> segments;
  for (const std::string& segment : split(key, '/')) {
    if (segment == ".." && !segments.empty()) segments.pop_back();
    if (!segment.empty() && segment != "." && segment != "..") segments.push_back(escape(segment));
  }
  return "/v2/keys/" + join(segments, "/") + (query.empty() ? "" : "?") + encode(query);
}

bool is_secure(const std::string& url) { return url.starts_with("https:") || url.starts_with("unixs:"); }

std::string authority_of(const std::string& url) {
  const size_t scheme_end = url.find("://");
  return scheme_end == std::string::npos ? url : url.substr(scheme_end + 3);
}

bool is_loopback(const std::string& authority) {
  const std::string host = authority.substr(0, authority.rfind(':'));
  return host == "localhost" || host == "[::1]" || host.starts_with("127.");
}

// One request to one endpoint. It has a connection of its own: libcurl silently sends a request again when a
// reused connection fails.
class Exchange {
 public:
  Exchange(const ClientOptions& options, const std::string& endpoint, const Request& request)
      : request_(request) {
    if (!multi_) throw RequestError("client: libcurl cannot be initialized");
    reply_.endpoint = endpoint;
    set_address(options.server_name);
    set_credentials(options);
    curl_.set(CURLOPT_CUSTOMREQUEST, request.method.c_str());
    if (request.has_body()) {
      curl_.set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body.size()));
      curl_.set(CURLOPT_POSTFIELDS, request.body.data());
      curl_.add_header("Expect:");
      if (request.is_json) curl_.add_header("Content-Type: application/json");
    }
    curl_.set(CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
    curl_.set(CURLOPT_TCP_KEEPALIVE, 1L);  // so that a watch notices a member that has vanished
    curl_.set(CURLOPT_TCP_KEEPIDLE, 10L);
    curl_.set(CURLOPT_TCP_KEEPINTVL, 3L);
    curl_.collect_body(&reply_.body, kMaxResponseBytes);
    curl_.set(CURLOPT_PREREQFUNCTION, on_connected);
    curl_.set(CURLOPT_PREREQDATA, &reply_);
    if (const CURLcode code = curl_.option_error(); code != CURLE_OK)
      throw RequestError("client: libcurl refuses the request: " + curl_.error_text(code));
    QUORATE_CURL(multi_add_handle)(multi_.get(), curl_.handle());
  }
  ~Exchange() { QUORATE_CURL(multi_remove_handle)(multi_.get(), curl_.handle()); }

  // The response must begin by `begin_by`, and end by `end_by`. A watch only has to connect by `begin_by`.
  Reply run(Clock::time_point begin_by, Clock::time_point end_by) {
    for (int running = 0; QUORATE_CURL(multi_perform)(multi_.get(), &running) == CURLM_OK && running > 0;) {
      const bool has_begun = request_.is_watch ? reply_.connected : curl_.status() != 0;
      const Clock::duration left = (has_begun ? end_by : std::min(begin_by, end_by)) - Clock::now();
      if (left <= Clock::duration::zero()) {
        reply_.error = reply_.connected ? "client: endpoint " + reply_.endpoint + " exceeded header timeout"
                                        : dial_error("i/o timeout");
        reply_.unreachable = !reply_.connected;
        return std::move(reply_);
      }
      const auto wait = std::min<Clock::duration>(left, std::chrono::minutes(1));
      QUORATE_CURL(multi_poll)
      (multi_.get(), nullptr, 0, std::chrono::ceil<std::chrono::milliseconds>(wait).count(), nullptr);
    }
    int queued = 0;
    const CURLMsg* done = QUORATE_CURL(multi_info_read)(multi_.get(), &queued);
    const CURLcode code = done != nullptr ? done->data.result : CURLE_FAILED_INIT;
    reply_.status = curl_.status();
    curl_header* header = nullptr;
    if (QUORATE_CURL(easy_header)(curl_.handle(), "X-Etcd-Index", 0, CURLH_HEADER, -1, &header) == CURLHE_OK)
      reply_.index = to_uint(header->value).value_or(0);
    if (code != CURLE_OK) reply_.error = describe(code);
    reply_.unreachable = code == CURLE_COULDNT_CONNECT || code == CURLE_COULDNT_RESOLVE_HOST;
    return std::move(reply_);
  }

 private:
  void set_address(const std::string& server_name) {
    std::string url = reply_.endpoint;
    const std::string authority = authority_of(url);
    const bool is_unix = url.starts_with("unix");
    if (is_unix) {
      curl_.set(CURLOPT_UNIX_SOCKET_PATH, authority.c_str());
      url = is_secure(url) ? "https://localhost" : "http://localhost";
    } else if (is_secure(url) && !server_name.empty()) {
      curl_.connect_to(authority);
      url = "https://" + server_name;
    }
    if (is_unix || is_loopback(authority)) curl_.set(CURLOPT_PROXY, "");  // as in Go, despite http_proxy
    curl_.set(CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L);
    curl_.set(CURLOPT_URL, (url + request_.target).c_str());
  }

  void set_credentials(const ClientOptions& options) {
    curl_.set_tls_files(options.ca_file, options.cert_file, options.key_file);
    if (!options.user.empty()) {
      curl_.set(CURLOPT_USERNAME, options.user.c_str());
      curl_.set(CURLOPT_PASSWORD, options.password.c_str());
    }
  }

  // libcurl calls this after the TLS handshake, before it sends the first byte of the request.
  static int on_connected(void* reply, char*, char*, int, int) {
    static_cast<Reply*>(reply)->connected = true;
    return CURL_PREREQFUNC_OK;
  }

  std::string dial_error(const std::string& cause) const {
    const char* dial = reply_.endpoint.starts_with("unix") ? "dial unix " : "dial tcp ";
    return dial + authority_of(reply_.endpoint) + ": " + cause;
  }

  std::string describe(CURLcode code) const {
    long system_error = 0;
    QUORATE_CURL(easy_getinfo)(curl_.handle(), CURLINFO_OS_ERRNO, &system_error);
    if (code == CURLE_COULDNT_CONNECT && system_error != 0) {
      std::string cause = std::strerror(static_cast<int>(system_error));
      cause[0] = static_cast<char>(std::tolower(cause[0]));
      return dial_error("connect: " + cause);
    }
    std::string text = reply_.endpoint + ": ";
    if (code == CURLE_WRITE_ERROR) return text + "the response exceeds 1 GiB; read less at a time";
    text += curl_.error_text(code);
    if (code == CURLE_PEER_FAILED_VERIFICATION) text += "; check --ca-file and the endpoint's host name";
    if (code == CURLE_SSL_CERTPROBLEM || text.find("alert") != std::string::npos)
      text += "; check --cert-file and --key-file";
    return text;
  }

  const Request& request_;
  Reply reply_;
  tools::Curl curl_;
  const std::unique_ptr<CURLM, decltype(&curl_multi_cleanup)> multi_{QUORATE_CURL(multi_init)(),
                                                                     QUORATE_CURL(multi_cleanup)};
};

// The start of a body that is not what was expected, on one line.
std::string excerpt(const Reply& reply) {
  constexpr size_t kMaxExcerpt = 200;
  return "HTTP " + std::to_string(reply.status) + " " + go_quote(trimmed(reply.body).substr(0, kMaxExcerpt));
}

[[noreturn]] void throw_unexpected(const Reply& reply) {
  throw RequestError("client: " + reply.endpoint + " does not answer as the v2 API does (" + excerpt(reply) +
                     "); use the client URL of a member that runs with --enable-v2");
}

// Calls `read` with the body as a JSON object. Any mismatch of syntax or type is a RequestError.
template <typename Read>
auto read_body(const Reply& reply, Read read) {
  try {
    const Json json = Json::parse(reply.body);
    if (json.is_object()) return read(json);
  } catch (const Json::exception&) {
  }
  throw_unexpected(reply);
}

// An absent or null field is empty.
template <typename T>
T field(const Json& object, const char* name) {
  const auto found = object.find(name);
  return found == object.end() || found->is_null() ? T() : found->get<T>();
}

int error_code(const Reply& reply) {
  return read_body(reply, [](const Json& json) { return field<int>(json, "errorCode"); });
}

// "100: Key not found (/a) [7]" for keys; the message alone for members.
std::string error_text(const Reply& reply) {
  return read_body(reply, [](const Json& json) {
    auto message = json.at("message").get<std::string>();
    if (!json.contains("errorCode")) return message;
    return std::to_string(field<int>(json, "errorCode")) + ": " + message + " (" +
           field<std::string>(json, "cause") + ") [" + std::to_string(field<uint64_t>(json, "index")) + "]";
  });
}

std::string server_error(const Reply& reply) {
  std::string cause;
  try {
    cause = error_text(reply);
  } catch (const RequestError&) {
    cause = excerpt(reply);  // from a proxy, for example
  }
  return "client: member " + reply.endpoint + " failed: " + cause;
}

RequestError cluster_error(const std::vector<std::string>& errors, bool unreachable) {
  std::vector<std::string> lines;
  lines.reserve(errors.size());
  for (const std::string& error : errors)
    lines.push_back(join({"error #", std::to_string(lines.size()), ": ", error, "\n"}, ""));
  return RequestError("client: etcd cluster is unavailable or misconfigured; " + join(lines, "; "),
                      unreachable, join(lines, ""));
}

const Reply& require_success(const Reply& reply) {
  if (reply.status / 100 != 2) throw RequestError(error_text(reply));
  return reply;
}

// Not inlined, so that its temporaries take no stack at each level of the recursion below.
[[gnu::noinline]] void read_fields(const Json& json, int depth, Node& node) {
  if (depth > kMaxNodeDepth) throw RequestError("client: the response has over 4096 levels of directories");
  node.key = field<std::string>(json, "key");
  node.value = field<std::string>(json, "value");
  node.dir = field<bool>(json, "dir");
  node.created_index = field<uint64_t>(json, "createdIndex");
  node.modified_index = field<uint64_t>(json, "modifiedIndex");
  node.expiration = field<std::string>(json, "expiration");
  node.ttl = field<int64_t>(json, "ttl");
  if (json.contains("nodes")) node.nodes.resize(json["nodes"].size());
}

void read_node(const Json& json, int depth, Node& node) {
  read_fields(json, depth, node);
  for (size_t i = 0; i < node.nodes.size(); ++i) read_node(json["nodes"].at(i), depth + 1, node.nodes[i]);
}

Node to_node(const Json& json) {
  Node node;
  read_node(json, 0, node);
  return node;
}

KeyResponse to_key_response(const Reply& reply) {
  return read_body(require_success(reply), [&reply](const Json& json) {
    KeyResponse response{field<std::string>(json, "action"), to_node(json.at("node")), {}, reply.index};
    if (const auto previous = json.find("prevNode"); previous != json.end() && previous->is_object())
      response.previous = to_node(*previous);
    return response;
  });
}

Member to_member(const Json& json) {
  return {json.at("id").get<std::string>(), field<std::string>(json, "name"),
          field<std::vector<std::string>>(json, "peerURLs"),
          field<std::vector<std::string>>(json, "clientURLs")};
}

std::string peer_urls_body(std::vector<std::string> urls) {
  for (std::string& url : urls) url = json_quote(url);
  return R"({"peerURLs":[)" + join(urls, ",") + "]}";
}

std::string member_target(const std::string& id) { return std::string(kMembersPath) + "/" + escape(id); }

void print_as_curl(const std::string& endpoint, const Request& request) {
  const std::string data = request.has_body() ? " -d " + go_quote(request.body) : "";
  print_error("cURL Command: curl -X " + request.method + " " + endpoint + request.target + data + "\n");
}

}  // namespace

Client::Client(ClientOptions options) : options_(std::move(options)) {}

Reply Client::send(const Request& request) {
  const Clock::time_point end_by =
      request.is_watch ? Clock::time_point::max() : deadline_after(options_.total_timeout);
  std::vector<std::string>& endpoints = options_.endpoints;
  std::vector<std::string> errors;
  bool unreachable = true;
  for (auto endpoint = endpoints.begin(); endpoint != endpoints.end(); ++endpoint) {
    if (options_.debug) print_as_curl(*endpoint, request);
    Reply reply = Exchange(options_, *endpoint, request).run(deadline_after(options_.timeout), end_by);
    const bool is_watch_accepted = request.is_watch && reply.status == 200;  // even if it broke later
    if (is_watch_accepted || (reply.error.empty() && reply.status < 500)) {
      std::rotate(endpoints.begin(), endpoint, endpoints.end());
      return reply;
    }
    const bool may_be_applied = request.method != "GET" && reply.connected;
    const char* note = may_be_applied ? kMaybeApplied : "";
    if (Clock::now() >= end_by) throw RequestError(std::string("context deadline exceeded") + note, true);
    errors.push_back((reply.error.empty() ? server_error(reply) : reply.error) + note);
    unreachable = unreachable && reply.unreachable;
    if (may_be_applied) break;
  }
  throw cluster_error(errors, unreachable);
}

void Client::sync() {
  const std::vector<Member> all = members();
  std::vector<std::string>& endpoints = options_.endpoints;
  endpoints.resize(1);
  const bool needs_tls = is_secure(endpoints.front());  // never fall back to sending a password in the clear
  for (const Member& member : all)
    for (const std::string& url : member.client_urls)
      if ((!needs_tls || is_secure(url)) && std::count(endpoints.begin(), endpoints.end(), url) == 0)
        endpoints.push_back(url);
}

KeyResponse Client::keys(const std::string& method, const std::string& key, const Parameters& query,
                         const Parameters& form) {
  return to_key_response(send({method, key_target(key, query), encode(form)}));
}

KeyResponse Client::watch(const std::string& key, bool recursive, uint64_t index) {
  const bool from_now = index == 0;
  for (;;) {
    Parameters query = {{"wait", "true"}, {"recursive", recursive ? "true" : "false"}};
    if (index != 0) query["waitIndex"] = std::to_string(index);
    const Reply reply = send({.method = "GET", .target = key_target(key, query), .is_watch = true});
    if (reply.status == 200 && (!reply.error.empty() || trimmed(reply.body).empty())) {
      // The member went away. Resuming where the watch began loses no event.
      if (index == 0 && reply.index != 0) index = reply.index + 1;
      std::rotate(options_.endpoints.begin(), options_.endpoints.begin() + 1, options_.endpoints.end());
      std::this_thread::sleep_for(kWatchRetryPause);
    } else if (from_now && index != 0 && reply.status == 400 && error_code(reply) == kIndexCleared) {
      print_error("Warning: the watch was interrupted, and may have missed events\n");
      index = 0;
    } else {
      return to_key_response(reply);
    }
  }
}

std::vector<Member> Client::members() {
  return read_body(require_success(send({"GET", kMembersPath})), [](const Json& json) {
    std::vector<Member> all;
    for (const Json& member : json.at("members")) all.push_back(to_member(member));
    return all;
  });
}

Member Client::leader() {
  return read_body(require_success(send({"GET", member_target("leader")})), to_member);
}

Member Client::add_member(const std::string& peer_url) {
  return read_body(require_success(send({"POST", kMembersPath, peer_urls_body({peer_url}), true})),
                   to_member);
}

void Client::update_member(const std::string& id, const std::vector<std::string>& peer_urls) {
  require_success(send({"PUT", member_target(id), peer_urls_body(peer_urls), true}));
}

void Client::remove_member(const std::string& id) { require_success(send({"DELETE", member_target(id)})); }

bool Client::is_healthy(const std::string& url) const {
  ClientOptions anonymous = options_;  // /health needs no password, and the URL may be without TLS
  anonymous.user.clear();
  const Request request{"GET", "/health"};
  const Clock::time_point deadline = deadline_after(options_.total_timeout);
  const Reply reply = Exchange(anonymous, url, request).run(deadline, deadline);
  if (!reply.error.empty()) throw RequestError("Get " + go_quote(url + request.target) + ": " + reply.error);
  return read_body(reply,
                   [](const Json& json) { return json.at("health") == "true" || json.at("health") == true; });
}

}  // namespace quorate::ctl::v2
