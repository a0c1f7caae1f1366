// One connected socket, between the loop and a transport's session. Internal to net.
//
//   securing ⇄ sniffing ─▶ open ─▶ closing ─▶ aborting ─▶ lingering ─▶ closed
//
// It may skip states, but opens only from sniffing, and closes only from lingering. While it is closing, what
// is queued goes out. While it lingers, the session has ended; after a graceful close, our FIN is sent, and
// the peer's is awaited.
//
// A connection with a channel is securing before all that. Where a listener also takes
// plaintext, it is sniffing until its first byte tells which it is.
//
// This class makes those transitions, and its parts do the rest: SocketInput reads, SocketOutput writes,
// SecureLayer runs TLS, sniff() recognizes the protocol, and DeadlineTimer limits the time in each state.
//
// Sessions are told at the end of the turn (Hub::on_turn_end) or straight from the socket's readiness, so no
// method here ever calls back into its caller.
#pragma once

#include <optional>

#include "libs/io/address/address.h"
#include "libs/io/net/deadline_timer.h"
#include "libs/io/net/hub.h"
#include "libs/io/net/secure_layer.h"
#include "libs/io/net/socket_input.h"
#include "libs/io/net/socket_output.h"
#include "quorate/plugin/transport_close.h"
#include "quorate/plugin/transport_intake.h"

