// A client of the v2 HTTP API, with failover over endpoints. One object belongs to one thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace quorate::ctl::v2 {

// Thrown by every request that fails. The text is worded as etcdctl's, because scripts match it.
class RequestError : public std::runtime_error {
 public:
  explicit RequestError(const std::string& text, bool unreachable = false, std::string details = {})
      : std::runtime_error(text), unreachable_(unreachable), details_(std::move(details)) {}
  bool unreachable() const { return unreachable_; }  // no endpoint could be reached in time
  // The text, followed by a line for each endpoint that failed.
  std::string with_details() const { return details_.empty() ? what() : what() + ("\n" + details_); }

 private:
  bool unreachable_;
  std::string details_;
};

struct Node {
  std::string key;
  std::string value;
  bool dir = false;
  std::vector<Node> nodes;
  uint64_t created_index = 0;
  uint64_t modified_index = 0;
  std::string expiration;  // empty: none
  int64_t ttl = 0;
};

struct KeyResponse {
  std::string action;
  Node node;
  std::optional<Node> previous;
  uint64_t index = 0;  // X-Etcd-Index
};

struct Member {
  std::string id;
  std::string name;  // empty until it has started
  std::vector<std::string> peer_urls;
  std::vector<std::string> client_urls;
};

struct ClientOptions {
  std::vector<std::string> endpoints;  // URLs without a path: http, https, unix or unixs
  std::string server_name;             // what certificates must be valid for; empty: the endpoint's host
  std::string ca_file;
  std::string cert_file;
  std::string key_file;
  std::string user;  // empty: no basic auth
  std::string password;
  std::chrono::nanoseconds timeout{};        // for one endpoint, until the response begins; 0: none
  std::chrono::nanoseconds total_timeout{};  // for one request, over all endpoints; 0: none
  bool debug = false;                        // print each request to stderr as a curl command
};

using Parameters = std::map<std::string, std::string>;

// A read is tried on each endpoint in turn. A write moves on to the next only if no connection was made, so
// it is never applied twice.
class Client {
 public:
  explicit Client(ClientOptions options);

  const std::vector<std::string>& endpoints() const { return options_.endpoints; }
  // Replaces the endpoints by the one that responds and the members' published client URLs.
  void sync();

  // A request on /v2/keys. `form` is the body of a PUT or POST.
  KeyResponse keys(const std::string& method, const std::string& key, const Parameters& query,
                   const Parameters& form = {});
  // Waits, without a time limit, for the first event from `index` on; 0 means from now on. If the connection
  // is lost, it resumes on any endpoint.
  KeyResponse watch(const std::string& key, bool recursive, uint64_t index);

  std::vector<Member> members();
  Member leader();
  Member add_member(const std::string& peer_url);
  void update_member(const std::string& id, const std::vector<std::string>& peer_urls);
  void remove_member(const std::string& id);
  // Asks /health at this URL only.
  bool is_healthy(const std::string& url) const;

  struct Request;
  struct Reply;

 private:
  Reply send(const Request& request);

  ClientOptions options_;  // the endpoint that responded last comes first
};

}  // namespace quorate::ctl::v2
