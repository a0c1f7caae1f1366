#include "server/services/kv/responses.h"

#include "base/buggify.h"
#include "server/rpc/long_response/long_response.h"
#include "server/rpc/service_context.h"

namespace quorate::server::kv {
namespace {

// The records that a response contains, in the order in which it encodes them.
struct NeededRecords {
  std::vector<mvcc::KeyVersion> versions;
  uint64_t bytes = 0;
};

// Returns the records if the response can be encoded at once: they are few, and it may be sent now.
template <typename OpOrTxn>
std::optional<NeededRecords> records_of_small_response(UnaryCall& call, const OpOrTxn& outcome) {
  constexpr size_t kMaxRecords = 1024;  // the store finds so many in one iteration of the loop
  constexpr uint64_t kFieldOverhead = 8;
  NeededRecords needed;
  if (!collect_records(outcome, &needed.versions)) return std::nullopt;
  for (const mvcc::KeyVersion& version : needed.versions)
    needed.bytes += version.record_size + kFieldOverhead;
  if (needed.bytes > kMostAtOnce || needed.versions.size() > kMaxRecords ||
      !call.flow().may_send({needed.bytes}) ||
      !call.context().load().may_respond(call, &call.usage(), needed.bytes))
    return std::nullopt;
  return needed;
}

void send_header_only(UnaryCall& call, int64_t revision) {
  wire::Writer out(HeaderWriter::kMaxSize);
  call.context().header().write(out, revision, call.context().term());
  call.reply(out.take());
}

// Fetches the records, and then has `encode_body(records, out)` write all that follows the header.
template <typename EncodeBody>
void send_small_response(UnaryCall& call, int64_t revision, NeededRecords needed, EncodeBody encode_body) {
  auto send = [revision, bytes = needed.bytes, encode_body = std::move(encode_body)](
                  UnaryCall& call, std::span<const mvcc::Record> records) {
    wire::Writer out(HeaderWriter::kMaxSize + bytes + 16);
    call.context().header().write(out, revision, call.context().term());
    RecordCursor cursor(records);
    encode_body(cursor, out);
    call.reply(out.take());
  };
  if (needed.versions.empty()) return send(call, {});
  auto on_fetched = [call = plugin::Ref<UnaryCall>::share(&call),
                     send = std::move(send)](const mvcc::Fetched& fetched) {
    if (fetched.error != mvcc::ReadError::kNone)
      return call->finish(call->context().to_error(fetched.error, fetched.text));
    if (std::ranges::any_of(fetched.records, &mvcc::Record::empty)) {
      return call->finish(
          {api::GrpcCode::kDataLoss,
           "etcdserver: the request was carried out, but the engine lacks a record of its answer"});
    }
    send(*call, fetched.records);
  };
  call.context().store().fetch(std::move(needed.versions), std::move(on_fetched));
}

// A range that was too large to be read with its transaction has no count yet. The long response adds it.
uint64_t scanned_keys(const OpOutcome& op) {
  if (op.kind == OpOutcome::Kind::kRange) return op.query.scanned(op.found.count);
  auto keys = static_cast<uint64_t>(op.deleted);
  if (op.txn != nullptr) {
    for (const OpOutcome& nested : op.txn->ops) keys += scanned_keys(nested);
  }
  return keys;
}

mvcc::ReadError first_read_error(const TxnOutcome& txn) {
  for (const OpOutcome& op : txn.ops) {
    const mvcc::ReadError error =
        op.kind == OpOutcome::Kind::kTxn ? first_read_error(*op.txn) : op.found.error;
    if (error != mvcc::ReadError::kNone) return error;
  }
  return mvcc::ReadError::kNone;
}

void send_op_response(UnaryCall& call, int64_t revision, OpOutcome& outcome) {
  call.set_stage(Call::Stage::kApplied);
  call.usage().scanned_keys += scanned_keys(outcome);
  std::optional<NeededRecords> needed = records_of_small_response(call, outcome);
  if (!needed) return LongResponse::send(call, revision, describe_response(outcome));
  send_small_response(call, revision, std::move(*needed),
                      [op = std::make_shared<OpOutcome>(std::move(outcome))](
                          RecordCursor& records, wire::Writer& out) { encode_op_body(*op, records, out); });
}

}  // namespace

void respond_put(UnaryCall& call, Outcome& outcome, Permit) {
  if (outcome.op.previous) return send_op_response(call, outcome.revision, outcome.op);
  send_header_only(call, outcome.revision);
}

void respond_txn(UnaryCall& call, Outcome& outcome, Permit permit) {
  call.set_stage(Call::Stage::kApplied);
  send_txn_response(call, std::move(outcome.txn), std::move(permit));
}

void respond_delete(UnaryCall& call, Outcome& outcome) {
  send_op_response(call, outcome.revision, outcome.op);
}

void respond_compaction(UnaryCall& call, const Outcome& outcome, bool is_physical) {
  if (!is_physical) return send_header_only(call, outcome.revision);
  call.take_long({});  // after a million deletes it takes many seconds
  call.release_slot();
  call.context().store().when_scrubbed([call = plugin::Ref<UnaryCall>::share(&call),
                                        revision = outcome.revision] { send_header_only(*call, revision); });
}

void send_txn_response(UnaryCall& call, TxnOutcome outcome, Permit permit) {
  if (const mvcc::ReadError error = first_read_error(outcome); error != mvcc::ReadError::kNone)
    return call.finish(call.context().to_error(error, ""));
  call.usage().scanned_keys += outcome.compared_keys;
  for (const OpOutcome& op : outcome.ops) call.usage().scanned_keys += scanned_keys(op);
  const int64_t revision = outcome.revision;
  std::optional<NeededRecords> needed = records_of_small_response(call, outcome);
  if (!needed || buggify("server: a transaction's answer in parts"))
    return LongResponse::send(call, revision, describe_response(outcome), std::move(permit));
  send_small_response(call, revision, std::move(*needed),
                      [txn = std::make_shared<TxnOutcome>(std::move(outcome))](
                          RecordCursor& records, wire::Writer& out) { encode_txn_body(*txn, records, out); });
}

}  // namespace quorate::server::kv
