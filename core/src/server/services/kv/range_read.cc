#include "server/services/kv/range_read.h"

#include "base/buggify.h"
#include "server/rpc/long_response/long_response.h"
#include "server/rpc/service_context.h"

namespace quorate::server::kv {
namespace {

void read_with_grant(UnaryCall& call, mvcc::RangeQuery query, flow::Grant grant);

void respond_range(UnaryCall& call, const mvcc::RangeQuery& query, const mvcc::RangeResult& result,
                   flow::Grant grant) {
  ServiceContext& context = call.context();
  if (result.error != mvcc::ReadError::kNone) return call.finish(context.to_error(result.error, result.text));
  call.usage().scanned_keys += query.scanned(result.count);
  const bool is_large = result.cursor != nullptr;
  const uint64_t size = is_large ? result.bytes : encoded_size(result.records);
  if (!call.admit_response(size)) return;
  if (is_large) return LongResponse::send(call, query, result);
  if (!call.flow().may_send({size}, grant)) {
    // The client must first read other responses, however long that takes.
    auto read_again = [&call, query](flow::Grant next) { read_with_grant(call, query, std::move(next)); };
    return call.flow().wait_to_send({size}, {}, std::move(read_again), flow::give_up(grant));
  }
  call.reply(encode_range(context.header(), result.current_revision, context.term(), result.records,
                          result.more, result.count));
}

void read_with_grant(UnaryCall& call, mvcc::RangeQuery query, flow::Grant grant) {
  query.max_bytes = buggify("server: an answer in parts") ? 1 : kMostAtOnce;
  auto on_result = [call = plugin::Ref<UnaryCall>::share(&call), query,
                    grant = std::move(grant)](const mvcc::RangeResult& result) mutable {
    respond_range(*call, query, result, std::move(grant));
  };
  // The store asks only while it holds `on_result`, which keeps the call alive.
  const auto is_wanted = [&call] { return !call.ended(); };
  call.context().store().range(query, std::move(on_result), is_wanted);
}

}  // namespace

void read_range(UnaryCall& call, const mvcc::RangeQuery& query) {
  call.set_stage(Call::Stage::kReading);
  call.enter(Step::kStore);
  read_with_grant(call, query, {});
}

}  // namespace quorate::server::kv
