#include "server/standby/source_client.h"

#include <array>
#include <cstdio>

#include "api/ids.h"
#include "api/messages_standby.h"
#include "quorate/plugin/bytes.h"

namespace quorate::server::standby {
namespace {

using api::Error;
using api::MethodId;
using plugin::Ref;

constexpr int kMaxLogins = 3;  // for one call

bool needs_login(const api::RpcError& error) {
  return error == api::rpc_error(Error::kInvalidAuthToken) || error == api::rpc_error(Error::kUserEmpty) ||
         error == api::rpc_error(Error::kAuthOldRevision);
}

bool is_refusal(api::GrpcCode code) {
  using enum api::GrpcCode;
  return code == kInvalidArgument || code == kPermissionDenied || code == kUnauthenticated ||
         code == kResourceExhausted;
}

// Earlier releases have known faults in their watches.
bool is_supported(const std::string& version) {
  std::array<unsigned, 3> numbers{};
  return std::sscanf(version.c_str(), "%9u.%9u.%9u", &numbers[0], &numbers[1], &numbers[2]) == 3 &&
         numbers >= std::array<unsigned, 3>{3, 5, 22};
}

}  // namespace

SourceCall::SourceCall(SourceClient* client, std::weak_ptr<bool> client_alive, Options options)
    : client_(client), client_alive_(std::move(client_alive)), options_(std::move(options)) {}

void SourceCall::request_next() {
  if (writer_ && !is_over()) writer_->request(1);
}

// The callbacks stay, because one of them may be the caller.
void SourceCall::cancel() {
  is_over_ = true;
  if (!client_alive_.expired()) client_->executor_->cancel(std::exchange(timer_, 0));
  if (const Ref<plugin::ClientWriter> writer = std::move(writer_)) writer->cancel();
}

void SourceCall::finish(const api::RpcError& error, bool was_sent) {
  const auto self = Ref<SourceCall>::share(this);
  cancel();
  options_.on_end(error, was_sent);
}

void SourceCall::on_message(plugin::Buffer message) noexcept {
  const auto self = Ref<SourceCall>::share(this);
  has_message_ = true;
  is_over() ? cancel() : options_.on_message(message);
}

void SourceCall::on_end(const plugin::End& end) noexcept {
  const auto self = Ref<SourceCall>::share(this);
  writer_.reset();
  if (!is_over()) client_->on_ended(*this, end);
}

// Lives until the dialer has released it.
class SourceClient::Connection final : public plugin::DialEvents {
 public:
  explicit Connection(SourceClient* client) : client_(client) {}

  void on_connected(const plugin::Status& status, plugin::ClientSession* session) {
    if (!status.ok()) return fail(status.text());
    session_ = Ref<plugin::ClientSession>::share(session);
    if (client_ == nullptr) return abandon();
    if (is_ready_) client_->log_in();
  }
  void on_ready() noexcept override {
    is_ready_ = true;
    if (client_ != nullptr && session_) client_->log_in();
  }
  void on_draining() noexcept override { fail("the server is closing the connection"); }
  void on_closed(const plugin::Status& why) {
    session_.reset();
    fail(why.ok() ? "the connection was closed" : why.text());
  }
  void abandon() {
    client_ = nullptr;
    if (const Ref<plugin::ClientSession> session = std::move(session_)) session->drain();
  }
  plugin::ClientSession* session() const { return session_.get(); }

 private:
  void fail(const std::string& why) {
    if (client_ != nullptr) client_->disconnect(why);
  }

