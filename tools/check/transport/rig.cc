#include "tools/check/transport/rig.h"

#include <algorithm>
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
    for (const auto& [name, value] : metadata) list.push_back({lend(name), lend(value)});
  }
  plugin::View<plugin::Header> view() const { return {list.data(), list.size()}; }
  Lender lend;
  std::vector<plugin::Header> list;
};

// Marks a call into a Writer, which must not call back.
struct InWriter {
  explicit InWriter(const char* method) : scope(method) { name = method; }
  ~InWriter() { name = nullptr; }
  const NoBlock scope;
  static inline thread_local const char* name = nullptr;
};

// Overwrites its bytes when the last reference goes, which exposes a plugin that kept only a pointer.
struct TrackedBytes final : plugin::BufferControl {
  TrackedBytes(std::string_view text, std::shared_ptr<std::atomic<int>> counter)
      : bytes(lend(text)), alive(std::move(counter)) {
    ++*alive;
    free = [](BufferControl* control) noexcept { delete static_cast<TrackedBytes*>(control); };
  }
  ~TrackedBytes() { --*alive; }

  Lender lend;
  const plugin::ByteView bytes;
  const std::shared_ptr<std::atomic<int>> alive;
};

plugin::DialInfo dial_info(plugin::DialEvents* events, Lender&& lend) {
  plugin::DialInfo info;
  info.authority = lend("check.test:2380");
  info.events = events;
  return info;
}

}  // namespace

Socket::Socket(const plugin::TransportLimits& limits, uint64_t now_ns) : limits_(limits), now_(now_ns) {
  static std::atomic<uint64_t> last_id = 0;
  info_.id = ++last_id;
  info_.limits = &limits_;
  info_.local_address = as_bytes("127.0.0.1:2379");
  info_.remote_address = as_bytes("127.0.0.1:50000");
}

void Socket::touch() const {
  require(!is_gone_ || is_held(),
          "the plugin used its Connection after on_closed(), without a reference of its own; the host has "
          "freed it");
}

void Socket::send(plugin::View<plugin::Buffer> bytes) noexcept {
  touch();
  if (closing_ || is_gone_) return;
  for (const plugin::Buffer& buffer : bytes) queued_ += output_.emplace_back(buffer).size();
  if (queued_ > limits_.send_mark / 2) above_mark_ = true;
}

bool Socket::charge(int64_t bytes) noexcept {
  touch();
  charged_ += bytes;
  require(charged_ >= 0, "charge() gave back more memory than was charged");
  return bytes <= 0 || charged_ <= budget;
}

void Socket::close(plugin::CloseMode mode) noexcept {
  touch();
  closing_ = true;
  if (mode == plugin::CloseMode::kAbort) output_.clear(), queued_ = 0;
}

void* Socket::query(const char* id) noexcept {
  return offers_close_log && std::string_view(id) == CloseLog::kId ? static_cast<CloseLog*>(this) : nullptr;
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
    Lender lend;
    const plugin::ByteView bytes = lend(std::string_view(input_).substr(0, max_read));
    input_.erase(0, bytes.size);
    received_ += bytes.size;
    handle(no_block("on_data()", [&] { return session_->on_data(bytes); }));
  }
  if (is_open() && timer_ != 0 && timer_ <= now_) {
    was_due = true;
    timer_ = 0;
    handle(no_block("on_timer()", [&] { return session_->on_timer(now_); }));
  }
  if (is_open() && std::exchange(wants_flush_, false)) {
    was_due = true;
    handle(no_block("on_flush()", [&] { return session_->on_flush(); }));
  }
  if (closing_ && queued_ == 0) reset();
  return was_due;
}

void Socket::run(size_t max_read) {
  for (int i = 0; iterate(max_read); ++i)
    require(i < kMaxIterations, "the session never becomes idle: it keeps asking for a flush or its timer");
}

std::string Socket::take(size_t max) {
  std::string bytes;
  while (!output_.empty() && bytes.size() < max) {
    plugin::Buffer& front = output_.front();
    const uint64_t size = std::min<uint64_t>(front.size(), max - bytes.size());
    bytes.append(front.chars(), size);
    front = front.slice(size, front.size() - size);
    if (front.empty()) output_.pop_front();
  }
  queued_ -= bytes.size();
  if (queued_ <= limits_.send_mark / 2 && std::exchange(above_mark_, false) && is_open())
    handle(no_block("on_writable()", [&] { return session_->on_writable(); }));
  return bytes;
}

void Socket::advance(uint64_t ns) {
  const uint64_t end = now_ + ns;
  for (run(); is_open() && timer_ != 0 && timer_ <= end; run()) now_ = std::max(now_, timer_);
  now_ = end;
}

