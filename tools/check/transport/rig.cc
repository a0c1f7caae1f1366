#include "tools/check/transport/rig.h"

#include <atomic>

#include "quorate/plugin/transport_threads.h"

namespace quorate::check {
namespace {

using plugin::Ref;
using plugin::Status;

constexpr int kMaxIterations = 1'000'000;

std::string as_text(plugin::ByteView bytes) { return {bytes.chars(), bytes.size}; }

Metadata copy_of(plugin::View<plugin::Header> list) {
  Metadata metadata;
  for (const plugin::Header& header : list)
    metadata.emplace_back(as_text(header.name), as_text(header.value));
  return metadata;
}

struct Headers {
  explicit Headers(const Metadata& metadata) {
    for (const auto& [name, value] : metadata) list.push_back({as_bytes(name), as_bytes(value)});
  }
  plugin::View<plugin::Header> view() const { return {list.data(), list.size()}; }
  std::vector<plugin::Header> list;
};

// Marks a call into a Writer, which must not call back.
struct InWriter {
  explicit InWriter(const char* method) { name = method; }
  ~InWriter() { name = nullptr; }
  static inline thread_local const char* name = nullptr;
};

plugin::DialInfo dial_info(plugin::DialEvents* events) {
  plugin::DialInfo info;
  info.authority = as_bytes("check.test:2380");
  info.events = events;
  return info;
}

}  // namespace

Socket::Socket(const plugin::TransportLimits& limits) : limits_(limits) {
  static std::atomic<uint64_t> last_id = 0;
  info_.id = ++last_id;
  info_.limits = &limits_;
  info_.local_address = as_bytes("127.0.0.1:2379");
  info_.remote_address = as_bytes("127.0.0.1:50000");
}

void Socket::send(plugin::View<plugin::Buffer> bytes) noexcept {
  for (const plugin::Buffer& buffer : bytes) output_.append(buffer.chars(), buffer.size());
  if (output_.size() > limits_.send_mark / 2) above_mark_ = true;
}

bool Socket::charge(int64_t bytes) noexcept {
  charged_ += bytes;
  require(charged_ >= 0, "charge() gave back more memory than was charged");
  return true;
}

void Socket::close(plugin::CloseMode mode) noexcept {
  closing_ = true;
  if (mode == plugin::CloseMode::kAbort) output_.clear();
}

void Socket::handle(const Status& status) {
  if (status.ok()) return;
  error_ = describe(status);
  reset();
}

bool Socket::iterate(size_t max_read) {
  bool was_due = false;
  if (is_open() && !paused_ && !input_.empty()) {
    was_due = true;
    std::string bytes = input_.substr(0, max_read);
    input_.erase(0, bytes.size());
    handle(session_->on_data(as_bytes(bytes)));
    // The bytes were only lent: a session that kept a pointer now reads something else.
    volatile char* const lent = bytes.data();
    for (size_t i = 0; i < bytes.size(); ++i) lent[i] = '?';
  }
  if (is_open() && timer_ != 0 && timer_ <= now_) {
    was_due = true;
    timer_ = 0;
    handle(session_->on_timer(now_));
  }
  if (is_open() && std::exchange(wants_flush_, false)) {
    was_due = true;
    handle(session_->on_flush());
  }
  if (closing_ && output_.empty()) reset();
  return was_due;
}

void Socket::run(size_t max_read) {
  for (int i = 0; iterate(max_read); ++i)
    require(i < kMaxIterations, "the session never becomes idle: it keeps asking for a flush or its timer");
}

std::string Socket::take(size_t max) {
  std::string bytes = output_.substr(0, max);
  output_.erase(0, bytes.size());
  if (output_.size() <= limits_.send_mark / 2 && std::exchange(above_mark_, false) && is_open())
    handle(session_->on_writable());
  return bytes;
}

void Socket::advance(uint64_t ns) {
  const uint64_t end = now_ + ns;
  for (run(); is_open() && timer_ != 0 && timer_ <= end; run()) now_ = timer_;
  now_ = end;
}

void Socket::end_input() {
  if (is_open()) handle(session_->on_eof());
  run();
}

void Socket::reset() {
  if (!session_) return;
  const Ref<plugin::Session> session = std::move(session_);
  session->on_closed(Status(plugin::Code::kIo, "connection reset by peer"));
  require(charged_ == 0, std::to_string(charged_) + " bytes are still charged after on_closed()");
}

void Call::note(const char* event) const {
  if (ended) fail(std::string(event) + " was called after on_end(), which must be the last");
  if (InWriter::name != nullptr)
    fail(std::string(event) + " was called from inside the writer's " + InWriter::name +
         "; ask for a flush and call it from there");
}

void Call::on_headers(plugin::View<plugin::Header> list) noexcept {
  note("on_headers()");
  headers = copy_of(list);
}

void Call::on_message(plugin::Buffer message) noexcept {
  note("on_message()");
  require(!half_closed, "on_message() was called after on_half_close()");
  require(credit_-- > 0,
          "on_message() was called without credit; it starts at one, and request() adds to it");
  messages.push_back(as_text(message.view()));
  if (!echoes) return;
  write(messages.back());
  request(1);
}

void Call::on_half_close() noexcept {
  note("on_half_close()");
  require(!std::exchange(half_closed, true), "on_half_close() was called twice");
  if (echoes) finish();
}

void Call::on_writable() noexcept {
  note("on_writable()");
  ++writables;
}

void Call::on_end(const plugin::End& end) noexcept {
  note("on_end()");
  ended = true;
  cause = end.cause;
  code = end.code;
  text = as_text(end.text);
  trailers = copy_of(end.trailers);
}

plugin::Writer* Call::writer() const {
  if (server) return server.get();
  if (client) return client.get();
  return http.get();
}

void Call::write(std::string_view message) {
  if (http && !responded_) send_headers({});
  // In two pieces, which are one message.
  const plugin::Buffer whole = plugin::Buffer::copy_of(as_bytes(message));
  const uint64_t half = whole.size() / 2;
  const plugin::Buffer pieces[] = {whole.slice(0, half), whole.slice(half, whole.size() - half)};
  const InWriter guard("write()");
  writer()->write({pieces, 2});
}

void Call::request(uint64_t count) {
  const InWriter guard("request()");
  credit_ += count;
  writer()->request(count);
}

void Call::half_close() {
  const InWriter guard("half_close()");
  client->half_close();
}

void Call::cancel() {
  const InWriter guard("cancel()");
  client->cancel();
}

void Call::send_headers(const Metadata& metadata) {
  const InWriter guard(http ? "respond()" : "headers()");
  responded_ = true;
  if (http)
    http->respond(200, Headers(metadata).view(), plugin::HttpWriter::kStreamed);
  else
    server->headers(Headers(metadata).view());
}

void Call::finish(uint32_t status, std::string_view why, const Metadata& metadata) {
  if (http && !responded_) send_headers({});
  const InWriter guard("finish()");
  if (http)
    http->finish();
  else
    server->finish(status, as_bytes(why), Headers(metadata).view());
}

void Endpoint::reset() {
  socket->reset();
  for (const Ref<Call>& call : calls)
    require(call->ended, "a call got no on_end(); on_closed() must end every call that is open");
}

Endpoint::~Endpoint() {
  for (const Ref<Call>& call : calls) {  // a writer may hold its reader
    call->server.reset();
    call->client.reset();
    call->http.reset();
  }
}

Plugin::Plugin(const Target& target) : root_(target.create(host_.get())) {
  transport_ = static_cast<plugin::Transport*>(root_->query(plugin::Transport::kId));
  require(transport_ != nullptr,
          "query(Transport::kId) returned null; the root object must return its Transport");
}

plugin::HttpTransport* Plugin::http() const {
  return static_cast<plugin::HttpTransport*>(transport_->query(plugin::HttpTransport::kId));
}

Plugin Plugin::instance() const {
  auto* const threaded =
      static_cast<plugin::ThreadedTransport*>(transport_->query(plugin::ThreadedTransport::kId));
  Ref<plugin::Transport> created;
  require_ok(threaded->create_instance(created.out()), "create_instance()");
  require(created.get() != nullptr, "create_instance() returned ok without a transport");
  Plugin result = *this;
  result.transport_ = created.get();
  result.root_ = std::move(created);
  require(http() == nullptr || result.http() != nullptr,
          "the root offers HttpTransport, but its instance does not");
  return result;
}

bool Plugin::can_dial() const {
  struct Ignored final : plugin::DialEvents {
    void on_ready() noexcept override {}
    void on_draining() noexcept override {}
  } events;
  const auto socket = plugin::make<Socket>(plugin::TransportLimits());
  Ref<plugin::ClientSession> session;
  const Status dialled = transport_->dial(socket.get(), dial_info(&events), session.out());
  socket->attach(std::move(session));
  socket->reset();
  return dialled.code() != plugin::Code::kUnsupported;
}

Server::Server(const Plugin& transport, const plugin::TransportLimits& limits) : Endpoint(limits) {
  Ref<plugin::Session> session;
  if (plugin::HttpTransport* http = transport.http())
    require_ok(http->serve_http(socket.get(), this, this, session.out()), "serve_http()");
  else
    require_ok(transport->serve(socket.get(), this, session.out()), "serve()");
  require(session.get() != nullptr, "serve() returned ok without a session");
  socket->attach(std::move(session));
}

Call& Server::only_call() {
  std::string why = "the server got " + std::to_string(calls.size()) + " calls, but one was sent";
  if (!socket->error().empty()) why += "; its session returned " + socket->error();
  require(calls.size() == 1, why);
  return *calls[0];
}

void Server::on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer,
                     plugin::StreamReader** out) noexcept {
  require(info.connection == socket.get(), "CallInfo::connection is not the session's connection");
  if (refuses_with != 0) return writer->finish(refuses_with, as_bytes("refused"), {});
  Ref<Call> call = calls.emplace_back(plugin::make<Call>());
  call->server = Ref<plugin::ServerWriter>::share(writer);
  call->echoes = echoes;
  call->method = as_text(info.method);
  call->headers = copy_of(info.metadata);
  call->deadline_ns = info.deadline_ns;
  *out = call.detach();
}

