#include "server/services/kv/read_txn.h"

#include "base/assert.h"
#include "server/rpc/pieces.h"
#include "server/services/kv/large_txn.h"
#include "server/services/kv/responses.h"
#include "server/services/kv/txn_request.h"

namespace quorate::server::kv {
namespace {

// Clients retry on this error.
api::RpcError store_was_replaced() { return api::rpc_error(api::Error::kLeaderChanged); }

}  // namespace

void ReadTxn::serve(UnaryCall& call) {
  call.set_stage(Call::Stage::kReading);
  std::make_shared<ReadTxn>(call, Permit(), flow::Grant())->start();
}

ReadTxn::ReadTxn(UnaryCall& call, Permit permit, flow::Grant grant)
    : call_(plugin::Ref<UnaryCall>::share(&call)),
      store_(call.context().store()),
      view_(store_.view()),
      permit_(std::move(permit)),
      grant_(std::move(grant)) {}

// Returns the continuation of a wait. It does not keep this object.
auto ReadTxn::restart() {
  return call_->context().scope().guard([call = call_, store = &store_](Permit permit, flow::Grant grant) {
    if (call->ended()) return;
    if (&call->context().store() != store) return call->finish(store_was_replaced());
    std::make_shared<ReadTxn>(*call, std::move(permit), std::move(grant))->start();
  });
}

void ReadTxn::start() {
  QUORATE_ASSERT(!execution_, "a restart makes a new object");
  if (!decode_txn(*call_, arena_, &request_)) return;
  if (finds_much(request_)) {
    if (!permit_) return wait_for_permit();
    if (!call_->try_plan(plan_bytes(*call_))) {
      permit_.release();
      return call_->reserve_plan(plan_bytes(*call_), {},
                                 [again = restart()]() mutable { again(Permit(), flow::Grant()); });
    }
    if (!call_->may_send({kPartBytes}, grant_)) {
      permit_.release();
      return call_->reserve({kPartBytes}, {}, [again = restart()](flow::Grant grant) mutable {
        again(Permit(), std::move(grant));
      });
    }
  }
  execution_.emplace(*view_, call_->context().lessor(), compared_values_, /*answer=*/true, store_.compacted(),
                     request_, &outcome_);
  run_slice();
}

void ReadTxn::wait_for_permit() {
  call_->context().limits().long_reads->acquire(
      1, [again = restart(), grant = std::move(grant_)](Permit permit) mutable {
        again(std::move(permit), std::move(grant));
      });
}

void ReadTxn::run_slice() {
  if (call_->ended()) return;
  ServiceContext& context = call_->context();
  if (&context.store() != &store_) return call_->finish(store_was_replaced());
  switch (execution_->go_on(context.options().apply_slice_keys)) {
    case Execution::Progress::kMore:
      return post_next_slice();
    case Execution::Progress::kRecords:
      return store_.fetch(execution_->wanted(), [self = shared_from_this()](const mvcc::Fetched& fetched) {
        self->on_fetched(fetched);
      });
    case Execution::Progress::kDone:
      break;
  }
  if (const auto error = execution_->error()) return call_->finish(api::rpc_error(*error));
  // After such a compaction only the view keeps the records that the response needs, and the view ends here.
  if (store_.compacted() > view_->revision()) return wait_for_permit();
  grant_ = {};
  send_txn_response(*call_, std::move(outcome_), std::move(permit_));
}

void ReadTxn::post_next_slice() {
  if (!permit_) {
    std::optional<Permit> permit = call_->context().limits().long_reads->try_acquire(1);
    if (!permit) return wait_for_permit();
    permit_ = std::move(*permit);
  }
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
