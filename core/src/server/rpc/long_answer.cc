#include "server/rpc/long_answer.h"

#include <algorithm>

#include "server/rpc/pieces.h"
#include "server/rpc/service_context.h"

namespace quorate::server {

// ---- The plan
// --------------------------------------------------------------------------------------------------------

void AnswerPlan::text(std::string_view bytes) {
  outline_.append(bytes);
  size_ += bytes.size();
}

void AnswerPlan::records(uint32_t field, std::unique_ptr<AnswerRead> read) {
  const uint64_t bytes = read->bytes;
  if (bytes == 0) return;
  parts_.push_back({static_cast<uint32_t>(outline_.size()), field, std::move(read)});
  size_ += bytes;
}

void AnswerPlan::message(uint32_t field, AnswerPlan inner) {
  wire::Writer header;
  header.message_header(field, inner.size());
  text(header.view());
  for (Part& part : inner.parts_) {
    part.text += static_cast<uint32_t>(outline_.size());
    parts_.push_back(std::move(part));
  }
  outline_.append(inner.outline_);
  size_ += inner.size_;
}

void AnswerPlan::shrink() {
  outline_.shrink_to_fit();
  parts_.shrink_to_fit();
}

// ---- What the answers consist of
// -------------------------------------------------------------------------------------

AnswerRead::AnswerRead(const OpOutcome& op)
    : keys_(std::make_unique<char[]>(op.key.size() + op.range_end.size())),
      key_size_(op.key.size()),
      end_size_(op.range_end.size()),
      order_(op.query.order),
      target_(op.query.target),
      keys_only_(op.query.keys_only),
      limit_(op.query.limit),
      before_(op.query.before) {
  static_assert(sizeof(AnswerRead) <= 64);
  std::copy(op.range_end.begin(), op.range_end.end(), std::copy(op.key.begin(), op.key.end(), keys_.get()));
  if (op.query.has_bounds()) with_bounds_ = std::make_unique<mvcc::RangeQuery>(op.query);
}

mvcc::RangeQuery AnswerRead::question() const {
  const std::string_view keys(keys_.get(), key_size_ + end_size_);
  const auto interval = api::Interval::of(keys.substr(0, key_size_), keys.substr(key_size_));
  mvcc::RangeQuery query{.interval = interval};
  if (with_bounds_ != nullptr) query = *with_bounds_;
  query.interval = interval;
  query.order = order_;
  query.target = target_;
  query.keys_only = keys_only_;
  query.limit = limit_;
  query.before = before_;
  return query;
}

namespace {

void collect(OpOutcome outcome, std::vector<AnswerOp>* out);

void collect(TxnOutcome txn, std::vector<AnswerOp>* out) {
  out->reserve(out->size() + 1 + txn.ops.size());
  out->push_back({.kind = OpOutcome::Kind::kTxn, .flag = txn.succeeded, .ops = txn.ops.size()});
  for (OpOutcome& op : txn.ops) collect(std::move(op), out);
}

void collect(OpOutcome outcome, std::vector<AnswerOp>* out) {
  if (outcome.kind == OpOutcome::Kind::kTxn) return collect(std::move(*outcome.txn), out);
  AnswerOp op{.kind = outcome.kind, .revision = outcome.revision};
  if (op.kind == OpOutcome::Kind::kRange) {
    op.flag = outcome.found.more;
    op.count = outcome.found.count;
  } else {
    op.count = outcome.deleted;
  }
  if (outcome.has_records()) op.read = std::make_unique<AnswerRead>(outcome);
  out->push_back(std::move(op));
}

// The same bytes as encode_op_body makes.
void lay_out(std::vector<AnswerOp>& ops, size_t* at, AnswerPlan* plan) {
  AnswerOp& op = ops[(*at)++];
  wire::Writer numbers;
  switch (op.kind) {
    case OpOutcome::Kind::kRange:
      if (op.read != nullptr) plan->records(2, std::move(op.read));
      numbers.varint_field(3, op.flag);
      numbers.varint_field(4, static_cast<uint64_t>(op.count));
      plan->text(numbers.view());
      break;
    case OpOutcome::Kind::kPut:
      if (op.read != nullptr) plan->records(2, std::move(op.read));
      break;
    case OpOutcome::Kind::kDelete:
      numbers.varint_field(2, static_cast<uint64_t>(op.count));
      plan->text(numbers.view());
      if (op.read != nullptr) plan->records(3, std::move(op.read));
      break;
    case OpOutcome::Kind::kTxn:
      numbers.varint_field(2, op.flag);
      plan->text(numbers.view());
      for (size_t i = 0; i < op.ops; ++i) {
        const AnswerOp& inner = ops[*at];
        wire::Writer header;
        write_op_header(inner.kind, inner.revision, header);
        AnswerPlan response, wrapped;
        response.text(header.view());
        lay_out(ops, at, &response);
        wrapped.message(response_field(inner.kind), std::move(response));
        plan->message(3, std::move(wrapped));
      }
  }
}

}  // namespace

void LongAnswer::range(ServiceContext& context, plugin::Ref<UnaryCall> call, const mvcc::RangeQuery& query,
                       const mvcc::RangeResult& result) {
  std::vector<AnswerOp> ops(1);
  ops[0].flag = result.more;
  ops[0].count = result.count;
  ops[0].read = std::make_unique<AnswerRead>(query, result);
  start(context, std::move(call), result.current_revision, std::move(ops), result.cursor);
}

void LongAnswer::op(ServiceContext& context, plugin::Ref<UnaryCall> call, int64_t revision,
                    OpOutcome outcome) {
  std::vector<AnswerOp> ops;
  collect(std::move(outcome), &ops);
  start(context, std::move(call), revision, std::move(ops));
}

void LongAnswer::txn(ServiceContext& context, plugin::Ref<UnaryCall> call, int64_t revision,
                     TxnOutcome outcome, Permit permit) {
  std::vector<AnswerOp> ops;
  collect(std::move(outcome), &ops);
  start(context, std::move(call), revision, std::move(ops), nullptr, std::move(permit));
}

// ---- Sending it
// ------------------------------------------------------------------------------------------------------

LongAnswer::LongAnswer(ServiceContext& context, plugin::Ref<UnaryCall> call, int64_t revision,
                       std::vector<AnswerOp> ops)
    : context_(context),
      call_(std::move(call)),
      message_(call_->long_message()),
      revision_(revision),
      ops_(std::move(ops)),
      in_pieces_(context.limits().piecewise_responses) {}

LongAnswer::~LongAnswer() {
  if (holder_ != nullptr) holder_->cancel();
  if (cursor_ != nullptr) cursor_->cancel();
}

// The call keeps the answer, until it ends; whatever comes back later finds nobody. `measured`: the cursor of
// its only read, if that is known.
void LongAnswer::start(ServiceContext& context, plugin::Ref<UnaryCall> call, int64_t revision,
                       std::vector<AnswerOp> ops, std::shared_ptr<mvcc::RangeCursor> measured,
                       Permit permit) {
  if (call->ended()) return;
  auto self = std::make_shared<LongAnswer>(context, std::move(call), revision, std::move(ops));
  self->permit_ = std::move(permit);
  self->call_->answer_slowly([self] { self->on_writable(); });
  if (measured == nullptr) {
    self->hold();
    return self->measure();
  }
  self->holder_ = std::move(measured);
  self->reads_ = 1;
  self->records_ = self->ops_[0].read->records;
  self->begin();
}

void LongAnswer::hold() {
  const AnswerRead* oldest = nullptr;
  for (const AnswerOp& op : ops_) {
    if (op.read == nullptr) continue;
    ++reads_;
    if (oldest == nullptr || op.read->before() < oldest->before()) oldest = op.read.get();
  }
  if (oldest != nullptr) holder_ = context_.store().cursor(oldest->question());
}

template <typename F>
auto LongAnswer::weakly(F f) {
  return [weak = weak_from_this(), f = std::move(f)](const auto&... arguments) {
    if (auto self = weak.lock()) f(*self, arguments...);
  };
}

void LongAnswer::later(void (LongAnswer::*step)()) {
  context_.runtime().executor->post(weakly([step](LongAnswer& self) { (self.*step)(); }));
}

// False: the store is gone, and the client told so.
bool LongAnswer::take_turn(const AnswerRead& read, bool measured) {
  mvcc::RangeTotals totals;
  totals.records = read.records;
  totals.bytes = read.bytes;
  cursor_ = reads_ == 1 ? holder_ : holder_->beside(read.question(), measured ? &totals : nullptr);
  if (cursor_ == nullptr) call_->finish(context_.to_error(mvcc::ReadError::kStopped, {}));
  return cursor_ != nullptr;
}

void LongAnswer::measure() {
  while (measured_ < ops_.size() && ops_[measured_].read == nullptr) ++measured_;
  if (measured_ == ops_.size()) return begin();
  if (!take_turn(*ops_[measured_].read, false)) return;
  cursor_->measure(weakly([](LongAnswer& self, const mvcc::RangeTotals& totals) { self.measured(totals); }));
}

void LongAnswer::measured(const mvcc::RangeTotals& totals) {
  if (totals.error != mvcc::ReadError::kNone)
    return call_->finish(context_.to_error(totals.error, totals.text));
  AnswerOp& op = ops_[measured_++];
  if (op.kind == OpOutcome::Kind::kRange) {
    if (op.count == 0) call_->usage().scanned_keys += op.read->question().scanned(totals.count);
    op.flag = totals.more;
    op.count = totals.count;
  }
  op.read->records = totals.records;
  op.read->bytes = totals.bytes;
  records_ += totals.records;
  cursor_ = nullptr;
  later(&LongAnswer::measure);
}

void LongAnswer::begin(flow::Grant grant) {
  if (!ops_.empty()) {
    wire::Writer header(HeaderWriter::kMaxSize);
    context_.header().write(header, revision_, context_.term());
    plan_.text(header.view());
    size_t at = 0;
    lay_out(ops_, &at, &plan_);
    plan_.shrink();
    ops_ = std::vector<AnswerOp>();
  }
  if (!call_->flow().keep_request(weakly([](LongAnswer& self) { self.begin(); }))) {
    permit_.release();
    return;
  }
  if (!call_->admit_response(plan_.size(), weakly([](LongAnswer& self) { self.begin(); }))) {
    permit_.release();
    return rest(true);
  }
  rest(false);
  const bool room = call_->flow().may_send({plan_.size()}, grant);
  at_once_ = message_ == nullptr || (room && plan_.size() <= kPartBytes);
  if (at_once_ && !room) {
    permit_.release();
    return call_->flow().wait_to_send({plan_.size()}, {response_does_not_fit(plan_.size())},
                                      [weak = weak_from_this()](flow::Grant granted) {
                                        if (auto self = weak.lock()) self->begin(std::move(granted));
                                      });
  }
  if (message_ == nullptr) call_->flow().charge(plan_.size());  // others look whether there is room meanwhile
  if (at_once_) {
    whole_ = wire::Writer(plan_.size());
  } else {
    call_->release_slot();
    message_->begin(plan_.size());
  }
  step();
}

void LongAnswer::step() {
  auto keep = shared_from_this();
  std::vector<AnswerPlan::Part>& parts = plan_.parts();
  for (; at_ < parts.size(); ++at_) {
    AnswerPlan::Part& part = parts[at_];
    send_text(part.text);
    if (read_ != part.read->bytes) return read(false);
    read_ = 0;
    cursor_ = nullptr;
    part.read = nullptr;
  }
  send_text(plan_.outline().size());
  finish();
}

void LongAnswer::send_text(size_t end) {
  const std::string_view text = std::string_view(plan_.outline()).substr(text_sent_, end - text_sent_);
  text_sent_ = end;
  if (text.empty()) return;
  if (at_once_) return whole_.append(text);
  const plugin::Buffer bytes = plugin::Buffer::copy_of({text.data(), text.size()});
  message_->piece({&bytes, 1});
}

void LongAnswer::finish() {
  if (at_once_) return call_->reply(whole_.take());
  const std::string& outline = plan_.outline();
  call_->finish_slowly(plugin::Buffer::copy_of({outline.data(), outline.size()}), plan_.size(), records_);
}

namespace {
// Large records come whole from the engine: a few at a time.
uint32_t seats_for(const AnswerRead& read) {
  constexpr uint64_t kMost = 32;
  const uint64_t record = read.bytes / std::max<int64_t>(read.records, 1);
  return static_cast<uint32_t>(std::clamp<uint64_t>(record / kPartBytes, 1, kMost));
}
}  // namespace

// Each part can cost a trip to a worker thread. So parts grow with what the client has taken, while few
// responses are under way.
uint64_t LongAnswer::part_bytes() const {
  const uint32_t workers = context_.options().worker_threads;
  const uint64_t share = context_.options().budget.long_responses(workers) / in_pieces_.responses();
  const uint64_t large = workers == 0 ? std::min<uint64_t>({256u << 10, share, 2 * read_})
                                      : std::min<uint64_t>({1u << 20, share, 32 * read_});
  // After a wait the part should fit into the grant, although it may be a record larger than was asked.
  if (grant_ && large > kPartBytes) return std::clamp(grant_.bytes() / 8 * 7, kPartBytes, large);
  return large > kPartBytes ? large : std::min(kPartBytes, in_pieces_.most_in_turn());
}

// From the engine it may take a while, and thousands may find that there is room at the same time: they take
// seats. But not those in another order than that of the keys, which wait for each other (mvcc's own turns).
void LongAnswer::read(bool again, Permit permit) {
  if (!at_once_ && !call_->flow().may_send({kPartBytes}, grant_)) {
    let_go_ = again;
    return wait_for_memory();
  }
  const AnswerRead& asked = *plan_.parts()[at_].read;
  // A sort may wait for another whose response needs this memory.
  if (!again && !asked.is_in_order_of_keys()) grant_ = {};
  if (!permit && asked.is_in_order_of_keys()) {
    Semaphore& parts = *context_.limits().parts;
    std::optional<Permit> free = parts.try_acquire(seats_for(asked));
    if (!free) {
      return parts.acquire(seats_for(asked), [weak = weak_from_this(), again](Permit granted) {
        if (auto self = weak.lock()) self->read(again, std::move(granted));
      });
    }
    permit = std::move(*free);
  }
  auto done = [weak = weak_from_this(), again, permit = std::move(permit)](const mvcc::Fetched& fetched) {
    if (auto self = weak.lock()) self->received(fetched, again);
  };
  if (cursor_ == nullptr) {
    if (!take_turn(asked, true)) return;
    cursor_->encode_as(plan_.parts()[at_].field);
  }
  if (again)
    cursor_->again(std::move(done));
  else
    cursor_->next(part_bytes(), std::move(done));
}

void LongAnswer::received(const mvcc::Fetched& fetched, bool again) {
  AnswerPlan::Part& part = plan_.parts()[at_];
  // Compacted while the client did not read, or the engine failed: the message stays cut short, and the call
  // says why.
  if (fetched.error != mvcc::ReadError::kNone)
    return call_->finish(context_.to_error(fetched.error, fetched.text));
  const uint64_t size = encoded_size(fetched.records) + fetched.encoded.size();
  if (size == 0 || (!again && size > part.read->bytes - read_))
    return call_->finish(api::untranslated("etcdserver: a large answer changed while it was sent"));
  if (!again) {
    read_ += size;
    sent_ = 0;
  }
  if (!at_once_ && fetched.records.size() == 1) {
    wire::Writer head;
    head.message_header(part.field, fetched.records[0].size);
    return offer({head.view(), {fetched.records[0].chars(), fetched.records[0].size}});
  }
  plugin::Buffer encoded = fetched.encoded;
  if (encoded.empty()) {
    wire::Writer body(size);
    for (const mvcc::Record& record : fetched.records)
      body.message_field(part.field, {record.chars(), record.size});
    encoded = body.take();
  }
  if (at_once_) {
    whole_.append({encoded.chars(), encoded.size()});
    return later(&LongAnswer::step);
  }
  if (size > kPartBytes && sent_ == 0 && !call_->flow().has_much_queued() &&
      call_->flow().may_send({size}, grant_)) {
    message_->piece({&encoded, 1});
    return offer({});
  }
  ready_ = std::move(encoded);
  offer({{}, {ready_.chars(), ready_.size()}});
}

plugin::Buffer LongAnswer::Lent::copy(uint64_t from, uint64_t size) const {
  wire::Writer out(size);
  if (from < head.size()) out.append(head.substr(from, size));
  out.append(rest.substr(std::max(from, head.size()) - head.size(), size - out.size()));
  return out.take();
}

// Gives the transport as much as it should have. Copies, so that the rest of a large record is not held by
// its first bytes; and no more of it, since a client that reads nothing takes little.
void LongAnswer::offer(const Lent& bytes) {
  const Permit over = std::move(permit_);
  flow::Grant grant = std::move(grant_);
  const uint64_t before = sent_;
  for (int pieces = 0; sent_ < bytes.size(); ++pieces) {
    if (in_pieces_.is_enough(sent_ - before, kPieceBytes)) {
      keep_or_let_go(bytes);
      return later(&LongAnswer::go_on);
    }
    const bool is_full = call_->flow().has_much_queued();
    // Two at a time: it may have to be read again for the next ones.
    if (is_full || (pieces % 2 == 0 && !call_->flow().may_send({kPartBytes}, grant))) {
      keep_or_let_go(bytes);
      return is_full ? wait_for_client() : wait_for_memory();
    }
    const uint64_t size = std::min(kPieceBytes, bytes.size() - sent_);
    const plugin::Buffer piece = bytes.copy(sent_, size);
    message_->piece({&piece, 1});
    grant.use(size);
    sent_ += size;
  }
  ready_ = plugin::Buffer();
  kept_.reset();
  // What comes last goes out as the client reads, without our help.
  if (call_->flow().has_much_queued() && !nearly_done()) return wait_for_client();
  later(&LongAnswer::step);
}

bool LongAnswer::nearly_done() {
  const std::vector<AnswerPlan::Part>& parts = plan_.parts();
  return at_ + 1 == parts.size() && read_ == parts[at_].read->bytes;
}

void LongAnswer::wait_for_client() {
  waiting_ = true;
  rest(true);
}

// Other calls hold what the client's connection may have: it reads them first, however long it takes.
void LongAnswer::wait_for_memory() {
  grant_ = {};  // only a closing connection refuses one
  permit_.release();
  rest(true);
  call_->flow().wait_to_send({call_->flow().bytes_to_wait_for(kPartBytes)}, {},
                             [weak = weak_from_this()](flow::Grant grant) {
                               const auto self = weak.lock();
                               if (self == nullptr) return;
                               self->grant_ = std::move(grant);
                               self->go_on();
                             });
}

// While its client does not read.
void LongAnswer::keep_or_let_go(const Lent& bytes) {
  if (kept_) return;
  kept_ = context_.limits().kept_records->try_reserve(bytes.size());
  if (!kept_) {
    ready_ = plugin::Buffer();
    let_go_ = true;
  } else if (ready_.empty()) {
    ready_ = bytes.copy(0, bytes.size());
  }
}

void LongAnswer::rest(bool resting) {
  if (holder_ != nullptr) holder_->rest(resting);
  if (cursor_ != nullptr && cursor_ != holder_) cursor_->rest(resting);
}

// Called by the transport, and from within its own calls: it goes on in a turn of its own.
void LongAnswer::on_writable() {
  if (std::exchange(waiting_, false)) later(&LongAnswer::go_on);
}

void LongAnswer::go_on() {
  rest(false);
  if (std::exchange(let_go_, false)) return read(true);
  if (!ready_.empty()) return offer({{}, {ready_.chars(), ready_.size()}});
  step();
}

}  // namespace quorate::server