void Server::on_request(const plugin::HttpRequest& request, plugin::HttpWriter* writer,
                        plugin::HttpReader** out) noexcept {
  require(request.connection == socket.get(), "HttpRequest::connection is not the session's connection");
  Ref<Call> call = calls.emplace_back(plugin::make<Call>());
  call->http = Ref<plugin::HttpWriter>::share(writer);
  call->echoes = echoes;
  call->method = as_text(request.method) + " " + as_text(request.target);
  call->headers = copy_of(request.headers);
  *out = call.detach();
}

Client::Client(const Plugin& transport, const plugin::TransportLimits& limits) : Endpoint(limits) {
  const Status dialled = transport->dial(socket.get(), dial_info(this), &session_);
  if (dialled.code() == plugin::Code::kUnsupported)
    skip("the plugin has no client side: dial() returns unsupported");
  require_ok(dialled, "dial()");
  require(session_ != nullptr, "dial() returned ok without a session");
  socket->attach(Ref<plugin::ClientSession>::adopt(session_));
}

Call& Client::open(const Metadata& metadata, uint64_t deadline_ns) {
  require(socket->is_open(), "the client closed its connection " + socket->error());
  const Headers headers(metadata);
  plugin::CallInfo info;
  info.method = as_bytes(kMethod);
  info.metadata = headers.view();
  info.deadline_ns = deadline_ns;
  Call& call = *calls.emplace_back(plugin::make<Call>());
  require_ok(session_->open_call(info, &call, call.client.out()), "open_call()");
  require(call.client.get() != nullptr, "open_call() returned ok without a writer");
  return call;
}

Loopback::Loopback(const Target& target, const plugin::TransportLimits& server_limits)
    : transport(target), client(transport), server(transport, server_limits) {
  run();
  require(client.readies == 1, "on_ready() must be called once, when the client has reached the server");
}

void Loopback::run(std::mt19937_64* random) {
  const auto carry = [&](Socket& from, Socket& to, std::string* record) {
    const bool was_due = from.iterate();
    const std::string bytes =
        from.take(random == nullptr ? 65536 : 1 + (*random)() % (1 << (*random)() % 13));
    if (record->size() < 65536) *record += bytes;
    to.receive(bytes);
    return was_due || !bytes.empty();
  };
  for (int i = 0;; ++i) {
    const bool client_worked = carry(*client.socket, *server.socket, &client_bytes);
    if (!carry(*server.socket, *client.socket, &server_bytes) && !client_worked) return;
    require(i < kMaxIterations, "the client and the server never become idle");
  }
}

Call& Loopback::unary(std::string_view message) {
  Call& call = client.open();
  call.write(message);
  call.half_close();
  run();
  return call;
}

}  // namespace quorate::check
