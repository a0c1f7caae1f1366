#include "driver.h"

#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <deque>
#include <utility>

#include "client/proto.h"

namespace quorate::bench {
namespace {

// How long this thread was runnable without a CPU. 0 if the kernel does not count it.
uint64_t run_queue_ns() {
  const std::vector<std::string> fields = split(read_file("/proc/thread-self/schedstat"), ' ');
  return fields.size() < 2 ? 0 : std::strtoull(fields[1].c_str(), nullptr, 10);
}

class Driver final : public Recorder {
 public:
  Driver(Session& session, Workload& workload, LoadShape shape)
      : session_(session), workload_(workload), shape_(std::move(shape)), compaction_(*this) {
    for (const std::string& name : workload.kinds()) {
      measured_.push_back(workload.is_measured(result_.kinds.size()));
      result_.kinds.push_back({name, {}});
    }
  }

  Result run() {
    connect();
    workload_.start(session_, *this);
    start_ = last_response_ = last_compaction_ = last_progress_ = now_ns();
    begin_ = start_ + shape_.warmup;
    end_ = shape_.duration == 0 ? kNever : begin_ + shape_.duration;
    for (uint64_t now = start_;; now = now_ns()) {
      if (phase_ == kWarmup && now >= begin_) open_window(now);
      if (phase_ == kMeasuring && (now >= end_ || workload_.finished(now) || (all_issued() && drained()))) {
        if (shape_.rate > 0) issue_due(std::min(now, end_ - 1));
        close_window(now);
      }
      if (drained() && !compaction_.running) {
        if (phase_ == kDraining || !workload_.is_ready()) break;  // not ready: after an error
        last_response_ = now;
      }
      if (now > last_response_ + session_.target().timeout) {
        give_up(now);
        break;
      }
      compact_if_due(now);
      show_progress(now);
      const uint64_t next_due = issue_due(now);
      session_.poll(std::min(next_due, phase_ == kWarmup ? begin_ : phase_ == kMeasuring ? end_ : kNever));
    }
    clear_progress();
    for (Connection* connection : connections_) session_.disconnect(*connection);
    count_unsent();
    end_period();
    workload_.finish(session_, result_);
    return take_result();
  }

  // After run() has thrown.
  void salvage(Result& partial) {
    clear_progress();
    if (phase_ == kWarmup || (result_.operations == 0 && result_.errors.empty())) return;
    const uint64_t now = now_ns();
    if (phase_ == kMeasuring) close_window(now);
    if (!drained()) note_stall(now);
    count_unsent();
    for (const Client& client : clients_) {
      const uint64_t due = client.operation.due;
      if (shape_.rate > 0 && client.busy && due >= begin_)
        workload_.count_waiting(result_, due, now - due, 1);
    }
    result_.partial = true;
    result_.warnings.emplace_back("the run ended early, so these figures are partial");
    partial = take_result();
  }

  void record(size_t kind, uint64_t due, uint64_t now) override {
    last_response_ = now;
    const uint64_t latency = now - std::min(due, now);
    if (due >= begin_) result_.kinds[kind].latency.add(latency);
    if (!measured_[kind]) return;
    if (due >= begin_) result_.latency.add(latency);
    if (shape_.on_period_end) period_latency_.add(latency);
    if (phase_ == kWarmup) return;
    note_stall(now);
    last_completion_ = now;
    if (phase_ == kDraining) return;
    ++result_.operations;
    const size_t index = (now - opened_) / Result::kInterval;
    if (index >= result_.timeline.size()) result_.timeline.resize(index + 1);
    result_.timeline[index].add(latency);
  }

  void add_error(const std::string& error, uint64_t count) override {
    const bool listed = result_.errors.size() < 20 || result_.errors.contains(error);
    result_.errors[listed ? error : "other errors"] += count;
  }

 private:
  enum Phase { kWarmup, kMeasuring, kDraining };

