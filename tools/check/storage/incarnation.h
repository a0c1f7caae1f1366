// One incarnation of a store, from open() to close(): a seeded sequence of all calls, as concurrent as the
// contract allows, and compared with a History. The caller adds the faults.
#pragma once

#include "tools/check/storage/history.h"
#include "tools/check/storage/victim.h"

namespace quorate::check {

enum class StoreCall { kOpen, kWrite, kSync, kCompact, kReclaim, kRead, kClose, kNone };
const char* name_of(StoreCall call);

class Incarnation {
 public:
  // `progress` says what earlier incarnations have left on the disk, and is kept up to date.
  // All are borrowed.
  Incarnation(const Target& target, const History& history, const Disk& disk, Progress* progress,
              uint64_t seed);

  // Opens the store for reading only, and checks that no file changes. run() must then find the same
  // contents.
  void look_read_only();
  // Every round of calls has `favoured`.
  void run(StoreCall favoured = StoreCall::kNone);

  // ---- For whoever injects faults; all [thread-safe]

  // To be called before the fault. Calls may fail with `code` from then on, and reads only with `also_reads`.
  void expect_errors(plugin::Code code, bool also_reads);
  // The disk no longer responds, so any call may fail in any way.
  void expect_any_error() { is_disk_gone_ = true; }
  // The fault hits one of the engine's own threads, which must report it if it stops the writes.
  void expect_report() { needs_report_ = true; }
  // What the calling thread is in; kNone for the engine's own threads.
  static StoreCall call_of_thread();
  bool is_closed() const { return is_closed_; }
  bool is_running(StoreCall call) const { return running_[static_cast<size_t>(call)] != 0; }

  // Optional, and set before run(). They are called on any thread.
  std::function<void(StoreCall)> before_call;
  std::function<void()> after_report;  // within on_durable()

 private:
  struct HeldView {
    plugin::Ref<plugin::ReadView> view;
    uint64_t batches = 0;
    bool has_failed = false;
  };

  plugin::Status call(StoreCall kind, const std::string& text, const std::function<plugin::Status()>& body);
  void judge(StoreCall kind, const plugin::Status& status, const std::string& text);
  plugin::Mark mark_of(uint64_t batch) const;
  void confirm(plugin::Mark mark, const char* source);

  bool open();
  void run_round(StoreCall favoured);
  plugin::Status write();
  void sync();
  void maintain(bool reclaims, uint64_t seed);
  void read(uint64_t seed);
  bool take_view(HeldView* out);
  void read_view(HeldView& held, std::mt19937_64& random);
  void call_view(HeldView& held, const std::string& text, const std::function<plugin::Status()>& body);
  void require_poison();
  void close();

  const History& history_;
  Progress& progress_;
  std::mt19937_64 random_;  // of the thread of run()
  Subject subject_;
  std::optional<uint64_t> read_only_batches_;
  uint64_t opened_at_ = 0;
  const plugin::Mark first_mark_, mark_step_;
  std::atomic<uint64_t> written_{0};
  std::atomic<int> running_[static_cast<size_t>(StoreCall::kNone)] = {};
  std::atomic<plugin::Code> expected_code_{plugin::Code::kOk};
  std::atomic<bool> reads_may_fail_{false}, is_disk_gone_{false}, needs_report_{false};
  std::atomic<bool> is_poisoned_{false}, is_closed_{false};
  std::mutex views_mutex_;
  std::vector<HeldView> views_;  // those that no thread is using
};

}  // namespace quorate::check
