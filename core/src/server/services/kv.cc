// The KV service. etcd-surface §1.3.
#include "base/buggify.h"
#include "server/rpc/long_answer.h"
#include "server/rpc/pieces.h"
#include "server/rpc/request_limits.h"
#include "server/services/services.h"
#include "server/state/txn.h"

namespace quorate::server {

namespace kv {
namespace {

// The answer to a write, or a transaction, of a size that is put together as a whole: the header and, with
// the records that the client asked for, the rest.
template <typename Encode>
void answer_with_records(ServiceContext& context, UnaryCall& call, int64_t revision,
                         std::vector<mvcc::KeyVersion> versions, uint64_t size, Encode encode) {
  auto answer = [&context, revision, size, encode = std::move(encode)](
                    UnaryCall& c, std::span<const mvcc::Record> records) {
    wire::Writer out(HeaderWriter::kMaxSize + size + 16);
    context.header().write(out, revision, context.term());
    RecordCursor cursor(records);
    encode(cursor, out);
    c.reply(out.take());
  };
  if (versions.empty()) return answer(call, {});
  context.store().fetch(
      std::move(versions), [call = plugin::Ref<UnaryCall>::share(&call),
                            answer = std::move(answer)](const mvcc::Store::Fetched& fetched) {
        if (fetched.error != mvcc::ReadError::kNone)
          return call->finish(call->context().to_error(fetched.error, fetched.text));
        for (const mvcc::Record& record : fetched.records) {
          if (record.empty())
            return call->finish({api::GrpcCode::kDataLoss,
                                 "etcdserver: the request was carried out, but the engine lacks a record of "
                                 "its answer"});
        }
        answer(*call, fetched.records);
      });
}

constexpr size_t kMostRecords = 1024;  // that are found in one turn of the loop: nothing is kept beyond it

// Whether these are few enough to be put together, and there is room for them now. *size: of them in the
// answer.
bool fit_at_once(UnaryCall& call, const std::vector<mvcc::KeyVersion>& versions, uint64_t* size) {
  for (const mvcc::KeyVersion& v : versions) *size += v.record_size + 8;
  return *size <= kMostAtOnce && versions.size() <= kMostRecords && call.may_send({*size}) &&
         call.context().load().may_respond(call, &call.usage(), *size);
}

// A postponed range may have no count yet; LongAnswer adds it then.
uint64_t scanned_keys(const OpOutcome& op) {
  if (op.kind == OpOutcome::Kind::kRange) return op.query.scanned(op.found.count);
  auto keys = static_cast<uint64_t>(op.deleted);
  if (op.txn != nullptr) {
    for (const OpOutcome& nested : op.txn->ops) keys += scanned_keys(nested);
  }
  return keys;
}

void answer_op(ServiceContext& context, UnaryCall& call, Outcome& outcome) {
  call.set_stage(Call::Stage::kApplied);
  call.usage().scanned_keys += scanned_keys(outcome.op);
  std::vector<mvcc::KeyVersion> versions;
  uint64_t size = 0;
  if (!collect_records(outcome.op, &versions) || !fit_at_once(call, versions, &size)) {
    return LongAnswer::op(context, plugin::Ref<UnaryCall>::share(&call), outcome.revision,
                          std::move(outcome.op));
  }
  answer_with_records(context, call, outcome.revision, std::move(versions), size,
                      [op = std::make_shared<OpOutcome>(std::move(outcome.op))](
                          RecordCursor& records, wire::Writer& out) { encode_op_body(*op, records, out); });
}

// The error of the first range that could not be read, wherever it is nested.
const OpOutcome* failed_range(const TxnOutcome& txn) {
  for (const OpOutcome& op : txn.ops) {
    if (op.kind == OpOutcome::Kind::kRange && op.found.error != mvcc::ReadError::kNone) return &op;
    if (op.kind == OpOutcome::Kind::kTxn) {
      if (const OpOutcome* failed = failed_range(*op.txn)) return failed;
    }
  }
  return nullptr;
}

// `permit`: of one that finds much, until its client has been given the first of it.
void answer_txn(ServiceContext& context, UnaryCall& call, TxnOutcome outcome, Permit permit) {
  if (const OpOutcome* failed = failed_range(outcome))
    return call.finish(context.to_error(failed->found.error, ""));
  call.usage().scanned_keys += outcome.compared_keys;
  for (const OpOutcome& op : outcome.ops) call.usage().scanned_keys += scanned_keys(op);
  std::vector<mvcc::KeyVersion> versions;
  uint64_t size = 0;
  const int64_t revision = outcome.revision;
  if (!collect_records(outcome, &versions) || !fit_at_once(call, versions, &size) ||
      buggify("server: a transaction's answer in parts")) {
    return LongAnswer::txn(context, plugin::Ref<UnaryCall>::share(&call), revision, std::move(outcome),
                           std::move(permit));
  }
  answer_with_records(context, call, revision, std::move(versions), size,
                      [txn = std::make_shared<TxnOutcome>(std::move(outcome))](
                          RecordCursor& records, wire::Writer& out) { encode_txn_body(*txn, records, out); });
}

// Puts whose answer is a header alone, by far the most frequent.
void answer_put(ServiceContext& context, UnaryCall& call, Outcome& outcome) {
  if (outcome.op.previous) return answer_op(context, call, outcome);
  wire::Writer out(HeaderWriter::kMaxSize);
  context.header().write(out, outcome.revision, context.term());
  call.reply(out.take());
}

void read_range(ServiceContext& context, plugin::Ref<UnaryCall> call, mvcc::RangeQuery query,
                flow::Grant grant = {}) {
  query.max_bytes = buggify("server: an answer in parts") ? 1 : kMostAtOnce;
  UnaryCall* const waits = call.get();  // the answer has a share of it
  auto answer = [&context, query, call = std::move(call),
                 held = std::move(grant)](const mvcc::RangeResult& result) mutable {
    flow::Grant granted = std::move(held);
    if (result.error != mvcc::ReadError::kNone)
      return call->finish(context.to_error(result.error, result.text));
    call->usage().scanned_keys += query.scanned(result.count);
    const uint64_t size = result.cursor != nullptr ? result.bytes : encoded_size(result.records);
    if (!call->admit_response(size)) return;
    if (result.cursor != nullptr) return LongAnswer::range(context, call, query, result);
    // The client has other answers to read first, however long it takes.
    if (!call->may_send({size}, granted)) {
      auto again = [&context, call, query](flow::Grant next) {
        read_range(context, call, query, std::move(next));
      };
      return call->reserve({size}, {}, std::move(again), flow::give_up(granted));
    }
    call->reply(encode_range(context.header(), result.current_revision, context.term(), result.records,
                             result.more, result.count));
  };
  context.store().range(query, std::move(answer), [waits] { return !waits->ended(); });
}

bool decode_txn(ServiceContext& context, UnaryCall& call, wire::Arena& arena, api::TxnRequest* txn) {
  const uint32_t most = max_txn_ops(context.options(), call.caller());
  if (has_too_many_ops({call.message().chars(), call.message().size()}, most)) {
    call.finish(api::rpc_error(api::Error::kTooManyOps));
    return false;
  }
  return decode_call(call, arena, txn, max_decoded_bytes(context.options(), call.caller()));
}

// What many reads find takes some tens of KB, and whether its client reads the answer shows only then.
bool finds_much(const api::TxnRequest& txn) {
  constexpr int64_t kMany = 16;
  const auto may_find = [](const api::RequestOp& op) {
    using Case = api::RequestOp::RequestCase;
    return op.request_case == Case::kRequestTxn || op.request_case == Case::kRequestRange ||
           (op.request_case == Case::kRequestDeleteRange && op.request_delete_range->prev_kv);
  };
  return std::count_if(txn.success.begin(), txn.success.end(), may_find) > kMany ||
         std::count_if(txn.failure.begin(), txn.failure.end(), may_find) > kMany;
}

// For what such a one finds: a read of ten bytes becomes a part of the answer's plan, of some 170.
uint64_t plan_bytes(const UnaryCall& call) { return 16 * call.message().size(); }

// A transaction of ranges alone: answered from the state as it is now, without the log. However much it
// compares, it looks at a little of it in each turn of the loop, and holds a little.
class ReadTxn : public std::enable_shared_from_this<ReadTxn> {
 public:
  // `permit`: to take long; it may have none yet.
  ReadTxn(ServiceContext& context, plugin::Ref<UnaryCall> call, Permit permit = Permit(),
          flow::Grant grant = {})
      : context_(context),
        store_(context.store()),
        call_(std::move(call)),
        state_(store_.view()),
        permit_(std::move(permit)),
        grant_(std::move(grant)) {}

