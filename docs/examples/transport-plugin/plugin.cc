// transport-frames: calls in length-prefixed frames, for both ends of a connection. See README.md.
#include <quorate/plugin/options.h>
#include <quorate/plugin/transport.h>

#include <deque>
#include <map>
#include <string>
#include <vector>

namespace {

using namespace quorate::plugin;  // NOLINT(google-build-using-namespace)

constexpr std::string_view kMagic = "QFRAMES1";
constexpr uint32_t kCancelled = 1, kResourceExhausted = 8, kUnavailable = 14;  // gRPC's status codes

enum Type : uint64_t { kOpen, kHeaders, kMessage, kEnd, kReset, kCredit, kPing, kPong, kDrain };

// Precedes `size` bytes: a message, or what encode() makes. Quorate's architectures are all little-endian.
struct Frame {
  Type type;
  uint64_t call = 0;
  uint64_t number = 0;  // kOpen: the timeout; kEnd, kReset: the status code; kCredit: messages
  uint64_t size = 0;
};

ByteView bytes(std::string_view text) { return {text.data(), text.size()}; }

// A method or a status text, and then each name and value.
std::string encode(ByteView text, View<Header> headers = {}) {
  std::string out;
  const auto add = [&](ByteView field) {
    out.append(reinterpret_cast<const char*>(&field.size), sizeof field.size)
        .append(field.chars(), field.size);
  };
  add(text);
  for (const Header& header : headers) add(header.name), add(header.value);
  return out;
}

bool decode(std::string_view in, ByteView* text, std::vector<Header>* headers) {
  std::vector<ByteView> fields;
  for (uint64_t size = 0; in.size() >= sizeof size; in.remove_prefix(size)) {
    std::memcpy(&size, in.data(), sizeof size);
    in.remove_prefix(sizeof size);
    if (size > in.size()) return false;
    fields.push_back(bytes(in.substr(0, size)));
  }
  if (fields.size() % 2 == 0) return false;
  *text = fields[0];
  for (size_t i = 1; i < fields.size(); i += 2) headers->push_back({fields[i], fields[i + 1]});
  return true;
}

bool exceeds(uint64_t amount, uint64_t limit) { return limit != 0 && amount > limit; }

// Either end of a call. A writer must not call the reader, so it only queues; the session's flush does the
// rest.
struct Call final : Counted<ServerWriter>, ClientWriter {
  void retain() noexcept override { Counted::retain(); }
  void release() noexcept override { Counted::release(); }
  void* query(const char*) noexcept override { return nullptr; }

  void write(View<Buffer> message) noexcept override {
    std::string whole;
    for (const Buffer& piece : message) whole.append(piece.chars(), piece.size());
    if (exceeds(whole.size(), max_message)) return reset(kResourceExhausted);
    enqueue({kMessage}, std::move(whole));
  }
  void headers(View<Header> metadata) noexcept override { enqueue({kHeaders}, encode({}, metadata)); }
  void finish(uint32_t code, ByteView text, View<Header> trailers) noexcept override {
    enqueue({kEnd, 0, code}, encode(text, trailers));
  }
  void half_close() noexcept override { finish(0, {}, {}); }
  void cancel() noexcept override { reset(kCancelled); }
  uint64_t queued_bytes() noexcept override { return queued; }
  void request(uint64_t messages) noexcept override {
    ungranted += messages;
    if (connection != nullptr) connection->request_flush();
  }

  void reset(uint32_t code) {
    if (reset_code == 0) reset_code = code;
    request(0);
  }
  void enqueue(Frame frame, std::string payload) {
    if (connection == nullptr || std::exchange(has_end, has_end || frame.type == kEnd)) return;
    queued += payload.size();
    is_blocked |= queued > connection->info().limits->send_mark / 2;
    queue.emplace_back(frame, std::move(payload));
    connection->request_flush();
  }

  Connection* connection = nullptr;  // null once the call has ended: the core may keep a writer for longer
  Ref<StreamReader> reader;
  std::deque<std::pair<Frame, std::string>> queue;
  uint64_t max_message = 0, queued = 0;
  uint64_t may_send = 1, may_receive = 1, ungranted = 0;  // credit, in messages
  uint32_t reset_code = 0;
  bool has_end = false, peer_has_ended = false, is_blocked = false;
};

// A server's session if it has a `handler`, and otherwise a client's.
class FrameSession final : public Counted<ClientSession> {
 public:
  FrameSession(Connection* connection, CallHandler* handler, DialEvents* events)
      : connection_(connection), limits_(*connection->info().limits), handler_(handler), events_(events) {
    const Buffer magic = Buffer::copy_of(bytes(kMagic));
    if (handler == nullptr) connection->send({&magic, 1});
    send({kPong});  // the first frame completes the handshake
    arm(limits_.handshake_timeout_ns);
  }

