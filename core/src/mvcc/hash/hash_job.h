// What the jobs that hash a store share: the pin, the permit, the steps of a scan, and the end.
//
// A job pins the compacted revision from its construction, so no record that exists then is removed. It ends
// in one of three ways: it finishes and reports, it gives up because nobody wants the result, or the store
// ends and drops its callbacks. The pin is released before the report, and the permit after it.
//
// [loop] Create a job with std::make_shared; its callbacks keep it alive. Private to mvcc.
#pragma once

#include <memory>

#include "mvcc/engine_writer.h"
#include "mvcc/hash/engine_scan.h"
#include "mvcc/read/read_context.h"
#include "telemetry/progress.h"

namespace quorate::mvcc {

class HashJob : public std::enable_shared_from_this<HashJob> {
 public:
  // As in Store::hash_kv().
  struct Caller {
    UniqueFunction<void(const Store::Hash&)> done;
    UniqueFunction<bool()> wanted;  // optional
  };

  HashJob(ReadContext& store, EngineWriter& writer, Caller caller);
  virtual ~HashJob() = default;

  // Waits until the hashes that were started earlier have ended, and then hashes that revision.
  void start(int64_t revision);

 protected:
  // Calls hash_engine() once the engine has all writes up to now, or has no space for them.
  void wait_for_engine();
  // Runs the scan's steps on a worker, and then calls on_scanned(), unless the job ends first.
  void run(EngineScan& scan);
  void report_progress(uint64_t records);
  bool is_wanted() { return !caller_.wanted || caller_.wanted(); }
  void finish(const plugin::Status& status);
  void give_up();

  // The derived job must hold this in each of its callbacks.
  std::shared_ptr<HashJob> keep_alive() { return shared_from_this(); }
  ReadContext& store() const { return store_; }
  Store::Hash& result() { return result_; }

 private:
  // A view expires when the engine is reopened.
  static constexpr uint32_t kMaxExpiredViews = 5;

  virtual void hash_engine(bool has_all_writes) = 0;
  virtual void on_scanned() = 0;

  void run_step(EngineScan& scan);
  void on_step(EngineScan& scan);

  ReadContext& store_;
  EngineWriter& writer_;
  Caller caller_;
  Store::Hash result_;
  Permit permit_;
  ReadPins::Pin pin_;
  // A derived job's scan is destroyed before it.
  EngineSession::Handle engine_;
  uint32_t expired_views_ = 0;
  telemetry::Progress progress_{store_.runtime, "hashing the keys", "records"};
};

// The error for a Handle without a store.
plugin::Status engine_not_open(const EngineSession& engine);

}  // namespace quorate::mvcc
