#include "system/standby_e2e/clients.h"

#include "quorate/client/concurrency.h"
#include "support/dice.h"
#include "support/process.h"

namespace quorate::test {

using namespace std::chrono_literals;

static const bool kIsSoak = !env_or("QUORATE_SOAK", "").empty();

int64_t steady_ns() { return std::chrono::steady_clock::now().time_since_epoch().count(); }

Clients::Clients(const client::Client& client, const std::string& name, bool only_puts)
    : client_(client), only_puts_(only_puts) {
  for (uint64_t i = 0; i < 3; ++i)
    threads_.emplace_back([=, this] { use_keys(name + std::to_string(i), i); });
  if (!only_puts) threads_.emplace_back([this] { use_locks(); });
}

void Clients::stop() {
  is_stopped_ = true;
  for (std::thread& thread : std::exchange(threads_, {})) thread.join();
}

bool Clients::progress(uint64_t writes) const {
  const uint64_t enough = writes_ + writes, locks = locks_;
  return wait_until(Millis(90'000), [&] { return writes_ >= enough && (only_puts_ || locks_ > locks); });
}

bool Clients::check(const client::Status& status) {
  const std::lock_guard lock(mutex_);
  if (!status.ok()) failures += status.to_string() + "\n";
  return status.ok();
}

void Clients::use_keys(const std::string& name, uint64_t seed) {
  Dice dice(seed);
  for (uint64_t n = 0; !is_stopped_; ++n) {
    const std::string key = "k" + std::to_string(dice.below(5)), value = name + "." + std::to_string(n);
    Operation operation{.begin_ns = steady_ns()};
    const uint64_t what = only_puts_ ? 0 : dice.below(3);
    if (what == 0) {
      operation.changes = {{key, value}};
      if (const auto put = client_.put(key, value); check(put.status())) operation.revision = put->revision;
    } else if (what == 1) {
      operation.changes = {{key, value}, {"k9", value}};
      const auto txn = client_.txn({.then = {client::Op::put(key, value), client::Op::put("k9", value)}});
      if (check(txn.status())) operation.revision = txn->revision;
    } else if (const auto get = client_.get(key); check(get.status())) {
      operation.revision = get->revision;
      operation.readings = {{key, "", {}}};
      for (const client::KeyValue& kv : get->kvs)
        operation.readings[0].found.push_back({kv.key, kv.value, kv.mod_revision});
    }
    operation.end_ns = steady_ns();
    if (operation.revision != 0) operation.outcome = Operation::Outcome::kDone;
    if (operation.revision != 0 && !operation.changes.empty()) ++writes_;
    {
      const std::lock_guard lock(mutex_);
      if (operation.revision != 0 || !operation.changes.empty()) history.push_back(std::move(operation));
    }
    std::this_thread::sleep_for(kIsSoak ? 3ms : 15ms);
  }
}

// The TTL is short, so that a lock which a fault has left behind ends soon.
void Clients::use_locks() {
  while (!is_stopped_) {
    std::this_thread::sleep_for(kIsSoak ? 10ms : 50ms);
    const auto session = client::Session::open(client_, 8s);
    if (!check(session.status())) continue;
    if (auto lock = client::Lock::acquire(*session, "lock", {30s}); check(lock.status())) {
      check(client_.renew(session->lease()).status());
      check(client_.lease_info(session->lease()).status());
      if (check(lock->release())) ++locks_;
    }
    check(session->close());
  }
}

}  // namespace quorate::test
