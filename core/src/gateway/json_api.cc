#include "gateway/json_api.h"

#include <algorithm>
#include <charconv>
#include <memory>
#include <optional>

#include "api/errors.h"
#include "api/method.h"
#include "gateway/json_queue.h"
#include "gateway/json_syntax.h"
#include "gateway/json_transcoder.h"
#include "quorate/plugin/json_string.h"
#include "wire/base64.h"
#include "wire/codec.h"
#include "wire/json.h"

namespace quorate::gateway {
namespace {

using api::GrpcCode;
using plugin::Buffer;
using plugin::View;

// Translates one call in both directions: to the transport it is the reader of a request, and to the server
// it is the writer of a gRPC call.
class JsonCall final : public plugin::Counted<plugin::ServerWriter>,
                       public plugin::HttpReader,
                       private plugin::LongMessage {
 public:
  JsonCall(const Request& request, const api::Method* method, plugin::HttpWriter* http, Executor* workers)
      : method_(method),
        workers_(workers),
        http_(plugin::Ref<plugin::HttpWriter>::share(http)),
        allow_origin_(request.allow_origin),
        connection_(request.head.connection) {}

  void retain() noexcept override { Counted::retain(); }
  void release() noexcept override { Counted::release(); }
  void* query(const char* id) noexcept override {
    return std::string_view(id) == LongMessage::kId ? static_cast<LongMessage*>(this) : nullptr;
  }

  // From now on every response and error is a text message.
  void accept_websocket(bool has_bearer) {
    static constexpr Field kProtocol[] = {{"sec-websocket-protocol", "Bearer"}};
    send_head(http_.get(), allow_origin_, 101, std::span(kProtocol, has_bearer ? 1 : 0), 0);
    is_websocket_ = is_started_ = true;
  }
  // Returns the reader for the transport, or null if the server has responded already.
  plugin::HttpReader* start(plugin::CallHandler* calls, const plugin::CallInfo& info) {
    calls->on_call(info, this, server_.out());
    if (!server_ && !ending_) return refuse(GrpcCode::kInternal, "no handler accepted the call");
    retain();
    return this;
  }
  // Fails a request that the server never sees.
  plugin::HttpReader* refuse(GrpcCode code, std::string_view why) {
    end_response(code, why, false);
    return nullptr;
  }

  // ---- The request --------------------
  uint64_t find_message_end(plugin::ByteView data) noexcept override {
    return has_object_stream() ? splitter_.find_end(as_text(data)) : 0;
  }
  void on_headers(View<plugin::Header>) noexcept override {}
  void on_message(Buffer message) noexcept override {
    if (!is_open()) return;
    const std::string_view json = skip_blank(as_text(message.view()));
    if (json.empty() || (has_request_ && !is_bidi())) return http_->request(1);
    std::optional<Buffer> request = decode(json);
    if (!request) return;
    message = Buffer();  // not needed while the server works
    has_request_ = true;
    server_->on_message(std::move(*request));
  }
  void on_half_close() noexcept override {
    if (is_open() && !is_bidi() && !std::exchange(has_request_, true))
      server_->on_message(Buffer());  // as "{}"
    if (is_open()) server_->on_half_close();
  }
  void on_writable() noexcept override {
    if (queue_) send_queued();
    if (queue_ && queue_->is_converting()) return;
    if (is_open() && !is_congested(connection_, http_.get())) server_->on_writable();
  }
  void on_end(const plugin::End& end) noexcept override {
    queue_.reset();
    http_.reset();
    if (server_) std::exchange(server_, nullptr)->on_end(end);
  }

  // ---- The response --------------------
  void headers(View<plugin::Header>) noexcept override {}
  uint64_t queued_bytes() noexcept override {
    return (http_ ? http_->queued_bytes() : 0) + (queue_ ? queue_->bytes() : 0);
  }
  void request(uint64_t messages) noexcept override {
    if (is_open()) http_->request(messages);
  }
  void write(View<Buffer> message) noexcept override {
    constexpr uint64_t kSmall = 8u << 10;  // bytes; converted at once if the client keeps up
    if (!is_open() || long_left_ != 0) return;
    const uint64_t size = size_of(message);
    if (size <= kSmall && !queue_ && !is_congested(connection_, http_.get())) return send_now(message, size);
    const uint64_t text_size = envelope().prefix.size() +
                               JsonTranscoder::measure(*method_->response, message, size) +
                               envelope().suffix.size();
    begin_queued(size, text_size);
    add_queued(message);
  }
  void finish(uint32_t code, plugin::ByteView why, View<plugin::Header>) noexcept override {
    end_response(static_cast<GrpcCode>(code), as_text(why), is_stream());
  }

 private:
  // How the response ends once its queued messages are sent.
  struct Ending {
    GrpcCode code;
    std::string why;
    bool in_envelope;
  };

  static uint64_t size_of(View<Buffer> pieces) {
    uint64_t size = 0;
    for (const Buffer& piece : pieces) size += piece.size();
    return size;
  }
  bool is_open() const { return http_ && !ending_; }
  bool is_stream() const { return method_->kind != api::MethodKind::kUnary; }
  bool is_bidi() const { return method_->kind == api::MethodKind::kBidi; }
  bool has_object_stream() const { return is_bidi() || is_websocket_; }
  std::string_view envelope_end() const { return is_websocket_ ? "}" : "}\n"; }
  Envelope envelope() const { return is_stream() ? Envelope{"{\"result\":", envelope_end()} : Envelope(); }

  void begin(uint64_t size) noexcept override {
    if (!is_open() || long_left_ != 0) return;
    long_left_ = size;
    begin_queued(size, plugin::HttpWriter::kStreamed);
    // Not for streams: many watchers share their pieces.
    if (workers_ != nullptr && !is_stream())
      queue_->use_workers(workers_, [this] { plugin::Ref<JsonCall>::share(this)->on_writable(); });
    send_queued();
  }
  void piece(View<Buffer> data) noexcept override {
    const uint64_t size = size_of(data);
    if (!is_open() || size == 0) return;
    if (size > long_left_) return abort();
    long_left_ -= size;
    add_queued(data);
  }

  void send_now(View<Buffer> message, uint64_t size) {
    std::string json;
    json.reserve(size + size / 2 + 160);
    json += envelope().prefix;
    JsonTranscoder transcoder(*method_->response, size, &json);
    for (const Buffer& piece : message)
      if (!transcoder.feed(as_text(piece.view()), &json)) return abort();
    if (!transcoder.is_done()) return abort();
    json += envelope().suffix;
    start_response(json.size());
    send_body(http_.get(), json);
  }
  void begin_queued(uint64_t size, uint64_t text_size) {
    start_response(text_size);
    if (!queue_) queue_ = std::make_unique<JsonQueue>(*method_->response, envelope(), connection_);
    queue_->begin(size, text_size);
  }
  void add_queued(View<Buffer> data) { queue_->add(data) ? send_queued() : abort(); }
  void send_queued() {
    if (!queue_->send(http_.get())) return abort();
    if (!queue_->is_done()) return;
    queue_.reset();
    if (const std::unique_ptr<Ending> ending = std::move(ending_))
      end_response(ending->code, ending->why, ending->in_envelope);
  }

  // `size` is that of the first message.
  void start_response(uint64_t size) {
    static constexpr Field kFields[] = {{"content-type", kJson},
                                        {"grpc-metadata-content-type", "application/grpc"}};
    if (std::exchange(is_started_, true)) return;
    send_head(http_.get(), allow_origin_, 200, kFields, is_stream() ? plugin::HttpWriter::kStreamed : size);
  }
  void abort() {
    queue_.reset();
    std::exchange(http_, nullptr)->abort();
  }

  void end_response(GrpcCode code, std::string_view why, bool in_envelope) {
    if (!is_open()) return;
    const bool can_send_error = !is_started_ || in_envelope || is_websocket_;
    if (long_left_ != 0 || (code != GrpcCode::kOk && !can_send_error)) return abort();
    if (queue_) {
      ending_ = std::make_unique<Ending>(Ending{code, std::string(why), in_envelope});
      return;
    }
    code == GrpcCode::kOk ? start_response(0) : send_error(code, why, in_envelope);
    std::exchange(http_, nullptr)->finish();
  }
  void send_error(GrpcCode code, std::string_view why, bool in_envelope) {
    std::string json = in_envelope ? "{\"error\":{\"code\":" : "{\"code\":";
    json += std::to_string(static_cast<int>(code));
    if (!why.empty()) {
      json += ",\"message\":";
      plugin::append_json_string(why, &json);
    }
    json += '}';
    if (in_envelope) json += envelope_end();
    if (!std::exchange(is_started_, true)) {
      const Field fields[] = {{"content-type", kJson}, {"www-authenticate", why}};
      send_head(http_.get(), allow_origin_, static_cast<uint32_t>(api::http_status(code)),
                std::span(fields, code == GrpcCode::kUnauthenticated ? 2 : 1), json.size());
    }
    send_body(http_.get(), json);
  }

  // Ends the call for the client and for the server.
  std::nullopt_t reject(GrpcCode code, std::string_view why, bool in_envelope) {
    end_response(code, why, in_envelope);
    plugin::End end;
    end.cause = plugin::EndCause::kProtocolError;
    end.code = static_cast<uint32_t>(code);
    end.text = as_bytes(why);
    std::exchange(server_, nullptr)->on_end(end);
    return std::nullopt;
  }

  // What follows the first object is ignored, as in etcd.
  std::optional<Buffer> decode(std::string_view json) {
    constexpr size_t kForStructure = 8u << 20;  // bytes; an empty object takes some hundred
    if (has_object_stream() && !json.starts_with('{'))
      return reject(GrpcCode::kInvalidArgument, "each request of a stream must be a JSON object", is_bidi());
    const wire::MessageTable& table = *method_->request;
    wire::Arena arena(2 * json.size() + kForStructure);
    void* message = std::memset(arena.allocate(table.size), 0, table.size);
    if (const wire::JsonResult result = wire::from_json(table, message, json, arena); !result.ok) {
      const std::string syntax = syntax_error(json);
      return reject(GrpcCode::kInvalidArgument, syntax.empty() ? result.error : syntax, is_bidi());
    }
    wire::Writer binary;
    wire::encode(table, message, binary);
    const uint64_t limit = connection_->info().limits->max_receive_message;
    if (limit == 0 || binary.size() <= limit) return binary.take();
    return reject(GrpcCode::kResourceExhausted,
                  "grpc: received message larger than max (" + std::to_string(binary.size()) + " vs. " +
                      std::to_string(limit) + ")",
                  is_stream());
  }

  const api::Method* const method_;           // null for an unknown path, which is refused
  Executor* const workers_;                   // may be null
  plugin::Ref<plugin::HttpWriter> http_;      // null once the response is complete or the request has ended
  plugin::Ref<plugin::StreamReader> server_;  // holds this object in turn, until on_end
  std::unique_ptr<JsonQueue> queue_;          // null while nothing waits
  std::unique_ptr<Ending> ending_;
  const std::string allow_origin_;
  plugin::Connection* const connection_;  // valid while http_ is set
  uint64_t long_left_ = 0;                // bytes of a long message that the server has yet to supply
  JsonSplitter splitter_;
  bool is_websocket_ = false;
  bool is_started_ = false;
  bool has_request_ = false;
};

// "3S" in gRPC's notation. False if it is anything else.
bool parse_timeout(std::string_view timeout, uint64_t* ns) {
  constexpr std::string_view kUnits = "numSMH";
  constexpr uint64_t kScale[] = {1, 1'000, 1'000'000, 1'000'000'000, 60'000'000'000, 3'600'000'000'000};
  const size_t unit = kUnits.find(timeout.back());
  const char* end = timeout.data() + timeout.size() - 1;
  uint64_t count = 0;
  const std::from_chars_result parsed = std::from_chars(timeout.data(), end, count);
  if (unit == std::string_view::npos || parsed.ec != std::errc() || parsed.ptr != end) return false;
  *ns = std::min<uint64_t>(count, INT64_MAX / kScale[unit]) * kScale[unit];
  return true;
}

// Browsers cannot set headers on a WebSocket; they send "Sec-WebSocket-Protocol: Bearer, <token>".
std::string_view websocket_token(const Request& request) {
  constexpr std::string_view kPrefix = "Bearer,";
  const std::string_view protocol = request.header("sec-websocket-protocol");
  return protocol.starts_with(kPrefix) ? skip_blank(protocol.substr(kPrefix.size())) : std::string_view();
}

std::string_view token_of(const Request& request) {
  constexpr std::string_view kScheme = "Bearer ";
  std::string_view token = request.header("authorization");
  if (token.empty()) token = request.header("token");
  if (token.empty() && request.head.is_websocket != 0) token = websocket_token(request);
  while (token.starts_with(kScheme)) token.remove_prefix(kScheme.size());
  return token;
}

// The token and the Grpc-Metadata-* headers. Returns what is wrong with them, or nothing.
std::string read_metadata(const Request& request, wire::Arena& arena, std::vector<plugin::Header>* out) {
  constexpr std::string_view kPrefix = "grpc-metadata-";
  if (const std::string_view token = token_of(request); !token.empty())
    out->push_back({as_bytes("authorization"), as_bytes(token)});
  for (const plugin::Header& header : request.head.headers) {
    const std::string_view name = as_text(header.name);
    if (!name.starts_with(kPrefix)) continue;
    std::string_view value = as_text(header.value);
    if (name.ends_with("-bin") && !wire::decode_base64(as_text(header.value), arena, &value))
      return std::string("invalid binary header ").append(name).append(": illegal base64 data");
    out->push_back({as_bytes(name.substr(kPrefix.size())), as_bytes(value)});
  }
  return {};
}

const api::Method* find_route(std::string_view path) {
  constexpr std::string_view kBeta = "/v3beta/";
  if (!path.starts_with(kBeta)) return api::find_gateway(path);
  return api::find_gateway(std::string("/v3/").append(path.substr(kBeta.size())));
}

plugin::HttpReader* serve(plugin::CallHandler* calls, const std::function<bool()>& verifies_tokens,
                          Executor* workers, const Request& request, plugin::HttpWriter* writer) {
  plugin::Connection* connection = request.head.connection;
  const api::Method* method = find_route(request.path);
  const auto call = plugin::make<JsonCall>(request, method, writer, workers);
  const bool is_websocket = request.head.is_websocket != 0;
  if (method == nullptr) return call->refuse(GrpcCode::kNotFound, "Not Found");
  if (request.method != "POST" && !is_websocket)
    return call->refuse(GrpcCode::kUnimplemented, "Method Not Allowed");
  if (request.needs_token && (token_of(request).empty() || !verifies_tokens()))
    return call->refuse(GrpcCode::kPermissionDenied, kForeignOrigin);
  plugin::CallInfo info;
  if (const std::string_view timeout = request.header("grpc-timeout"); !timeout.empty()) {
    uint64_t ns = 0;
    if (!parse_timeout(timeout, &ns))
      return call->refuse(GrpcCode::kInvalidArgument, "invalid grpc-timeout: " + std::string(timeout));
    if (ns != 0) info.deadline_ns = connection->now_ns() + ns;
  }
  wire::Arena arena;
  std::vector<plugin::Header> metadata;
  if (const std::string error = read_metadata(request, arena, &metadata); !error.empty())
    return call->refuse(GrpcCode::kInvalidArgument, error);
  info.method = as_bytes(method->path);
  info.authority = request.head.authority;
  info.metadata = {metadata.data(), metadata.size()};
  info.connection = connection;
  if (is_websocket) call->accept_websocket(request.header("sec-websocket-protocol").starts_with("Bearer"));
  // NOLINTNEXTLINE(clang-analyzer-cplusplus.NewDelete): the analyzer does not follow reference counts
  return call->start(calls, info);
}

}  // namespace

bool has_object_stream(const plugin::HttpRequest& head) {
  const std::string_view target = as_text(head.target);
  std::string path;
  if (!percent_decode(target.substr(0, target.find('?')), false, &path)) return false;
  const api::Method* method = find_route(path);
  return method != nullptr && (method->kind == api::MethodKind::kBidi || head.is_websocket != 0);
}

void add_json_api(Router* router, plugin::CallHandler* calls, const std::function<bool()>& verifies_tokens,
                  Executor* workers) {
  for (const char* prefix : {"/v3/", "/v3beta/"}) {
    router->add_raw(plugin::ListenerRole::kClient, prefix,
                    [calls, verifies_tokens, workers](const Request& request, plugin::HttpWriter* writer) {
                      return serve(calls, verifies_tokens, workers, request, writer);
                    });
  }
}

}  // namespace quorate::gateway
