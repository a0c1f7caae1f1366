// Runs SocketConnection over socket pairs, on one thread and on virtual time, and records what its sessions,
// its filters, its peers and the log see. The same script always gives the same record, so
// scripts/sim-compare can compare two commits.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "libs/io/net/connection.h"
#include "support/trace.h"

namespace quorate::host::script {

// The transport accepts connections that begin with this.
inline constexpr char kPreface[] = "SCRIPT";
// A session fails on a read that contains this.
inline constexpr char kBadData = '!';

// The filter's protocol. Each side sends kHello. Then bytes arrive unchanged, and leave with a '~' before
// each batch, so that the socket gets more bytes than the session has sent.
inline constexpr char kHello[] = "\x16\x03hello\n";
inline constexpr char kBadRecord = '?';  // fails the filter, with an alert during the handshake
inline constexpr char kCloseNotify = '$';

// One connection, and the other end of its socket.
struct Link {
  int number = 0;
  int peer_fd = -1;
  plugin::Ref<SocketConnection> connection;
  bool is_offered = false;  // by this side
  bool has_filter = false;
  bool has_session = false;  // now
  int sessions_begun = 0, sessions_closed = 0;
  std::string sent;      // by the session, while it was allowed to
  std::string received;  // by the session
  std::string arrived;   // at the peer
  bool peer_saw_end = false;
};

class Script {
 public:
  static constexpr uint64_t kSendMark = 16 << 10;
  static constexpr uint64_t kHandshakesPerAddress = 2;
  enum class Security { kPlaintext, kTls, kBoth };

  Script(uint64_t seed, plugin::ListenerRole role, Security security);
  // Closes all connections, and expects that nothing is left in the hub.
  ~Script();

  // Each of these returns when the loop has nothing left to do.
  Link& accept(const std::string& remote = "127.0.0.2:1000");
  Link& dial(std::optional<uint64_t> offer_as = std::nullopt);
  void take_offer(uint64_t member);
  void on_loop(const std::function<void()>& action);
  void send(Link& link, const std::string& bytes, size_t piece_bytes = 4096);
  void peer_writes(Link& link, const std::string& bytes);
  void peer_reads(Link& link, size_t max_bytes = SIZE_MAX);
  void peer_shuts_down(Link& link);
  void peer_closes(Link& link);
  void advance(uint64_t ns);

  void record(const Link* link, const std::string& event, std::string_view bytes = {});
  // How many of the events so far contain this text.
  size_t count(const std::string& text) const;

  Hub& hub() { return *hub_; }
  std::deque<Link>& links() { return links_; }
  Link& link_of(uint64_t connection_id);
  uint64_t now_ns() const { return now_ns_; }
  // Whether the loop offers each ready socket a read ahead of its event, as it does when many are ready.
  bool reads_ahead = false;

 private:
  Link& open(const std::string& remote, const std::function<void(Link&)>& start);
  DialOptions dial_options() const;
  Net::Connected on_connected(Link& link);
  Net::Closed on_closed(Link& link);
  void settle();

  test::Trace trace_;
  std::vector<std::string> events_;
  AsioExecutor executor_{{.stall_ns = 0, .uses_asio = false}};
  uint64_t now_ns_ = uint64_t{1} << 60;  // later than the real clock, which the executor has read
  uint64_t next_timer_ns_ = 0;
  int epoll_fd_;
  plugin::Ref<plugin::Log> log_;
  plugin::Ref<plugin::Transport> transport_;
  plugin::Ref<plugin::Channel> channel_;
  std::shared_ptr<ListenOptions> listener_ = std::make_shared<ListenOptions>();
  std::shared_ptr<Hub> hub_;
  std::deque<Link> links_;
};

}  // namespace quorate::host::script
