// One call or HTTP request on a Bridge: core's writer on the loop (call_loop_side.cc), and the transport's
// reader on the I/O thread (call_io_side.cc). The two sides share only constants. Internal to the bridge.
#pragma once

#include <list>
#include <optional>

#include "gateway/json_syntax.h"
#include "libs/io/bridge/bridge.h"

namespace quorate::host {

class BridgedCall final : public plugin::Counted<plugin::HttpReader>,
                          public plugin::ServerWriter,
                          public plugin::LongMessage,
                          public plugin::HttpWriter {
 public:
  // [io] Both start the call on the loop.
  BridgedCall(BridgedConnection* connection, const plugin::CallInfo& info, plugin::ServerWriter* writer);
  BridgedCall(BridgedConnection* connection, const plugin::HttpRequest& request, plugin::HttpWriter* writer);

  void retain() noexcept override { Counted::retain(); }
  void release() noexcept override { Counted::release(); }
  void* query(const char* id) noexcept override;

  // [loop]
  void write(plugin::View<plugin::Buffer> message) noexcept override { send(Output::kMessage, message); }
  void piece(plugin::View<plugin::Buffer> bytes) noexcept override { send(Output::kPiece, bytes); }
  void write_part(plugin::View<plugin::Buffer> bytes) noexcept override { send(Output::kHttpPart, bytes); }
  uint64_t queued_bytes() noexcept override;
  void request(uint64_t messages) noexcept override;
  void headers(plugin::View<plugin::Header> metadata) noexcept override;
  void begin(uint64_t size) noexcept override;
  void finish(uint32_t code, plugin::ByteView text, plugin::View<plugin::Header> trailers) noexcept override;
  void respond(uint32_t status, plugin::View<plugin::Header> headers, uint64_t body_size) noexcept override;
  void begin_message(uint64_t size) noexcept override;
  void finish() noexcept override;
  void abort() noexcept override;
  // Gives core's reader what it has asked for since, or the end of a call that it has finished.
  void resume();

  // [io]
  uint64_t find_message_end(plugin::ByteView bytes) noexcept override;
  void on_headers(plugin::View<plugin::Header>) noexcept override {}
  void on_message(plugin::Buffer message) noexcept override;
  void on_half_close() noexcept override;
  void on_writable() noexcept override;
  void on_end(const plugin::End& end) noexcept override;
  // Reports to the loop how the queue has changed. True: it is not empty.
  bool report();
  bool has_changed = false, has_queue = false;  // it is in that list of its connection

 private:
  enum class Output : uint8_t { kMessage, kPiece, kHttpPart };
  plugin::Ref<BridgedCall> share() { return plugin::Ref<BridgedCall>::share(this); }

  // [loop]
  template <typename F>
  void to_transport(F action);
  void start(plugin::CallInfo info);
  void start(plugin::HttpRequest request);
  void send(Output kind, plugin::View<plugin::Buffer> bytes);
  void fail(uint32_t code, std::string_view why);
  void close(uint32_t code);
  void receive(plugin::Buffer message);
  void receive_half_close();
  void receive_report(uint64_t delivered, uint64_t queued);
  void end(const plugin::End& how);
  plugin::Buffer take_early();
  bool is_congested();

  // [io]
  plugin::ServerWriter& grpc() const { return static_cast<plugin::ServerWriter&>(*writer_); }
  plugin::HttpWriter& http() const { return static_cast<plugin::HttpWriter&>(*writer_); }
  void deliver(Output kind, uint64_t pieces, uint64_t size);
  void add_credit(uint64_t messages);
  void read_ahead();
  void mark_changed();
  void drop_writer();

  const bool is_http_;
  const plugin::Ref<BridgedConnection> connection_;
  plugin::LongMessage* long_message_ = nullptr;  // of the transport's writer, if it has one

  // [loop]
  plugin::Ref<plugin::StreamReader> reader_;
  std::unique_ptr<std::list<plugin::Buffer>> early_;  // messages that core has not asked for; null: none
  uint64_t credit_ = 1;
  uint64_t in_flight_ = 0, queued_ = 0;
  uint64_t in_window_ = 0;  // of in_flight_, what does not count as queued
  uint8_t code_ = 0;
  bool is_open_ = true, has_failed_ = false, is_websocket_ = false;
  bool half_close_due_ = false, writable_due_ = false;

  // [io]
  plugin::Ref<plugin::Writer> writer_;  // null after the end
  uint64_t transport_credit_ = 1;
  uint64_t delivered_ = 0, reported_queue_ = 0;
  std::optional<gateway::JsonSplitter> splitter_;
  const uint32_t period_ = connection_->bridge().count_call();
  uint16_t credit_ahead_ = 0;  // that core has not given
  bool is_stream_ = false, was_small_ = false;
};

}  // namespace quorate::host