  struct Client final : Call {
    Client(Driver& owner, Connection& link) : driver(owner), connection(link) {}
    void on_message(std::string_view message, uint64_t now) override {
      driver.check(*this, message);
      if (method == Method::kWatch) driver.advance_watch(*this, now);
    }
    void on_end(const std::string& error, uint64_t now) override {
      if (method == Method::kWatch) throw Failure("a watch stream ended: " + error);
      driver.complete(*this, error, now);
    }

    Driver& driver;
    Connection& connection;
    Operation operation;
    uint64_t known_revision = 0;  // when the request was sent
    std::string wrong;
    bool busy = false;
  };

  struct Compaction final : Call {
    explicit Compaction(Driver& owner) : driver(owner) { method = Method::kCompact; }
    void on_message(std::string_view, uint64_t) override {}
    void on_end(const std::string& error, uint64_t) override {
      running = false;
      // The server's own compaction, or an earlier run's, may be further.
      if (!error.empty() && error.find("has been compacted") == std::string::npos)
        driver.add_error("compaction: " + error, 1);
    }

    Driver& driver;
    bool running = false;
    uint64_t revision = 0;
  };

  void connect() {
    // HTTP/1.1 carries one call at a time.
    const uint64_t count =
        session_.target().json ? shape_.clients : std::min(shape_.connections, shape_.clients);
    for (uint64_t i = 0; i < count; ++i) connections_.push_back(&session_.connect());
    for (uint64_t i = 0; i < shape_.clients; ++i)
      idle_.push_back(&clients_.emplace_back(*this, *connections_[i % count]));
  }

  bool drained() const { return in_flight_ == 0 && workload_.missing_events() == 0; }
  bool all_issued() const { return phase_ == kDraining || (shape_.total != 0 && issued_ >= shape_.total); }
  uint64_t due_time(uint64_t number) const { return start_ + to_ns(number / shape_.rate); }

  uint64_t due_before(uint64_t time) const {
    const auto count = static_cast<uint64_t>(std::ceil((time - start_) * shape_.rate / 1e9));
    return shape_.total == 0 ? count : std::min(count, shape_.total);
  }

  // Operations that were due in the window but found no free client. Without them, the latencies would
  // leave out most of a stall or an overload.
  void count_unsent() {
    if (shape_.rate == 0 || unsent_ > 0) return;
    const uint64_t first = std::max(issued_, due_before(begin_)), end = due_before(std::min(closed_, end_));
    if (first >= end) return;
    unsent_ = end - first;
    const uint64_t until = idle_.empty() ? now_ns() : std::max(closed_, client_freed_at_);
    const uint64_t step = unsent_ / 100'000 + 1;  // in groups, since the rate may be far beyond reach
    for (uint64_t number = first; number < end; number += step) {
      const uint64_t count = std::min(step, end - number), due = due_time(number + count / 2);
      workload_.count_waiting(result_, due, until - std::min(due, until), count);
    }
    if (unsent_ > issued_ / 100) {
      result_.warnings.push_back(format(
          "%lu requests were due but not sent; they count with the time that they had waited, so the true "
          "latencies are higher",
          unsent_));
    }
  }

  Result take_result() {
    if (shape_.rate > 0)
      result_.figures.push_back({"unsent", "Due but not sent", static_cast<double>(unsent_)});
    return std::move(result_);
  }

  // Returns when the next operation is due.
  uint64_t issue_due(uint64_t now) {
    while (!all_issued() && !idle_.empty() && workload_.is_ready()) {
      const uint64_t due = shape_.rate > 0 ? due_time(issued_) : now_ns();
      if (shape_.rate > 0 && due > now) return due;
      Client& client = *idle_.front();
      idle_.pop_front();
      if (due < client_freed_at_) ++queued_;
      issue(client, due);
      session_.flush(client.connection);
    }
    return kNever;
  }