  // Of those that find much few begin at a time, and none whose client has much to read already.
  void start() {
    if (!decode_txn(context_, *call_, arena_, &txn_)) return;
    if (finds_much(txn_)) {
      if (!permit_) return wait_for_turn();
      if (!call_->try_plan(plan_bytes(*call_))) return wait_for_plan();
      if (!call_->may_send({kPartBytes}, grant_)) return wait_for_memory();
    }
    execution_.emplace(*state_, context_.lessor(), deciding_, true, store_.compacted(), txn_, &outcome_);
    go_on();
  }

 private:
  void go_on() {
    if (call_->ended()) return;
    if (&context_.store() != &store_) return call_->finish(api::rpc_error(api::Error::kLeaderChanged));
    switch (execution_->go_on(context_.options().apply_slice_keys)) {
      case Execution::Progress::kMore:
        return later();
      case Execution::Progress::kRecords:
        return store_.fetch(execution_->wanted(),
                            [self = shared_from_this()](const mvcc::Store::Fetched& f) { self->fetched(f); });
      case Execution::Progress::kDone:
        break;
    }
    if (auto error = execution_->error()) return call_->finish(api::rpc_error(*error));
    // What it found and has not read yet may go with the view.
    if (store_.compacted() > state_->revision()) return wait_for_turn();
    grant_ = {};
    answer_txn(context_, *call_, std::move(outcome_), std::move(permit_));
  }
  void later() {
    if (!permit_) {
      std::optional<Permit> permit = context_.limits().long_reads->try_acquire(1);
      if (!permit) return wait_for_turn();
      permit_ = std::move(*permit);
    }
    context_.runtime().executor->post([self = shared_from_this()] { self->go_on(); });
  }
  // Thousands may come at once. Whoever waits has nothing but its request.
  auto begin_anew() {
    return context_.scope().guard(
        [&context = context_, store = &store_, call = call_](Permit permit, flow::Grant grant) {
          auto txn = std::make_shared<ReadTxn>(context, call, std::move(permit), std::move(grant));
          if (call->ended()) return;
          if (&context.store() != store) return call->finish(api::rpc_error(api::Error::kLeaderChanged));
          txn->start();
        });
  }
  void wait_for_turn() {
    context_.limits().long_reads->acquire(
        1, [again = begin_anew(), grant = std::move(grant_)](Permit permit) mutable {
          again(std::move(permit), std::move(grant));
        });
  }
  void wait_for_plan() {
    permit_.release();
    call_->reserve_plan(plan_bytes(*call_), {},
                        [again = begin_anew()]() mutable { again(Permit(), flow::Grant()); });
  }
  void wait_for_memory() {
    permit_.release();
    call_->reserve({kPartBytes}, {},
                   [again = begin_anew()](flow::Grant grant) mutable { again(Permit(), std::move(grant)); });
  }
  void fetched(const mvcc::Store::Fetched& fetched) {
    if (fetched.error != mvcc::ReadError::kNone)
      return call_->finish(context_.to_error(fetched.error, fetched.text));
    deciding_.clear();
    for (size_t i = 0; i < fetched.records.size(); ++i)
      deciding_.add(execution_->wanted()[i].mod, std::string(value_of(fetched.records[i])));
    // Most need no more than this.
    if (std::exchange(fetched_before_, true)) return later();
    go_on();
  }

