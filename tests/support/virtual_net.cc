#include "support/virtual_net.h"

#include <algorithm>
#include <deque>
#include <memory>
#include <utility>

#include "support/delayed_bridge.h"

namespace quorate::test {

using plugin::Code;
using plugin::Ref;
using plugin::Status;

namespace {

// What the two kernels take before a sender's queue grows.
constexpr uint64_t kKernelBytes = 256u << 10;
// Before a lost packet is sent again, the first time.
constexpr uint64_t kRetransmissionNs = 200'000'000;

Status reset_by_peer() { return Status(Code::kRetryable, "connection reset by peer"); }

}  // namespace

class VirtualConnection final : public plugin::Counted<plugin::Connection>, public flow::AccountOwner {
 public:
  VirtualConnection(VirtualNet* net, uint64_t id, std::string machine, Executor* executor,
                    plugin::ListenerRole role, const plugin::TransportLimits& limits, flow::BufferPool* pool)
      : net_(net),
        machine_(std::move(machine)),
        executor_(executor),
        limits_(limits),
        account_(plugin::make<flow::Account>(
            pool,
            flow::terms_of(limits, role == plugin::ListenerRole::kClient, pool->limits().connection_budget),
            this)) {
    info_.id = id;
    info_.role = role;
    info_.remote_address = {"virtual", 7};
    info_.local_address = {"virtual", 7};
    info_.limits = &limits_;
  }

  // ---- plugin::Connection
  const plugin::ConnectionInfo& info() noexcept override { return info_; }
  uint64_t now_ns() noexcept override { return executor_->clock().monotonic_ns(); }
  void send(plugin::View<plugin::Buffer> bytes) noexcept override {
    if (closed_ || closing_) return;
    uint64_t queued = queued_bytes();
    for (const plugin::Buffer& b : bytes) {
      out_.append(b.chars(), b.size());
      queued += b.size();
      accepted_ += b.size();
    }
    above_mark_ = above_mark_ || queued >= limits_.send_mark;  // even if the kernel takes it all
    end_of_turn();
  }
  uint64_t queued_bytes() noexcept override {
    const uint64_t waiting = out_.size() + wire_bytes_;
    return waiting > kKernelBytes ? waiting - kKernelBytes : 0;
  }
  void request_flush() noexcept override {
    wants_flush_ = true;
    end_of_turn();
  }
  void pause_read() noexcept override { paused_ = true; }
  void resume_read() noexcept override {
    paused_ = false;
    later([](VirtualConnection& c) { c.deliver(); });
  }
  void arm(uint64_t at_ns) noexcept override {
    executor_->cancel(std::exchange(timer_, 0));
    if (at_ns == 0 || closed_) return;
    auto self = Ref<VirtualConnection>::share(this);
    timer_ = executor_->at(std::max(at_ns, now_ns()), [self] {
      self->timer_ = 0;
      if (self->session_ && !self->closed_) self->check(self->session_->on_timer(self->now_ns()));
    });
  }
  bool charge(int64_t bytes) noexcept override { return transport_account().charge(bytes); }
  void* query(const char* id) noexcept override {
    if (std::string_view(id) == flow::Account::kId) return account_.get();
    return std::string_view(id) == plugin::Room::kId ? static_cast<plugin::Room*>(&transport_account())
                                                     : nullptr;
  }
  uint64_t open_calls() const override { return session_ ? session_->open_calls() : 0; }
  void close_as_stalled(uint64_t) override { lose(Status(Code::kBusy, "stalled"), true); }
  void close(plugin::CloseMode mode) noexcept override {
    if (closed_) return;
    if (mode == plugin::CloseMode::kAbort) return lose(Status(Code::kRetryable, "aborted"), true);
    closing_ = true;
    transport_account().on_closing();
    end_of_turn();
  }