namespace quorate::host {

class ThreadLink;
struct SocketHandoff;

plugin::Status socket_error(const char* what, int error);

// The transports' ALPN names, comma-separated. Their order is the server's preference.
std::string alpn_of(const std::vector<plugin::Transport*>& transports);

class SocketConnection final : public plugin::Counted<plugin::Connection>,
                               public flow::AccountOwner,
                               public plugin::CloseLog,
                               public plugin::UploadBudget,
                               public plugin::TotalUploadBudget,
                               public Readiness {
 public:
  // Takes the descriptor over.
  SocketConnection(Hub* hub, int fd, std::shared_ptr<const ListenOptions> options, const SocketAddress& local,
                   const SocketAddress& remote);
  // The half of a connection that an I/O thread serves; see ThreadLink. It reports to `account`.
  SocketConnection(Hub* hub, SocketHandoff handoff, flow::TransportAccount* account);
  ~SocketConnection() override;

  // Both register with the loop and the hub, or close the connection.
  void accept();
  // `connected` runs after the handshake of the channel, or within this call. With `offer_as`, a member's id,
  // the connection then waits for the other side's calls.
  void connect(const DialOptions& options, std::optional<uint64_t> offer_as, Net::Connected connected,
               Net::Closed closed);
  // What the other side does with an offered connection.
  plugin::Status take(const DialOptions& options, Net::Closed closed, plugin::ClientSession** session);

  // plugin::Connection
  void* query(const char* id) noexcept override;
  uint64_t upload_bytes() const noexcept override { return hub_->options.upload_budget; }
  uint64_t total_upload_bytes() const noexcept override { return hub_->total_upload_budget; }
  void log_close(plugin::ByteView reason) noexcept override;
  const plugin::ConnectionInfo& info() noexcept override { return info_; }
  uint64_t now_ns() noexcept override;
  void send(plugin::View<plugin::Buffer> bytes) noexcept override;
  uint64_t queued_bytes() noexcept override;
  void request_flush() noexcept override;
  void pause_read() noexcept override { input_.pause(); }
  void resume_read() noexcept override;
  void arm(uint64_t at_ns) noexcept override;
  bool charge(int64_t bytes) noexcept override { return account_->charge(bytes); }
  void close(plugin::CloseMode mode) noexcept override;

  // For the hub.
  void on_ready(uint32_t events) noexcept override;
  void read_ahead(uint32_t events, std::span<uint8_t> room) noexcept override;
  void prefetch_parts() const;  // that the end of its turn will look at
  void end_of_turn();
  // The same, but what is to be sent is left to the helper. False: nothing was.
  bool end_of_turn_with(SendHelper* helper);
  // What was left to the helper is done, here if it had not begun. False: it is at it.
  bool collect(SendHelper* helper);
  const SendHelper::Job& job() const { return output_.job(); }
  void read();
  void drain();
  void abort(const plugin::Status& why);
  void finish_now(const plugin::Status& why);  // abort, and tell the session before this returns

  // flow::AccountOwner
  uint64_t open_calls() const override { return session_ ? session_->open_calls() : 0; }
  void close_as_stalled(uint64_t charged) override;

  // For ThreadLink.
  void start_on_thread(ThreadLink* link, plugin::Transport* transport, plugin::ByteView first);
  void return_from_thread(bool is_graceful, bool has_eof);
  ThreadLink* link_to_loop() const { return to_loop_.get(); }
  plugin::Status watch();  // on the executor of this half
  void unwatch() { hub_->executor->unwatch(fd_, this); }
  void accept_status(const plugin::Status& status);  // an error is logged, and aborts the connection

  // For AuthOffload.
  void on_filter_job_begun();
  void on_filter_job_done();

  bool is_client() const { return is_client_; }  // one that came to a listener for clients
  bool to_peer() const { return info_.role == plugin::ListenerRole::kPeer; }
  bool is_dirty = false;
  bool reads_again = false;
  bool is_sending = false;  // in Hub::sending_
  size_t position = 0;      // in Hub::all

 private:
  enum class State : uint8_t { kSecuring, kSniffing, kOpen, kClosing, kAborting, kLingering, kClosed };

  // The enumerators are in the order of the diagram above.
  static constexpr bool may_change(State from, State to) {
    if (to == State::kSecuring || to == State::kOpen) return from == State::kSniffing;
    if (to == State::kClosed) return from == State::kLingering;
    return from < to || (from == to && to == State::kLingering);
  }
  void enter(State next);
  bool reads() const { return is_live() || state_ == State::kLingering; }
  bool is_live() const { return state_ <= State::kOpen; }
  void open_account();
  uint64_t on_read(const SocketInput::Result& result);
  uint64_t read_size() const;
  void count_read(uint32_t bytes);
  void deliver_plaintext(plugin::ByteView bytes);
  plugin::Status register_socket();
  void count_as_accepted();
  void offer(uint64_t self, Net::Closed over);
  void look_for_many_calls();
  void choose_protocol(plugin::ByteView bytes);
  void offered(uint64_t member);
  plugin::Status call_on(const DialOptions& options, Net::Closed closed, plugin::ClientSession** session);
  void refuse(plugin::ByteView first);
  void serve(plugin::Transport* transport, plugin::ByteView first, plugin::ByteView rest);
  bool move_to_thread(plugin::Transport* transport, plugin::ByteView first, plugin::ByteView rest);
  void start_session(plugin::Transport* transport, plugin::CallHandler* calls, plugin::HttpHandler* requests,
                     plugin::ByteView first, plugin::ByteView rest);
  void got_eof();
  void flush_session();
  void write_out();
  bool has_bytes_to_send();
  void end_session(const plugin::Status& why);
  void linger();
  void close_socket(bool is_graceful = false);
  void set_deadline(uint64_t at_ns);
  void on_deadline();

  // `on_secured` is empty on the server side.
  void begin_handshake(plugin::Channel* channel, const std::string& server_name, const std::string& alpn,
                       SecureLayer::OnSecured on_secured);
  void run_filter(plugin::ByteView bytes);
  void check_filter_end();
  void end_handshake();
  void fail_handshake(const plugin::Status& why);
  void eof_in_handshake();
  bool encrypt_more();
  void close_filter();
  void end_secure_layer(const plugin::Status& why);

  Hub* const hub_;
  int fd_;
  State state_ = State::kSniffing;
  bool wants_flush_ = false;
  bool is_client_ = false;          // counted in Hub::clients
  bool heard_ = false;              // the peer has sent something
  bool is_full_ = false;            // of calls, as the log was told
  bool is_offer_ = false;           // ours, or a member's, and nobody has called yet
  uint64_t* counted_in_ = nullptr;  // the hub's count of its role, if it was accepted

  SocketInput input_;
  plugin::Ref<plugin::Session> session_;
  std::unique_ptr<SecureLayer> secure_;          // null: plaintext
  plugin::Ref<ThreadLink> to_thread_, to_loop_;  // of the loop's half and of the I/O half, if it is split
  SocketOutput output_;
  // The I/O half has no `own_account_`, and reports to its link's.
  plugin::Ref<flow::Account> own_account_;
  flow::TransportAccount* account_ = nullptr;
  DeadlineTimer deadline_;  // what it means depends on the state
  uint64_t closed_at_ = 0;
  plugin::Status why_;  // of an abort
  std::vector<uint8_t> first_bytes_;

  plugin::ConnectionInfo info_;
  const std::shared_ptr<const ListenOptions> options_;
  std::string local_;
  std::string remote_;
  Net::Closed closed_;
  std::string dialled_with_;  // the transport's name
};

}  // namespace quorate::host
