// A client of the source's public API. It keeps one connection, logs in, checks the server's version and
// cluster, and goes on to the next URL after a failure. A call waits for a connection until its deadline, and
// is sent again only if the source has refused its token.
//
// [loop] Callbacks never run inside the method that was given them, nor after the client is destroyed.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <string>

#include "api/errors.h"
#include "api/messages.h"
#include "api/method.h"
#include "quorate/dialer.h"
#include "quorate/options.h"
#include "runtime/scope.h"
#include "server/standby/backoff.h"
#include "wire/codec.h"

namespace quorate::server::standby {

class SourceClient;

// A call or a stream with one request.
class SourceCall final : public plugin::Counted<plugin::StreamReader> {
 public:
  struct Options {
    api::MethodId method;
    plugin::Buffer request;
    uint64_t deadline_ns = 0;  // 0: none
    // Asked before it is sent; false ends the call. May be empty.
    UniqueFunction<bool()> is_wanted{};
    // After the first message, each further one must be asked for by request_next().
    UniqueFunction<void(const plugin::Buffer&)> on_message{};
    // Last. `was_sent` false: the call has had no effect.
    UniqueFunction<void(const api::RpcError&, bool was_sent)> on_end{};
  };

  SourceCall(SourceClient* client, std::weak_ptr<bool> client_alive, Options options);
  void request_next();
  // No callback follows.
  void cancel();

  void on_headers(plugin::View<plugin::Header>) noexcept override {}
  void on_message(plugin::Buffer message) noexcept override;
  void on_half_close() noexcept override {}
  void on_writable() noexcept override {}
  void on_end(const plugin::End& end) noexcept override;

 private:
  friend class SourceClient;
  bool is_over() const { return is_over_ || client_alive_.expired(); }
  void finish(const api::RpcError& error, bool was_sent);

  SourceClient* const client_;
  const std::weak_ptr<bool> client_alive_;
  Options options_;
  plugin::Ref<plugin::ClientWriter> writer_;  // set once it is sent
  uint64_t connection_ = 0, sent_ns_ = 0;
  std::string token_;
  TimerId timer_ = 0;
  int logins_ = 0;
  bool is_over_ = false, is_handshake_ = false, has_message_ = false;
};

class SourceClient {
 public:
  static constexpr uint64_t kTimeoutNs = 3 * kSecond;
  static constexpr uint64_t kAdaptiveTimeout = 0;

  // All are borrowed. `cluster`: the id that the source must have; 0: that of the first server.
  // REQUIRES: options.urls is not empty.
  SourceClient(Executor* executor, SourceDialer* dialer, const StandbyOptions& options, uint64_t cluster);
  ~SourceClient();

  // Runs when a connection that has served calls is given up. Its open calls go on.
  Task on_disconnect;
  // May pass over a member that works. `round`: how often all URLs have been tried in a row.
  UniqueFunction<bool(const api::StatusResponse&, size_t round)> accepts;
  // Passes over the members of a standby, which accept no writes of their own.
  bool skips_standbys = false;

  plugin::Ref<SourceCall> open(SourceCall::Options options);
  // For a method with one response.
  using RawDone = UniqueFunction<void(const api::RpcError&, bool was_sent, const plugin::Buffer& response)>;
  void call_raw(SourceCall::Options options, RawDone done);
  // Without an error, the response has a header. It lives for the callback.
  template <typename Response>
  using Done = UniqueFunction<void(const api::RpcError&, const Response&)>;
  template <typename Response, typename Request>
  void call(api::MethodId method, const Request& request, Done<Response> done,
            uint64_t timeout_ns = kAdaptiveTimeout) {
    if (timeout_ns == kAdaptiveTimeout) timeout_ns = adaptive_timeout_ns(method);
    call_raw({method, wire::encode_to_buffer(request), now_ns() + timeout_ns}, decoding(std::move(done)));
  }
  // kTimeoutNs, or up to four times that if the method has timed out since its last quick response.
  uint64_t adaptive_timeout_ns(api::MethodId method) const;
  // Fails the calls that have not been sent, and connects no more. The others go on.
  void close();

  // Whether the last server was Quorate. REQUIRES: skips_standbys, which makes the handshake ask.
  bool is_quorate() const { return is_quorate_; }
  uint64_t cluster() const { return cluster_; }
  uint64_t member() const { return member_; }  // of the last connection that served
  // Goes on to the next URL, whose cluster must be `cluster`, or with 0 any. Does not run on_disconnect.
  void move_on(uint64_t cluster, const std::string& why);
  // The URLs that led to another cluster when they were last tried, with its id.
  const std::map<std::string, uint64_t>& foreign_urls() const { return foreign_urls_; }
  // When a server last refused the standby's login, permission or certificate, or was of another cluster,
  // and so showed that it runs.
  uint64_t refused_ns() const { return refused_ns_; }
  const std::string& refusal() const { return refusal_; }

 private:
  friend class SourceCall;
  class Connection;

  template <typename Response>
  static RawDone decoding(Done<Response> done) {
    return [done = std::move(done)](const api::RpcError& error, bool, const plugin::Buffer& bytes) mutable {
      wire::Arena arena;
      Response response;
      if (!error.ok()) return done(error, response);
      const bool is_valid =
          wire::decode(&response, {bytes.chars(), bytes.size()}, arena) == wire::DecodeError::kNone &&
          response.header != nullptr;
      is_valid ? done(error, response) : done(api::untranslated("the response is malformed"), Response());
    };
  }
  static void gather_response(SourceCall::Options* options, RawDone done);
  uint64_t now_ns() const { return executor_->clock().monotonic_ns(); }
  plugin::Ref<SourceCall> make_call(SourceCall::Options options);
  template <typename Response, typename Request>
  void call_in_handshake(api::MethodId method, const Request& request, Done<Response> done);
  void connect();
  void log_in(int retries = 0);
  void check_role();
  void check_server();
  void disconnect(const std::string& why);
  void flush();
  bool send(SourceCall& call);
  void on_expired(SourceCall& call);
  void on_ended(SourceCall& call, const plugin::End& end);
  bool is_refused() const {
    return handshake_refused_ns_ != 0 && now_ns() - handshake_refused_ns_ < kTimeoutNs;
  }
  api::RpcError unreachable() const;

  Executor* const executor_;
  SourceDialer* const dialer_;
  const StandbyOptions& options_;
  uint64_t cluster_, member_ = 0;
  std::map<std::string, uint64_t> foreign_urls_;
  Scope scope_{executor_};
  Scope handshake_{executor_};  // reset with the connection
  std::shared_ptr<Connection> connection_;
  uint64_t connection_number_ = 0;
  size_t url_ = 0, failures_ = 0;  // in a row
  bool is_ready_ = false, was_ready_ = false, is_pausing_ = false, is_closed_ = false;
  bool is_quorate_ = false;
  uint64_t refused_ns_ = 0, handshake_refused_ns_ = 0;
  std::string password_ = options_.password, refusal_;
  std::string token_;
  std::map<std::string, std::string> url_failures_;  // since a connection last served
  std::map<api::MethodId, int> timeouts_;
  std::deque<plugin::Ref<SourceCall>> waiting_;
};

}  // namespace quorate::server::standby