  void issue(Client& client, uint64_t due) {
    Operation& operation = client.operation;
    operation.number = issued_++;
    operation.due = due;
    operation.kind = 0;
    ++in_flight_;
    client.busy = true;
    workload_.next(operation);
    send(client);
  }

  void send(Client& client) {
    client.method = client.operation.method;
    client.known_revision = revision_;
    client.operation.continues = false;
    client.connection.start(client, {&client.operation.request, 1});
  }

  void check(Client& client, std::string_view response) {
    try {
      if (const Operation::Order order = client.operation.order; order != Operation::kAny) {
        const uint64_t revision = revision_of(response);
        revision_ = std::max(revision_, revision);
        if (order == Operation::kNewer && revision <= client.known_revision)
          throw WrongResponse("a write did not get a new revision");
        if (revision < client.known_revision)
          throw WrongResponse("a linearizable read returned an old revision");
      }
      workload_.check(client.operation, response);
    } catch (const WrongResponse& wrong) {
      client.wrong = wrong.what();
    }
  }

  // A watch is complete with its last expected event, and the client's next watch reuses the stream.
  void advance_watch(Client& client, uint64_t now) {
    if (!client.wrong.empty())
      throw Failure(client.wrong);  // its other events would count for the next watch
    last_response_ = now;
    if (client.busy && !client.operation.continues) complete(client, "", now);
  }

  void complete(Client& client, const std::string& error, uint64_t now) {
    if (!client.busy) return add_error("a keep-alive stream ended or answered twice: " + error, 1);
    last_response_ = now;
    if (!error.empty() || !client.wrong.empty()) {
      add_error(error.empty() ? client.wrong : error, 1);
      client.wrong.clear();
    } else if (client.operation.continues) {
      return send(client);
    } else {
      record(client.operation.kind, client.operation.due, now);
    }
    --in_flight_;
    client.busy = false;
    if (shape_.rate == 0 && !all_issued() && workload_.is_ready()) return issue(client, now_ns());
    if (idle_.empty()) client_freed_at_ = now;
    idle_.push_back(&client);
  }

  void compact_if_due(uint64_t now) {
    const bool due = (shape_.compact_interval != 0 && now >= last_compaction_ + shape_.compact_interval) ||
                     (shape_.compact_every != 0 && issued_ >= issued_at_compaction_ + shape_.compact_every);
    if (!due || phase_ == kDraining || compaction_.running) return;
    last_compaction_ = now;
    issued_at_compaction_ += shape_.compact_every;
    if (revision_ <= compaction_.revision + shape_.compact_keep) return;
    compaction_.revision = revision_ - shape_.compact_keep;
    compaction_.running = true;
    end_period();
    std::string request;
    append_number(request, 1, compaction_.revision);
    session_.control().start(compaction_, {&request, 1});
    session_.flush(session_.control());
  }

  void end_period() {
    if (shape_.on_period_end) shape_.on_period_end(std::exchange(period_latency_, {}));
  }

  void give_up(uint64_t now) {
    if (in_flight_ > 0 || compaction_.running)
      throw Failure(format("no response for %g s; see --timeout", to_seconds(session_.target().timeout)));
    add_error("a watch event did not arrive", workload_.missing_events());
    if (phase_ == kWarmup) open_window(start_);
    if (phase_ != kDraining) close_window(now);
  }

  void note_stall(uint64_t now) {
    if (now > last_completion_)
      result_.longest_stall = std::max(result_.longest_stall, now - last_completion_);
  }

  void open_window(uint64_t now) {
    phase_ = kMeasuring;
    opened_ = last_completion_ = now;
    if (shape_.server_cpu) result_.server_cpu = shape_.server_cpu();
    result_.client_cpu = clock_ns(CLOCK_THREAD_CPUTIME_ID);
    run_queue_ = run_queue_ns();
  }

