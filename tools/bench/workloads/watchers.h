// Watches that check that their events arrive once and in order.
#pragma once

#include <deque>
#include <functional>
#include <string>
#include <unordered_map>
#include <vector>

#include "client/proto.h"
#include "driver.h"

namespace quorate::bench {

class Watchers {
 public:
  std::function<void(const KeyValue& entry, uint64_t now)> on_event;
  bool shares_revisions = false;  // one revision may change several keys of a watch

  // An encoded request that creates a watch. An empty `end` watches one key.
  static std::string request(std::string_view key, std::string_view end, bool previous_value,
                             uint64_t start_revision = 0);
  // The error for a WatchResponse that cancels a watch, with the server's reason.
  static Failure cancellation(std::string_view response);

  // Opens a stream with the watches of these requests. Over JSON, a stream needs its own connection.
  void open(Session& session, Connection& connection, Recorder& recorder,
            const std::vector<std::string>& requests);
  void wait_until_created(Session& session);
  uint64_t events() const { return events_; }
  // Reports any events beyond those expected.
  void check_total(uint64_t expected, Result& result) const;

 private:
  struct WatchStream final : Call {
    WatchStream(Watchers& watchers, Recorder& errors) : owner(watchers), recorder(errors) {}
    void on_message(std::string_view message, uint64_t now) override;
    void on_end(const std::string& error, uint64_t now) override;

    Watchers& owner;
    Recorder& recorder;
    std::unordered_map<uint64_t, uint64_t> revisions;  // of the last event, by watch id
  };

  std::deque<WatchStream> streams_;
  uint64_t requested_ = 0, created_ = 0, events_ = 0;
};

// The longest time from the response to a write until its event. It is up to 10 ms too low.
class WatchLag {
 public:
  void on_write(uint64_t revision, uint64_t now);
  void on_event(uint64_t revision, uint64_t now);
  uint64_t longest_ns() const { return longest_ns_; }

 private:
  struct Write {
    uint64_t revision, time;
  };
  std::vector<Write> samples_;  // ascending
  uint64_t longest_ns_ = 0;
};

}  // namespace quorate::bench
