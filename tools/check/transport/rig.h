// The host's and the core's side of a transport, in memory and in virtual time. Every object here fails the
// check when the plugin breaks a rule of quorate/plugin/transport.h. One thread at a time for each.
#pragma once

#include <deque>
#include <memory>
#include <random>

#include "quorate/plugin/bytes.h"
#include "quorate/plugin/http.h"
#include "quorate/plugin/transport_close.h"
#include "tools/check/suite.h"
#include "tools/check/watch/blocking.h"
#include "tools/check/watch/secrets.h"

namespace quorate::check {

using Metadata = std::vector<std::pair<std::string, std::string>>;

// gRPC's status codes.
constexpr uint32_t kCancelled = 1, kNotFound = 5, kResourceExhausted = 8, kUnimplemented = 12,
                   kUnavailable = 14;
constexpr uint64_t kSecond = 1'000'000'000;

// An object of the checker that counts the plugin's references to it.
template <typename Interface>
class Shared : public plugin::Counted<Interface> {
 public:
  void retain() noexcept override {
    ++lent_;
    plugin::Counted<Interface>::retain();
  }
  void release() noexcept override {
    require(--lent_ >= 0 || is_disowned_, "the plugin released a reference that it did not have");
    plugin::Counted<Interface>::release();
  }
  bool is_held() const { return lent_ > 0; }
  void disown() { is_disowned_ = true; }  // before the checker releases the first reference

 private:
  std::atomic<int> lent_{0};
  bool is_disowned_ = false;
};

// One end of a connection.
class Socket final : public Shared<plugin::Connection>, plugin::CloseLog {
 public:
  Socket(const plugin::TransportLimits& limits, uint64_t now_ns);

  const plugin::ConnectionInfo& info() noexcept override { return touch(), info_; }
  uint64_t now_ns() noexcept override { return touch(), now_; }
  void send(plugin::View<plugin::Buffer> bytes) noexcept override;
  uint64_t queued_bytes() noexcept override { return touch(), queued_; }
  void request_flush() noexcept override { touch(), wants_flush_ = true; }
  void pause_read() noexcept override { touch(), paused_ = true; }
  void resume_read() noexcept override { touch(), paused_ = false; }
  void arm(uint64_t at_ns) noexcept override { touch(), timer_ = at_ns; }
  bool charge(int64_t bytes) noexcept override;
  void close(plugin::CloseMode mode) noexcept override;
  void* query(const char* id) noexcept override;
  void log_close(plugin::ByteView reason) noexcept override {
    require_no_secret(reason, "the reason for log_close()");
  }

  int64_t budget = INT64_MAX;  // of charge()
  bool offers_close_log = false;
  void set_remote_address(const std::string& address) {
    info_.remote_address = as_bytes(remote_address_ = address);
  }
  uint64_t clock() const { return now_; }
  void attach(plugin::Ref<plugin::Session> session) { session_ = std::move(session); }
  plugin::Session* session() { return session_.get(); }  // null once it is closed
  bool is_open() const { return session_ && !closing_; }
  const std::string& error() const { return error_; }  // that the session returned
  int64_t charged() const { return charged_; }
  uint64_t received() const { return received_; }  // bytes that the session was given

  // Bytes from the peer. They wait for iterate().
  void receive(std::string_view bytes) { input_ += bytes; }
  // One iteration of the loop: up to `max_read` bytes of input, the timer, the flush. False: nothing was due.
  bool iterate(size_t max_read = 65536);
  void run(size_t max_read = 65536);  // until nothing is due
  // What the peer reads.
  std::string take(size_t max = SIZE_MAX);
  void advance(uint64_t ns);
  void drain() {
    no_block("drain()", [this] { session_->drain(); });
  }
  void end_input();  // the peer shuts its side down
  void reset();      // the connection is lost, unless it is closed already

 private:
  void handle(const plugin::Status& status);
  void touch() const;

  const plugin::TransportLimits limits_;
  plugin::ConnectionInfo info_;
  plugin::Ref<plugin::Session> session_;
  std::string input_, error_, remote_address_;
  std::deque<plugin::Buffer> output_;  // read only when the peer takes it, as a socket does
  uint64_t now_, timer_ = 0, queued_ = 0, received_ = 0;
  int64_t charged_ = 0;
  bool wants_flush_ = false, paused_ = false, closing_ = false, above_mark_ = false, is_gone_ = false;
};

// Core's end of a call or an HTTP request, on either side: records what arrives, and writes.
class Call final : public Shared<plugin::HttpReader> {
 public:
  void on_headers(plugin::View<plugin::Header> list) noexcept override;
  void on_message(plugin::Buffer message) noexcept override;
  void on_half_close() noexcept override;
  void on_writable() noexcept override;
  void on_end(const plugin::End& end) noexcept override;
  uint64_t find_message_end(plugin::ByteView bytes) noexcept override;

  void write(std::string_view message);
  void write_in_parts(std::string_view message);  // through LongMessage, if the writer offers it
  void request(uint64_t count);
  void half_close();  // client
  void cancel();      // client
  void send_headers(const Metadata& metadata);
  void finish(uint32_t status = 0, std::string_view why = {}, const Metadata& metadata = {});
  plugin::Writer* writer() const;
  uint64_t credit() const { return credit_; }
  // Releases the writer of a call that has ended. Fails the check if the plugin still holds anything of it.
  void release_writer();

  // One of them is set.
  plugin::Ref<plugin::ServerWriter> server;
  plugin::Ref<plugin::ClientWriter> client;
  plugin::Ref<plugin::HttpWriter> http;
  bool echoes = false;                // sends each message back, and finishes after the last
  bool reads_lines = false;           // of HTTP: a newline ends a message
  std::function<void()> after_event;  // optional; called within each callback but on_end()

