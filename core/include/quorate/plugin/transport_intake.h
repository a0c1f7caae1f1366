// Whose requests are read on. What clients have sent of messages that have not come to their end is memory
// that nobody can use yet, and a crowd that never ends them would have as much of it as it likes. So would
// one that sends large requests at once, each of which is there until core has done what it asks for. All
// together may hold kAll, and each a little in any case. Beyond that, who has more is read on in turn: one
// client at a time, so that each message comes, while the others' bytes wait in their sockets. A client of
// which too little comes in its time, the more the more wait, loses the messages that it has begun. That time
// is counted in looks: a process that stood still itself has heard nobody.
//
// Those that have finished a call before have most of the turns. Once a turn has been slow there is a second
// one, for whoever came last. If that one stalls, too, it is kept for those who come after it.
//
// Slow or frozen uploads must not hold up the others. So while a turn lasts, the same amount of memory again
// serves the clients that hold less than kShare, and those whose bytes come quickly.
//
// Only reading a client to the end of what it has sent shows that it is frozen, and memory allows that for a
// few at a time. Their silences must not add up. So once kCrowd have stalled together, a client whose message
// had begun by then, and is as old as a silence, may be silent only as long as kBurst takes at its own pace.
//
// For transports to share among the sessions that they serve to clients.
//
// [loop]
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <set>
#include <utility>
#include <vector>
#include "quorate/plugin/transport.h"

namespace quorate::plugin {

// [loop] From Connection::query(); a host may lack it. It lives as long as the connection.
class UploadBudget {
 public:
  static constexpr const char* kId = "quorate.transport.upload-budget/1";
  // What the unfinished requests of all clients of one transport may take. On an I/O thread, it is that
  // thread's part.
  virtual uint64_t upload_bytes() const noexcept = 0;

 protected:
  ~UploadBudget() = default;
};

// [loop] From Connection::query(); a host may lack it. It lives as long as the connection.
class TotalUploadBudget {
 public:
  static constexpr const char* kId = "quorate.transport.total-upload-budget/1";
  // As UploadBudget, for the instances of all I/O threads together.
  virtual uint64_t total_upload_bytes() const noexcept = 0;

 protected:
  ~TotalUploadBudget() = default;
};

class Intake {
 public:
  static constexpr uint64_t kAll = 5u << 20;  // unless the host has an UploadBudget
  static constexpr uint64_t kShare = 256u << 10;
  static constexpr uint64_t kQuickNsPerByte = 2000, kQuickSlackNs = 500'000'000;
  static constexpr uint64_t kLittle = 8u << 10;
  static constexpr uint64_t kAtATime = 64u << 10;  // what may come of one client before it is counted
  static constexpr uint64_t kPause = 100'000'000;  // ns; how often those that wait should look()
  static constexpr uint32_t kSilentLooks = 20;
  static constexpr uint32_t kFewestSilentLooks = 3;  // more than TCP takes to resend a packet nearby
  static constexpr uint32_t kCrowd = 3;
  static constexpr uint64_t kBurst = 128u << 10;  // what a sender that limits its rate may send at once
  // Bytes that are no silence: so many for each that waits, at least kLittle, and at most so many.
  static constexpr uint64_t kPaceForEach = 1u << 10, kMostPace = 96u << 10;
  // Complete requests count from this size on, and only while nothing but core is needed to be done with
  // them: their client is not heard meanwhile. Smaller ones are bounded by their number.
  static constexpr uint64_t kLargeRequest = 4u << 10;

  class Client {
   public:
    // Both may be called from within another client's events.
    virtual void read_on() = 0;
    // Lets go of what does not come to its end, and says so with Intake::holds().
    virtual void drop_unfinished() = 0;
    // Returns false while it waits for core alone. Reading more clients would then only take memory.
    virtual bool is_uploading() const { return true; }
    // So many bytes have come of it, whatever they are.
    void heard(uint64_t bytes) {
      heard_ += bytes;
      sent_ += bytes;
      idle_looks_ = 0;
      quick_until_ns_ += bytes * kQuickNsPerByte;
    }

