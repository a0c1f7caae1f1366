// Whose requests are read on. What clients have sent of messages that have not come to their end is memory
// that nobody can use yet, and a crowd that never ends them would have as much of it as it likes. So would
// one that sends large requests at once, each of which is there until core has done what it asks for. All
// together may hold kAll, and each a little in any case. Beyond that, who has more is read on in turn: one
// client at a time, so that each message comes, while the others' bytes wait in their sockets. A client of
// which too little comes in its time, the more the more wait, loses the messages that it has begun. That time
// is counted in looks: a process that stood still itself has heard nobody.
//
// Those that have finished a call before have most of the turns. A crowd that stalls takes minutes to be
// found out one by one: so once a turn has been slow there is a second one, for whoever came last. If that
// one stalls, too, it is kept for those who come after it.
//
// Slow uploads must not hold up the others. So while a turn lasts, the same amount of memory again serves the
// clients that hold less than kShare, and those whose bytes come quickly.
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

// [loop] From Connection::query(); hosts before 0.4.0 do not offer it. It lives as long as the connection.
class UploadBudget {
 public:
  static constexpr const char* kId = "quorate.transport.upload-budget/1";
  // What the unfinished requests of all clients of one transport may take. On an I/O thread, it is that
  // thread's part.
  virtual uint64_t upload_bytes() const noexcept = 0;

 protected:
  ~UploadBudget() = default;
};

// [loop] From Connection::query(); hosts before 0.6.0 do not offer it. It lives as long as the connection.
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
  static constexpr uint64_t kPause = 250'000'000;  // ns; how often those that wait should look()
  static constexpr uint32_t kSilentLooks = 8;
  // Bytes that are no silence: so many for each that waits, at least kLittle, and at most so many.
  static constexpr uint64_t kPaceForEach = 1u << 10, kMostPace = 256u << 10;
  // Complete requests count from this size on, and only while nothing but core is needed to be done with
  // them: their client is not heard meanwhile. Smaller ones are bounded by their number.
  static constexpr uint64_t kLargeRequest = 4u << 10;

  class Client {
   public:
    // Both may be called from within another client's events.
    virtual void read_on() = 0;
    // Lets go of what does not come to its end, and says so with Intake::holds().
    virtual void drop_unfinished() = 0;
    // So many bytes have come of it, whatever they are.
    void heard(uint64_t bytes) {
      heard_ += bytes;
      since_look_ += bytes;
      quick_until_ns_ += bytes * kQuickNsPerByte;
    }

   protected:
    ~Client() = default;

   private:
    friend class Intake;
    uint64_t bytes_ = 0;
    uint64_t ticket_ = 0;          // who came to hold more than a little later has a higher one
    uint64_t heard_ = 0;           // bytes, in
    uint32_t looks_ = 0;           // so many looks
    uint64_t quick_until_ns_ = 0;  // so long its bytes keep it at the pace of a quick client
    bool is_behind_ = false;       // that pace
    uint64_t since_look_ = 0;      // bytes, in its turn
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
  void go_on();
  void let_last_overtake();
  void read(Client* client);

  static constexpr uint64_t kOthersTurn = 4;  // every so many

  std::shared_ptr<std::atomic<uint64_t>> all_threads_;  // the sum of their all_; null: no budget is shared
  uint64_t own_budget_ = kAll, total_budget_ = 0;
  uint64_t budget_ = kAll;
  uint64_t all_ = 0;
  uint64_t turns_ = 1;
  uint64_t looked_ns_ = 0;
  Client* turn_ = nullptr;       // is read on, whatever all hold
  uint32_t turn_looks_ = 0;      // that it has lasted
  bool is_slow_ = false;         // a turn was, and some have waited ever since
  bool has_slow_turns_ = false;  // one has made slow progress since half of the budget was free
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
  const uint64_t latest = now_ns + kQuickSlackNs;
  // The time in which it is not read does not count.
  const bool restarts = client->bytes_ <= kLittle || (client->waits_ && !client->is_behind_);
  client->quick_until_ns_ = restarts ? latest : std::min(client->quick_until_ns_, latest);
  client->is_behind_ = now_ns == 0 || now_ns > client->quick_until_ns_;
}

inline bool Intake::may_pass(const Client* client) const {
  return has_slow_turns_ && all_ <= 2 * budget_ && (client->bytes_ <= kShare || !client->is_behind_);
}

inline void Intake::let_pass() {
  std::vector<Client*> passing;
  for (const std::deque<Client*>* queue : {&proven_, &strange_}) {
    for (Client* client : *queue) {
      if (may_pass(client) && all_ + passing.size() * kAtATime < 2 * budget_) passing.push_back(client);
    }
  }
  for (Client* client : passing) {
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
  if (all_ <= budget_ / 2) has_slow_turns_ = false;
  if (bytes <= kLittle) {
    read_.erase(client);
    if (turn_ == client) turn_ = nullptr;
    if (overtakes_ == client) overtakes_ = nullptr;
  } else if (!client->waits_) {
    read_.insert(client);
  }
}

inline void Intake::go_on() {
  uint64_t room = budget_ - std::min(budget_, all_);
  while (turn_ == nullptr || room >= kAtATime) {
    const bool others = proven_.empty() || (turns_ % kOthersTurn == 0 && !strange_.empty());
    std::deque<Client*>& queue = others ? strange_ : proven_;
    if (queue.empty()) {
      is_slow_ = false;
      return;
    }
    ++turns_;
    Client* next = queue.front();
    queue.pop_front();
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
  client->heard_ = client->looks_ = 0;
  read_.insert(client);
  client->read_on();
}

inline void Intake::look(uint64_t now_ns) {
  const uint64_t waiting = proven_.size() + strange_.size();
  if (now_ns - looked_ns_ < kPause || waiting == 0) return;
  looked_ns_ = now_ns;
  update_budget();
  if (++turn_looks_ > kSilentLooks) is_slow_ = true;
  const uint64_t pace = std::clamp(waiting * kPaceForEach, kLittle, kMostPace);
  std::vector<Client*> silent;
  // By the third look its socket's backlog has been read. A client that is silent then loses its turn soon.
  if (turn_ != nullptr && std::exchange(turn_->since_look_, 0) >= kPaceForEach && turn_looks_ > 2)
    has_slow_turns_ = true;
  for (Client* client : read_) {
    if (client->heard_ >= pace) client->heard_ = client->looks_ = 0;
    if (++client->looks_ <= kSilentLooks) continue;
    client->looks_ = 0;
    silent.push_back(client);
    if (client == turn_) turn_ = nullptr;
    if (client == overtakes_) stalled_ticket_ = std::exchange(overtakes_, nullptr)->ticket_;
  }
  for (Client* client : silent) client->drop_unfinished();
  go_on();
  let_pass();
}

}  // namespace quorate::plugin
