#include "socket_script.h"

#include <gtest/gtest.h>
#include <sys/epoll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>

#include "quorate/plugin/auth_channel.h"

namespace quorate::host::script {
namespace {

using plugin::Buffer;
using plugin::ByteView;
using plugin::Code;
using plugin::Status;

std::string_view text_of(ByteView bytes) { return {bytes.chars(), bytes.size}; }
Buffer buffer_of(std::string_view text) { return Buffer::copy_of({text.data(), text.size()}); }
std::string text_of(const Status& status) { return status.ok() ? "ok" : status.text(); }

SocketAddress address_of(const std::string& text) {
  std::vector<SocketAddress> addresses;
  EXPECT_TRUE(resolve(text, false, &addresses).ok());
  return addresses.at(0);
}

class RecordingLog final : public plugin::Counted<plugin::Log> {
 public:
  explicit RecordingLog(Script& script) : script_(script) {}
  bool enabled(plugin::LogLevel) noexcept override { return true; }
  void write(plugin::LogLevel, ByteView message, ByteView fields) noexcept override {
    script_.record(nullptr, std::string("log: ").append(text_of(message)).append(text_of(fields)));
  }

 private:
  Script& script_;
};

class RecordingSession final : public plugin::Counted<plugin::ClientSession> {
 public:
  RecordingSession(Script& script, plugin::Connection* connection)
      : script_(script), link_(script.link_of(connection->info().id)) {
    link_.has_session = true;
    ++link_.sessions_begun;
    script_.record(&link_, std::string("session for '").append(text_of(connection->info().principal)) + "'");
  }

  Status on_data(ByteView bytes) noexcept override {
    script_.record(&link_, "on_data", text_of(bytes));
    link_.received += text_of(bytes);
    return text_of(bytes).find(kBadData) == std::string::npos ? Status() : Status(Code::kInvalid, "bad data");
  }
  Status on_writable() noexcept override { return note("on_writable"); }
  Status on_flush() noexcept override { return note("on_flush"); }
  Status on_timer(uint64_t) noexcept override { return note("on_timer"); }
  Status on_eof() noexcept override { return note("on_eof"); }
  void on_closed(const Status& why) noexcept override {
    script_.record(&link_, "on_closed: " + text_of(why));
    link_.has_session = false;
    ++link_.sessions_closed;
  }
  void drain() noexcept override { script_.record(&link_, "drain"); }
  uint64_t open_calls() noexcept override { return 0; }
  Status open_call(const plugin::CallInfo&, plugin::StreamReader*, plugin::ClientWriter**) noexcept override {
    return Status(Code::kUnsupported);
  }

 private:
  Status note(const char* event) {
    script_.record(&link_, event);
    return {};
  }

  Script& script_;
  Link& link_;
};

class RecordingTransport final : public plugin::Counted<plugin::Transport> {
 public:
  explicit RecordingTransport(Script& script) : script_(script) {}

  plugin::Match match(ByteView first, ByteView) noexcept override {
    if (text_of(first).starts_with(kPreface)) return plugin::Match::kYes;
    return std::string_view(kPreface).starts_with(text_of(first)) ? plugin::Match::kNeedMore
                                                                  : plugin::Match::kNo;
  }
  ByteView alpn() noexcept override { return {"script", 6}; }
  Status serve(plugin::Connection* connection, plugin::CallHandler*,
               plugin::Session** out) noexcept override {
    *out = new RecordingSession(script_, connection);
    return {};
  }
  Status dial(plugin::Connection* connection, const plugin::DialInfo&,
              plugin::ClientSession** out) noexcept override {
    *out = new RecordingSession(script_, connection);
    return {};
  }

 private:
  Script& script_;
};

class RecordingFilter final : public plugin::Counted<plugin::Filter>, public plugin::FilterEnd {
 public:
  RecordingFilter(Script& script, Link& link, plugin::Side side)
      : script_(script), link_(link), speaks_first_(side == plugin::Side::kClient) {}

  void* query(const char* id) noexcept override {
    return std::strcmp(id, FilterEnd::kId) == 0 ? static_cast<FilterEnd*>(this) : nullptr;
  }
  bool has_ended() noexcept override { return has_ended_; }