void Socket::end_input() {
  if (is_open()) handle(no_block("on_eof()", [&] { return session_->on_eof(); }));
  run();
}

void Socket::reset() {
  if (!session_) return;
  Ref<plugin::Session> session = std::move(session_);
  const NoBlock scope("on_closed()");
  session->on_closed(Status(plugin::Code::kIo, "connection reset by peer"));
  require(charged_ == 0, std::to_string(charged_) + " bytes are still charged after on_closed()");
  session.reset();
  output_.clear();
  queued_ = 0;
  is_gone_ = true;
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
  if (after_event) after_event();
}

void Call::on_message(plugin::Buffer message) noexcept {
  note("on_message()");
  require(!half_closed, "on_message() was called after on_half_close()");
  require(credit_-- > 0,
          "on_message() was called without credit; it starts at one, and request() adds to it");
  messages.push_back(as_text(message.view()));
  received_.push_back(std::move(message));
  if (after_event) after_event();
  if (!echoes) return;
  write(messages.back());
  request(1);
}

uint64_t Call::find_message_end(plugin::ByteView bytes) noexcept {
  const size_t newline = reads_lines ? as_text(bytes).find('\n') : std::string::npos;
  return newline == std::string::npos ? 0 : newline + 1;
}

void Call::on_half_close() noexcept {
  note("on_half_close()");
  require(!std::exchange(half_closed, true), "on_half_close() was called twice");
  if (echoes) finish();
  if (after_event) after_event();
}

void Call::on_writable() noexcept {
  note("on_writable()");
  ++writables;
  awaits_writable = false;
  if (after_event) after_event();
}

void Call::on_end(const plugin::End& end) noexcept {
  note("on_end()");
  ended = true;
  ended_without_credit = credit_ == 0;
  cause = end.cause;
  code = end.code;
  text = as_text(end.text);
  require_no_secret(text, "the status text of a call");
  trailers = copy_of(end.trailers);
}

plugin::Writer* Call::writer() const {
  if (server) return server.get();
  if (client) return client.get();
  return http.get();
}

void Call::write(std::string_view message) {
  if (http && !responded_) send_headers({});
  const size_t half = message.size() / 2;
  const plugin::Buffer pieces[] = {
      tracked_copy(message.substr(0, half)), {}, tracked_copy(message.substr(half))};
  const InWriter guard("write()");
  writer()->write({pieces, std::size(pieces)});
  awaits_writable |= writer()->queued_bytes() > send_mark;
}

void Call::write_in_parts(std::string_view message) {
  auto* parts = static_cast<plugin::LongMessage*>(server->query(plugin::LongMessage::kId));
  if (parts == nullptr || message.empty()) return write(message);
  const InWriter guard("begin() or piece()");
  parts->begin(message.size());
  for (size_t at = 0, size = 1; at < message.size(); at += size, size *= 7) {
    const plugin::Buffer piece = tracked_copy(message.substr(at, size));
    parts->piece({&piece, 1});
  }
}

plugin::Buffer Call::tracked_copy(std::string_view bytes) {
  auto* const tracked = new TrackedBytes(bytes, lent_buffers_);
  return {tracked, tracked->bytes.data, tracked->bytes.size};
}

void Call::release_writer() {
  server.reset();
  client.reset();
  http.reset();
  require(!is_held(),
          "the plugin keeps its reference to a reader after on_end() and the release of the writer");
  require(*lent_buffers_ == 0, "the plugin keeps the Buffers of a call that has ended");
  for (size_t i = 0; i < received_.size(); ++i)
    require(std::string_view(received_[i].chars(), received_[i].size()) == messages[i],
            "the bytes of a message changed after on_message(); a Buffer is immutable");
  received_.clear();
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
    server->finish(status, Lender()(why), Headers(metadata).view());
}

void Endpoint::reset() {
  socket->reset();
  for (const Ref<Call>& call : calls)
    require(call->ended, "a call got no on_end(); on_closed() must end every call that is open");
}

void Endpoint::forget_calls() {
  for (const Ref<Call>& call : calls) {
    require(call->ended, "a call got no on_end()");
    call->release_writer();
    call->disown();
  }
  calls.clear();
}

Endpoint::~Endpoint() {
  forget_calls();
  require(!socket->is_held(), "the plugin keeps its reference to a Connection that is closed");
  socket->disown();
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
  const auto socket = plugin::make<Socket>(plugin::TransportLimits(), kSecond);
  Ref<plugin::ClientSession> session;
  const Status dialled = transport_->dial(socket.get(), dial_info(&events, {}), session.out());
  socket->attach(std::move(session));
  socket->reset();
  socket->disown();
  return dialled.code() != plugin::Code::kUnsupported;
}

