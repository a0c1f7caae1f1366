#include "gateway/v2_calls.h"

#include <cstring>
#include <utility>

#include "api/messages.h"
#include "telemetry/monitor.h"
#include "wire/base64.h"
#include "wire/codec.h"

namespace quorate::gateway {
namespace {

using api::Error;
using api::GrpcCode;
using plugin::Buffer;
using plugin::Ref;
using plugin::View;

// Removes the scheme, which is given in lower case, from the value of an Authorization header.
bool take_scheme(std::string_view scheme, std::string_view* value) {
  if (value->size() <= scheme.size() || (*value)[scheme.size()] != ' ') return false;
  for (size_t i = 0; i < scheme.size(); ++i)
    if (((*value)[i] | ' ') != scheme[i]) return false;
  value->remove_prefix(scheme.size() + 1);
  return true;
}

bool asks_for_login(const api::RpcError& error) {
  return error == api::rpc_error(Error::kInvalidAuthToken) ||
         error == api::rpc_error(Error::kAuthOldRevision) || error == api::rpc_error(Error::kUserEmpty);
}

}  // namespace

// The writer of the request's call, and of the logins before it.
class V2Calls::Call final : public plugin::Counted<plugin::ServerWriter> {
 public:
  Call(V2Calls* owner, Ref<Exchange> exchange, api::MethodId method, Buffer request, Reader reader)
      : owner_(*owner),
        exchange_(std::move(exchange)),
        method_(method),
        request_(std::move(request)),
        reader_(std::move(reader)) {}

  void start() {
    exchange_->set_on_cancel([self = Ref<Call>::share(this)] { self->release_server(); });
    exchange_->set_on_writable([self = Ref<Call>::share(this)] {
      if (const auto server = self->server_) server->on_writable();
    });
    read_credentials();
    if (has_password_ && token_.empty() && (exchange_->needs_token() || auth_is_enabled())) return log_in();
    call_with_token();
  }

  // ---- ServerWriter
  void* query(const char* id) noexcept override {
    return std::strcmp(id, api::kV2CallerId) == 0 ? this : nullptr;
  }
  void headers(View<plugin::Header>) noexcept override {}
  uint64_t queued_bytes() noexcept override { return exchange_->is_congested() ? UINT32_MAX : 0; }
  void request(uint64_t) noexcept override {}
  void write(View<Buffer> pieces) noexcept override {
    wire::Writer joined;
    if (pieces.size != 1)
      for (const Buffer& piece : pieces) joined.append(as_text(piece.view()));
    const Buffer message = pieces.size == 1 ? *pieces.begin() : joined.take();
    if (is_logging_in_) return read_token(message);
    has_message_ = true;
    if (exchange_->is_open()) reader_.on_message(*exchange_, message);
  }
  void finish(uint32_t code, plugin::ByteView why, View<plugin::Header>) noexcept override {
    const auto self = Ref<Call>::share(this);
    release_server();
    const api::RpcError error{static_cast<GrpcCode>(code), std::string(as_text(why))};
    if (std::exchange(is_logging_in_, false)) return on_login(error);
    // A second login helps if roles have changed between the first and its use.
    if (!has_password_ || has_message_ || logins_ == 2 || !asks_for_login(error)) return end(error);
    owner_.logins_.erase(login_key_);
    later(&Call::log_in);
  }

 private:
  void read_credentials() {
    std::string_view value = exchange_->header("authorization");
    if (!take_scheme("basic", &value)) {
      while (take_scheme("bearer", &value)) {
      }
      token_ = value;
      return;
    }
    has_password_ = true;
    wire::Arena arena;
    std::string_view pair;
    if (!wire::decode_base64(value, arena, &pair)) pair = {};
    user_ = pair.substr(0, pair.find(':'));
    password_ = pair.substr(std::min(user_.size() + 1, pair.size()));
    const std::string_view address = as_text(exchange_->connection()->info().remote_address);
    login_key_ = owner_.digest(address.substr(0, address.rfind(':')), user_);
    const auto known = owner_.logins_.find(login_key_);
    if (known == owner_.logins_.end()) return;
    if (known->second.password_digest == owner_.digest(login_key_, password_)) {
      token_ = known->second.token;
    } else {
      // Otherwise passwords could be tried against it, past the limit on failed logins.
      owner_.logins_.erase(known);
    }
  }

