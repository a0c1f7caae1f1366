// What the connections of one loop share: budgets, counts, buffers, and the order in which they read and
// write. A Net has one hub, and each of its I/O threads has another.
//
// A connection asks for its turn with mark_dirty() or read_again(), and the hub calls it later, so that no
// session is entered twice. The hub holds a reference to each connection until it is in none of its lists.
//
// [loop] Internal to net.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <vector>

#include "flow/buffer_pool.h"
#include "libs/io/net/handshake_limiter.h"
#include "libs/io/net/net.h"
#include "libs/io/net/net_log.h"
#include "libs/io/net/offer_table.h"
#include "libs/io/net/read_pace.h"
#include "libs/io/net/send_helper.h"

namespace quorate::host {

class IoThreads;
class SocketConnection;

class Hub final : public TurnEnd, public std::enable_shared_from_this<Hub> {
 public:
  Hub(AsioExecutor* executor, plugin::CallHandler* handler, const NetOptions& options);
  ~Hub();

  void start();  // before the first connection
  void stop();   // after close_all(): the executor forgets the hub
  void on_turn_end() noexcept override;

  void mark_dirty(SocketConnection* c);            // it wants end_of_turn()
  uint64_t read_share(const SocketConnection* c);  // bytes that it may read before others come
  void read_again(SocketConnection* c);            // it has bytes left: when it is its turn again
  void add(SocketConnection* c);                   // takes over one reference
  void remove(SocketConnection* c);                // the reference goes at the end of the iteration
  void close_all();
  uint64_t now_ns() const { return executor->clock().monotonic_ns(); }
  SendHelper* helper() { return helper_.get(); }         // null until it is of use
  IoThreads* io_threads() { return io_threads_.get(); }  // null: there are none

  AsioExecutor* const executor;
  plugin::CallHandler* handler;
  const NetOptions options;
  CauseLog log;
  bool is_main = true;  // false: of an I/O thread, whose connections have their accounts in the main hub
  flow::BufferPool client_buffers, peer_buffers;
  uint64_t total_upload_budget = options.upload_budget;  // for the others, the main hub's
  uint64_t next_id = 1;
  uint64_t queued = 0;   // for the sockets of clients
  uint64_t clients = 0;  // connections of client listeners
  uint64_t peers = 0;    // accepted by peer listeners, or offered to other members
  uint64_t metrics = 0;  // accepted by metrics listeners
  ReadPace pace;
  std::vector<SocketConnection*> all;
  std::function<void()> on_removed;  // a connection is gone: another may be admitted
  OfferTable<SocketConnection> offers;

  static constexpr uint64_t kReadBuffer = 64u << 10;
  std::unique_ptr<uint8_t[]> read_buffer;
  std::vector<uint8_t> plaintext;  // what filters decrypt into; kept for its capacity
  HandshakeLimiter handshakes{options.max_handshakes, options.max_handshakes_per_address};

 private:
  static constexpr size_t kLeastAgain = 16;    // of those that have more go on in every iteration
  static constexpr size_t kWorthSharing = 16;  // connections: for fewer it is not woken
  void end_turn_of_working();
  bool has_helper();
  void collect_sent();
  void run_again(bool all_of_them);
  void post_again();

  std::vector<SocketConnection*> dirty_;
  std::vector<SocketConnection*> working_;
  std::deque<SocketConnection*> again_;  // clients
  std::vector<SocketConnection*> peers_again_;
  std::vector<SocketConnection*> removed_;
  bool again_is_posted_ = false;
  std::unique_ptr<SendHelper> helper_;
  bool is_alone_ = false;                   // there was no thread for a SendHelper
  std::vector<SocketConnection*> sending_;  // with the SendHelper
  std::unique_ptr<IoThreads> io_threads_;
};

}  // namespace quorate::host