  // ---- The network's side
  void attach(plugin::Session* session) {
    session_ = Ref<plugin::Session>::adopt(session);
    later([](VirtualConnection& c) { c.deliver(); });
  }
  // Bytes and events from the other end, in order.
  struct Chunk {
    std::string bytes;
    enum Kind { kBytes, kEof, kReset } kind = kBytes;
  };
  void arrived(Chunk chunk) {
    inbox_.push_back(std::move(chunk));
    deliver();
  }
  // Ends this end at the end of the turn; `tell`: the other one sees a reset, when the network lets it.
  void lose(const Status& why, bool tell) {
    if (std::exchange(closed_, true)) return;
    transport_account().on_closing();
    executor_->cancel(std::exchange(timer_, 0));
    wire_.clear();
    wire_bytes_ = 0;
    out_.clear();
    if (tell) tell_reset();
    auto self = Ref<VirtualConnection>::share(this);
    executor_->post([self, why] { self->end(why); });
  }
  // At once, for a process that is being killed. What it had sent is the kernel's and still arrives, then
  // (`tell`) a reset.
  void kill(bool tell) {
    if (draining_) return;
    if (!std::exchange(closed_, true)) {
      out_.clear();
      vanished_ = !tell;
      if (tell) dispatch({"", Chunk::kReset});
      if (!tell && direction_->blocked) wire_.clear();
      draining_ = !wire_.empty();
    }
    executor_->cancel(std::exchange(timer_, 0));
    end(Status(Code::kRetryable, "the process ended"));
    schedule_carry();
  }
  // The network ends.
  void drop() {
    wire_.clear();
    closed_ = true;
    draining_ = false;
    end(Status(Code::kRetryable, "the network ended"));
  }
  void kick() { schedule_carry(); }

  void meet(Ref<VirtualConnection> other) {
    direction_ = &net_->direction(machine_, other->machine_);
    other_ = std::move(other);
  }

  VirtualNet* const net_;
  const std::string machine_;
  Executor* const executor_;
  Ref<VirtualConnection> other_;
  plugin::CallHandler* handler_ = nullptr;      // not sniffed yet
  std::vector<plugin::Transport*> transports_;  // to choose from
  Ref<host::BridgedConnection> bridged_;
  Dialer::Closed on_closed_;
  plugin::DialEvents* events_ = nullptr;

 private:
  flow::TransportAccount& transport_account() {
    return bridged_ ? static_cast<flow::TransportAccount&>(bridged_->remote_account()) : *account_;
  }
  // What the kernels have taken counts as sent.
  void report_queue() {
    const uint64_t queued = queued_bytes(), sent = accepted_ - queued;
    if (sent > reported_sent_) transport_account().on_sent(sent - std::exchange(reported_sent_, sent));
    if (std::exchange(is_blocked_, queued != 0) || is_blocked_) transport_account().on_blocked(queued);
  }
  template <typename F>
  void later(F f) {
    auto self = Ref<VirtualConnection>::share(this);
    executor_->post([self, f]() mutable { f(*self); });
  }
  void check(const Status& status) {
    if (!status.ok()) lose(status, true);
  }

