#include "libs/io/net/net_log.h"

#include "libs/io/log/log.h"

namespace quorate::host {

// A misconfigured client fails in the same way many times a second. The rate limit bounds the set.
bool CauseLog::State::is_repeated(uint64_t now_ns, std::string_view remote, std::string_view error) {
  constexpr uint64_t kRepeatAfterNs = 10'000'000'000;
  if (now_ns >= recent_since_ns + kRepeatAfterNs) {
    recent.clear();
    recent_since_ns = now_ns;
  }
  return !recent.insert(std::string(remote.substr(0, remote.rfind(':'))).append(" ").append(error)).second;
}

void CauseLog::write(Cause cause, uint64_t now_ns, std::string_view message, std::string_view remote,
                     std::string_view error) {
  if (log_ == nullptr) return;
  std::unique_lock lock(state_->mutex);
  Window& w = state_->windows[static_cast<uint32_t>(cause)];
  const Rate rate = rate_of(cause);
  if (w.begin_ns == 0 || now_ns >= w.begin_ns + rate.window_ns) {
    w.begin_ns = now_ns;
    w.lines = 0;
  }
  const bool skips_repeats = cause == Cause::kTls || cause == Cause::kProtocol;
  if (w.lines >= rate.lines || (skips_repeats && state_->is_repeated(now_ns, remote, error))) {
    ++w.left_out;
    return;
  }
  ++w.lines;
  std::string fields = "{\"remote-addr\":" + json_string(remote) + ",\"error\":" + json_string(error);
  if (w.left_out != 0) fields += ",\"suppressed\":" + std::to_string(w.left_out);
  fields += "}";
  w.left_out = 0;
  lock.unlock();
  log_->write(plugin::LogLevel::kWarn, {message.data(), message.size()}, {fields.data(), fields.size()});
}

}  // namespace quorate::host