   protected:
    ~Client() = default;

   private:
    friend class Intake;
    uint64_t bytes_ = 0;
    uint64_t ticket_ = 0;          // who came to hold more than a little later has a higher one
    uint64_t began_ns_ = 0;        // when it got its ticket
    uint64_t sent_ = 0;            // bytes since then
    uint64_t quick_until_ns_ = 0;  // so long its bytes keep it at the pace of a quick client
    uint64_t heard_ = 0;           // bytes, in
    uint32_t looks_ = 0;           // so many looks
    uint16_t idle_looks_ = 0;      // in which it was read, and nothing came
    bool is_behind_ = false;       // the pace of a quick client
    bool waits_ = false;
  };

  // For an instance of a ThreadedTransport. It may use all of the total budget that the others leave. It
  // keeps its own part in any case, because it cannot drop their stalled clients.
  std::shared_ptr<Intake> for_another_thread() {
    if (!all_threads_) all_threads_ = std::make_shared<std::atomic<uint64_t>>(all_);
    auto other = std::make_shared<Intake>();
    other->all_threads_ = all_threads_;
    return other;
  }
  // Takes the budget of the connection's host, if that has one.
  void size_for(Connection* connection) {
    if (const auto* host = static_cast<UploadBudget*>(connection->query(UploadBudget::kId)))
      own_budget_ = host->upload_bytes();
    if (const auto* host = static_cast<TotalUploadBudget*>(connection->query(TotalUploadBudget::kId)))
      total_budget_ = host->total_upload_bytes();
  }
  // What the client holds now. False: it is not to be read until read_on(). Without `now_ns`, no client is
  // quick.
  bool holds(Client* client, uint64_t bytes, bool has_proved_itself, uint64_t now_ns = 0) {
    if (bytes == 0 && client->bytes_ == 0) return true;  // as nearly always
    measure_pace(client, now_ns);
    return weigh(client, bytes, has_proved_itself);
  }
  void leave(Client* client);
  // The time of those that are silent may be over.
  void look(uint64_t now_ns);

 private:
  bool weigh(Client* client, uint64_t bytes, bool has_proved_itself);
  void count(Client* client, uint64_t bytes);
  void update_budget();
  void stop_waiting(Client* client);
  static void measure_pace(Client* client, uint64_t now_ns);
  bool may_pass(const Client* client) const;
  void let_pass();
  bool has_stalled(Client* client, uint64_t pace) const;
  void note_stall();
  void go_on();
  void let_last_overtake();
  void read(Client* client);

  static constexpr uint64_t kOthersTurn = 4;           // every so many
  static constexpr uint64_t kInOrderTurn = 3;          // every so many
  static constexpr uint32_t kLongTurnLooks = 3;        // by then its socket's backlog has been read
  static constexpr uint64_t kLargestUsual = 3u << 19;  // the default limit for a request