  ServiceContext& context_;
  mvcc::Store& store_;  // that of the start: it may be replaced
  const plugin::Ref<UnaryCall> call_;
  const std::shared_ptr<mvcc::Apply> state_;
  wire::Arena arena_;
  api::TxnRequest txn_;
  DecidingRecords deciding_;
  TxnOutcome outcome_;
  std::optional<Execution> execution_;
  bool fetched_before_ = false;
  Permit permit_;
  flow::Grant grant_;
};

void propose_put(ServiceContext& context, plugin::Ref<UnaryCall> call, Permit permit) {
  context.requests().propose(EntryKind::kPut, std::move(call),
                             [&context, permit = std::move(permit)](UnaryCall& c, Outcome& outcome) {
                               answer_put(context, c, outcome);
                             });
}

void propose_txn(ServiceContext& context, plugin::Ref<UnaryCall> call, Permit permit) {
  context.requests().propose(EntryKind::kTxn, std::move(call),
                             [&context, permit = std::move(permit)](UnaryCall& c, Outcome& outcome) mutable {
                               c.set_stage(Call::Stage::kApplied);
                               answer_txn(context, c, std::move(outcome.txn), std::move(permit));
                             });
}

// Of those that find much few are under way at a time, and of a crowd each client has one: what it finds has
// to be kept until the client has read it. Other answers that it reads slowly do not keep it from writing.
void propose_in_turn(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  context.limits().long_writes->acquire(
      1, context.scope().guard([&context, call = std::move(call)](Permit permit) {
        if (call->ended()) return;
        auto again = [&context, call] { propose_in_turn(context, call); };
        const Call::WaitLimit limit{api::rpc_error(api::Error::kTimeout)};
        if (!call->try_plan(plan_bytes(*call))) return call->reserve_plan(plan_bytes(*call), limit, again);
        if (!call->may_send({})) return call->reserve({}, limit, [again](flow::Grant) { again(); });
        propose_txn(context, call, std::move(permit));
      }));
}

// Bytes of values that are written again because a put keeps them.
uint64_t rewritten(const mvcc::Store& store, const api::PutRequest& r) {
  const auto live = r.ignore_value ? store.get(r.key) : std::nullopt;
  return live ? live->record_size : 0;
}
uint64_t rewritten(const mvcc::Store& store, const api::TxnRequest& txn) {
  return sum_of_puts(txn, [&store](const api::PutRequest& r) { return rewritten(store, r); });
}

using Propose = void (*)(ServiceContext&, plugin::Ref<UnaryCall>, Permit);

// One at a time, and when the engine has most of what was written before: a connection may send thousands of
// them in a packet, each of which makes megabytes. An engine that stands still refuses them by itself.
void propose_rewrite(ServiceContext& context, plugin::Ref<UnaryCall> call, Permit permit, Propose propose) {
  constexpr uint64_t kFew = 40u << 20;  // a little more than the engine may have before it syncs
  const mvcc::Store& store = context.store();
  if (store.retained_bytes() <= kFew || store.engine_state() != mvcc::EngineState::kHealthy)
    return propose(context, std::move(call), std::move(permit));
  UnaryCall& waits = *call;
  waits.retry(*context.limits().rewrite_waiters, flow::WaitReason::kEngine,
              api::rpc_error(api::Error::kRequestTooManyRequests),
              [&context, call = std::move(call), permit = std::move(permit), propose]() mutable {
                propose_rewrite(context, std::move(call), std::move(permit), propose);
              });
}

// Whether it was taken care of: it rewrites much.
bool rewrites_much(ServiceContext& context, const plugin::Ref<UnaryCall>& call, uint64_t bytes,
                   Propose propose) {
  constexpr uint64_t kMuch = 64u << 10, kMost = 16u << 20;
  if (bytes <= kMuch) return false;
  if (bytes > std::max(kMost, 2 * max_request_bytes(context.options(), call->caller()))) {
    call->finish(api::rpc_error(api::Error::kRequestTooLarge));
    return true;
  }
  context.limits().rewrites->acquire(1, context.scope().guard([&context, call, propose](Permit permit) {
    if (!call->ended()) propose_rewrite(context, call, std::move(permit), propose);
  }));
  return true;
}

}  // namespace

void range(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::RangeRequest request;
  if (!decode_call(*call, arena, &request)) return;
  if (auto error = check_range(request)) return call->finish(api::rpc_error(*error));
  // The query's interval points into the call's message, which the call keeps.
  const mvcc::RangeQuery query = to_query(request);
  const auto read = [&context, query](UnaryCall& c) {
    c.set_stage(Call::Stage::kReading);
    read_range(context, plugin::Ref<UnaryCall>::share(&c), query);
  };
  context.router().serve(std::move(call), request.serializable ? Need::kSerializableRead : Need::kKeyRead,
                         read, query.revision);
}

void put(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::PutRequest request;
  if (!decode_call(*call, arena, &request)) return;
  if (auto error = check_put(request)) return call->finish(api::rpc_error(*error));
  if (!context.quotas().admit(*call, request, put)) return;
  if (!context.storage_quota().admit(cost(request)))
    return call->finish(api::rpc_error(api::Error::kNoSpace));
  if (rewrites_much(context, call, rewritten(context.store(), request), propose_put)) return;
  propose_put(context, std::move(call), Permit());
}

void remove(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::DeleteRangeRequest request;
  if (!decode_call(*call, arena, &request)) return;
  if (auto error = check_delete(request)) return call->finish(api::rpc_error(*error));
  context.requests().propose(EntryKind::kDeleteRange, std::move(call),
                             [&context](UnaryCall& c, Outcome& outcome) { answer_op(context, c, outcome); });
}

void txn(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::TxnRequest request;
  if (!decode_txn(context, *call, arena, &request)) return;
  if (auto error = check_txn(request, max_txn_ops(context.options(), call->caller())))
    return call->finish(api::rpc_error(*error));
  if (is_read_only(request)) {
    const auto read = [&context](UnaryCall& c) {
      c.set_stage(Call::Stage::kReading);
      std::make_shared<ReadTxn>(context, plugin::Ref<UnaryCall>::share(&c))->start();
    };
    return context.router().serve(std::move(call),
                                  is_serializable(request) ? Need::kSerializableRead : Need::kKeyRead, read);
  }
  if (!context.quotas().admit(*call, request, txn)) return;
  const uint64_t needed = cost(request);
  if (needed > 0 && !context.storage_quota().admit(needed))
    return call->finish(api::rpc_error(api::Error::kNoSpace));
  if (rewrites_much(context, call, rewritten(context.store(), request), propose_txn)) return;
  if (finds_much(request)) return propose_in_turn(context, std::move(call));
  propose_txn(context, std::move(call), Permit());
}

void compact(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::CompactionRequest request;
  if (!decode_call(*call, arena, &request)) return;
  const bool physical = request.physical;
  context.requests().propose(
      EntryKind::kCompaction, std::move(call), [&context, physical](UnaryCall& c, Outcome& outcome) {
        auto answer = [&context, revision = outcome.revision](UnaryCall& done) {
          wire::Writer out(HeaderWriter::kMaxSize);
          context.header().write(out, revision, context.term());
          done.reply(out.take());
        };
        if (!physical) return answer(c);
        c.take_long({});  // after a million deletes it takes many seconds
        c.writer().request(0);
        context.store().when_scrubbed([answer, keep = plugin::Ref<UnaryCall>::share(&c)] { answer(*keep); });
      });
}

}  // namespace kv
}  // namespace quorate::server