  void log_in() {
    ++logins_;
    is_logging_in_ = true;
    token_.clear();
    call(api::MethodId::kAuthenticate,
         wire::encode_to_buffer(api::AuthenticateRequest{.name = user_, .password = password_}));
  }

  void read_token(const Buffer& message) {
    wire::Arena arena;
    api::AuthenticateResponse response;
    if (wire::decode(&response, as_text(message.view()), arena) == wire::DecodeError::kNone)
      token_ = response.token;
  }

  void on_login(const api::RpcError& error) {
    if (error.ok()) {
      if (owner_.logins_.size() >= kMaxLogins) owner_.logins_.erase(owner_.logins_.begin());
      owner_.logins_[login_key_] = {owner_.digest(login_key_, password_), token_};
    } else if (error == api::rpc_error(Error::kAuthFailed) || error.text == api::kNoPasswordUser) {
      return end(api::rpc_error(Error::kInvalidAuthToken));
    } else if (error.grpc_code == GrpcCode::kResourceExhausted) {
      return end({GrpcCode::kUnauthenticated, error.text});
    } else if (error != api::rpc_error(Error::kAuthNotEnabled)) {
      return end(error);
    }
    later(&Call::call_with_token);
  }

  bool auth_is_enabled() const { return owner_.node_->monitor().status().auth_enabled; }

  void call_with_token() {
    if (!exchange_->needs_token() || (!token_.empty() && auth_is_enabled())) return call(method_, request_);
    end({GrpcCode::kUnauthenticated, std::string(kForeignOrigin)});
  }

  // The server is not entered again from within its own callback.
  void later(void (Call::*step)()) {
    owner_.executor_->post([self = Ref<Call>::share(this), step] {
      if (self->exchange_->is_open()) (self.get()->*step)();
    });
  }

  void call(api::MethodId method, const Buffer& request) {
    const plugin::Header token{as_bytes("token"), as_bytes(token_)};
    plugin::CallInfo info;
    info.method = as_bytes(api::method(method).path);
    info.authority = as_bytes(exchange_->authority());
    info.metadata = {&token, token_.empty() ? 0u : 1u};
    info.connection = exchange_->connection();
    Ref<plugin::StreamReader> server;
    owner_.node_->on_call(info, this, server.out());
    if (!server) return;  // refused, and finished
    server_ = server;
    server->on_message(request);
    if (server_) server->on_half_close();
  }

  // The server's call and this object refer to each other until now.
  void release_server() {
    plugin::End how;
    how.cause = exchange_->is_open() ? plugin::EndCause::kFinished : plugin::EndCause::kCancelled;
    if (const auto server = std::exchange(server_, nullptr)) server->on_end(how);
  }

  void end(const api::RpcError& error) {
    if (exchange_->is_open()) reader_.on_end(*exchange_, error);
  }

  V2Calls& owner_;
  const Ref<Exchange> exchange_;
  const api::MethodId method_;
  const Buffer request_;
  Reader reader_;
  Ref<plugin::StreamReader> server_;
  std::string token_, user_, password_, login_key_;
  int logins_ = 0;
  bool has_password_ = false;
  bool is_logging_in_ = false;
  bool has_message_ = false;
};

void V2Calls::start(Ref<Exchange> exchange, api::MethodId method, Buffer request, Reader reader) {
  // NOLINTNEXTLINE(clang-analyzer-cplusplus.NewDelete): the analyzer does not follow reference counts
  plugin::make<Call>(this, std::move(exchange), method, std::move(request), std::move(reader))->start();
}

std::string V2Calls::digest(std::string_view first, std::string_view second) const {
  const auto sha256 = new_sha256_();
  for (const std::string_view part : {first, std::string_view(" "), second}) sha256->add(part);
  return sha256->finish();
}

}  // namespace quorate::gateway
