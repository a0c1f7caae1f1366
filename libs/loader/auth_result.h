// How the result of a worker thread or a plugin reaches the loop. What a plugin returns is checked here.
#pragma once

#include <map>
#include <memory>

#include "quorate/auth.h"
#include "quorate/plugin/auth.h"
#include "quorate/runtime.h"

namespace quorate::host {

struct AuthResult {
  plugin::Status status;
  std::string text;  // a hash or a token
  Principal principal;
  uint64_t expires_unix_s = 0;
  bool is_remembered = false;  // the plugin wants this refusal repeated

  static AuthResult of(plugin::Status status);
  // These two have the status `internal` if the plugin has broken a rule of the SDK.
  static AuthResult of_principal(const plugin::PrincipalInfo& info);
  static AuthResult of_token(plugin::ByteView token);
};

// The callbacks that wait for a result. They stay on the loop; other threads hold only a Sender. [loop]
class PendingResults {
 public:
  using Done = UniqueFunction<void(AuthResult)>;
  struct Mailbox;

  // [thread-safe] May outlive the PendingResults and the executor.
  class Sender {
   public:
    Sender(std::shared_ptr<Mailbox> mailbox, uint64_t id) : mailbox_(std::move(mailbox)), id_(id) {}
    void send(AuthResult result) const;  // only the first result has an effect

   private:
    std::shared_ptr<Mailbox> mailbox_;
    uint64_t id_;
  };

  explicit PendingResults(Executor* executor);
  ~PendingResults() { stop(); }

  // `done` runs in a later task. After `timeout_ns`, unless that is 0, it gets the status `retryable`.
  Sender expect(uint64_t timeout_ns, Done done);
  // Drops the waiting callbacks and all later ones. The executor is not used afterwards.
  void stop();

 private:
  struct Waiter {
    Done done;
    TimerId timer = 0;
  };
  void deliver(uint64_t id, AuthResult result);

  Executor* executor_;  // null after stop()
  const std::shared_ptr<Mailbox> mailbox_;
  std::map<uint64_t, Waiter> waiters_;
  uint64_t last_id_ = 0;
};

}  // namespace quorate::host