  SourceClient* client_;  // null: abandoned
  Ref<plugin::ClientSession> session_;
  bool is_ready_ = false;
};

SourceClient::SourceClient(Executor* executor, SourceDialer* dialer, const StandbyOptions& options,
                           uint64_t cluster)
    : executor_(executor), dialer_(dialer), options_(options), cluster_(cluster) {}

SourceClient::~SourceClient() {
  for (const Ref<SourceCall>& call : waiting_) call->cancel();
  if (connection_) connection_->abandon();
}

Ref<SourceCall> SourceClient::make_call(SourceCall::Options options) {
  auto call = plugin::make<SourceCall>(this, scope_.alive(), std::move(options));
  if (call->options_.deadline_ns == 0) return call;
  call->timer_ = executor_->at(call->options_.deadline_ns, [call] {
    call->timer_ = 0;
    call->is_over() ? call->cancel() : call->client_->on_expired(*call);
  });
  return call;
}

Ref<SourceCall> SourceClient::open(SourceCall::Options options) {
  Ref<SourceCall> call = make_call(std::move(options));
  if (is_ready_ && waiting_.empty() && send(*call)) return call;
  waiting_.push_back(call);
  if (waiting_.size() == 1) executor_->post(scope_.guard([this] { flush(); }));
  return call;
}

void SourceClient::gather_response(SourceCall::Options* options, RawDone done) {
  const auto response = std::make_shared<std::optional<plugin::Buffer>>();
  options->on_message = [response](const plugin::Buffer& message) { *response = message; };
  options->on_end = [response, done = std::move(done)](const api::RpcError& error, bool was_sent) mutable {
    if (error.ok() && !*response) return done(api::untranslated("the source sent no response"), true, {});
    done(error, was_sent, response->value_or(plugin::Buffer()));
  };
}

void SourceClient::call_raw(SourceCall::Options options, RawDone done) {
  gather_response(&options, std::move(done));
  open(std::move(options));
}

void SourceClient::close() {
  if (std::exchange(is_closed_, true)) return;
  on_disconnect = nullptr;
  disconnect("the standby no longer follows it");
  executor_->post(scope_.guard([this] { flush(); }));
}

// ---- Connecting

void SourceClient::connect() {
  const auto connection = connection_ = std::make_shared<Connection>(this);
  ++connection_number_;
  dialer_->dial(
      options_.urls[url_], plugin::Lane::kControl, connection.get(),
      [connection](const plugin::Status& status, plugin::ClientSession* session) {
        connection->on_connected(status, session);
      },
      [connection](const plugin::Status& why) { connection->on_closed(why); });
}

template <typename Response, typename Request>
void SourceClient::call_in_handshake(MethodId method, const Request& request, Done<Response> done) {
  SourceCall::Options options{method, wire::encode_to_buffer(request),
                              now_ns() + adaptive_timeout_ns(method)};
  gather_response(&options, decoding<Response>(handshake_.guard(std::move(done))));
  const Ref<SourceCall> call = make_call(std::move(options));
  call->is_handshake_ = true;
  if (send(*call)) return;
  call->cancel();
  handshake_.after(0, [this] { disconnect("the connection takes no calls"); });
}

void SourceClient::log_in(int retries) {
  is_ready_ = false;
  token_.clear();
  if (options_.user.empty()) return check_role();
  call_in_handshake<api::AuthenticateResponse>(
      MethodId::kAuthenticate, api::AuthenticateRequest{.name = options_.user, .password = password_},
      [this, retries](const api::RpcError& error, const api::AuthenticateResponse& response) {
        const bool is_refused = error == api::rpc_error(Error::kAuthFailed);
        if (is_refused && retries < 2) {
          std::string current = dialer_->reread_password();
          // Blanks at its end may be part of the password, but more often an editor has left them.
          if (current == password_) current.erase(current.find_last_not_of(" \t\r\n") + 1);
          if (!current.empty() && std::exchange(password_, current) != current) return log_in(retries + 1);
        }
        if (!error.ok() && error != api::rpc_error(Error::kAuthNotEnabled))
          return disconnect("cannot log in as " + options_.user + ": " + error.text +
                            (is_refused ? "; check --standby-password-file" : ""));
        token_ = response.token;
        check_role();
      });
}

void SourceClient::check_role() {
  if (!skips_standbys) return check_server();
  call_in_handshake<api::StandbyResponse>(
      MethodId::kStandbyStatus, api::StandbyStatusRequest(),
      [this](const api::RpcError& error, const api::StandbyResponse& status) {
        if (error.grpc_code == api::GrpcCode::kUnavailable) return disconnect(error.text);
        is_quorate_ = error.ok();
        if (status.role != "following" && status.role != "fencing" && status.role != "broken")
          return check_server();
        foreign_urls_.erase(options_.urls[url_]);
        disconnect("it is a standby");
      });
}

void SourceClient::check_server() {
  call_in_handshake<api::StatusResponse>(
      MethodId::kMaintenanceStatus, api::StatusRequest(),
      [this](const api::RpcError& error, const api::StatusResponse& status) {
        if (error == api::rpc_error(Error::kUserEmpty) && options_.user.empty())
          return disconnect(
              "it requires a login; set --standby-user and --standby-password-file, or start it with "
              "--client-cert-auth");
        if (!error.ok()) return disconnect(error.text);
        const std::string version(status.version.substr(0, 32));
        if (!is_supported(version))
          return disconnect("it is etcd " + version + "; upgrade it to 3.5.22 or later");
        if (cluster_ == 0) cluster_ = status.header->cluster_id;
        if (cluster_ != status.header->cluster_id) {
          foreign_urls_[options_.urls[url_]] = status.header->cluster_id;
          // A source that was restored has a new ID, and may be serving its clients.
          refused_ns_ = now_ns();
          refusal_ = options_.urls[url_] + " serves another cluster ID, as after a restore";
          return disconnect("it belongs to another cluster, " + api::to_hex(status.header->cluster_id));
        }
        foreign_urls_.erase(options_.urls[url_]);
        if (status.isLearner) return disconnect("it is a learner");
        if (!was_ready_ && accepts && !accepts(status, failures_ / options_.urls.size()))
          return disconnect("another member is preferred");
        member_ = status.header->member_id;
        failures_ = handshake_refused_ns_ = 0;
        url_failures_.clear();
        is_ready_ = was_ready_ = true;
        flush();
      });
}

void SourceClient::move_on(uint64_t cluster, const std::string& why) {
  cluster_ = cluster;
  was_ready_ = false;
  if (cluster == 0) foreign_urls_.clear();
  disconnect(why);
}

void SourceClient::disconnect(const std::string& why) {
  handshake_.reset();
  is_ready_ = false;
  if (!connection_) return;
  url_failures_[options_.urls[url_]] = why;
  if (why.find("certificate") != why.npos) {
    refused_ns_ = handshake_refused_ns_ = now_ns();
    refusal_ = why;
  }
  std::exchange(connection_, nullptr)->abandon();
  url_ = (url_ + 1) % options_.urls.size();
  const bool had_served = std::exchange(was_ready_, false);
  failures_ += had_served ? 0 : 1;
  const bool all_failed = failures_ != 0 && failures_ % options_.urls.size() == 0;
  is_pausing_ = true;
  // A refused login costs the source a password hash.
  const uint64_t pause_ns = why.starts_with("cannot log in") && is_refused() ? 2 * kSecond : kSecond / 2;
  scope_.after(all_failed ? pause_ns : kMillisecond, [this] {
    is_pausing_ = false;
    flush();
  });
  if (had_served && on_disconnect) on_disconnect();
}

// ---- Calls

void SourceClient::flush() {
  for (size_t left = waiting_.size(); left > 0 && !waiting_.empty(); --left) {
    const Ref<SourceCall> call = std::move(waiting_.front());
    waiting_.pop_front();
    if (call->is_over()) continue;
    if (is_closed_ || (call->options_.is_wanted && !call->options_.is_wanted())) {
      call->finish(unreachable(), false);
    } else if (!is_ready_ || !send(*call)) {
      waiting_.push_back(call);
      if (is_ready_) disconnect("the connection takes no calls");
    }
  }
  if (!waiting_.empty() && !connection_ && !is_pausing_ && !is_closed_) connect();
}

bool SourceClient::send(SourceCall& call) {
  if (!connection_ || connection_->session() == nullptr) return false;
  const MethodId method = call.options_.method;
  std::array<plugin::Header, 2> metadata;
  size_t count = 0;
  if (!token_.empty()) metadata[count++] = {as_bytes("token"), as_bytes(token_)};
  // A member without a leader then ends the watch, which would otherwise fall silent.
  if (method == MethodId::kWatch) metadata[count++] = {as_bytes("hasleader"), as_bytes("true")};
  plugin::CallInfo info;
  info.method = as_bytes(api::method(method).path);
  info.metadata = {metadata.data(), count};
  info.deadline_ns = call.options_.deadline_ns;
  if (!connection_->session()->open_call(info, &call, call.writer_.out()).ok()) return false;
  call.connection_ = connection_number_;
  call.sent_ns_ = now_ns();
  call.token_ = token_;
  call.writer_->write({&call.options_.request, 1});
  if (method != MethodId::kWatch) call.writer_->half_close();
  return true;
}

api::RpcError SourceClient::unreachable() const {
  std::string causes;
  for (const auto& [url, why] : url_failures_)
    causes.append(causes.empty() ? "" : "; ").append(url).append(": ").append(why);
  const char* what = is_refused() ? "etcdserver: the standby's login or TLS handshake at its source fails: "
                                  : "etcdserver: the standby cannot reach its source: ";
  return {api::GrpcCode::kUnavailable, what + (causes.empty() ? "no response yet" : causes)};
}

uint64_t SourceClient::adaptive_timeout_ns(MethodId method) const {
  const auto at = timeouts_.find(method);
  return at == timeouts_.end() ? kTimeoutNs : backoff_ns(2 * kTimeoutNs, at->second, 4 * kTimeoutNs);
}

void SourceClient::on_expired(SourceCall& call) {
  if (!call.writer_) return call.finish(unreachable(), false);
  // A client's own deadline may be too short to say anything about the server.
  const bool is_silent = now_ns() - call.sent_ns_ >= kTimeoutNs / 2;
  if (is_silent) ++timeouts_[call.options_.method];
  if (is_silent && !call.is_handshake_ && call.connection_ == connection_number_)
    disconnect("a request timed out");
  if (!call.is_over()) call.finish(api::rpc_error(Error::kTimeout), true);
}

void SourceClient::on_ended(SourceCall& call, const plugin::End& end) {
  const bool is_response = end.cause == plugin::EndCause::kFinished;
  const auto code = static_cast<api::GrpcCode>(end.code);
  api::RpcError error{code, std::string(end.text.chars(), end.text.size)};
  if ((!is_response && code != api::GrpcCode::kResourceExhausted) || code > api::GrpcCode::kUnauthenticated)
    error = {api::GrpcCode::kUnavailable,
             "etcdserver: the call to the standby's source failed: " + error.text};
  if (error.ok() && now_ns() - call.sent_ns_ < kTimeoutNs / 2) timeouts_.erase(call.options_.method);
  if (is_refusal(error.grpc_code)) {
    if (call.is_handshake_) handshake_refused_ns_ = now_ns();
    refused_ns_ = now_ns();
    refusal_ = error.text;
  }
  if (call.is_handshake_) return call.finish(error, true);

  const bool is_current = connection_ && call.connection_ == connection_number_;
  if (needs_login(error)) {
    if (options_.user.empty() || call.has_message_ || ++call.logins_ > kMaxLogins) {
      // The token is the standby's, so its client must not take the error for its own.
      return call.finish(
          {api::GrpcCode::kUnavailable, "etcdserver: the source refuses the standby (" + error.text +
                                            "); check --standby-user and --standby-password-file"},
          false);
    }
    waiting_.push_back(Ref<SourceCall>::share(&call));
    if (is_current && is_ready_ && call.token_ == token_) return log_in();
    return flush();
  }
  if (is_current && error.grpc_code == api::GrpcCode::kUnavailable) disconnect(error.text);
  if (!call.is_over()) call.finish(error, true);
}

}  // namespace quorate::server::standby