  Status from_wire(ByteView bytes, plugin::FilterSink* sink) noexcept override {
    script_.record(&link_, "from_wire", text_of(bytes));
    std::string plaintext;
    for (const char byte : text_of(bytes)) {
      if (byte == kBadRecord) {
        if (!is_secured_) emit("alert", sink);
        return Status(Code::kInvalid, "bad record");
      }
      if (!is_secured_) {
        if (byte == '\n') end_handshake(sink);
      } else if (byte == kCloseNotify) {
        has_ended_ = true;
      } else if (!has_ended_) {
        plaintext += byte;
      }
    }
    if (!plaintext.empty()) sink->plaintext({plaintext.data(), plaintext.size()});
    return {};
  }
  Status to_wire(plugin::View<Buffer> plaintext, plugin::FilterSink* sink) noexcept override {
    script_.record(&link_, "to_wire");
    emit("~", sink);
    sink->to_wire(plaintext);
    return {};
  }
  Status resume(plugin::FilterSink* sink) noexcept override {
    script_.record(&link_, "resume");
    if (speaks_first_) send_hello(sink);
    return {};
  }
  Status close(plugin::FilterSink* sink) noexcept override {
    script_.record(&link_, "close the filter");
    emit({&kCloseNotify, 1}, sink);
    return {};
  }

 private:
  static void emit(std::string_view text, plugin::FilterSink* sink) {
    const Buffer bytes = buffer_of(text);
    sink->to_wire({&bytes, 1});
  }
  void send_hello(plugin::FilterSink* sink) {
    if (!std::exchange(has_sent_hello_, true)) emit(kHello, sink);
  }
  void end_handshake(plugin::FilterSink* sink) {
    is_secured_ = true;
    send_hello(sink);
    sink->secured({"script", 6}, {"alice", 5});
  }

  Script& script_;
  Link& link_;
  const bool speaks_first_;
  bool has_sent_hello_ = false, is_secured_ = false, has_ended_ = false;
};

class RecordingChannel final : public plugin::Counted<plugin::Channel> {
 public:
  explicit RecordingChannel(Script& script) : script_(script) {}
  Status secure(const plugin::ConnectionInfo& info, plugin::Side side, ByteView, ByteView alpn,
                plugin::Filter** out) noexcept override {
    Link& link = script_.link_of(info.id);
    link.has_filter = true;
    script_.record(&link, "secure", text_of(alpn));
    *out = new RecordingFilter(script_, link, side);
    return {};
  }

 private:
  Script& script_;
};

}  // namespace

Script::Script(uint64_t seed, plugin::ListenerRole role, Security security)
    : trace_(seed),
      epoll_fd_(epoll_create1(EPOLL_CLOEXEC)),
      log_(plugin::make<RecordingLog>(*this)),
      transport_(plugin::make<RecordingTransport>(*this)),
      channel_(plugin::make<RecordingChannel>(*this)) {
  listener_->role = role;
  listener_->transports = {transport_.get()};
  listener_->limits.send_mark = kSendMark;
  listener_->channel = security == Security::kPlaintext ? nullptr : channel_.get();
  listener_->also_plaintext = security == Security::kBoth;
  NetOptions options;
  options.log = log_.get();
  options.max_handshakes_per_address = kHandshakesPerAddress;
  executor_.turn(false);  // resets the count of input that an earlier script has left on this thread
  hub_ = std::make_shared<Hub>(&executor_, nullptr, options);
  hub_->start();
}

Script::~Script() {
  on_loop([this] { hub_->close_all(); });
  EXPECT_EQ(hub_->queued + hub_->clients + hub_->peers + hub_->all.size(), 0u);
  for (Link& link : links_) {
    EXPECT_EQ(link.sessions_begun, link.sessions_closed) << "link " << link.number;
    if (link.peer_fd >= 0) close(link.peer_fd);
  }
  hub_->stop();
  close(epoll_fd_);
}

Link& Script::link_of(uint64_t connection_id) { return links_.at(connection_id - 1); }

Link& Script::open(const std::string& remote, const std::function<void(Link&)>& start) {
  int fds[2] = {-1, -1};
  EXPECT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, fds), 0);
  const int small_buffer = 8 << 10;  // for short writes
  setsockopt(fds[0], SOL_SOCKET, SO_SNDBUF, &small_buffer, sizeof small_buffer);
  Link& link = links_.emplace_back();
  link.number = static_cast<int>(links_.size());
  link.peer_fd = fds[1];
  link.connection = plugin::make<SocketConnection>(hub_.get(), fds[0], listener_,
                                                   address_of("127.0.0.1:2379"), address_of(remote));
  epoll_event event{.events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET, .data = {.ptr = &link}};
  EXPECT_EQ(epoll_ctl(epoll_fd_, EPOLL_CTL_ADD, fds[0], &event), 0);
  on_loop([&] { start(link); });
  return link;
}

Link& Script::accept(const std::string& remote) {
  return open(remote, [](Link& link) { link.connection->accept(); });
}

DialOptions Script::dial_options() const {
  DialOptions options;
  options.address = "127.0.0.3:2380";
  options.transport = transport_.get();
  options.transport_name = "transport-script";
  options.channel = listener_->channel;
  return options;
}

