// Store::freeze(): opens a view of the engine for a snapshot, and has a second view of that moment hashed.
#include "mvcc/hash/kv_hash_job.h"
#include "mvcc/partial_entry.h"
#include "mvcc/store_impl.h"

namespace quorate::mvcc {
namespace {

class FreezeJob : public std::enable_shared_from_this<FreezeJob> {
 public:
  using OnFrozen = UniqueFunction<void(const plugin::Status&, Store::Frozen)>;

  FreezeJob(ReadContext& store, EngineWriter& writer, OnFrozen on_frozen,
            UniqueFunction<void(const Store::Hash&)> on_hashed)
      : store_(store),
        on_frozen_(std::move(on_frozen)),
        wants_hash_(static_cast<bool>(on_hashed)),
        hash_job_(std::make_shared<KvHashJob>(store, writer, HashJob::Caller{std::move(on_hashed), {}}, 0)) {}

  // The engine's lane runs no write meanwhile, so both views show the same moment.
  void open_views() {
    store_.engine.with_engine([self = shared_from_this(), this](EngineSession::Handle engine) {
      engine_ = std::move(engine);
      if (engine_.get() == nullptr)
        return std::exchange(on_frozen_, nullptr)(engine_not_open(store_.engine), {});
      store_.runtime.executor->offload(
          Lane::kEngine, [self] { self->status_ = self->views_.open(self->engine_.get()); },
          store_.scope().guard([self] { self->on_opened(); }));
    });
  }

 private:
  // The sender and the hash each need a view, because one thread at a time may use it.
  struct Views {
    Store::Frozen frozen;
    plugin::Ref<plugin::ReadView> for_hash;

    // It blocks.
    plugin::Status open(plugin::Store* engine) {
      bool is_empty = false;
      plugin::Status status = read_state(engine, &frozen.state, &is_empty);
      if (status.ok() && is_empty)
        status = plugin::Status(plugin::Code::kInvalid, "nothing has been applied yet");
      if (status.ok()) status = open_view(engine, &for_hash);
      if (status.ok()) status = open_view(engine, &frozen.view);
      if (status.ok()) frozen.view = hide_partial_entry(std::move(frozen.view), &frozen.state);
      return status;
    }
  };

  void on_opened() {
    engine_ = EngineSession::Handle();
    Store::Frozen& frozen = views_.frozen;
    const State state = frozen.state;
    // The view may still hold what was removed since the call, but nothing that was removed before.
    frozen.max_logical_size =
        store_.compaction.logical_size() + (store_.compaction.removed_size() - removed_bytes_at_call_);
    // A restored engine has no tally until its first write, and is unchanged until then.
    frozen.max_records = state.contents ? state.contents->records.count : records_at_call_;
    std::exchange(on_frozen_, nullptr)(status_, std::move(frozen));
    if (status_.ok() && wants_hash_) hash_job_->start_on_view(std::move(views_.for_hash), state);
  }

  ReadContext& store_;
  OnFrozen on_frozen_;
  const bool wants_hash_;
  const std::shared_ptr<KvHashJob> hash_job_;  // it exists from the call on, for its pin
  const uint64_t removed_bytes_at_call_ = store_.compaction.removed_size();
  const uint64_t records_at_call_ = store_.ledger.contents().records.count;
  EngineSession::Handle engine_;
  // The engine's thread fills these two.
  Views views_;
  plugin::Status status_;
};

}  // namespace

void StoreImpl::freeze(UniqueFunction<void(const plugin::Status&, Frozen)> frozen,
                       UniqueFunction<void(const Hash&)> hashed) {
  const auto job =
      std::make_shared<FreezeJob>(parts_.reads, parts_.writer, std::move(frozen), std::move(hashed));
  parts_.writer.flush();
  parts_.writer.when_written([job] { job->open_views(); });
}

}  // namespace quorate::mvcc
