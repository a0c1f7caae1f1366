// Runs a workload in a closed or an open loop, checks the order of revisions, and measures.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "client/session.h"
#include "result.h"

namespace quorate::bench {

struct LoadShape {
  uint64_t connections = 1, clients = 1;  // a client has one operation in flight
  double rate = 0;                        // operations per second; 0: closed loop
  uint64_t total = 0;                     // operations; 0: no limit
  uint64_t warmup = 0, duration = 0;      // nanoseconds; a duration of 0 is no limit
  uint64_t compact_interval = 0;          // nanoseconds; 0: not by time
  uint64_t compact_every = 0;             // operations; 0: not by count
  uint64_t compact_keep = 0;              // revisions
  std::string progress;                   // the label of the progress line; empty: none
  std::function<uint64_t()> server_cpu;   // nanoseconds so far, if known
  // Optional. It is called before each compaction and at the end, with the latencies since the last call.
  std::function<void(const Histogram& latency)> on_period_end;
};

// One operation of a client: a request, and possibly more that depend on its response.
struct Operation {
  // How the response's revision must compare with the highest one seen before the request was sent.
  enum Order { kAny, kNotOlder, kNewer };

  void set(Method new_method, Order new_order) {
    method = new_method;
    order = new_order;
    request.clear();
  }
  // From Workload::check(): the operation continues with another request.
  void follow_up(Method new_method, Order new_order) {
    set(new_method, new_order);
    continues = true;
  }

  uint64_t number = 0;  // counts from 0
  uint64_t due = 0;     // latency counts from here
  size_t kind = 0;      // an index into Workload::kinds()
  Method method = Method::kRange;
  Order order = kAny;
  std::string request;
  bool continues = false;       // for a watch: more events are expected
  uint64_t key = 0, count = 0;  // for the workload
};

// What a workload may report outside of its operations.
class Recorder {
 public:
  virtual void record(size_t kind, uint64_t due, uint64_t now) = 0;
  virtual void add_error(const std::string& error, uint64_t count) = 0;

 protected:
  ~Recorder() = default;
};

class Workload {
 public:
  virtual ~Workload() = default;

  virtual std::vector<std::string> kinds() const = 0;
  // Whether this kind counts in the overall rate and latency.
  virtual bool is_measured(size_t kind) const { return true; }
  virtual void adjust(LoadShape& shape) const {}

  // Writes the data that the operations need.
  virtual void preload(Session& session, bool show_progress) {}
  // Opens watches and the like. The session is not polled after the run.
  virtual void start(Session& session, Recorder& recorder) {}
  // False: the next operation must wait for a response or an event.
  virtual bool is_ready() const { return true; }
  virtual void next(Operation& operation) = 0;
  // Throws WrongResponse.
  virtual void check(Operation& operation, std::string_view response) {}
  // Counts requests of an open loop that the run ended without, with the time that they had waited.
  virtual void count_waiting(Result& result, uint64_t due, uint64_t waited, uint64_t requests) const {
    result.latency.add(waited, requests);
    if (result.kinds.size() == 1) result.kinds[0].latency.add(waited, requests);
  }
  // Watch events that are still expected.
  virtual uint64_t missing_events() const { return 0; }
  virtual bool finished(uint64_t now) const { return false; }
  virtual void finish(Session& session, Result& result) {}

  // The size of all current keys and values, given their number.
  virtual uint64_t live_bytes(uint64_t keys) const { return puts == 0 ? 0 : put_bytes / puts * keys; }
  void count_put(size_t bytes) {
    ++puts;
    put_bytes += bytes;
  }
  uint64_t puts = 0, put_bytes = 0;  // keys and values sent so far, including the preload
};

// Throws Failure if a connection breaks or the server stops responding. Other errors are in the result.
// If it throws after something was measured, that is left in `partial`.
Result run(Session& session, Workload& workload, LoadShape shape, Result* partial = nullptr);
// For preparation: any error is a Failure.
void run_or_fail(Session& session, Workload& workload, const LoadShape& shape);

}  // namespace quorate::bench