  std::string method;     // of HTTP: "POST /path"
  std::string authority;  // of HTTP
  bool is_websocket = false;
  uint64_t deadline_ns = 0;
  Metadata headers, trailers;
  std::vector<std::string> messages;
  bool half_closed = false, ended = false;
  bool ended_without_credit = false;
  int writables = 0;
  bool awaits_writable = false;  // a write has left more than the send mark queued
  uint64_t send_mark = UINT64_MAX;
  plugin::EndCause cause = plugin::EndCause::kFinished;
  uint32_t code = 0;
  std::string text;

 private:
  void note(const char* event) const;
  plugin::Buffer tracked_copy(std::string_view bytes);

  std::vector<plugin::Buffer> received_;  // `messages` as they were delivered
  const std::shared_ptr<std::atomic<int>> lent_buffers_ = std::make_shared<std::atomic<int>>(0);
  uint64_t credit_ = 1;
  bool responded_ = false;
};

// A connection with a session, and its calls. The destructor resets it, and checks that all calls end.
class Endpoint {
 public:
  Endpoint(const Endpoint&) = delete;
  void reset();
  void forget_calls();  // which must all have ended

  const plugin::Ref<Socket> socket;
  std::vector<plugin::Ref<Call>> calls;

 protected:
  Endpoint(const plugin::TransportLimits& limits, uint64_t now_ns)
      : socket(plugin::make<Socket>(limits, now_ns)) {}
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

// The two ends of a connection are on different machines.
struct Ends {
  plugin::TransportLimits client_limits, server_limits;
  uint64_t client_clock_ns = 700'000 * kSecond, server_clock_ns = kSecond;
  enum { kCallsAndHttp, kOnlyCalls, kOnlyHttp } listener = kCallsAndHttp;  // if the plugin offers HTTP
  std::string client_address = "127.0.0.1:50000";
  bool offers_close_log = false;  // at the server
};

class Server final : public Endpoint, plugin::CallHandler, plugin::HttpHandler {
 public:
  explicit Server(const Plugin& transport, const Ends& ends = {});
  ~Server() { reset(); }
  Call& only_call();
  // Gives it the bytes, in pieces of at most `piece`.
  void feed(std::string_view bytes, size_t piece = 65536);

  bool echoes = true;
  uint32_t refuses_with = 0;              // not 0: finishes calls inside on_call(), without a reader
  std::function<void(Call&)> after_call;  // optional; called within on_call() and on_request()

 private:
  void on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer,
               plugin::StreamReader** out) noexcept override;
  void on_request(const plugin::HttpRequest& request, plugin::HttpWriter* writer,
                  plugin::HttpReader** out) noexcept override;
};

// Ends the check as not proved if the plugin has no client side.
class Client final : public Endpoint, plugin::DialEvents {
 public:
  explicit Client(const Plugin& transport, const Ends& ends = {});
  ~Client() { reset(); }
  Call& open(const Metadata& metadata = {}, uint64_t deadline_ns = 0, std::string_view method = kMethod);
  Call* try_open();  // null: open_call() has refused it

  static constexpr char kMethod[] = "/check.Service/Method";
  int readies = 0, drainings = 0;

 private:
  void on_ready() noexcept override { ++readies; }
  void on_draining() noexcept override { ++drainings; }
  plugin::ClientSession* session_ = nullptr;
};

// A client and a server of the plugin, connected and ready for calls.
struct Loopback {
  explicit Loopback(const Target& target, const Ends& ends = {}) : Loopback(Plugin(target), ends) {}
  explicit Loopback(const Plugin& plugin, const Ends& ends = {});
  // Carries bytes until both are idle: in random pieces if `random` is given.
  void run(std::mt19937_64* random = nullptr);
  // One iteration at one end, and then up to `max` bytes to the other. False: there was nothing to do.
  bool carry(bool to_server, size_t max);
  // Lets time pass at both ends, and carries bytes meanwhile.
  void pass(uint64_t seconds);
  // One message, half-closed, and carried.
  Call& unary(std::string_view message);

  Plugin transport;
  Client client;
  Server server;
  std::string client_bytes, server_bytes;  // the first 64 KiB that each has sent
};

// What a client sends from connecting to the end of one request. Skips the check if that is unknown.
std::string sample_of(const Target& target);

void require_end(const Call& call, uint32_t code, const std::string& what);
void require_echo(Loopback* net, const std::string& message);
void require_metadata(const Metadata& found, const Metadata& sent, const std::string& what);

// ---- The checks of calls.cc, which need a client side ----
void check_unary_calls(const Target& target);
void check_many_calls(const Target& target);
void check_metadata(const Target& target);
void check_streams(const Target& target);
void check_credit(const Target& target);
void check_deadlines(const Target& target);
void check_long_messages(const Target& target);
void check_cancel(const Target& target);
void check_connection_loss(const Target& target);
void check_drain(const Target& target);

// ---- limits.cc, likewise ----
void check_message_limit(const Target& target);
void check_limits(const Target& target);
void check_keepalive(const Target& target);
void check_budget(const Target& target);

// ---- sequences.cc, likewise ----
void check_call_sequences(const Target& target);

// ---- resources.cc ----
void check_transport_secrets(const Target& target);
void check_transport_memory(const Target& target);

// ---- http.cc ----
inline constexpr std::string_view kHttpRequest =
    "POST /v3/check?x=1 HTTP/1.1\r\nHost: check.test\r\nX-Token: abc\r\nContent-Length: 5\r\n\r\nhello";
bool speaks_http1(const Plugin& transport);
void check_http(const Target& target);

}  // namespace quorate::check