  void close_window(uint64_t now) {
    phase_ = kDraining;
    closed_ = now;
    note_stall(now);  // record() extends it, if it goes on
    result_.seconds = to_seconds(now - opened_);
    result_.timeline.resize((now - opened_) / Result::kInterval + 1);
    if (shape_.server_cpu) result_.server_cpu = shape_.server_cpu() - result_.server_cpu;
    result_.client_cpu = clock_ns(CLOCK_THREAD_CPUTIME_ID) - result_.client_cpu;
    const double running = to_seconds(result_.client_cpu) / result_.seconds;
    result_.client_busy = std::min(1.0, running + to_seconds(run_queue_ns() - run_queue_) / result_.seconds);
    result_.client_limited = result_.client_busy > 0.9;
    if (result_.client_limited) {
      result_.warnings.push_back(
          format("the client, not the server, was the limit: it ran for %.0f %% of the time and waited for a "
                 "CPU for %.0f %%",
                 100 * running, 100 * std::max(0.0, result_.client_busy - running)));
    }
    if (shape_.rate > 0 && queued_ > issued_ / 10) {
      result_.warnings.push_back(
          format("%.0f %% of the operations waited for a free client, which counts as latency: the server is "
                 "slower than the rate, or --clients is too low",
                 100.0 * queued_ / issued_));
    }
  }

  void clear_progress() const {
    if (progress_shown_ && terminal_) fputs("\r\033[K", stderr);
  }

  // A terminal gets one line that is rewritten; a file gets a line every 5 s.
  void show_progress(uint64_t now) {
    if (shape_.progress.empty() || now < last_progress_ + (terminal_ ? kSecond / 4 : 5 * kSecond)) return;
    const uint64_t done = issued_ - in_flight_;
    std::string line = format("%s: %lu", shape_.progress.c_str(), done);
    if (shape_.total != 0) line += format(" of %lu (%lu %%)", shape_.total, 100 * done / shape_.total);
    line += format(", %.0f/s, %.0f s", (done - done_at_progress_) / to_seconds(now - last_progress_),
                   to_seconds(now - start_));
    if (!result_.errors.empty()) line += ", with errors";
    fprintf(stderr, terminal_ ? "\r%s\033[K" : "%s\n", line.c_str());
    last_progress_ = now;
    done_at_progress_ = done;
    progress_shown_ = true;
  }

  Session& session_;
  Workload& workload_;
  const LoadShape shape_;
  Result result_;
  std::vector<bool> measured_;  // by kind
  Histogram period_latency_;

  std::vector<Connection*> connections_;
  std::deque<Client> clients_;
  std::deque<Client*> idle_;
  Compaction compaction_;

  Phase phase_ = kWarmup;
  uint64_t start_ = 0, begin_ = kNever, end_ = kNever, opened_ = 0, closed_ = 0;
  uint64_t issued_ = 0, in_flight_ = 0, unsent_ = 0;
  uint64_t queued_ = 0;           // operations that were due while all clients were busy
  uint64_t client_freed_at_ = 0;  // when that last ended
  uint64_t revision_ = 0;         // the highest seen
  uint64_t last_response_ = 0, last_completion_ = 0, run_queue_ = 0;
  uint64_t last_compaction_ = 0, issued_at_compaction_ = 0;

  const bool terminal_ = isatty(STDERR_FILENO) == 1;
  bool progress_shown_ = false;
  uint64_t last_progress_ = 0, done_at_progress_ = 0;
};

}  // namespace

Result run(Session& session, Workload& workload, LoadShape shape, Result* partial) {
  workload.adjust(shape);
  Driver driver(session, workload, std::move(shape));
  try {
    return driver.run();
  } catch (...) {
    if (partial != nullptr) driver.salvage(*partial);
    throw;
  }
}

void run_or_fail(Session& session, Workload& workload, const LoadShape& shape) {
  const Result result = run(session, workload, shape);
  if (!result.errors.empty()) throw Failure(workload.kinds()[0] + ": " + result.errors.begin()->first);
}

}  // namespace quorate::bench