Server::Server(const Plugin& transport, const Ends& ends)
    : Endpoint(ends.server_limits, ends.server_clock_ns) {
  socket->set_remote_address(ends.client_address);
  socket->offers_close_log = ends.offers_close_log;
  const NoBlock scope("serve()");
  Ref<plugin::Session> session;
  CallHandler* const handler = ends.listener == Ends::kOnlyHttp ? nullptr : this;
  if (plugin::HttpTransport* http = transport.http(); http != nullptr && ends.listener != Ends::kOnlyCalls)
    require_ok(http->serve_http(socket.get(), handler, this, session.out()), "serve_http()");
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

void Server::feed(std::string_view bytes, size_t piece) {
  socket->run();
  socket->receive(bytes);
  socket->run(piece);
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
  if (after_call) after_call(*call);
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
  call->authority = as_text(request.authority);
  call->is_websocket = request.is_websocket != 0;
  if (after_call) after_call(*call);
  *out = call.detach();
}

Client::Client(const Plugin& transport, const Ends& ends)
    : Endpoint(ends.client_limits, ends.client_clock_ns) {
  const Status dialled =
      no_block("dial()", [&] { return transport->dial(socket.get(), dial_info(this, {}), &session_); });
  if (dialled.code() == plugin::Code::kUnsupported)
    skip("the plugin has no client side: dial() returns unsupported");
  require_ok(dialled, "dial()");
  require(session_ != nullptr, "dial() returned ok without a session");
  socket->attach(Ref<plugin::ClientSession>::adopt(session_));
}

Call& Client::open(const Metadata& metadata, uint64_t deadline_ns, std::string_view method) {
  require(socket->is_open(), "the client closed its connection " + socket->error());
  Headers headers(metadata);
  plugin::CallInfo info;
  info.method = headers.lend(method);
  info.metadata = headers.view();
  info.deadline_ns = deadline_ns;
  Call& call = *calls.emplace_back(plugin::make<Call>());
  const NoBlock scope("open_call()");
  require_ok(session_->open_call(info, &call, call.client.out()), "open_call()");
  require(call.client.get() != nullptr, "open_call() returned ok without a writer");
  return call;
}

Call* Client::try_open() {
  Ref<Call> call = plugin::make<Call>();
  if (session_->open_call({.method = as_bytes(kMethod)}, call.get(), call->client.out()).ok())
    return calls.emplace_back(std::move(call)).get();
  call->release_writer();
  call->disown();
  return nullptr;
}

Loopback::Loopback(const Plugin& plugin, const Ends& ends)
    : transport(plugin), client(transport, ends), server(transport, ends) {
  run();
  require(client.readies == 1, "on_ready() must be called once, when the client has reached the server");
}

bool Loopback::carry(bool to_server, size_t max) {
  Socket& from = to_server ? *client.socket : *server.socket;
  std::string& record = to_server ? client_bytes : server_bytes;
  const bool was_due = from.iterate();
  const std::string bytes = from.take(max);
  if (record.size() < 65536) record += bytes;
  (to_server ? server.socket : client.socket)->receive(bytes);
  return was_due || !bytes.empty();
}

void Loopback::run(std::mt19937_64* random) {
  const auto size = [&] { return random == nullptr ? 65536 : 1 + (*random)() % (1 << (*random)() % 13); };
  for (int i = 0;; ++i) {
    const bool client_worked = carry(true, size());
    if (!carry(false, size()) && !client_worked) return;
    require(i < kMaxIterations, "the client and the server never become idle");
  }
}

void Loopback::pass(uint64_t seconds) {
  for (uint64_t i = 0; i < 2 * seconds; ++i) {
    client.socket->advance(kSecond / 2);
    server.socket->advance(kSecond / 2);
    run();
  }
}

void require_end(const Call& call, uint32_t code, const std::string& what) {
  require(call.ended, what + " got no on_end()");
  require(call.code == code, what + " ended with code " + std::to_string(call.code) + " " + quote(call.text) +
                                 "; it must end with code " + std::to_string(code));
}

void require_echo(Loopback* net, const std::string& message) {
  const Call& call = net->unary(message);
  require_end(call, 0, "the client's call");
  require(call.messages == std::vector{message}, "a message did not come back as it was sent");
}

void require_metadata(const Metadata& found, const Metadata& sent, const std::string& what) {
  for (const auto& pair : sent) {
    if (std::ranges::find(found, pair) == found.end())
      fail(what + " lack " + quote(pair.first) + " with the value " + quote(pair.second));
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
