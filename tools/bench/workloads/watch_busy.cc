// Puts at the highest rate, and the share of their events that a watcher of previous values gets meanwhile.
#include <atomic>
#include <future>

#include "workloads/data.h"
#include "workloads/watchers.h"
#include "workloads/workloads.h"

namespace quorate::bench {
namespace {

// It has its own thread, so that the watcher and the writers do not pace each other.
class BackgroundWatcher final : Recorder {
 public:
  BackgroundWatcher(const Target& target, const std::string& request)
      : thread_(std::async(std::launch::async, [this, target, request] { watch(target, request); })) {}
  ~BackgroundWatcher() { is_stopped_ = true; }

  uint64_t events() const { return events_; }
  // Throws the Failure that has ended the watch, if any.
  void stop() {
    is_stopped_ = true;
    thread_.get();
  }

 private:
  void record(size_t, uint64_t, uint64_t) override {}
  void add_error(const std::string& error, uint64_t) override { throw Failure(error); }

  void watch(const Target& target, const std::string& request) {
    Watchers watchers;
    Session session(target);
    watchers.open(session, session.connect(), *this, {request});
    for (; !is_stopped_; events_ = watchers.events()) session.poll(now_ns() + kSecond / 100);
  }

  std::atomic<uint64_t> events_ = 0;
  std::atomic<bool> is_stopped_ = false;
  std::future<void> thread_;  // last: its destructor waits
};

class WatchBusy final : public Workload {
 public:
  explicit WatchBusy(const Arguments& arguments)
      : data_(arguments.text("prefix"), arguments.number("key-size"), arguments.number("key-space-size"),
              arguments.number("val-size"), arguments.number("seed")),
        late_(arguments.number("late")) {}

  std::vector<std::string> kinds() const override { return {"put"}; }
  void preload(Session& session, bool show_progress) override {
    data_.preload(session, *this, show_progress);
  }

  void start(Session& session, Recorder&) override {
    std::string read;
    RangeRequest{.key = data_.key(0)}.append_to(read);
    request_ = Watchers::request(data_.key(0), data_.end(), true,
                                 revision_of(session.call(Method::kRange, read)) + 1);
    target_ = session.target();
  }

  void next(Operation& operation) override {
    if (!watcher_ && written_ >= late_) watcher_ = std::make_unique<BackgroundWatcher>(target_, request_);
    operation.set(Method::kPut, Operation::kNewer);
    data_.append_put(operation.request, operation.number % data_.keys());
    count_put(data_.entry_size());
  }

  void check(Operation&, std::string_view) override { ++written_; }

  void finish(Session&, Result& result) override {
    if (!watcher_) throw Failure("the run ended before the watcher began; lower --late, or run for longer");
    result.figures.push_back({"events_during_load_percent", "Events received during the load, %",
                              100.0 * watcher_->events() / std::max<uint64_t>(written_, 1)});
    watcher_->stop();
  }

 private:
  Dataset data_;
  const uint64_t late_;
  Target target_;
  std::string request_;
  std::unique_ptr<BackgroundWatcher> watcher_;
  uint64_t written_ = 0;
};

}  // namespace

Command watch_busy_command() {
  return {"watch-busy",
          "",
          "Overwrite keys, and count the events that a prev_kv watcher gets meanwhile",
          0,
          0,
          with_pace({{"key-space-size", Flag::kPositive, "1000", "Number of different keys"},
                     {"late", Flag::kCount, "0", "The watcher begins so many revisions behind"},
                     key_size_flag("8"),
                     value_size_flag("8000"),
                     prefix_flag("watch-busy")}),
          [](const Arguments& arguments) { return std::make_unique<WatchBusy>(arguments); }};
}

}  // namespace quorate::bench
