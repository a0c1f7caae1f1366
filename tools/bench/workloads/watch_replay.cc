// The command watch-replay: writes a history, and then watches a part of it from its beginning.
#include "workloads/data.h"
#include "workloads/watchers.h"
#include "workloads/workloads.h"

namespace quorate::bench {
namespace {

// Puts the keys in rotation. Unlike Preload, it gives each put a revision of its own.
class HistoryWriter final : public Workload {
 public:
  HistoryWriter(Dataset& data, Workload& owner) : data_(data), owner_(owner) {}

  void write(Session& session, uint64_t versions, bool show_progress) {
    if (versions == 0) return;
    run_or_fail(session, *this,
                {.connections = 4,
                 .clients = 100,
                 .total = data_.keys() * versions,
                 .progress = show_progress ? "history puts" : ""});
  }

  std::vector<std::string> kinds() const override { return {"history"}; }
  void next(Operation& operation) override {
    operation.set(Method::kPut, Operation::kNewer);
    data_.append_put(operation.request, operation.number % data_.keys());
    owner_.count_put(data_.entry_size());
  }

 private:
  Dataset& data_;
  Workload& owner_;
};

// An operation lasts from the request for a watch to its last event. The watched keys are the last to be
// written, so a server that scans the history has reached its end by then.
class WatchReplay final : public Workload {
 public:
  explicit WatchReplay(const Arguments& arguments)
      : data_(dataset(arguments, "keys/", arguments.number("keys"))),
        hot_key_(dataset(arguments, "hot/", 1)),
        versions_(arguments.number("versions")),
        hot_puts_(arguments.number("hot-puts")),
        watched_(std::min(arguments.number("watched-keys"), data_.keys())),
        previous_value_(arguments.on("prevkv")) {
    if (arguments.text("protocol") == "json") throw UsageError("watch-replay needs --protocol=grpc");
    if (versions_ > UINT64_MAX / data_.keys()) throw UsageError("--keys times --versions is too large");
    if (watched_ == 0) watched_ = data_.keys();
    first_key_ = data_.key(data_.keys() - watched_);
  }

  std::vector<std::string> kinds() const override { return {"replay"}; }

  void preload(Session& session, bool show_progress) override {
    std::string request;
    RangeRequest{.key = first_key_, .count_only = true}.append_to(request);
    base_revision_ = revision_of(session.call(Method::kRange, request));
    HistoryWriter(hot_key_, *this).write(session, hot_puts_, show_progress);
    HistoryWriter(data_, *this).write(session, versions_, show_progress);
  }

  // Operation::key is the revision of the last event, and Operation::count the number of events.
  void next(Operation& operation) override {
    operation.set(Method::kWatch, Operation::kAny);
    operation.request =
        Watchers::request(first_key_, watched_ == 1 ? "" : data_.end(), previous_value_, base_revision_ + 1);
    operation.key = base_revision_;
    operation.count = 0;
  }

  void check(Operation& operation, std::string_view response) override {
    for (FieldReader reader(response); reader.next();) {
      if (reader.field == 4 && reader.number != 0) throw Watchers::cancellation(response);
      if (reader.field == 11) check_event(operation, reader.bytes);
    }
    operation.continues = operation.count < events();
  }

  void finish(Session&, Result& result) override {
    result.figures.push_back({"history_mib", "History, MiB", static_cast<double>(put_bytes) / (1 << 20)});
    result.figures.push_back({"events_per_replay", "Events per replay", static_cast<double>(events())});
  }

 private:
  static Dataset dataset(const Arguments& arguments, const char* folder, uint64_t keys) {
    return {arguments.text("prefix") + folder, arguments.number("key-size"), keys,
            arguments.number("val-size"), arguments.number("seed")};
  }

  uint64_t events() const { return watched_ * versions_; }

  void check_event(Operation& operation, std::string_view event) const {
    const std::string_view encoded = bytes_of(event, 2);
    const KeyValue entry(encoded);
    if (entry.mod_revision <= operation.key)
      throw WrongResponse("a watch event was repeated or out of order");
    operation.key = entry.mod_revision;
    if (++operation.count > events() || entry.key < first_key_ || !entry.key.starts_with(data_.prefix()))
      throw WrongResponse("a watch event had no cause in this run");
    const uint64_t version = number_of(encoded, 4), previous_version = number_of(bytes_of(event, 3), 4);
    if (previous_value_ && previous_version + 1 != version)
      throw WrongResponse("a watch event has a wrong previous value");
  }

  Dataset data_, hot_key_;
  const uint64_t versions_, hot_puts_;
  uint64_t watched_;
  const bool previous_value_;
  std::string first_key_;
  uint64_t base_revision_ = 0;  // before the first put
};

}  // namespace

Command watch_replay_command() {
  Flags flags =
      with_pace({{"keys", Flag::kPositive, "1000", "Keys of the history"},
                 {"versions", Flag::kPositive, "10", "Puts of each key"},
                 {"hot-puts", Flag::kCount, "0", "Earlier puts of one more key, which is not watched"},
                 {"watched-keys", Flag::kCount, "1", "Adjacent keys that a watch covers; 0: all"},
                 {"prevkv", Flag::kSwitch, "false", "Events include the previous value"},
                 prefix_flag("watch-replay"),
                 key_size_flag("8"),
                 value_size_flag("1000")});
  std::ranges::find(flags, "total", &Flag::name)->fallback = "10";
  return {"watch-replay",
          "",
          "Write a history, and time watches that start at its first revision",
          0,
          0,
          flags,
          [](const Arguments& arguments) { return std::make_unique<WatchReplay>(arguments); }};
}

}  // namespace quorate::bench
