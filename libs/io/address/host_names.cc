#include "libs/io/address/host_names.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <resolv.h>

#include <algorithm>
#include <condition_variable>
#include <fstream>
#include <map>
#include <mutex>
#include <optional>
#include <sstream>
#include <thread>

#include "base/strings.h"
#include "libs/io/address/address.h"
#include "libs/io/address/slow_results.h"
#include "libs/io/loop/lanes.h"

namespace quorate::host {
namespace {

constexpr size_t kMaxLookups = 64;
constexpr std::chrono::seconds kTimeout(4);

std::string canonical(std::string name) {
  if (name.ends_with('.')) name.pop_back();
  return lower_case(name);
}

bool matches(const std::string& pattern, const std::string& name) {
  return pattern.starts_with("*.") ? name.ends_with(std::string_view(pattern).substr(1)) : name == pattern;
}

// "4.3.2.1.in-addr.arpa" for 1.2.3.4; empty if `ip` is no IP address.
std::string reverse_zone_name(const std::string& ip) {
  constexpr std::string_view kHex = "0123456789abcdef";
  unsigned char bytes[sizeof(in6_addr)];
  std::string name;
  if (inet_pton(AF_INET, ip.c_str(), bytes) == 1) {
    for (int i = 3; i >= 0; --i) name.append(std::to_string(bytes[i])).append(".");
    return name + "in-addr.arpa";
  }
  if (inet_pton(AF_INET6, ip.c_str(), bytes) != 1) return {};
  for (int i = 15; i >= 0; --i) name += {kHex[bytes[i] & 15], '.', kHex[bytes[i] >> 4], '.'};
  return name + "ip6.arpa";
}

// glibc returns only one name, but a pod behind several services has several, and etcd tries them all.
std::vector<std::string> all_names_of(const std::string& ip) {
  std::ifstream hosts("/etc/hosts");
  if (std::vector<std::string> names = names_in_hosts(hosts, ip); !names.empty()) return names;
  struct __res_state resolver {};
  std::vector<unsigned char> response(NS_MAXMSG);
  const std::string question = reverse_zone_name(ip);
  if (res_ninit(&resolver) != 0) return {};
  const int size = res_nquery(&resolver, question.c_str(), ns_c_in, ns_t_ptr, response.data(), NS_MAXMSG);
  res_nclose(&resolver);
  return names_in_response({response.data(), static_cast<size_t>(std::clamp(size, 0, NS_MAXMSG))});
}

}  // namespace

std::vector<std::string> names_in_hosts(std::istream& hosts, const std::string& ip) {
  std::vector<std::string> names;
  for (std::string line; std::getline(hosts, line);) {
    std::istringstream words(line.substr(0, line.find('#')));
    std::string word;
    if (!(words >> word) || canonical_ip(word) != ip) continue;
    while (words >> word) names.push_back(word);
  }
  return names;
}

std::vector<std::string> names_in_response(std::span<const unsigned char> response) {
  std::vector<std::string> names;
  ns_msg message;
  if (ns_initparse(response.data(), static_cast<int>(response.size()), &message) != 0) return names;
  ns_rr record;
  for (int i = 0; ns_parserr(&message, ns_s_an, i, &record) == 0; ++i) {
    char name[NS_MAXDNAME];
    if (ns_rr_type(record) == ns_t_ptr &&
        dn_expand(ns_msg_base(message), ns_msg_end(message), ns_rr_rdata(record), name, sizeof name) > 0)
      names.emplace_back(name);
  }
  return names;
}

LookupResult lookup_name_or_address(const std::string& text, bool reverse) {
  std::vector<SocketAddress> addresses;
  std::vector<std::string> found;
  if (const std::string ip = canonical_ip(text); reverse && !ip.empty()) found = all_names_of(ip);
  // The system may have other sources of names than those two.
  if (!found.empty()) return found;
  if (resolve("[" + text + "]:0", false, &addresses).code() == plugin::Code::kRetryable) return std::nullopt;
  for (const SocketAddress& address : addresses) {
    char host[NI_MAXHOST];
    const int error = getnameinfo(address.raw(), address.size, host, sizeof host, nullptr, 0,
                                  reverse ? NI_NAMEREQD : NI_NUMERICHOST);
    if (error == EAI_AGAIN) return std::nullopt;
    if (error == 0) found.emplace_back(host);
  }
  return found;
}

struct SystemHostNames::Shared : std::enable_shared_from_this<Shared> {
  using Query = std::pair<std::string, bool>;  // the arguments of `lookup`
  struct Result {
    bool is_done = false;
    LookupResult found;
  };

