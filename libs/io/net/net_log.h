// The log lines that peers can cause, at most a few a second for each cause, so that nobody floods the log.
// [thread-safe] Copies share their limits.
#pragma once

#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <string_view>

#include "quorate/plugin/host.h"

namespace quorate::host {

class CauseLog {
 public:
  explicit CauseLog(plugin::Log* log) : log_(log), state_(std::make_shared<State>()) {}

  enum class Cause : uint32_t {
    kAbort,
    kUnknownProtocol,
    kAccept,
    kHandshake,
    kBacklog,
    kPeerTransport,
    kMostCalls,
    kTls,
    kProtocol,
    kStalled,
    kIoThread,
    kCount
  };
  // Writes "message {remote, error}", or counts it as left out; the next line of its cause tells how many
  // were.
  void write(Cause cause, uint64_t now_ns, std::string_view message, std::string_view remote,
             std::string_view error);

 private:
  struct Rate {
    uint32_t lines;
    uint64_t window_ns;
  };
  // Members come again every second, for as long as they are configured wrongly, and clients as they are.
  static constexpr Rate rate_of(Cause cause) {
    const bool stays =
        cause == Cause::kPeerTransport || cause == Cause::kMostCalls || cause == Cause::kIoThread;
    return stays ? Rate{2, 60'000'000'000} : Rate{10, 1'000'000'000};
  }
  struct Window {
    uint64_t begin_ns = 0;
    uint32_t lines = 0;
    uint64_t left_out = 0;
  };
  struct State {
    bool is_repeated(uint64_t now_ns, std::string_view remote, std::string_view error);

    std::mutex mutex;
    std::set<std::string> recent;  // hosts with their errors, since recent_since_ns
    uint64_t recent_since_ns = 0;
    Window windows[static_cast<uint32_t>(Cause::kCount)];
  };

  plugin::Log* log_;
  std::shared_ptr<State> state_;
};

}  // namespace quorate::host