  Status open_call(const CallInfo& info, StreamReader* reader, ClientWriter** out) noexcept override {
    if (is_draining_) return Status(Code::kRetryable, "the connection takes no new calls");
    // The server has another clock, so the deadline travels as a timeout.
    const uint64_t now = connection_->now_ns();
    const uint64_t timeout = info.deadline_ns == 0 ? 0 : std::max(info.deadline_ns, now + 1) - now;
    send({kOpen, ++last_call_, timeout}, encode(info.method, info.metadata));
    Ref<Call> call = add_call(last_call_);
    call->reader = Ref<StreamReader>::share(reader);
    *out = call.detach();
    return {};
  }

  Status on_data(ByteView data) noexcept override {
    return guarded([&] {
      input_.append(data.chars(), data.size);
      is_pinging_ = false;
      size_t at = 0;
      for (Frame frame{};; at += frame.size) {
        at += take_skipped(input_.size() - at);
        if (input_.size() - at < sizeof frame) break;
        std::memcpy(&frame, input_.data() + at, sizeof frame);
        const bool is_too_large = exceeds(
            frame.size, frame.type == kMessage ? limits_.max_receive_message : limits_.max_header_bytes);
        if (!is_too_large && input_.size() - at - sizeof frame < frame.size) break;
        at += sizeof frame;
        if (is_too_large) {
          skip_ = std::exchange(frame.size, 0);
          refuse(frame.call, kResourceExhausted);
        } else if (!handle(frame, std::string_view(input_).substr(at, frame.size))) {
          return Status(Code::kInvalid, "an invalid frame of type " + std::to_string(frame.type));
        }
      }
      input_.erase(0, at);
      if (input_.empty()) input_.shrink_to_fit();
      if (is_ready_) arm(limits_.keepalive_interval_ns);
      connection_->request_flush();
      return charge(input_.size()) ? Status() : Status(Code::kInvalid, "the peer needs too much memory");
    });
  }

  // Calls take turns, one frame each, until the socket's queue is full.
  Status on_flush() noexcept override {
    return guarded([&] {
      for (bool has_sent = true; std::exchange(has_sent, false);)
        for (const auto& [id, call] : std::map(calls_)) has_sent |= flush(id, *call);
      if (is_draining_ && calls_.empty()) connection_->close(CloseMode::kGraceful);
      return Status();
    });
  }
  Status on_writable() noexcept override { return on_flush(); }

  Status on_timer(uint64_t) noexcept override {
    if (!is_ready_ || std::exchange(is_pinging_, true)) return Status(Code::kIo, "the peer does not answer");
    send({kPing});
    arm(limits_.keepalive_timeout_ns);
    return {};
  }
  Status on_eof() noexcept override {
    connection_->close(CloseMode::kGraceful);
    return {};
  }
  void on_closed(const Status& why) noexcept override {
    is_draining_ = true;
    while (!calls_.empty())
      end(calls_.begin()->first,
          {.cause = EndCause::kConnectionLost, .code = kUnavailable, .text = bytes(why.text())});
    charge(0);
  }
  void drain() noexcept override {
    if (!std::exchange(is_draining_, true) && handler_ != nullptr) send({kDrain});
    connection_->request_flush();
  }
  uint64_t open_calls() noexcept override { return calls_.size(); }

 private:
  // False: the peer has broken the protocol.
  bool handle(const Frame& frame, std::string_view payload) {
    if (!std::exchange(is_ready_, true) && events_ != nullptr) events_->on_ready();
    if (frame.type == kPing) acknowledge_ping();
    if (frame.type == kDrain && !std::exchange(is_draining_, true) && events_ != nullptr)
      events_->on_draining();
    ByteView text;
    std::vector<Header> list;
    if (frame.type > kDrain || (frame.type != kMessage && !decode(payload, &text, &list))) return false;
    const View<Header> headers(list.data(), list.size());
    if (frame.type == kOpen)
      return accept(frame, {.method = text, .metadata = headers, .connection = connection_});
    const auto found = calls_.find(frame.call);
    if (found == calls_.end()) return true;  // it has ended here meanwhile
    Call& call = *found->second;
    const auto code = static_cast<uint32_t>(frame.number);
    if (frame.type == kCredit) call.may_send += frame.number;
    if (frame.type == kReset) end(frame.call, {.cause = EndCause::kCancelled, .code = code});
    if (frame.type > kEnd || !call.reader) return true;
    if (call.peer_has_ended || (frame.type == kMessage && call.may_receive-- == 0)) return false;
    call.peer_has_ended = frame.type == kEnd;
    if (frame.type == kMessage) call.reader->on_message(Buffer::copy_of(bytes(payload)));
    if (frame.type == kHeaders && handler_ == nullptr) call.reader->on_headers(headers);
    if (frame.type == kEnd && handler_ != nullptr) call.reader->on_half_close();
    if (frame.type == kEnd && handler_ == nullptr)
      end(frame.call, {.code = code, .text = text, .trailers = headers});
    return true;
  }

