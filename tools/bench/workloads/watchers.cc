// Watchers, and the commands watch and watch-latency.
#include "workloads/watchers.h"

#include <algorithm>
#include <cstring>

#include "workloads/data.h"
#include "workloads/workloads.h"

namespace quorate::bench {

std::string Watchers::request(std::string_view key, std::string_view end, bool previous_value,
                              uint64_t start_revision) {
  std::string create, request;
  append_bytes(create, 1, key);
  if (!end.empty()) append_bytes(create, 2, end);
  if (start_revision != 0) append_number(create, 3, start_revision);
  if (previous_value) append_number(create, 6, 1);
  append_bytes(request, 1, create);
  return request;
}

Failure Watchers::cancellation(std::string_view response) {
  std::string reason = printable(bytes_of(response, 6));
  if (const uint64_t compacted = number_of(response, 5); compacted != 0)
    reason += format("%sit was behind the compaction at revision %lu", reason.empty() ? "" : "; ", compacted);
  return Failure{"the server cancelled a watch: " + (reason.empty() ? "no reason given" : reason)};
}

void Watchers::open(Session& session, Connection& connection, Recorder& recorder,
                    const std::vector<std::string>& requests) {
  WatchStream& stream = streams_.emplace_back(*this, recorder);
  stream.method = Method::kWatch;
  requested_ += requests.size();
  connection.start(stream, requests);
  session.flush(connection);
}

void Watchers::wait_until_created(Session& session) {
  while (created_ < requested_)
    session.poll_until("the creation of a watch", [&, before = created_] { return created_ > before; });
}

void Watchers::check_total(uint64_t expected, Result& result) const {
  if (events_ > expected) result.errors["a watch event had no cause in this run"] += events_ - expected;
}

void Watchers::WatchStream::on_message(std::string_view message, uint64_t now) {
  // All encoders write the watch id before the events.
  uint64_t id = 0;
  for (FieldReader reader(message); reader.next();) {
    if (reader.field == 2) id = reader.number;
    if (reader.field == 3) owner.created_ += reader.number;
    if (reader.field == 4 && reader.number != 0) throw cancellation(message);
    if (reader.field != 11) continue;
    const KeyValue entry(bytes_of(reader.bytes, 2));
    uint64_t& last = revisions[id];
    if (entry.mod_revision < last || (entry.mod_revision == last && !owner.shares_revisions))
      recorder.add_error("a watch event was repeated or out of order", 1);
    last = entry.mod_revision;
    ++owner.events_;
    if (owner.on_event) owner.on_event(entry, now);
  }
}

void Watchers::WatchStream::on_end(const std::string& error, uint64_t) {
  throw Failure("a watch stream ended: " + error);
}

void WatchLag::on_write(uint64_t revision, uint64_t now) {
  if (samples_.empty() ||
      (revision > samples_.back().revision && now >= samples_.back().time + kSecond / 100))
    samples_.push_back({revision, now});
}

void WatchLag::on_event(uint64_t revision, uint64_t now) {
  const auto write = std::ranges::lower_bound(samples_, revision, {}, &Write::revision);
  if (write != samples_.end() && now > write->time) longest_ns_ = std::max(longest_ns_, now - write->time);
}

namespace {

// Each put carries the time at which it was due, and each event is an operation.
class Watch final : public Workload {
 public:
  struct Options {
    uint64_t per_stream, watched_keys, key_space, value_size;
    bool sequential, previous_value;
  };

  Watch(const Arguments& arguments, const Options& options)
      : options_(options),
        connections_(arguments.number("conns")),
        streams_(arguments.number("streams")),
        data_(arguments.text("prefix"), arguments.number("key-size"), options.key_space, options.value_size,
              arguments.number("seed")) {
    if (options.value_size < 8) throw UsageError("--val-size must be at least 8, for the time of the put");
    if (streams_ > kMaxWatchers / options.per_stream || options.watched_keys > kMaxWatchers)
      throw UsageError(format("at most %lu watchers and watched keys are supported", kMaxWatchers));
    Random random(~arguments.number("seed"));
    for (uint64_t i = 0; i < options.watched_keys; ++i)
      keys_.push_back((options.sequential ? i : random.next()) % options.key_space);
  }

  std::vector<std::string> kinds() const override { return {"put", "event"}; }
  bool is_measured(size_t kind) const override { return kind == 1; }
  void adjust(LoadShape& shape) const override { shape.connections = 1; }  // --conns is for the watchers

