#include "key_cache.h"

#include <algorithm>
#include <utility>

#include "quorate/plugin/json_string.h"
#include "quorate/plugin/system_cas.h"

namespace quorate::oidc {
namespace {

using plugin::Code;
using plugin::Status;
using std::chrono::nanoseconds;

constexpr size_t kMaxWaiters = 4096;
// After a failed fetch. It doubles up to the option refetch-interval.
constexpr nanoseconds kFirstRetry = std::chrono::seconds(1);

}  // namespace

KeyCache::~KeyCache() {
  {
    const std::lock_guard lock(mutex_);
    is_stopping_ = true;
  }
  source_.cancel();
  wakeup_.notify_one();
  if (thread_.joinable()) thread_.join();
  state_.last_fetch = Status(Code::kRetryable, "the member is stopping");
  for (const Waiter& waiter : waiters_) waiter(state_);
}

Status KeyCache::start() {
  if (Status s = source_.prepare(); !s.ok()) return s;
  if (log_ != nullptr && provider_.ca_file.empty() && provider_.keys_file.empty()) {
    const std::string warning = plugin::readable_system_ca_file().warning;
    if (!warning.empty()) log_->write(plugin::LogLevel::kWarn, {warning.data(), warning.size()}, {});
  }
  thread_ = std::thread([this] { run(); });
  return {};
}

KeyCache::State KeyCache::state() const {
  const std::lock_guard lock(mutex_);
  return state_;
}

void KeyCache::refetch(Waiter waiter) {
  std::unique_lock lock(mutex_);
  const Clock::time_point now = Clock::now();
  const bool is_coming = is_fetching_ || next_fetch_ <= now;
  if (waiters_.size() < kMaxWaiters && (is_coming || next_refetch_ <= now)) {
    waiters_.push_back(std::move(waiter));
    if (is_coming) return;
    next_fetch_ = now;
    next_refetch_ = now + nanoseconds(provider_.refetch_interval_ns);
    return wakeup_.notify_one();
  }
  State state = state_;
  if (waiters_.size() >= kMaxWaiters)
    state.last_fetch = Status(Code::kRetryable, "too many tokens are waiting");
  lock.unlock();
  waiter(state);
}

void KeyCache::run() {
  const nanoseconds refresh(provider_.refresh_interval_ns);
  const nanoseconds max_retry = std::min(refresh, nanoseconds(provider_.refetch_interval_ns));
  nanoseconds retry(0);
  std::unique_lock lock(mutex_);
  while (!is_stopping_) {
    if (const Clock::time_point due = next_fetch_; Clock::now() < due) {
      wakeup_.wait_until(lock, due);
      continue;
    }
    is_fetching_ = true;
    const State before = state_;
    lock.unlock();
    const State after = fetch(before);
    lock.lock();
    if (is_stopping_) return;
    state_ = after;
    is_fetching_ = false;
    retry = after.last_fetch.ok() ? nanoseconds(0) : std::min(max_retry, std::max(kFirstRetry, 2 * retry));
    next_fetch_ = Clock::now() + (after.last_fetch.ok() ? refresh : retry);
    std::vector<Waiter> waiters = std::exchange(waiters_, {});
    lock.unlock();
    (void)plugin::guarded([&] {
      report(before, after);
      return Status();
    });
    for (const Waiter& waiter : waiters) waiter(after);
    waiters.clear();
    lock.lock();
  }
}

KeyCache::State KeyCache::fetch(State state) const {
  state.last_fetch = plugin::guarded([&] {
    auto keys = std::make_shared<KeySet>();
    Status status = source_.fetch(keys.get());
    if (status.ok()) state.keys = std::move(keys);
    return status;
  });
  return state;
}

// Logs every failure, and a success that changes something or leaves no key.
void KeyCache::report(const State& before, const State& after) const {
  const std::vector<std::string> ids = after.keys->ids();
  const bool is_well = after.last_fetch.ok() && !ids.empty();
  if (log_ == nullptr || (is_well && before.last_fetch.ok() && ids == before.keys->ids())) return;
  std::string fields = R"({"provider":)";
  plugin::append_json_string(provider_.name, &fields);
  fields += R"(,"key-ids":[)";
  for (const std::string& id : ids) {
    if (fields.back() != '[') fields += ',';
    plugin::append_json_string(std::string_view(id).substr(0, 128), &fields);
  }
  fields += ']';
  if (!after.last_fetch.ok())
    plugin::append_json_string(after.last_fetch.text(), &fields.append(R"(,"error":)"));
  fields += '}';
  const std::string_view message =
      is_well                  ? "loaded an OIDC provider's keys"
      : !after.last_fetch.ok() ? "cannot fetch an OIDC provider's keys; keeping the known ones"
                               : "an OIDC provider publishes no EC key, and no RSA key of at least 2048 bits";
  log_->write(is_well ? plugin::LogLevel::kInfo : plugin::LogLevel::kWarn, {message.data(), message.size()},
              {fields.data(), fields.size()});
}

}  // namespace quorate::oidc
