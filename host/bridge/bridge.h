// Carries calls between transports on an I/O thread and core on the event loop (ADR 23). Each side sees the
// interfaces of quorate/plugin/transport.h and http.h, and its objects are used only on its own thread.
//
// Core's questions about queues are answered on the loop: output is charged from the moment it is written,
// until the I/O side reports that the transport has it. Large changes are reported at once, small ones within
// 50 ms.
//
// [loop] and [io] name the two executors.
#pragma once

#include "host/bridge/mailbox.h"
#include "quorate/plugin/http.h"

namespace quorate::host {

class BridgedCall;
class BridgedConnection;

// Owned by a shared_ptr. Before it is destroyed, close its connections and call drain().
class Bridge : public std::enable_shared_from_this<Bridge> {
 public:
  Bridge(Executor* loop, Executor* io);
  ~Bridge();

  // The owner's tasks keep their order with the events of calls.
  Mailbox& to_loop() { return *to_loop_; }
  Mailbox& to_io() { return *to_io_; }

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
  alignas(64) std::vector<plugin::Ref<BridgedCall>> to_resume_;
  alignas(64) std::vector<plugin::Ref<BridgedConnection>> urgent_;
  std::vector<plugin::Ref<BridgedConnection>> changed_;
  TimerId urgent_timer_ = 0;
  uint32_t period_ = 0, recent_calls_ = 0, concurrency_ = 0;
};

// The handler of one session. The last reference may be released on either thread.
class BridgedConnection : public plugin::Counted<plugin::Object>,
                          public plugin::CallHandler,
                          public plugin::HttpHandler {
 public:
  // Less than this may stay unreported for a while. The host's budgets ignore so little.
  static constexpr uint64_t kSlackBytes = 3u << 10;

  // `connection` is what core sees. The handlers are core's, and are borrowed.
  BridgedConnection(Bridge* bridge, plugin::Connection* connection, plugin::CallHandler* calls,
                    plugin::HttpHandler* requests);

  // [io]
  void on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer,
               plugin::StreamReader** out) noexcept override;
  void on_request(const plugin::HttpRequest& request, plugin::HttpWriter* writer,
                  plugin::HttpReader** out) noexcept override;
  // [io] The session has sent something, or its memory differs by `bytes` from the last report.
  void on_change(uint64_t bytes);
  // [io] After the session's on_closed(). Nothing more is sent to the loop, so output stays charged.
  void close();

 protected:
  ~BridgedConnection() override;
  Bridge& bridge() const { return *bridge_; }
  // [loop] Charges output that is on its way to the transport. False: the call must fail.
  virtual bool charge_output(uint64_t bytes);
  // [loop] So much more output may be on its way without counting as queued. Without it, a call that pauses
  // at the send mark gets only half of that mark through in each round trip between the threads.
  virtual uint64_t free_output_window() const { return 0; }
  // [io] Has the loop release the charge for `delivered` bytes.
  virtual void send_report(uint64_t delivered);

 private:
  friend class Bridge;
  friend class BridgedCall;
  void report(bool has_all_calls);

  Bridge* const bridge_;
  const plugin::Ref<plugin::Connection> connection_;
  plugin::CallHandler* const calls_;
  plugin::HttpHandler* const requests_;

  // [io]
  std::vector<plugin::Ref<BridgedCall>> changed_calls_;
  std::vector<plugin::Ref<BridgedCall>> queued_calls_;  // a transport does not say when their queues empty
  uint64_t delivered_ = 0;
  uint32_t early_messages_ = 0;  // see BridgedCall::read_ahead()
  bool is_urgent_ = false, has_changed_ = false, is_closed_ = false;
};

}  // namespace quorate::host
