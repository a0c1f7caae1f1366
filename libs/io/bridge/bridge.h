// Carries calls between transports on an I/O thread and core on the event loop (ADR 23). Each side sees the
// interfaces of quorate/plugin/transport.h and http.h, and its objects are used only on its own thread.
//
// Core's queries about queues are served on the loop: output is charged from the moment it is written,
// until the I/O side reports that the transport has it. Large changes are reported at once, and so is any
// release while a response waits for memory. Others follow within 50 ms.
//
// [loop] and [io] name the two executors.
#pragma once

#include "flow/buffer_pool.h"
#include "libs/io/bridge/mailbox.h"
#include "quorate/plugin/http.h"

namespace quorate::host {

class BridgedCall;
class BridgedConnection;

// Owned by a shared_ptr. Before it is destroyed, close its connections and call drain().
class Bridge : public std::enable_shared_from_this<Bridge> {
 public:
  // All borrowed. `pool` has the accounts of its connections.
  Bridge(Executor* loop, Executor* io, const flow::BufferPool* pool);
  ~Bridge();

  // The owner's tasks keep their order with the events of calls.
  Mailbox& to_loop() { return *to_loop_; }
  Mailbox& to_io() { return *to_io_; }

  // [loop] Reports to the I/O side what the other connections hold.
  void publish_totals() { remote_pool_.publish(pool_.totals()); }
  // [io] Best called after the sessions have flushed. Otherwise it runs in the next iteration.
  void send_urgent_reports();
  // [io] The most calls that were open at once, of those that began since the last periodic report. Watches
  // and lock waiters therefore soon stop counting.
  uint32_t concurrency() const { return concurrency_; }
  // Runs both sides until nothing is in flight. REQUIRES: neither executor runs on another thread.
  void drain();

 private:
  friend class BridgedCall;
  friend class BridgedConnection;
  Task guarded(void (Bridge::*method)());
  void send_all_reports();
  // [io] For concurrency(). A call keeps the report period in which it was counted, to pass it back.
  uint32_t count_call();
  void uncount_call(uint32_t period);
  // [loop] For what must not happen inside a method of a writer.
  void resume_later(BridgedCall* call);
  void resume_calls();

  Executor* const loop_;
  Executor* const io_;
  const std::shared_ptr<Mailbox> to_loop_, to_io_;
  const flow::BufferPool& pool_;
  alignas(64) flow::RemotePool remote_pool_;
  alignas(64) std::vector<plugin::Ref<BridgedCall>> to_resume_;
  alignas(64) std::vector<plugin::Ref<BridgedConnection>> urgent_;
  std::vector<plugin::Ref<BridgedConnection>> changed_;
  TimerId urgent_timer_ = 0;
  uint32_t period_ = 0, recent_calls_ = 0, concurrency_ = 0;
};

// The handler of one session. The last reference may be released on either thread.
class BridgedConnection : public plugin::Counted<plugin::Object>,
                          public plugin::CallHandler,
                          public plugin::HttpHandler,
                          private flow::Account::Link,
                          private flow::RemoteAccount::Link {
 public:
  static constexpr uint64_t kSlackBytes = flow::rules::kUnreportedBytes;

  // [loop] `connection` is what core sees, and must have an account. The handlers are core's, and are
  // borrowed.
  BridgedConnection(Bridge* bridge, plugin::Connection* connection, plugin::CallHandler* calls,
                    plugin::HttpHandler* requests);

  // [io]
  void on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer,
               plugin::StreamReader** out) noexcept override;
  void on_request(const plugin::HttpRequest& request, plugin::HttpWriter* writer,
                  plugin::HttpReader** out) noexcept override;
  // [io] The session has sent something, or its memory differs by `bytes` from the last report.
  void on_change(uint64_t bytes);
  // [io] What the session's connection reports to.
  flow::RemoteAccount& remote_account() { return remote_account_; }
  void count_received(uint64_t bytes) { received_ += bytes; }
  // [io] After the session's on_closed(). The loop then releases what the transport was charged for.
  void close();

 protected:
  ~BridgedConnection() override;
  Bridge& bridge() const { return *bridge_; }
  // [loop] For measuring the load.
  virtual void on_output(uint64_t /*bytes*/) {}
  virtual void on_received(uint64_t /*bytes*/) {}

 private:
  friend class Bridge;
  friend class BridgedCall;
  void report(bool has_all_calls);
  void on_core_usage(const flow::CoreReport& report) override;
  void on_transport_usage(uint64_t bytes) override { on_change(bytes); }

  Bridge* const bridge_;
  const plugin::Ref<plugin::Connection> connection_;
  plugin::CallHandler* const calls_;
  plugin::HttpHandler* const requests_;
  flow::Account& account_;  // [loop]

  // [io]
  flow::RemoteAccount remote_account_;
  std::vector<plugin::Ref<BridgedCall>> changed_calls_;
  std::vector<plugin::Ref<BridgedCall>> queued_calls_;  // a transport does not report when their queues empty
  uint64_t delivered_ = 0, received_ = 0;
  uint32_t early_messages_ = 0;  // see BridgedCall::read_ahead()
  bool is_urgent_ = false, has_changed_ = false, is_closed_ = false;
};

}  // namespace quorate::host
