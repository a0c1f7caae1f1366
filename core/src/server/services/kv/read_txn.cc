#include "server/services/kv/read_txn.h"

#include "base/assert.h"
#include "server/services/kv/responses.h"
#include "server/services/kv/txn_request.h"

namespace quorate::server::kv {
namespace {

// Clients retry on this error.
api::RpcError store_was_replaced() { return api::rpc_error(api::Error::kLeaderChanged); }

}  // namespace

void ReadTxn::serve(UnaryCall& call) {
  call.set_stage(Call::Stage::kReading);
  call.enter(Step::kStore);
  std::make_shared<ReadTxn>(call, LargeTxnGate::Pass())->start();
}

ReadTxn::ReadTxn(UnaryCall& call, LargeTxnGate::Pass pass)
    : call_(plugin::Ref<UnaryCall>::share(&call)),
      store_generation_(call.context().store_generation()),
      view_(call.context().store().view()),
      pass_(std::move(pass)) {}

LargeTxnGate ReadTxn::gate() const { return LargeTxnGate::for_reads(call_->context().limits()); }

// Returns the continuation of a wait. It does not keep this object.
LargeTxnGate::Retry ReadTxn::restart() const {
  return [call = call_, generation = store_generation_](LargeTxnGate::Pass pass) {
    if (call->context().store_generation() != generation) return call->finish(store_was_replaced());
    std::make_shared<ReadTxn>(*call, std::move(pass))->start();
  };
}

void ReadTxn::start() {
  QUORATE_ASSERT(!execution_, "a restart makes a new object");
  if (!decode_txn(*call_, arena_, &request_)) return;
  if (LargeTxnGate::is_large(request_) && !gate().enter(*call_, pass_, restart())) return;
  ServiceContext& context = call_->context();
  execution_.emplace(*view_, context.lessor(), compared_values_, /*answer=*/true, context.store().compacted(),
                     request_, &outcome_);
  run_slice();
}

void ReadTxn::run_slice() {
  if (call_->ended()) return;
  ServiceContext& context = call_->context();
  if (context.store_generation() != store_generation_) return call_->finish(store_was_replaced());
  switch (execution_->go_on(context.options().apply_slice_keys)) {
    case Execution::Progress::kMore:
      return post_next_slice();
    case Execution::Progress::kRecords:
      return context.store().fetch(
          execution_->wanted(),
          [self = shared_from_this()](const mvcc::Fetched& fetched) { self->on_fetched(fetched); });
    case Execution::Progress::kDone:
      break;
  }
  if (const auto error = execution_->error()) return call_->finish(api::rpc_error(*error));
  // After such a compaction only the view keeps the records that the response needs, and the view ends here.
  if (context.store().compacted() > view_->revision())
    return gate().wait_for_permit(*call_, pass_, restart());
  pass_.grant = {};
  send_txn_response(*call_, std::move(outcome_), std::move(pass_.permit));
}

void ReadTxn::post_next_slice() {
  if (!gate().try_acquire_permit(pass_)) return gate().wait_for_permit(*call_, pass_, restart());
  call_->context().runtime().executor->post([self = shared_from_this()] { self->run_slice(); });
}

void ReadTxn::on_fetched(const mvcc::Fetched& fetched) {
  if (fetched.error != mvcc::ReadError::kNone)
    return call_->finish(call_->context().to_error(fetched.error, fetched.text));
  const std::vector<mvcc::KeyVersion>& wanted = execution_->wanted();
  QUORATE_ASSERT(fetched.records.size() <= wanted.size(), "each record was asked for");
  compared_values_.clear();
  for (size_t i = 0; i < fetched.records.size(); ++i)
    compared_values_.add(wanted[i].mod, std::string(value_of(fetched.records[i])));
  // A compare of a value needs one fetch, which is usual and so does not count as a slice.
  if (std::exchange(has_fetched_, true)) return post_next_slice();
  run_slice();
}

}  // namespace quorate::server::kv
