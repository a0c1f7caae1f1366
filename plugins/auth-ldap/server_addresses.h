// The addresses of one directory server. A look-up may take longer than a whole login is allowed to. So after
// a slow one, logins use its result while the next runs; TLS detects an address that is no longer the
// server's.
#pragma once

#include <netdb.h>

#include <chrono>
#include <future>
#include <memory>
#include <mutex>

#include "options.h"

namespace quorate::ldap {

// [thread-safe] The destructor waits for a look-up in progress.
class ServerAddresses {
 public:
  using Clock = std::chrono::steady_clock;
  using List = std::shared_ptr<const addrinfo>;

  // Blocks until `deadline` at most. `server` is the same in all calls.
  plugin::Status get(const Server& server, Clock::time_point deadline, List* out) {
    std::unique_lock lock(mutex_);
    if (!latest_.valid() || latest_.wait_for(Clock::duration(0)) == std::future_status::ready) {
      if (latest_.valid()) previous_ = latest_.get();
      latest_ = std::async(std::launch::async, look_up, server);
    }
    const std::shared_future<Result> latest = latest_;
    Result result = previous_;
    lock.unlock();
    const bool was_slow = result.list && result.took > (deadline - Clock::now()) / 4;
    if (!was_slow) {
      if (latest.wait_until(deadline) != std::future_status::ready)
        return {plugin::Code::kRetryable, "the name look-up timed out"};
      result = latest.get();
    }
    if (!result.list)
      return {plugin::Code::kIo, std::string("cannot resolve the host: ") + gai_strerror(result.error)};
    *out = result.list;
    return {};
  }

 private:
  struct Result {
    List list;  // null: see `error`
    int error = 0;
    Clock::duration took{};
  };

  static Result look_up(const Server& server) {
    const Clock::time_point began = Clock::now();
    addrinfo hints{}, *list = nullptr;
    hints.ai_socktype = SOCK_STREAM;
    const int error = getaddrinfo(server.host.c_str(), server.port.c_str(), &hints, &list);
    return {error == 0 ? List(list, freeaddrinfo) : nullptr, error, Clock::now() - began};
  }

  std::mutex mutex_;
  Result previous_;
  std::shared_future<Result> latest_;
};

}  // namespace quorate::ldap