  std::shared_ptr<std::atomic<uint64_t>> all_threads_;  // the sum of their all_; null: no budget is shared
  uint64_t own_budget_ = kAll, total_budget_ = 0;
  uint64_t budget_ = kAll;
  uint64_t all_ = 0;
  uint64_t passing_limit_ = 0;  // for all_, while a long turn holds the others up
  uint64_t turns_ = 1;
  uint64_t looked_ns_ = 0;
  Client* turn_ = nullptr;       // is read on, whatever all hold
  uint32_t turn_looks_ = 0;      // that it has lasted
  bool is_slow_ = false;         // a turn was, and some have waited ever since
  bool is_held_up_ = false;      // a turn was long; until nobody waits and half of the budget is free
  uint32_t stalls_ = 0;          // whole silences that have ended within one silence of each other
  uint64_t stalled_ns_ = 0;      // when the last of them ended
  uint64_t crowd_ns_ = 0;        // when they last were kCrowd or more
  Client* overtakes_ = nullptr;  // has the second turn, up to half of kAll
  uint64_t tickets_ = 0;
  uint64_t stalled_ticket_ = 0;  // of the last one that stalled in it
  std::set<Client*> read_;       // those with more than a little that are read
  std::deque<Client*> proven_;   // wait, and have finished a call before
  std::deque<Client*> strange_;  // wait, too
};

inline bool Intake::weigh(Client* client, uint64_t bytes, bool has_proved_itself) {
  if (client->bytes_ <= kLittle) {
    client->ticket_ = ++tickets_;
    client->heard_ = client->looks_ = 0;
  }
  count(client, bytes);
  if (bytes <= kLittle) stop_waiting(client);  // core is done with what it had sent
  const bool is_over = bytes > (client == overtakes_ ? budget_ / 2 : kLittle) && all_ > budget_ &&
                       client != turn_ && !may_pass(client);
  if (is_over && !client->waits_) {
    read_.erase(client);
    client->waits_ = true;
    if (client == overtakes_) {
      proven_.push_front(client);  // nobody overtakes until it is through
    } else {
      (has_proved_itself ? proven_ : strange_).push_back(client);
    }
  }
  go_on();
  return !client->waits_;
}

inline void Intake::measure_pace(Client* client, uint64_t now_ns) {
  if (client->bytes_ <= kLittle) {
    client->began_ns_ = now_ns;
    client->sent_ = 0;
  }
  const uint64_t latest = now_ns + kQuickSlackNs;
  // The time in which it is not read does not count.
  const bool restarts = client->bytes_ <= kLittle || (client->waits_ && !client->is_behind_);
  client->quick_until_ns_ = restarts ? latest : std::min(client->quick_until_ns_, latest);
  client->is_behind_ = now_ns == 0 || now_ns > client->quick_until_ns_;
}

inline bool Intake::may_pass(const Client* client) const {
  return is_held_up_ && all_ <= passing_limit_ && (client->bytes_ <= kShare || !client->is_behind_);
}

// Memory that is spread over many would complete no message, and would show of nobody that it is frozen. So
// only as many are read as it can hold whole, and first those that have come furthest.
inline void Intake::let_pass() {
  if (!is_held_up_) return;
  std::vector<Client*> waiting(proven_.begin(), proven_.end());
  const auto strangers = waiting.insert(waiting.end(), strange_.begin(), strange_.end());
  const auto holds_more = [](const Client* a, const Client* b) { return a->bytes_ > b->bytes_; };
  std::stable_sort(waiting.begin(), strangers, holds_more);
  std::stable_sort(strangers, waiting.end(), holds_more);
  // The first read of each client is in no budget, and a crowd's would leave no room.
  passing_limit_ = budget_ + own_budget_;
  for (const Client* client : waiting) passing_limit_ += std::min(client->bytes_, kAtATime);
  uint64_t expected = all_;
  for (Client* client : waiting) {
    if (expected >= passing_limit_) return;
    if (all_ >= budget_ && !may_pass(client)) continue;
    expected += kLargestUsual;
    stop_waiting(client);
    read(client);
  }
}

inline void Intake::leave(Client* client) {
  count(client, 0);
  stop_waiting(client);
  go_on();
}

inline void Intake::stop_waiting(Client* client) {
  if (!std::exchange(client->waits_, false)) return;
  std::erase(proven_, client);
  std::erase(strange_, client);
}

inline void Intake::update_budget() {
  const uint64_t others = all_threads_ ? all_threads_->load(std::memory_order_relaxed) - all_ : UINT64_MAX;
  budget_ = std::max(own_budget_, total_budget_ - std::min(total_budget_, others));
}

inline void Intake::count(Client* client, uint64_t bytes) {
  if (all_threads_ && bytes != client->bytes_)
    all_threads_->fetch_add(bytes - client->bytes_, std::memory_order_relaxed);
  all_ = all_ - client->bytes_ + bytes;
  client->bytes_ = bytes;
  update_budget();
  if (bytes <= kLittle) {
    read_.erase(client);
    if (turn_ == client) turn_ = nullptr;
    if (overtakes_ == client) overtakes_ = nullptr;
  } else if (!client->waits_) {
    read_.insert(client);
  }
}

inline void Intake::go_on() {
  if (proven_.empty() && strange_.empty()) {
    is_slow_ = false;
    if (all_ <= budget_ / 2) is_held_up_ = false;
    return;
  }
  uint64_t room = is_held_up_ ? 0 : budget_ - std::min(budget_, all_);  // then let_pass() gives it out
  while (turn_ == nullptr || room >= kAtATime) {
    const bool others = proven_.empty() || (turns_ % kOthersTurn == 0 && !strange_.empty());
    std::deque<Client*>& queue = others ? strange_ : proven_;
    if (queue.empty()) return;
    // Those that may not pass hold the memory of those that may, and only a turn gets them through.
    auto at = ++turns_ % kInOrderTurn == 0 || !is_held_up_
                  ? queue.end()
                  : std::ranges::find(queue, true, &Client::is_behind_);
    if (at == queue.end()) at = queue.begin();
    Client* const next = *at;
    queue.erase(at);
    if (turn_ == nullptr) {
      turn_ = next;
      turn_looks_ = 0;
    }
    room -= std::min(room, kAtATime);
    read(next);
  }
  if (is_slow_ && overtakes_ == nullptr) let_last_overtake();
}

inline void Intake::let_last_overtake() {
  for (const std::deque<Client*>* queue : {&proven_, &strange_}) {
    for (Client* client : *queue) {
      if (client->ticket_ > (overtakes_ == nullptr ? stalled_ticket_ : overtakes_->ticket_))
        overtakes_ = client;
    }
  }
  if (overtakes_ == nullptr) return;
  stop_waiting(overtakes_);
  read(overtakes_);
}

inline void Intake::read(Client* client) {
  client->waits_ = false;
  client->heard_ = client->looks_ = client->idle_looks_ = 0;
  if (!client->is_behind_)
    client->quick_until_ns_ = std::max(client->quick_until_ns_, looked_ns_ + kQuickSlackNs);
  read_.insert(client);
  client->read_on();
}

// Counts one look.
inline bool Intake::has_stalled(Client* client, uint64_t pace) const {
  if (client->heard_ >= pace) client->heard_ = client->looks_ = 0;
  const uint32_t idle = client->idle_looks_++;
  if (++client->looks_ > kSilentLooks) return true;
  const uint64_t age = (looked_ns_ - std::min(looked_ns_, client->began_ns_)) / kPause;
  return client->began_ns_ < crowd_ns_ && age >= kSilentLooks && idle >= kFewestSilentLooks &&
         idle * client->sent_ > age * kBurst;
}

inline void Intake::note_stall() {
  if (looked_ns_ - std::exchange(stalled_ns_, looked_ns_) > kSilentLooks * kPause) stalls_ = 0;
  if (++stalls_ >= kCrowd) crowd_ns_ = looked_ns_;
}

inline void Intake::look(uint64_t now_ns) {
  const uint64_t waiting = proven_.size() + strange_.size();
  if (now_ns - looked_ns_ < kPause || waiting == 0) return;
  looked_ns_ = now_ns;
  update_budget();
  const auto holds_up = [this](const Client* c) {
    return (c == turn_ || c->is_behind_) && c->is_uploading();
  };
  if (++turn_looks_ > kLongTurnLooks && std::ranges::any_of(read_, holds_up)) is_held_up_ = true;
  if (turn_looks_ > kSilentLooks) is_slow_ = true;
  const uint64_t pace = std::clamp(waiting * kPaceForEach, kLittle, kMostPace);
  std::vector<std::pair<Client*, bool>> silent;  // and whether for a whole silence
  for (Client* client : read_) {
    if (!has_stalled(client, pace)) continue;
    silent.emplace_back(client, client->looks_ > kSilentLooks);
    client->looks_ = client->idle_looks_ = 0;
    if (client == turn_) turn_ = nullptr;
    if (client == overtakes_) stalled_ticket_ = std::exchange(overtakes_, nullptr)->ticket_;
  }
  for (const auto& [client, is_whole] : silent) {
    const uint64_t before = all_;
    client->drop_unfinished();
    if (is_whole && all_ < before) note_stall();
  }
  go_on();
  let_pass();
}

}  // namespace quorate::plugin