  // Joins the same look-up if it is running. Null: too many are. REQUIRES: `mutex` is held.
  std::shared_ptr<Result> start(const Query& query) {
    if (const auto at = running.find(query); at != running.end()) return at->second;
    if (running.size() >= kMaxLookups) return nullptr;
    auto result = std::make_shared<Result>();
    std::thread([self = shared_from_this(), query, result] {
      become_helper_thread("names");
      const auto began = std::chrono::steady_clock::now();
      LookupResult found = self->lookup(query.first, query.second);
      const std::lock_guard lock(self->mutex);
      if (found) self->slow.record(query, *found, began);
      *result = {true, std::move(found)};
      self->running.erase(query);
      self->finished.notify_all();
    }).detach();
    running.emplace(query, result);
    return result;
  }

  Lookup lookup = nullptr;
  std::mutex mutex;
  std::condition_variable finished;
  std::map<Query, std::shared_ptr<Result>> running;
  SlowResults<Query, std::vector<std::string>> slow;
};

SystemHostNames::SystemHostNames(Lookup lookup) : shared_(std::make_shared<Shared>()) {
  shared_->lookup = lookup;
}

plugin::Status SystemHostNames::check_address(plugin::ByteView ip_bytes,
                                              plugin::View<plugin::ByteView> names) noexcept {
  try {
    const std::string ip(ip_bytes.chars(), ip_bytes.size);
    std::vector<std::string> patterns;
    std::vector<std::pair<Shared::Query, std::shared_ptr<Shared::Result>>> asked = {{{ip, true}, nullptr}};
    for (const plugin::ByteView name : names) {
      const std::string text(name.chars(), name.size);
      if (text.empty() || text.find('\0') != std::string::npos) continue;
      patterns.push_back(canonical(text));
      if (!text.starts_with("*.")) asked.emplace_back(Shared::Query(text, false), nullptr);
    }
    const auto is_listed = [&](const std::string& name) {
      return std::any_of(patterns.begin(), patterns.end(),
                         [&](const std::string& pattern) { return matches(pattern, canonical(name)); });
    };
    const auto deadline = std::chrono::steady_clock::now() + kTimeout;
    std::unique_lock lock(shared_->mutex);
    std::string problem;
    do {
      bool is_complete = true;
      problem.clear();
      for (auto& [query, result] : asked) {
        if (!result) result = shared_->start(query);
        const auto* known = result && result->found ? &*result->found : shared_->slow.find(query);
        if (known == nullptr) {
          const bool has_failed = result && result->is_done;
          is_complete = is_complete && has_failed;
          problem = "the look-up of " + query.first + (has_failed ? " timed out or failed" : " timed out");
          continue;
        }
        for (const std::string& found : *known)
          if (query.second ? is_listed(found) : found == ip) return {};
      }
      if (is_complete) break;
    } while (shared_->finished.wait_until(lock, deadline) == std::cv_status::no_timeout);
    return {problem.empty() ? plugin::Code::kNotFound : plugin::Code::kRetryable, problem};
  } catch (const std::exception& error) {
    return {plugin::Code::kRetryable, error.what()};  // no thread or memory
  }
}

}  // namespace quorate::host