Net::Connected Script::on_connected(Link& link) {
  return [this, &link](const Status& status, plugin::ClientSession*) {
    record(&link, "connected: " + text_of(status));
  };
}

Net::Closed Script::on_closed(Link& link) {
  return
      [this, &link](const Status& status) { record(&link, "dialled connection ended: " + text_of(status)); };
}

Link& Script::dial(std::optional<uint64_t> offer_as) {
  const DialOptions options = dial_options();
  return open(options.address, [&](Link& link) {
    link.is_offered = offer_as.has_value();
    link.connection->connect(options, offer_as, on_connected(link), on_closed(link));
  });
}

void Script::take_offer(uint64_t member) {
  on_loop([&] {
    SocketConnection* const offered = hub_->offers.find(member);
    if (offered == nullptr) return record(nullptr, "no offer");
    Link& link = link_of(offered->info().id);
    plugin::ClientSession* session = nullptr;
    record(&link, "taken: " + text_of(offered->take(dial_options(), on_closed(link), &session)));
  });
}

void Script::on_loop(const std::function<void()>& action) {
  executor_.post([&action] { action(); });
  settle();
}

void Script::send(Link& link, const std::string& bytes, size_t piece_bytes) {
  std::vector<Buffer> pieces;
  for (size_t at = 0; at < bytes.size(); at += piece_bytes)
    pieces.push_back(buffer_of(std::string_view(bytes).substr(at, piece_bytes)));
  link.sent += bytes;
  on_loop([&] { link.connection->send({pieces.data(), pieces.size()}); });
}

void Script::peer_writes(Link& link, const std::string& bytes) {
  const ssize_t written = ::send(link.peer_fd, bytes.data(), bytes.size(), MSG_NOSIGNAL);
  record(&link, "the peer wrote " + std::to_string(written));
  settle();
}

void Script::peer_reads(Link& link, size_t max_bytes) {
  std::string bytes(4096, '\0');
  while (max_bytes != 0) {
    const ssize_t size = recv(link.peer_fd, bytes.data(), std::min(bytes.size(), max_bytes), 0);
    if (size <= 0) {
      link.peer_saw_end = size == 0 || errno != EAGAIN;
      return record(&link,
                    size == 0 ? "the peer read the end" : "the peer got error " + std::to_string(errno));
    }
    const std::string_view got(bytes.data(), static_cast<size_t>(size));
    record(&link, "the peer read", got);
    link.arrived += got;
    max_bytes -= got.size();
    settle();
  }
}

void Script::peer_shuts_down(Link& link) {
  shutdown(link.peer_fd, SHUT_WR);
  settle();
}

void Script::peer_closes(Link& link) {
  if (link.peer_fd >= 0) close(std::exchange(link.peer_fd, -1));
  settle();
}

void Script::advance(uint64_t ns) {
  const uint64_t until_ns = now_ns_ + ns;
  while (next_timer_ns_ != 0 && next_timer_ns_ < until_ns) {
    now_ns_ = next_timer_ns_;
    settle();
  }
  now_ns_ = until_ns;
  settle();
}

// The executor runs as if nested in another loop, so this one has the clock and passes the events on.
void Script::settle() {
  for (int iterations = 0; iterations < 10'000; ++iterations) {
    std::array<epoll_event, 16> ready{};
    const int count = epoll_wait(epoll_fd_, ready.data(), ready.size(), 0);
    for (const epoll_event& event : std::span(ready).first(static_cast<size_t>(std::max(count, 0)))) {
      SocketConnection* const connection = static_cast<Link*>(event.data.ptr)->connection.get();
      std::array<uint8_t, 4096> scratch{};
      if (reads_ahead) connection->read_ahead(event.events, scratch);
      executor_.nested_event(now_ns_, connection, event.events);
    }
    next_timer_ns_ = executor_.nested_turn(now_ns_);
    if (count == 0 && iterations != 0 && next_timer_ns_ != now_ns_) {
      return trace_.add("hub", "queued",
                        std::to_string(hub_->queued) + " on " + std::to_string(hub_->all.size()));
    }
  }
  ADD_FAILURE() << "the loop does not become idle";
}

void Script::record(const Link* link, const std::string& event, std::string_view bytes) {
  const int number = link == nullptr ? 0 : link->number;
  trace_.add_event(now_ns_, static_cast<uint64_t>(number), "link " + std::to_string(number));
  trace_.add("link", event, "", bytes);
  events_.push_back(event);
}

size_t Script::count(const std::string& text) const {
  return static_cast<size_t>(std::ranges::count_if(
      events_, [&](const std::string& event) { return event.find(text) != std::string::npos; }));
}

}  // namespace quorate::host::script