  void start(Session& session, Recorder& recorder) override {
    watchers_.on_event = [this, &recorder](const KeyValue& entry, uint64_t now) {
      if (entry.value.size() != options_.value_size)
        return recorder.add_error("a watch event has a wrong value", 1);
      uint64_t due = 0;
      memcpy(&due, entry.value.data(), sizeof due);
      recorder.record(1, due, now);
    };
    std::vector<Connection*> connections(session.target().json ? streams_ : std::min(streams_, connections_));
    for (Connection*& connection : connections) connection = &session.connect();
    const uint64_t began = now_ns();
    for (uint64_t stream = 0; stream < streams_; ++stream) {
      std::vector<std::string> requests(options_.per_stream);
      for (uint64_t i = 0; i < requests.size(); ++i) {
        const uint64_t key = keys_[(stream * options_.per_stream + i) % keys_.size()];
        requests[i] = Watchers::request(data_.key(key), "", options_.previous_value);
        ++watchers_of_[key];
      }
      watchers_.open(session, *connections[stream % connections.size()], recorder, requests);
    }
    watchers_.wait_until_created(session);
    creation_rate_ = streams_ * options_.per_stream / to_seconds(now_ns() - began);
    for (const uint64_t key : keys_) events_per_put_ += watchers_of_[key];
    events_per_put_ = std::max<uint64_t>(1, events_per_put_ / keys_.size());
  }

  void next(Operation& operation) override {
    operation.set(Method::kPut, Operation::kNewer);
    operation.key = keys_[operation.number % keys_.size()];
    data_.append_put(operation.request, operation.key, operation.due);
    count_put(data_.entry_size());
  }

  void check(Operation& operation, std::string_view) override { expected_ += watchers_of_[operation.key]; }
  uint64_t missing_events() const override { return expected_ - std::min(expected_, watchers_.events()); }

  void count_waiting(Result& result, uint64_t, uint64_t waited, uint64_t requests) const override {
    result.kinds[0].latency.add(waited, requests);
    result.kinds[1].latency.add(waited, requests * events_per_put_);
    result.latency.add(waited, requests * events_per_put_);
  }

  void finish(Session&, Result& result) override {
    watchers_.check_total(expected_, result);
    result.figures.push_back({"watches_created_per_s", "Watches created per second", creation_rate_});
  }

 private:
  static constexpr uint64_t kMaxWatchers = 10'000'000;
  const Options options_;
  const uint64_t connections_, streams_;
  Dataset data_;
  std::vector<uint64_t> keys_;
  std::unordered_map<uint64_t, uint64_t> watchers_of_;
  Watchers watchers_;
  uint64_t expected_ = 0, events_per_put_ = 0;
  double creation_rate_ = 0;
};

Flags watch_flags(const char* rate, const Flags& own) {
  Flags flags = {
      {"streams", Flag::kPositive, "10", "Watch streams, spread over the connections"},
      {"put-total", Flag::kPositive, "1000", "Puts"},
      {"put-rate", Flag::kCount, rate, "Puts per second, in an open loop"},
      {"duration", Flag::kDuration, "0", "Measure for this long, instead of the default --put-total"},
      {"warmup", Flag::kDuration, "0", "With --duration: run this long before measuring"},
      {"prefix", Flag::kText, "", "Start of every key"},
      key_size_flag("32"),
      value_size_flag("32")};
  flags.insert(flags.begin() + 1, own.begin(), own.end());
  return flags;
}

}  // namespace

std::vector<Command> watch_commands() {
  return {
      {"watch", "", "Create watchers, put their keys, and count the events", 0, 0,
       watch_flags("0", {{"watch-per-stream", Flag::kPositive, "100", "Watchers per stream"},
                         {"watched-key-total", Flag::kPositive, "1", "Keys that are watched and put"},
                         {"key-space-size", Flag::kPositive, "1", "Number of keys that they are chosen from"},
                         {"sequential-keys", Flag::kSwitch, "false", "Choose them in order, not at random"}}),
       [](const Arguments& a) {
         return std::make_unique<Watch>(
             a, Watch::Options{a.number("watch-per-stream"), a.number("watched-key-total"),
                               a.number("key-space-size"), a.number("val-size"), a.on("sequential-keys"),
                               false});
       }},
      {"watch-latency", "", "Measure the time from a put to its event at each watcher of the key", 0, 0,
       watch_flags("100", {{"watchers-per-stream", Flag::kPositive, "10", "Watchers per stream"},
                           {"prevkv", Flag::kSwitch, "false", "Events include the previous value"}}),
       [](const Arguments& a) {
         return std::make_unique<Watch>(a, Watch::Options{a.number("watchers-per-stream"), 1, 1,
                                                          a.number("val-size"), true, a.on("prevkv")});
       }},
      watch_replay_command(),
      watch_busy_command(),
  };
}

}  // namespace quorate::bench
