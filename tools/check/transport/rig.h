// The host's and the core's side of a transport, in memory and in virtual time. Every object here fails the
// check when the plugin breaks a rule of quorate/plugin/transport.h. One thread at a time for each.
#pragma once

#include <random>

#include "quorate/plugin/http.h"
#include "tools/check/suite.h"

namespace quorate::check {

using Metadata = std::vector<std::pair<std::string, std::string>>;

inline plugin::ByteView as_bytes(std::string_view text) { return {text.data(), text.size()}; }

// One end of a connection.
class Socket final : public plugin::Counted<plugin::Connection> {
 public:
  explicit Socket(const plugin::TransportLimits& limits);

  const plugin::ConnectionInfo& info() noexcept override { return info_; }
  uint64_t now_ns() noexcept override { return now_; }
  void send(plugin::View<plugin::Buffer> bytes) noexcept override;
  uint64_t queued_bytes() noexcept override { return output_.size(); }
  void request_flush() noexcept override { wants_flush_ = true; }
  void pause_read() noexcept override { paused_ = true; }
  void resume_read() noexcept override { paused_ = false; }
  void arm(uint64_t at_ns) noexcept override { timer_ = at_ns; }
  bool charge(int64_t bytes) noexcept override;
  void close(plugin::CloseMode mode) noexcept override;

  void attach(plugin::Ref<plugin::Session> session) { session_ = std::move(session); }
  plugin::Session* session() { return session_.get(); }  // null once it is closed
  bool is_open() const { return session_ && !closing_; }
  const std::string& error() const { return error_; }  // that the session returned
  int64_t charged() const { return charged_; }

  // Bytes from the peer. They wait for iterate().
  void receive(std::string_view bytes) { input_ += bytes; }
  // One iteration of the loop: up to `max_read` bytes of input, the timer, the flush. False: nothing was due.
  bool iterate(size_t max_read = 65536);
  void run(size_t max_read = 65536);  // until nothing is due
  // What the peer reads.
  std::string take(size_t max = SIZE_MAX);
  void advance(uint64_t ns);
  void end_input();  // the peer shuts its side down
  void reset();      // the connection is lost, unless it is closed already

 private:
  void handle(const plugin::Status& status);

  const plugin::TransportLimits limits_;
  plugin::ConnectionInfo info_;
  plugin::Ref<plugin::Session> session_;
  std::string input_, output_, error_;
  uint64_t now_ = 1'000'000'000, timer_ = 0;
  int64_t charged_ = 0;
  bool wants_flush_ = false, paused_ = false, closing_ = false, above_mark_ = false;
};

// Core's end of a call or an HTTP request, on either side: records what arrives, and writes.
class Call final : public plugin::Counted<plugin::HttpReader> {
 public:
  void on_headers(plugin::View<plugin::Header> list) noexcept override;
  void on_message(plugin::Buffer message) noexcept override;
  void on_half_close() noexcept override;
  void on_writable() noexcept override;
  void on_end(const plugin::End& end) noexcept override;
  uint64_t find_message_end(plugin::ByteView) noexcept override { return 0; }

  void write(std::string_view message);
  void request(uint64_t count);
  void half_close();  // client
  void cancel();      // client
  void send_headers(const Metadata& metadata);
  void finish(uint32_t status = 0, std::string_view why = {}, const Metadata& metadata = {});
  plugin::Writer* writer() const;

  // One of them is set.
  plugin::Ref<plugin::ServerWriter> server;
  plugin::Ref<plugin::ClientWriter> client;
  plugin::Ref<plugin::HttpWriter> http;
  bool echoes = false;  // sends each message back, and finishes after the last

  std::string method;  // of HTTP: "POST /path"
  uint64_t deadline_ns = 0;
  Metadata headers, trailers;
  std::vector<std::string> messages;
  bool half_closed = false, ended = false;
  int writables = 0;
  plugin::EndCause cause = plugin::EndCause::kFinished;
  uint32_t code = 0;
  std::string text;

 private:
  void note(const char* event) const;
  uint64_t credit_ = 1;
  bool responded_ = false;
};

// A connection with a session, and its calls. The destructor resets it, and checks that all calls end.
class Endpoint {
 public:
  Endpoint(const Endpoint&) = delete;
  void reset();

  const plugin::Ref<Socket> socket;
  std::vector<plugin::Ref<Call>> calls;

 protected:
  explicit Endpoint(const plugin::TransportLimits& limits) : socket(plugin::make<Socket>(limits)) {}
  ~Endpoint();
};

// The plugin's root object.
class Plugin {
 public:
  explicit Plugin(const Target& target);
  plugin::Transport* operator->() const { return transport_; }
  plugin::HttpTransport* http() const;  // null: not offered
  bool can_dial() const;
  Plugin instance() const;  // for an I/O thread. REQUIRES: the plugin offers ThreadedTransport

 private:
  const plugin::Ref<Host> host_ = plugin::make<Host>();
  plugin::Ref<plugin::Object> root_;
  plugin::Transport* transport_ = nullptr;
};

class Server final : public Endpoint, plugin::CallHandler, plugin::HttpHandler {
 public:
  explicit Server(const Plugin& transport, const plugin::TransportLimits& limits = {});
  ~Server() { reset(); }
  Call& only_call();

  bool echoes = true;
  uint32_t refuses_with = 0;  // not 0: finishes calls inside on_call(), without a reader

 private:
  void on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer,
               plugin::StreamReader** out) noexcept override;
  void on_request(const plugin::HttpRequest& request, plugin::HttpWriter* writer,
                  plugin::HttpReader** out) noexcept override;
};

// Ends the check as not proved if the plugin has no client side.
class Client final : public Endpoint, plugin::DialEvents {
 public:
  explicit Client(const Plugin& transport, const plugin::TransportLimits& limits = {});
  ~Client() { reset(); }
  Call& open(const Metadata& metadata = {}, uint64_t deadline_ns = 0);

  static constexpr char kMethod[] = "/check.Service/Method";
  int readies = 0, drainings = 0;

 private:
  void on_ready() noexcept override { ++readies; }
  void on_draining() noexcept override { ++drainings; }
  plugin::ClientSession* session_ = nullptr;
};

// A client and a server of the plugin, connected and ready for calls.
struct Loopback {
  explicit Loopback(const Target& target, const plugin::TransportLimits& server_limits = {});
  // Carries bytes until both are idle: in random pieces if `random` is given.
  void run(std::mt19937_64* random = nullptr);
  // One message, half-closed, and carried.
  Call& unary(std::string_view message);

  Plugin transport;
  Client client;
  Server server;
  std::string client_bytes, server_bytes;  // the first 64 KiB that each has sent
};

// ---- The checks of calls.cc, which need a client side ----
void check_unary_calls(const Target& target);
void check_metadata(const Target& target);
void check_streams(const Target& target);
void check_credit(const Target& target);
void check_message_limit(const Target& target);
void check_cancel(const Target& target);
void check_connection_loss(const Target& target);
void check_drain(const Target& target);

}  // namespace quorate::check
