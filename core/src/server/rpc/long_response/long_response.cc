#include "server/rpc/long_response/long_response.h"

#include <algorithm>

#include "server/rpc/pieces.h"
#include "server/rpc/service_context.h"

namespace quorate::server {
namespace {

// A large record comes whole from the engine, so it counts for several parts.
uint32_t permits_to_read(const RecordRange& range) {
  constexpr uint64_t kMaxPermits = 32;
  const uint64_t mean_record_bytes = range.bytes / std::max<int64_t>(range.records, 1);
  return static_cast<uint32_t>(std::clamp<uint64_t>(mean_record_bytes / kPartBytes, 1, kMaxPermits));
}

}  // namespace

// Returns a function that calls the method if the response still exists, and keeps it alive meanwhile.
template <auto kMethod>
auto LongResponse::callback() {
  return [weak = weak_from_this()](auto&&... arguments) {
    if (const auto self = weak.lock()) (*self.*kMethod)(std::forward<decltype(arguments)>(arguments)...);
  };
}

template <auto kMethod>
void LongResponse::post() {
  call_->context().runtime().executor->post(callback<kMethod>());
}

void LongResponse::send(UnaryCall& call, int64_t revision, std::vector<ResponseOp> ops, Permit admission) {
  if (call.ended()) return;
  const auto self = create(call, revision, std::move(admission));
  self->cursors_.open(call.context().store(), std::move(ops));
  self->measure();
}

void LongResponse::send(UnaryCall& call, const mvcc::RangeQuery& query, const mvcc::RangeResult& result) {
  if (call.ended()) return;
  const auto self = create(call, result.current_revision, {});
  self->cursors_.adopt(
      result.cursor,
      {.more = result.more, .count = result.count, .range = std::make_unique<RecordRange>(query, result)});
  self->measure();
}

std::shared_ptr<LongResponse> LongResponse::create(UnaryCall& call, int64_t revision, Permit admission) {
  auto self = std::make_shared<LongResponse>(call, revision, std::move(admission));
  call.answer_slowly([self] { self->on_writable(); });
  return self;
}

LongResponse::LongResponse(UnaryCall& call, int64_t revision, Permit admission)
    : call_(plugin::Ref<UnaryCall>::share(&call)),
      revision_(revision),
      sender_(call),
      admission_(std::move(admission)) {}

void LongResponse::fail(mvcc::ReadError error, const std::string& text) {
  call_->finish(call_->context().to_error(error, text));
}

// ---- Before the first byte

void LongResponse::measure() {
  if (!cursors_.is_measured()) {
    if (!cursors_.measure_next(callback<&LongResponse::on_measured>())) fail(mvcc::ReadError::kStopped, {});
    return;
  }
  wire::Writer header(HeaderWriter::kMaxSize);
  call_->context().header().write(header, revision_, call_->context().term());
  walker_ = LayoutWalker(lay_out(header.view(), cursors_.take_ops()));
  begin();
}

void LongResponse::on_measured(const mvcc::RangeTotals& totals) {
  if (totals.error != mvcc::ReadError::kNone) return fail(totals.error, totals.text);
  call_->usage().scanned_keys += cursors_.on_measured(totals);
  post<&LongResponse::measure>();
}

void LongResponse::begin() { begin_with({}); }

// Each of its three waits starts this again.
void LongResponse::begin_with(flow::Grant grant) {
  const uint64_t size = walker_.layout().size();
  if (!call_->flow().keep_request(callback<&LongResponse::begin>())) return admission_.release();
  if (!call_->admit_response(size, callback<&LongResponse::begin>())) {
    admission_.release();
    return cursors_.set_idle(true);
  }
  cursors_.set_idle(false);
  if (!sender_.begin(size, grant)) {
    admission_.release();
    return call_->flow().wait_to_send({size}, {response_does_not_fit(size)},
                                      callback<&LongResponse::begin_with>());
  }
  advance();
}

// ---- Reading and sending

// Sends the outline up to the next unread record, and reads that. Without one, the response is complete.
void LongResponse::advance() {
  for (;;) {
    sender_.send_outline(walker_.take_outline());
    if (walker_.is_at_end()) break;
    if (walker_.unread_bytes() != 0) return read_part();
    cursors_.close_section();
    walker_.next_section();
  }
  sender_.finish(walker_.layout().outline(), walker_.layout().size(), cursors_.records());
}

void LongResponse::read_part() { read_part_with({}); }

// Reads the next part, or the dropped one again. Thousands of responses may find memory at the same moment,
// long before their reads come back and use it. The permits bound those reads.
void LongResponse::read_part_with(Permit permit) {
  if (!sender_.is_whole() && !call_->flow().may_send({kPartBytes}, grant_)) return wait_for_memory();
  const ResponseLayout::Section& section = walker_.section();
  if (!section.range->is_in_key_order()) {
    // The store has its own permits for sorts. The sort that holds them may need this memory for its
    // response.
    if (!sender_.has_dropped_part()) grant_ = {};
  } else if (!permit) {
    Semaphore& parts = *call_->context().limits().parts;
    const uint32_t count = permits_to_read(*section.range);
    permit = parts.try_acquire(count).value_or(Permit());
    if (!permit) return parts.acquire(count, callback<&LongResponse::read_part_with>());
  }
  auto done = [deliver = callback<&LongResponse::on_part>(),
               permit = std::move(permit)](const mvcc::Fetched& part) { deliver(part); };
  mvcc::RangeCursor* const cursor = cursors_.open_section(section);
  if (cursor == nullptr) return fail(mvcc::ReadError::kStopped, {});
  if (sender_.has_dropped_part()) return cursor->again(std::move(done));
  cursor->next(sender_.part_bytes(walker_.read_bytes(), walker_.unread_bytes(), grant_), std::move(done));
}

// Runs `send(grant)`, and then waits for whatever the sender needs.
template <typename Send>
void LongResponse::send_pieces(const Send& send) {
  // Both end with this step, however much of the part it sends.
  const Permit admission = std::move(admission_);
  flow::Grant grant = std::move(grant_);
  switch (send(grant)) {
    case ResponseSender::Result::kSent:
      // After the last record, the transport sends the rest without help.
      if (call_->flow().has_much_queued() && !walker_.has_read_last_record()) return wait_for_client();
      return post<&LongResponse::advance>();
    case ResponseSender::Result::kYield:
      return post<&LongResponse::resume>();
    case ResponseSender::Result::kWaitForClient:
      return wait_for_client();
    case ResponseSender::Result::kWaitForMemory:
      return wait_for_memory();
  }
}

void LongResponse::on_part(const mvcc::Fetched& part) {
  // For example, a compaction has passed while the client did not read.
  if (part.error != mvcc::ReadError::kNone) return fail(part.error, part.text);
  const uint64_t size = encoded_size(part.records) + part.encoded.size();
  const uint64_t new_bytes = sender_.has_dropped_part() ? 0 : size;
  if (size == 0 || new_bytes > walker_.unread_bytes())
    return call_->finish(api::untranslated("etcdserver: a large answer changed while it was sent"));
  walker_.count_read(new_bytes);
  const uint32_t field = walker_.section().field;
  if (sender_.is_whole()) {
    sender_.append_part(part, field);
    return post<&LongResponse::advance>();
  }
  send_pieces([&](flow::Grant& grant) { return sender_.send_part(part, field, grant); });
}

// ---- Waiting

void LongResponse::wait_for_client() {
  waits_for_client_ = true;
  call_->enter(Step::kSend);
  cursors_.set_idle(true);
}

// The transport calls this from within its own methods, so the response goes on in a task of its own.
void LongResponse::on_writable() {
  if (std::exchange(waits_for_client_, false)) post<&LongResponse::resume>();
}

// Other responses hold the connection's memory, and the client must read those first.
void LongResponse::wait_for_memory() {
  grant_ = {};  // a call that has one is refused only by a connection that is closing
  admission_.release();
  cursors_.set_idle(true);
  CallFlow memory = call_->flow();
  memory.wait_to_send({memory.bytes_to_wait_for(kPartBytes)}, {}, callback<&LongResponse::on_memory>());
}

void LongResponse::on_memory(flow::Grant grant) {
  grant_ = std::move(grant);
  resume();
}

void LongResponse::resume() {
  call_->enter(Step::kStore);
  cursors_.set_idle(false);
  if (sender_.has_dropped_part()) return read_part();
  if (!sender_.has_kept_part()) return advance();
  send_pieces([this](flow::Grant& grant) { return sender_.send_kept_part(grant); });
}

}  // namespace quorate::server