  bool accept(const Frame& frame, CallInfo info) {
    if (handler_ == nullptr || frame.call <= std::exchange(last_call_, frame.call)) return false;
    if (is_draining_ || exceeds(calls_.size() + 1, limits_.max_concurrent_streams)) {
      refuse(frame.call, kUnavailable);
      return true;
    }
    if (frame.number != 0) info.deadline_ns = connection_->now_ns() + frame.number;
    const Ref<Call> call = add_call(frame.call);
    handler_->on_call(info, call.get(), call->reader.out());
    return true;
  }

  void acknowledge_ping() {
    const uint64_t now = connection_->now_ns();
    if (last_ping_ != 0 && now - last_ping_ < limits_.keepalive_min_time_ns) drain();
    last_ping_ = now;
    send({kPong});
  }

  // True: it has sent a frame of the call's queue.
  bool flush(uint64_t id, Call& call) {
    if (call.reset_code != 0) return refuse(id, call.reset_code), false;
    if (call.ungranted != 0) send({kCredit, id, call.ungranted});
    call.may_receive += std::exchange(call.ungranted, 0);
    if (call.queue.empty() || exceeds(connection_->queued_bytes() + 1, limits_.send_mark)) return false;
    if (call.queue.front().first.type == kMessage && call.may_send == 0) return false;
    auto [frame, payload] = std::move(call.queue.front());
    call.queue.pop_front();
    frame.call = id;
    send(frame, payload);
    call.queued -= payload.size();
    if (frame.type == kMessage) --call.may_send;
    if (frame.type == kEnd && handler_ != nullptr)
      end(id, {.code = static_cast<uint32_t>(frame.number)});
    else if (call.queued <= limits_.send_mark / 2 && std::exchange(call.is_blocked, false) && call.reader)
      call.reader->on_writable();
    return true;
  }

  Ref<Call> add_call(uint64_t id) {
    const Ref<Call>& call = calls_[id] = make<Call>();
    call->connection = connection_;
    call->max_message = limits_.max_send_message;
    return call;
  }
  void refuse(uint64_t id, uint32_t code) {
    send({kReset, id, code});
    end(id, {.cause = code == kCancelled ? EndCause::kCancelled : EndCause::kProtocolError, .code = code});
  }
  void end(uint64_t id, const End& how) {
    const auto node = calls_.extract(id);
    if (node.empty()) return;
    Call& call = *node.mapped();
    call.connection = nullptr;
    call.queue.clear();
    call.queued = 0;
    if (const Ref<StreamReader> reader = std::move(call.reader)) reader->on_end(how);
  }

  void send(Frame frame, std::string_view payload = encode({})) {
    frame.size = payload.size();
    const Buffer parts[] = {Buffer::copy_of({reinterpret_cast<const char*>(&frame), sizeof frame}),
                            Buffer::copy_of(bytes(payload))};
    connection_->send({parts, 2});
  }
  void arm(uint64_t after_ns) { connection_->arm(after_ns == 0 ? 0 : connection_->now_ns() + after_ns); }
  bool charge(uint64_t held) {
    return connection_->charge(static_cast<int64_t>(held - std::exchange(charged_, held)));
  }
  uint64_t take_skipped(uint64_t available) {
    const uint64_t taken = std::min(skip_, available);
    skip_ -= taken;
    return taken;
  }

  Connection* const connection_;  // valid until on_closed() has returned
  const TransportLimits limits_;
  CallHandler* const handler_;
  DialEvents* const events_;
  std::map<uint64_t, Ref<Call>> calls_;
  std::string input_;
  uint64_t skip_ = handler_ != nullptr ? kMagic.size() : 0;  // bytes: the magic, or a frame above its limit
  uint64_t charged_ = 0, last_call_ = 0, last_ping_ = 0;
  bool is_ready_ = false, is_pinging_ = false, is_draining_ = false;
};

struct FrameTransport final : Counted<Transport> {
  void* query(const char* id) noexcept override { return std::string_view(id) == kId ? this : nullptr; }
  ByteView alpn() noexcept override { return bytes("quorate-frames/1"); }
  Match match(ByteView first_bytes, ByteView) noexcept override {
    const std::string_view first(first_bytes.chars(), first_bytes.size);
    return first.starts_with(kMagic)   ? Match::kYes
           : kMagic.starts_with(first) ? Match::kNeedMore
                                       : Match::kNo;
  }
  Status serve(Connection* connection, CallHandler* handler, Session** out) noexcept override {
    return guarded([&] { return *out = new FrameSession(connection, handler, nullptr), Status(); });
  }
  Status dial(Connection* connection, const DialInfo& info, ClientSession** out) noexcept override {
    return guarded([&] { return *out = new FrameSession(connection, nullptr, info.events), Status(); });
  }
};

Status check_options(View<Option> options) noexcept {
  return guarded([&] { return OptionTable().apply(options); });
}

Status create(HostServices*, View<Option>, Object** out) noexcept {
  return guarded([&] { return *out = new FrameTransport, Status(); });
}

}  // namespace

QUORATE_PLUGIN(kTransport, "frames", "0.1.0", 0, create, check_options);
