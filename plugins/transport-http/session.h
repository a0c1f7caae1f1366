// One HTTP/1.1 connection. Requests are served one at a time: a pipelined request waits, as bytes, until the
// socket has taken the response before it. Core is called only from the host's events, never from a method
// of the writer. [loop]
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "buffers.h"
#include "parser.h"
#include "quorate/plugin/http.h"
#include "quorate/plugin/transport_intake.h"
#include "websocket.h"

namespace quorate::http {

class Session;

// A request and its response; the writer that core holds.
class Exchange final : public plugin::Counted<plugin::HttpWriter> {
 public:
  Exchange(Session* session, const Head& head, std::unique_ptr<Parser> parser);

  void respond(uint32_t status, plugin::View<plugin::Header> headers, uint64_t body_size) noexcept override;
  void write(plugin::View<plugin::Buffer> data) noexcept override { write_body(data, true); }
  void write_part(plugin::View<plugin::Buffer> data) noexcept override { write_body(data, false); }
  void begin_message(uint64_t size) noexcept override;
  void finish() noexcept override;
  void abort() noexcept override;
  uint64_t queued_bytes() noexcept override;
  void request(uint64_t messages) noexcept override;

 private:
  friend class Session;
  // How the response body is delimited.
  enum class Framing : uint8_t { kNotStarted, kNoBody, kLength, kChunked, kUntilClose, kWebSocket };

  bool is_open() const { return session_ != nullptr && !is_finished_; }
  bool is_started() const { return framing_ != Framing::kNotStarted; }
  bool is_websocket() const { return framing_ == Framing::kWebSocket; }
  bool is_inside_frame() const { return is_websocket() && unsent_body_ != 0; }
  bool can_skip_body() const;
  void add_framing(uint32_t status, uint64_t body_size, std::string* head);
  void write_body(plugin::View<plugin::Buffer> data, bool ends_message);

  Session* session_;  // null after the end
  plugin::Ref<plugin::HttpReader> reader_;
  std::unique_ptr<Parser> parser_;  // null once the request body is complete
  std::string websocket_key_;
  FrameReader frames_;
  MessageBuffer message_;
  uint64_t credit_ = 1;
  uint64_t unread_body_;      // bytes; the largest value if the request is chunked
  uint64_t unsent_body_ = 0;  // bytes of the body (kLength), or of the chunk or frame that has begun
  uint64_t in_work_ = 0;      // bytes of a large message that core is processing
  Framing framing_ = Framing::kNotStarted;
  bool is_head_;
  bool is_http_1_1_;
  bool keep_alive_;
  bool awaits_continue_;
  bool is_inside_message_ = false;  // of a WebSocket: a fragment was written
  bool is_finished_ = false;
  bool writable_due_ = false;
};

class Session final : public plugin::Counted<plugin::Session>,
                      private plugin::Intake::Client,
                      private BodySink,
                      private FrameReader::Events {
 public:
  // `handler` is null on a listener that serves no HTTP.
  Session(plugin::Connection* connection, plugin::HttpHandler* handler,
          std::shared_ptr<plugin::Intake> intake);

  plugin::Status on_data(plugin::ByteView data) noexcept override;
  plugin::Status on_writable() noexcept override { return on_flush(); }
  plugin::Status on_flush() noexcept override;
  plugin::Status on_timer(uint64_t now_ns) noexcept override;
  plugin::Status on_eof() noexcept override;
  void on_closed(const plugin::Status& why) noexcept override;
  void drain() noexcept override;
  uint64_t open_calls() noexcept override { return exchange_ ? 1 : 0; }

 private:
  friend class Exchange;
  ~Session() override;

  // Input. The read_* methods return how many bytes they consumed.
  void read_buffered();
  size_t read(std::string_view input);
  size_t read_head(std::string_view input);
  size_t read_body(std::string_view input);
  size_t read_frames(std::string_view input);
  void begin_exchange(const Head& head, std::unique_ptr<Parser> parser);
  void end_body();
  void deliver();
  size_t take_body(std::string_view data) override;
  size_t on_payload(std::string_view data) override { return take_body(data); }
  bool on_control(Opcode opcode, std::string_view payload) override;

  // Output and the end.
  void want_flush();
  void written();
  void send();
  void complete_exchange();
  void end_exchange(plugin::EndCause cause, std::string_view why);
  void refuse(uint32_t status, std::string_view why);

  // Memory and time.
  bool charge();
  void settle();
  void pause_or_resume();
  void read_on() override;
  void drop_unfinished() override;
  bool is_uploading() const override { return !exchange_ || exchange_->in_work_ == 0; }
  void arm();

  plugin::Ref<plugin::Connection> connection_;  // null after on_closed
  plugin::HttpHandler* const handler_;
  const plugin::TransportLimits& limits_;  // the connection's
  const std::shared_ptr<plugin::Intake> intake_;
  plugin::Ref<Exchange> exchange_;
  std::string input_;   // received and not consumed
  size_t scanned_ = 0;  // bytes of an incomplete head that were searched for its end
  OutputQueue output_;
  uint64_t charged_ = 0;
  uint64_t head_deadline_ = 0;
  uint64_t last_data_ns_ = 0;
  uint64_t eof_deadline_ = 0;
  uint64_t look_deadline_ = 0;  // for Intake::look()
  uint64_t armed_ = 0;
  bool is_blocked_ = false;  // the buffered input waits for core or for the socket, not for the client
  bool is_in_turn_ = true;   // Intake lets the client be read
  bool is_paused_ = false;
  bool is_proven_ = false;   // a request was completed
  bool is_last_ = false;     // no request follows the current one
  bool is_closing_ = false;  // input is ignored; the connection closes once the output is sent
  bool is_aborted_ = false;  // the response cannot be completed
  bool is_closed_ = false;   // Connection::close() was called
  bool flush_wanted_ = false;
};

}  // namespace quorate::http
