#include "host/net/host_names.h"

#include <netdb.h>

#include <algorithm>
#include <condition_variable>
#include <map>
#include <mutex>
#include <optional>
#include <thread>

#include "host/loop/lanes.h"
#include "host/net/address.h"

namespace quorate::host {
namespace {

constexpr size_t kMaxLookups = 64;
constexpr std::chrono::seconds kTimeout(4);

std::string canonical(std::string name) {
  if (name.ends_with('.')) name.pop_back();
  for (char& c : name) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  return name;
}

bool matches(const std::string& pattern, const std::string& name) {
  return pattern.starts_with("*.") ? name.ends_with(std::string_view(pattern).substr(1)) : name == pattern;
}

}  // namespace

std::vector<std::string> lookup_name_or_address(const std::string& text, bool reverse) {
  std::vector<SocketAddress> addresses;
  std::vector<std::string> found;
  if (!resolve("[" + text + "]:0", false, &addresses).ok()) return found;
  for (const SocketAddress& address : addresses) {
    char host[NI_MAXHOST];
    if (getnameinfo(address.raw(), address.size, host, sizeof host, nullptr, 0,
                    reverse ? NI_NAMEREQD : NI_NUMERICHOST) == 0)
      found.emplace_back(host);
  }
  return found;
}

struct SystemHostNames::Shared : std::enable_shared_from_this<Shared> {
  using Question = std::pair<std::string, bool>;  // the arguments of `lookup`
  using Answer = std::optional<std::vector<std::string>>;

  // Joins the same look-up if it is running. Null: too many are. REQUIRES: `mutex` is held.
  std::shared_ptr<Answer> start(const Question& question) {
    if (const auto at = running.find(question); at != running.end()) return at->second;
    if (running.size() >= kMaxLookups) return nullptr;
    auto answer = std::make_shared<Answer>();
    std::thread([self = shared_from_this(), question, answer] {
      become_helper_thread("names");
      std::vector<std::string> found = self->lookup(question.first, question.second);
      const std::lock_guard lock(self->mutex);
      *answer = std::move(found);
      self->running.erase(question);
      self->answered.notify_all();
    }).detach();
    running.emplace(question, answer);
    return answer;
  }

  Lookup lookup = nullptr;
  std::mutex mutex;
  std::condition_variable answered;
  std::map<Question, std::shared_ptr<Answer>> running;
};

SystemHostNames::SystemHostNames(Lookup lookup) : shared_(std::make_shared<Shared>()) {
  shared_->lookup = lookup;
}

bool SystemHostNames::address_has_name(plugin::ByteView ip_bytes,
                                       plugin::View<plugin::ByteView> names) noexcept {
  try {
    const std::string ip(ip_bytes.chars(), ip_bytes.size);
    std::vector<std::string> patterns;
    std::vector<std::pair<Shared::Question, std::shared_ptr<Shared::Answer>>> asked = {{{ip, true}, nullptr}};
    for (const plugin::ByteView name : names) {
      const std::string text(name.chars(), name.size);
      if (text.empty() || text.find('\0') != std::string::npos) continue;
      patterns.push_back(canonical(text));
      if (!text.starts_with("*.")) asked.emplace_back(Shared::Question(text, false), nullptr);
    }
    const auto is_listed = [&](const std::string& name) {
      return std::any_of(patterns.begin(), patterns.end(),
                         [&](const std::string& pattern) { return matches(pattern, canonical(name)); });
    };
    const auto deadline = std::chrono::steady_clock::now() + kTimeout;
    std::unique_lock lock(shared_->mutex);
    do {
      bool is_complete = true;
      for (auto& [question, answer] : asked) {
        if (!answer) answer = shared_->start(question);
        if (!answer || !answer->has_value()) {
          is_complete = false;
          continue;
        }
        for (const std::string& found : **answer)
          if (question.second ? is_listed(found) : found == ip) return true;
      }
      if (is_complete) break;
    } while (shared_->answered.wait_until(lock, deadline) == std::cv_status::no_timeout);
    return false;
  } catch (const std::exception&) {
    return false;  // no thread or memory: the peer is refused, and dials again
  }
}

}  // namespace quorate::host
