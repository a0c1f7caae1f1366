// Store::freeze(): opens a view of the engine for a snapshot.
#include "mvcc/hash/hash_job.h"
#include "mvcc/partial_entry.h"
#include "mvcc/store_impl.h"

namespace quorate::mvcc {
namespace {

class FreezeJob : public std::enable_shared_from_this<FreezeJob> {
 public:
  using OnFrozen = UniqueFunction<void(const plugin::Status&, Store::Frozen)>;

  FreezeJob(ReadContext& store, OnFrozen on_frozen) : store_(store), on_frozen_(std::move(on_frozen)) {}

  void open() {
    store_.engine.with_engine([self = shared_from_this(), this](EngineSession::Handle engine) {
      engine_ = std::move(engine);
      if (engine_.get() == nullptr)
        return std::exchange(on_frozen_, nullptr)(engine_not_open(store_.engine), {});
      store_.runtime.executor->offload(
          Lane::kEngine, [self] { self->status_ = self->open_on_lane(); },
          store_.scope().guard([self] { self->on_opened(); }));
    });
  }

 private:
  // It blocks. The engine's lane runs no write meanwhile, so the state is that of the view.
  plugin::Status open_on_lane() {
    bool is_empty = false;
    plugin::Status status = read_state(engine_.get(), &frozen_.state, &is_empty);
    if (status.ok() && is_empty)
      status = plugin::Status(plugin::Code::kInvalid, "nothing has been applied yet");
    if (status.ok()) status = open_view(engine_.get(), &frozen_.view);
    if (status.ok()) frozen_.view = hide_partial_entry(std::move(frozen_.view), &frozen_.state);
    return status;
  }

  void on_opened() {
    engine_ = EngineSession::Handle();
    // The view may still hold what was removed since the call, but nothing that was removed before.
    frozen_.max_logical_size =
        store_.compaction.logical_size() + (store_.compaction.removed_size() - removed_bytes_at_call_);
    // A restored engine has no tally until its first write, and is unchanged until then.
    frozen_.max_records = frozen_.state.contents ? frozen_.state.contents->records.count : records_at_call_;
    std::exchange(on_frozen_, nullptr)(status_, std::move(frozen_));
  }

  ReadContext& store_;
  OnFrozen on_frozen_;
  const uint64_t removed_bytes_at_call_ = store_.compaction.removed_size();
  const uint64_t records_at_call_ = store_.ledger.contents().records.count;
  EngineSession::Handle engine_;
  // The engine's thread fills these two.
  Store::Frozen frozen_;
  plugin::Status status_;
};

}  // namespace

void StoreImpl::freeze(UniqueFunction<void(const plugin::Status&, Frozen)> frozen) {
  const auto job = std::make_shared<FreezeJob>(parts_.reads, std::move(frozen));
  parts_.writer.flush();
  parts_.writer.when_written([job] { job->open(); });
}

}  // namespace quorate::mvcc