  void end_of_turn() {
    if (std::exchange(turn_asked_, true)) return;
    auto self = Ref<VirtualConnection>::share(this);
    executor_->defer([self] {
      self->turn_asked_ = false;
      self->flush();
    });
  }
  void flush() {
    if (closed_) return;
    if (std::exchange(wants_flush_, false) && session_) check(session_->on_flush());
    if (closed_) return;
    if (!out_.empty()) {
      wire_bytes_ += out_.size();
      dispatch({std::exchange(out_, {}), Chunk::kBytes});
      report_queue();
    }
    if (closing_ && !eof_sent_) {
      eof_sent_ = true;
      dispatch({"", Chunk::kEof});
    }
    if (above_mark_ && queued_bytes() <= limits_.send_mark / 2)
      later([](VirtualConnection& c) { c.sent(false); });
    schedule_carry();
  }
  // Chunks are under way together and arrive in order.
  void dispatch(Chunk chunk) {
    stuck_ |= chunk.bytes.size() > direction_->largest_chunk;
    uint64_t pace = direction_->bytes_per_second;
    uint64_t arrival = other_->now_ns() + net_->delay(*direction_, chunk.bytes.size());
    if (direction_->read_bytes_per_second != 0) {
      pace = direction_->read_bytes_per_second;
      arrival = std::max(arrival, last_arrival_) + chunk.bytes.size() * 1'000'000'000 / pace;
    }
    // On a slow way it trickles in.
    constexpr size_t kPiece = 16 << 10;
    size_t at = 0;
    for (; pace != 0 && chunk.bytes.size() - at > kPiece; at += kPiece) {
      const uint64_t behind = chunk.bytes.size() - at - kPiece;
      last_arrival_ = std::max(last_arrival_, arrival - behind * 1'000'000'000 / pace);
      wire_.push_back({{chunk.bytes.substr(at, kPiece)}, last_arrival_});
    }
    chunk.bytes.erase(0, at);
    last_arrival_ = std::max(last_arrival_, arrival);
    wire_.push_back({std::move(chunk), last_arrival_});
  }
  // Waits at the other machine; one that is killed forgets it.
  struct Carrier {
    Ref<VirtualConnection> from, to;
    Carrier(Ref<VirtualConnection> f, Ref<VirtualConnection> t) : from(std::move(f)), to(std::move(t)) {}
    Carrier(Carrier&&) noexcept = default;
    ~Carrier() {
      if (from) from->carrying_ = false;
    }
    void operator()() { std::exchange(from, {})->carry(*to); }
  };
  void schedule_carry() {
    if (carrying_ || wire_.empty() || direction_->blocked || stuck_) return;
    carrying_ = true;
    other_->executor_->at(std::max(other_->now_ns(), wire_.front().arrival_ns),
                          Carrier(Ref<VirtualConnection>::share(this), other_));
  }
  void carry(VirtualConnection& other) {
    carrying_ = false;
    while (!wire_.empty() && !direction_->blocked && !stuck_ && wire_.front().arrival_ns <= other.now_ns()) {
      Chunk chunk = std::move(wire_.front().chunk);
      wire_.pop_front();
      wire_bytes_ -= chunk.bytes.size();
      net_->bytes_ += chunk.bytes.size();
      if (net_->on_carried)
        net_->on_carried(machine_, other.machine_, {chunk.bytes.data(), chunk.bytes.size()});
      const bool last = chunk.kind == Chunk::kEof;
      hand_over(other, std::move(chunk));
      if (last || above_mark_ || is_blocked_) later([last](VirtualConnection& c) { c.sent(last); });
    }
    if (!wire_.empty()) return schedule_carry();
    if (std::exchange(draining_, false)) forget();
  }
  void hand_over(VirtualConnection& other, Chunk chunk) {
    if (other.closed_) {
      // A machine that was switched on again knows nothing of the connection.
      if (other.vanished_ && net_->off_.count(other.machine_) == 0)
        net_->send_reset(other.machine_, Ref<VirtualConnection>::share(this));
      return;
    }
    if (chunk.kind == Chunk::kReset) return other.lose(reset_by_peer(), false);
    Dice& dice = net_->dice_;
    const uint64_t size = chunk.bytes.size();
    if (size != 0 &&
        (net_->flips_.erase({machine_, other.machine_}) != 0 || dice.chance(direction_->flip_ppm))) {
      const uint64_t at = dice.below(size);
      chunk.bytes[at] = static_cast<char>(chunk.bytes[at] ^ (1 << dice.below(8)));
    }
    const bool cut = direction_->cut_ppm != 0 && dice.chance(direction_->cut_ppm);
    if (size > 1 && (cut || dice.chance(direction_->split_ppm))) {
      const uint64_t at = dice.between(1, size - 1);
      other.arrived({chunk.bytes.substr(0, at), Chunk::kBytes});
      chunk.bytes.erase(0, at);
    }
    if (!cut) return other.arrived(std::move(chunk));
    other.lose(reset_by_peer(), false);
    later([](VirtualConnection& c) { c.lose(reset_by_peer(), false); });
  }
  void sent(bool last) {
    if (closed_) return;
    if (last) return lose(Status(), false);
    report_queue();
    if (above_mark_ && queued_bytes() <= limits_.send_mark / 2) {
      above_mark_ = false;
      if (session_) check(session_->on_writable());
    }
  }

  void deliver() {
    while (!closed_ && !paused_ && !inbox_.empty()) {
      Chunk chunk = std::move(inbox_.front());
      inbox_.pop_front();
      if (!session_ && !sniff(&chunk.bytes)) continue;
      if (!session_) return;
      if (chunk.kind == Chunk::kEof) {
        check(session_->on_eof());
      } else {
        check(session_->on_data({chunk.bytes.data(), chunk.bytes.size()}));
      }
    }
  }
  // False: more bytes are needed, or nobody wants the connection.
  bool sniff(std::string* bytes) {
    if (handler_ == nullptr) return true;
    first_ += *bytes;
    for (plugin::Transport* transport : transports_) {
      const plugin::Match match = transport->match({first_.data(), first_.size()}, {});
      if (match == plugin::Match::kNeedMore) return false;
      if (match == plugin::Match::kNo) continue;
      plugin::Session* session = nullptr;
      if (Status s = transport->serve(this, handler_, &session); !s.ok()) break;
      session_ = Ref<plugin::Session>::adopt(session);
      *bytes = std::exchange(first_, {});
      return true;
    }
    lose(Status(Code::kInvalid, "no transport knows these bytes"), true);
    return false;
  }

  void tell_reset() {
    if (other_) net_->send_reset(machine_, other_);
  }
  void end(const Status& why) {
    transport_account().close();
    if (auto session = std::exchange(session_, {})) session->on_closed(why);
    if (bridged_) std::exchange(bridged_, nullptr)->close();
    account_->close();
    if (auto closed = std::exchange(on_closed_, nullptr)) closed(why);
    if (!draining_) forget();
  }
  void forget() {
    net_->ends_.erase(info_.id);
    other_.reset();
  }

  struct Underway {
    Chunk chunk;
    uint64_t arrival_ns = 0;  // by the other machine's clock
  };
  const plugin::TransportLimits limits_;
  const Ref<flow::Account> account_;
  plugin::ConnectionInfo info_;
  const VirtualNet::Direction* direction_ = nullptr;  // to the other machine
  Ref<plugin::Session> session_;
  std::string first_;
  std::string out_;
  std::deque<Underway> wire_;
  std::deque<Chunk> inbox_;
  uint64_t last_arrival_ = 0;
  uint64_t wire_bytes_ = 0;
  uint64_t accepted_ = 0, reported_sent_ = 0;
  TimerId timer_ = 0;
  bool is_blocked_ = false;  // as the account was told
  bool carrying_ = false;
  bool turn_asked_ = false;
  bool wants_flush_ = false;
  bool above_mark_ = false;
  bool paused_ = false;
  bool closing_ = false;
  bool eof_sent_ = false;
  bool closed_ = false;
  bool draining_ = false;  // the process is gone, its last bytes are not
  bool stuck_ = false;     // behind a chunk that never arrives
  bool vanished_ = false;  // without a word to the other end
};

VirtualNet::VirtualNet(uint64_t seed) : dice_(seed) {}

VirtualNet::~VirtualNet() {
  for (auto& end : all()) end->drop();
}

void VirtualNet::send_reset(const std::string& from, Ref<VirtualConnection> to) {
  if (direction(from, to->machine_).blocked) return owed_resets_.push_back({from, std::move(to)});
  to->executor_->at(to->now_ns() + delay(), [to] { to->lose(reset_by_peer(), false); });
}

flow::BufferPool* VirtualNet::pool_of(const std::string& machine, bool of_clients, Executor* executor,
                                      const flow::Limits& limits) {
  std::unique_ptr<flow::BufferPool>& pool = pools_[{machine, of_clients}];
  if (!pool) pool = std::make_unique<flow::BufferPool>(*executor, limits);
  return pool.get();
}

const flow::BufferPool* VirtualNet::client_buffers(const std::string& machine) const {
  const auto at = pools_.find({machine, true});
  return at == pools_.end() ? nullptr : at->second.get();
}

void VirtualNet::kick() {
  for (auto& end : all()) end->kick();
  for (auto& [from, to] : std::exchange(owed_resets_, {})) send_reset(from, std::move(to));
}

std::vector<Ref<VirtualConnection>> VirtualNet::all() const {
  std::vector<Ref<VirtualConnection>> out;
  for (const auto& [id, end] : ends_) out.push_back(end);
  return out;
}

uint64_t VirtualNet::delay() {
  return min_delay_ns + (max_delay_ns > min_delay_ns ? dice_.below(max_delay_ns - min_delay_ns) : 0);
}

uint64_t VirtualNet::delay(const Direction& direction, uint64_t bytes) {
  uint64_t ns = delay();
  if (direction.more_delay_ns != 0) ns += dice_.below(2 * direction.more_delay_ns);
  if (direction.bytes_per_second != 0) ns += bytes * 1'000'000'000 / direction.bytes_per_second;
  for (uint64_t pause = kRetransmissionNs; pause < kRetransmissionNs << 6; pause *= 2) {
    if (direction.loss_ppm == 0 || !dice_.chance(direction.loss_ppm)) break;
    ns += pause;
  }
  return ns;
}

void VirtualNet::listen(const std::string& url, Listener listener) {
  homes_[url] = listener.machine;
  listeners_[url] = std::move(listener);
}
void VirtualNet::stop_listening(const std::string& url) { listeners_.erase(url); }

void VirtualNet::dial(const Caller& from, const std::string& url, plugin::Lane lane,
                      plugin::DialEvents* events, Dialer::Connected connected, Dialer::Closed closed) {
  // A round trip; where it is cut there is no answer, and the caller gives up in the end.
  auto home = homes_.find(url);
  const std::string& to = home == homes_.end() ? url : home->second;
  const bool silent =
      direction(from.machine, to).blocked || direction(to, from.machine).blocked || off_.count(to) != 0;
  const uint64_t now = from.executor->clock().monotonic_ns();
  struct Pending {
    Dialer::Connected connected;
    Dialer::Closed closed;
  };
  auto pending = std::make_shared<Pending>(Pending{std::move(connected), std::move(closed)});
  if (silent) {
    from.executor->at(now + from.limits.handshake_timeout_ns, [pending] {
      pending->connected(Status(Code::kRetryable, "no connection in time"), nullptr);
    });
    return;
  }
  from.executor->at(now + delay(direction(from.machine, to), 0) + delay(direction(to, from.machine), 0),
                    [this, from, url, lane, events, pending] {
                      connect(from, url, lane, events, std::move(pending->connected),
                              std::move(pending->closed));
                    });
}

void VirtualNet::connect(const Caller& from, const std::string& url, plugin::Lane lane,
                         plugin::DialEvents* events, Dialer::Connected connected, Dialer::Closed closed) {
  auto at = listeners_.find(url);
  if (at == listeners_.end()) return connected(Status(Code::kNotFound, "connection refused"), nullptr);
  const Listener& listener = at->second;
  auto client =
      plugin::make<VirtualConnection>(this, next_id_++, from.machine, from.executor, from.role, from.limits,
                                      pool_of(from.machine, false, from.executor, kAmple));
  const bool is_client = listener.role == plugin::ListenerRole::kClient;
  flow::BufferPool* const pool =
      pool_of(listener.machine, is_client, listener.executor, is_client ? listener.buffers : kAmple);
  auto server = plugin::make<VirtualConnection>(this, next_id_++, listener.machine, listener.executor,
                                                listener.role, listener.limits, pool);
  client->meet(server);
  server->meet(client);
  server->handler_ = listener.handler;
  if (listener.has_io_thread) {
    auto& bridge = bridges_[listener.machine];
    if (!bridge) bridge = std::make_unique<DelayedBridge>(listener.executor, pool, dice_.next());
    server->bridged_ =
        plugin::make<host::BridgedConnection>(bridge->get(), server.get(), listener.handler, nullptr);
    server->bridged_->remote_account().set_owner(server.get());
    server->handler_ = server->bridged_.get();
  }
  server->transports_ = listener.transports;
  client->on_closed_ = std::move(closed);
  ends_[client->info().id] = client;
  ends_[server->info().id] = server;
  plugin::DialInfo info;
  info.lane = lane;
  info.authority = {url.data(), url.size()};
  info.events = events;
  plugin::ClientSession* session = nullptr;
  Status status = from.transport->dial(client.get(), info, &session);
  if (status.ok()) client->attach(session);
  connected(status, session);
}

void VirtualNet::unblock(const std::string& from, const std::string& to) {
  direction(from, to).blocked = false;
  kick();
}

void VirtualNet::unblock_all() {
  for (auto& [between, direction] : directions_) direction.blocked = false;
  kick();
}

void VirtualNet::reset(const std::string& a, const std::string& b) {
  for (auto& end : all()) {
    if ((end->machine_ == a && end->other_->machine_ == b) ||
        (end->machine_ == b && end->other_->machine_ == a))
      end->lose(reset_by_peer(), false);
  }
}

void VirtualNet::stop_listening_on(const std::string& machine) {
  std::erase_if(listeners_, [&](const auto& listener) { return listener.second.machine == machine; });
}

void VirtualNet::end_process(const std::string& machine, bool tells_others) {
  stop_listening_on(machine);
  for (auto& end : all()) {
    if (end->machine_ == machine) end->kill(tells_others);
  }
  if (const auto bridge = bridges_.extract(machine)) bridge.mapped()->get()->drain();
  for (const bool of_clients : {false, true}) pools_.erase({machine, of_clients});
}

void VirtualNet::kill(const std::string& machine) { end_process(machine, true); }

void VirtualNet::power_off(const std::string& machine) {
  off_.insert(machine);
  end_process(machine, false);
}

void VirtualNet::power_on(const std::string& machine) {
  off_.erase(machine);
  kick();
}

}  // namespace quorate::test
