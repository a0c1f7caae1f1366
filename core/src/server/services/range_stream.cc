// KV.RangeStream (3.7): a Range in chunks, at the revision of the first one. etcd-surface §1.3 "RangeStream".
#include <algorithm>
#include <limits>
#include <memory>

#include "base/mutant.h"
#include "runtime/in_pieces.h"
#include "runtime/turns.h"
#include "server/rpc/pieces.h"
#include "server/services/chunk_reader.h"
#include "server/services/range_page.h"
#include "server/services/services.h"
#include "server/state/txn.h"
#include "wire/reader.h"

namespace quorate::server::kv {
namespace {

constexpr int64_t kFirstChunk = 10;  // keys
// About; etcd's are as large as a request, but a crowd may read none.
constexpr uint64_t kChunkBytes = 64u << 10;
// Of a chunk in memory. A larger record comes alone, in parts.
constexpr uint64_t kMostBytes = 2 * kChunkBytes;

// The next chunk's limit of keys: doubled or halved when the last one was far from `target` bytes. Never 0,
// which would mean no limit.
int64_t next_limit(int64_t limit, uint64_t size, uint64_t target) {
  if (size < target / 2 && limit < std::numeric_limits<int64_t>::max() / 2) limit *= 2;
  if (size > target * 2) limit /= 2;
  return std::max<int64_t>(limit, 1);
}

// The next chunk begins behind it.
std::string key_of(const mvcc::Record& record) {
  wire::FieldReader fields({record.chars(), record.size});
  while (fields.next()) {
    if (fields.number() == 1 && fields.is_bytes()) return std::string(fields.bytes());
  }
  return {};
}

class RangeStreamCall final : public ServerStreamCall {
 public:
  using ServerStreamCall::ServerStreamCall;

  // The client has read enough of what is queued.
  void on_writable() noexcept override {
    if (waiting_) next();
  }

  void on_auth_change() override {
    if (key_.empty()) return;    // its request has not been admitted yet
    if (began_proxied_) return;  // each chunk is authorized, and only the leader denies one
    if (const auto denial = context().authorizer().check_read(*this, key_, range_end_)) finish(*denial);
  }

  void count_request(const CallUsage& usage) override {
    if (usage_) return ServerStreamCall::count_request(usage);
    prefix_ = load::prefix_of(usage.key);
    usage_.emplace(usage).key = prefix_;
  }

 private:
  void on_sent(uint64_t bytes) override {
    if (usage_) usage_->response_bytes += bytes;
  }
  void ended_now() override {
    reader_ = nullptr;
    page_ = nullptr;
    if (!usage_) return;
    usage_->scanned_keys = static_cast<uint64_t>(sent_);
    context().load().on_request_end(*this, *usage_, 0);
  }

  void begin(const plugin::Buffer& message) override {
    wire::Arena arena(kMostDecoded);
    api::RangeRequest request;
    auto error = wire::decode(&request, {message.chars(), message.size()}, arena);
    if (error != wire::DecodeError::kNone)
      return finish(api::undecodable_stream_message(wire::text_of(error)));
    if (auto refused = check(request)) return finish(*refused);
    query_ = to_query(request);
    key_ = std::string(request.key);
    range_end_ = std::string(request.range_end);
    total_ = query_.limit <= 0 ? std::numeric_limits<int64_t>::max() : query_.limit;
    query_.limit = std::min(kFirstChunk, total_);
    is_serializable_ = request.serializable;
    if (is_proxied()) return begin_proxied();  // the Dispatcher has left the authorization to the leader
    auto begin = [this, keep = plugin::Ref<Call>::share(this), message](const ProxyableResult& result) {
      if (result.is_for_leader && !QUORATE_MUTANT(179)) return begin_proxied();
      if (result.error) return finish(*result.error);
      if (authorized_at(context().auth().generation()) || !context().auth().enabled()) return next();
      context().authorizer().authorize_again(
          keep, message, [this](const Authorizer::Denial& denial) { denial ? finish(*denial) : next(); });
    };
    context().router().wait_to_read(*this, is_serializable_ ? Need::kSerializableRead : Need::kKeyRead,
                                    request.revision, std::move(begin));
  }

  void begin_proxied() {
    began_proxied_ = true;
    next();
  }
  // The first page has fixed the revision. A member that is merely slow applies it soon.
  bool can_read_locally() {
    return header_revision_ != 0 && context().store().revision() >= query_.revision &&
           context().router().may_resume_here() &&
           (context().authorizer().allows_read(*this, key_, range_end_) || QUORATE_MUTANT(191));
  }

  bool is_proxied() const { return stage() == Stage::kProxied; }
  bool lasts() const override { return false; }
  uint64_t request_size() const override { return key_.size() + range_end_.size(); }
  static std::optional<api::RpcError> check(const api::RangeRequest& r) {
    if (auto error = check_range(r)) return api::rpc_error(*error);
    using Order = api::RangeRequest::SortOrder;
    const bool natural =
        r.sort_order == Order::kNone ||
        (r.sort_order == Order::kAscend && r.sort_target == api::RangeRequest::SortTarget::kKey);
    if (!natural) return api::unimplemented("RangeStream does not support custom sort orders");
    if (r.min_mod_revision != 0 || r.max_mod_revision != 0 || r.min_create_revision != 0 ||
        r.max_create_revision != 0) {
      return api::unimplemented("RangeStream does not support revision filters");
    }
    return std::nullopt;
  }

  void next(flow::Grant grant = {}) {
    waiting_ = false;
    if (ended() || !keep_request([this, keep = plugin::Ref<Call>::share(this)] { next(); })) return;
    if (large_ != nullptr && !large_->record.empty()) {
      const plugin::Buffer kept = large_->record;
      return give_large({kept.data(), kept.size()}, std::move(grant));
    }
    if (began_proxied_)
      set_stage(can_read_locally() && !QUORATE_MUTANT(190) ? Stage::kWaiting : Stage::kProxied);
    if (is_proxied())
      reader_ = nullptr;
    else if (reader_ == nullptr && sent_ != 0 && large_ == nullptr)
      reader_ = std::make_shared<ChunkReader>(context());
    const std::shared_ptr<Turns>& parts =
        is_proxied() && !QUORATE_MUTANT(190) ? context().limits().pages : context().limits().parts;
    if (parts->take_now()) return read(Seat(parts), std::move(grant));
    parts->take([this, parts, keep = plugin::Ref<Call>::share(this), grant = std::move(grant)]() mutable {
      read(Seat(parts), std::move(grant));
    });
  }

  // `seat`: thousands may look for their first chunk at the same time.
  void read(Seat seat, flow::Grant grant) {
    if (ended()) return;
    query_.interval = api::Interval::of(key_, range_end_);
    if (reader_ != nullptr) return read_chunk(std::move(seat), std::move(grant));
    query_.max_bytes =
        query_.limit == 1 ? 0 : std::max(2 * earned_bytes(), std::min(kMostBytes, in_pieces_.most_in_turn()));
    if (is_proxied()) return read_page(std::move(seat), std::move(grant));
    context().store().range(query_, [this, keep = plugin::Ref<Call>::share(this), seat = std::move(seat),
                                     grant = std::move(grant)](const mvcc::RangeResult& result) mutable {
      chunk(result, std::move(grant));
    });
  }

  void read_chunk(Seat seat, flow::Grant grant) {
    auto done = [this, keep = plugin::Ref<Call>::share(this), seat = std::move(seat),
                 grant = std::move(grant)](const mvcc::Fetched& fetched) mutable {
      mvcc::RangeResult result{{.error = fetched.error, .text = fetched.text, .count = count_ - sent_},
                               fetched.records};
      result.more = std::ssize(fetched.records) < result.count;
      if (fetched.error == mvcc::ReadError::kNone && fetched.records.empty())
        return finish(api::untranslated("etcdserver: a range changed while it was sent"));
      chunk(result, std::move(grant), fetched.encoded);
    };
    reader_->read(rest(), large_ != nullptr ? 1 : chunk_bytes(), std::move(done));
  }

  ChunkReader::Rest rest() {
    query_.interval = api::Interval::of(key_, range_end_);
    const int64_t records = std::min(count_, total_);
    return {query_, records - sent_ + (large_ != nullptr ? 1 : 0),
            sent_bytes_ / static_cast<uint64_t>(sent_) * static_cast<uint64_t>(records)};
  }

  // Each chunk can cost a trip to a worker thread. So chunks grow with what the client has taken, slowly
  // enough that a socket's buffers earn it no more than kMostBytes. A page costs several round trips to the
  // leader, and grows faster.
  uint64_t earned_bytes() {
    const NodeOptions& options = context().options();
    const uint64_t share = options.budget.long_responses(options.worker_threads) / 2 / in_pieces_.responses();
    return std::min<uint64_t>({taken_bytes_ / (is_proxied() ? 1 : 32), share, 1u << 20});
  }
  uint64_t chunk_bytes() {
    return std::max(earned_bytes(), std::min(kChunkBytes, in_pieces_.most_in_turn()));
  }

  void read_page(Seat seat, flow::Grant grant) {
    const api::RangeRequest request{.key = key_,
                                    .range_end = range_end_,
                                    .limit = query_.limit,
                                    .revision = query_.revision,
                                    .sort_order = static_cast<api::RangeRequest::SortOrder>(query_.order),
                                    .sort_target = static_cast<api::RangeRequest::SortTarget>(query_.target),
                                    .serializable = is_serializable_,
                                    .keys_only = query_.keys_only,
                                    .count_only = query_.count_only};
    auto done = [this, keep = plugin::Ref<Call>::share(this), seat = std::move(seat),
                 grant = std::move(grant)](const RangePage& page) mutable {
      page_ = nullptr;
      if (!page.error.ok()) return finish(page.error);
      page.is_too_large ? read_fewer() : chunk(page.result, std::move(grant));
    };
    page_ = read_range_page(*this, request, query_.max_bytes, std::move(done));
  }

  void read_fewer() {
    query_.limit = std::max<int64_t>(query_.limit / 2, 1);
    next_soon();
  }

  void chunk(const mvcc::RangeResult& result, flow::Grant grant, const plugin::Buffer& encoded = {}) {
    if (ended()) return;
    if (result.error != mvcc::ReadError::kNone) return finish(context().to_error(result.error, result.text));
    if (large_ != nullptr) return give_large(result.records.front(), std::move(grant));
    if (result.cursor != nullptr) return read_fewer();
    const uint64_t size = encoded_size(result.records);
    const bool is_large = size > kPartBytes && result.records.size() == 1 && long_message() != nullptr;
    const auto size_of_chunk = static_cast<int64_t>(result.records.size());
    const bool done = query_.count_only || !result.more || sent_ + size_of_chunk == total_;
    if (size > kMostBytes && size_of_chunk > 1 && !may_send({size}, grant)) {
      taken_bytes_ = 0;
      return read_fewer();
    }
    // Where more follows, a little is as good as much: thousands of clients that read nothing each had some.
    if (!may_send_now(is_large || !done ? kPartBytes : size, grant) || !within_limits(size)) {
      taken_bytes_ = 0;
      return;
    }
    if (header_revision_ == 0) {
      header_revision_ = result.current_revision;
      if (query_.revision <= 0) query_.revision = result.current_revision;  // pinned for the rest
    }
    // Who names a target but no order gets a chunk sorted by it, whose last key is not where the next one
    // begins: what takes more than one is in the order of the keys. (etcd 3.7 leaves keys out there.)
    if (!done && query_.target != mvcc::SortTarget::kKey) {
      query_.target = mvcc::SortTarget::kKey;
      return next_soon();
    }
    // Each chunk counts what is left from its first key on: together with what went before, the whole range.
    count_ = sent_ + result.count;
    sent_ += size_of_chunk;
    sent_bytes_ += size;
    taken_bytes_ += size;
    send_chunk(result, encoded, is_large, done, std::move(grant));
  }

  void send_chunk(const mvcc::RangeResult& result, const plugin::Buffer& encoded, bool is_large, bool done,
                  flow::Grant grant) {
    wire::Writer body;
    if (done) context().header().write(body, header_revision_, context().term());
    if (is_large) {
      body.message_header(2, result.records[0].size);
    } else if (encoded.empty()) {
      for (const mvcc::Record& record : result.records) body.message_field(2, {record.chars(), record.size});
    }
    wire::Writer end;
    if (done) {
      end.varint_field(3, result.more);
      end.varint_field(4, static_cast<uint64_t>(count_));
    }
    if (is_large) return begin_large(result.records[0], body.view(), end.take(), done, std::move(grant));
    wire::Writer message;
    const uint64_t size = body.size() + encoded.size();
    message.message_header(1, size + end.size());
    std::vector<plugin::Buffer> pieces{message.take(), body.take(), encoded, end.take()};
    count_sent(pieces[0].size() + size + pieces[3].size());
    std::erase_if(pieces, [](const plugin::Buffer& piece) { return piece.empty(); });
    writer().write({pieces.data(), pieces.size()});
    if (done) return finish_ok();
    go_on_behind(result.records.back(), size);
    if (waiting_ && !encoded.empty() && earned_bytes() > kMostBytes) read_ahead();
  }

  // In a task of its own, since the cursor is still delivering the last chunk.
  void read_ahead() {
    context().runtime().executor->defer([this, keep = plugin::Ref<Call>::share(this)] {
      if (!ended() && waiting_ && large_ == nullptr && reader_ != nullptr)
        reader_->read_ahead(rest(), chunk_bytes());
    });
  }

  // Whether the client may be given so much now. False: it has other answers to read first, however long it
  // takes, and next() follows.
  bool may_send_now(uint64_t bytes, flow::Grant& grant) {
    if (may_send({bytes}, grant)) return true;
    reserve(
        {large_ != nullptr ? turn_bytes(bytes) : bytes}, {},
        [this](flow::Grant granted) { next(std::move(granted)); }, flow::give_up(grant));
    return false;
  }

  // False: next() follows when the caller's limits allow so many more bytes.
  bool within_limits(uint64_t bytes) {
    if (!usage_) return true;
    const uint64_t total = usage_->response_bytes + bytes;
    if (context().load().may_respond(*this, &*usage_, total)) return true;
    writer().request(0);
    context().load().hold_response(plugin::Ref<Call>::share(this), &*usage_, total, [this] { next(); });
    return false;
  }

  void go_on_behind(const mvcc::Record& last, uint64_t size) {
    if (ended()) return;
    key_ = key_of(last) + '\0';
    if (is_proxied()) query_.limit = next_limit(query_.limit, size, chunk_bytes());
    query_.limit = std::min(query_.limit, total_ - sent_);
    if (has_much_queued()) {
      waiting_ = true;
    } else {
      next_soon();
    }
  }

  // ---- A chunk of one large record. Where many read, each has a part of it in memory, and it is read again
  // for the next one.

  void begin_large(const mvcc::Record& record, std::string_view begin, plugin::Buffer end, bool is_last,
                   flow::Grant grant) {
    wire::Writer message;
    message.message_header(1, begin.size() + record.size + end.size());
    message.append(begin);
    count_sent(message.size() + record.size + end.size());
    long_message()->begin(message.size() + record.size + end.size());
    add(message.take());
    large_ = std::make_unique<Large>();
    large_->end = std::move(end);
    large_->is_last = is_last;
    query_.limit = 1;
    give_large(record, std::move(grant));
  }
  void keep_large(const mvcc::Record& record) {
    if (large_->share) return;
    large_->share = context().limits().kept_records->try_reserve(record.size);
    if (large_->share) large_->record = plugin::Buffer::copy_of({record.data, record.size});
  }
  void give_large(const mvcc::Record& record, flow::Grant grant) {
    while (large_->sent < record.size) {
      if (has_much_queued()) {
        waiting_ = true;
        return keep_large(record);
      }
      if (!may_send_now(kPartBytes, grant)) return keep_large(record);
      const uint64_t size = std::min(kPieceBytes, record.size - large_->sent);
      add(plugin::Buffer::copy_of({record.data + large_->sent, size}));
      grant.use(size);
      large_->sent += size;
      if (ended()) return;
    }
    const std::unique_ptr<Large> large = std::move(large_);
    if (!large->end.empty()) add(large->end);
    if (large->is_last) return finish_ok();
    go_on_behind(record, record.size);
  }
  void add(const plugin::Buffer& bytes) { long_message()->piece({&bytes, 1}); }

  // Not from within the last chunk's callback: a long range must not become a deep stack.
  void next_soon() {
    context().runtime().executor->post([this, keep = plugin::Ref<Call>::share(this)] { next(); });
  }

  struct Large {
    uint64_t sent = 0;   // of the record
    plugin::Buffer end;  // of the message
    bool is_last = false;
    plugin::Buffer record;  // if there is room for it
    std::optional<flow::Reservation> share;
  };
  std::unique_ptr<Large> large_;  // is being sent
  mvcc::RangeQuery query_{.interval = api::Interval::all()};
  std::string key_, range_end_, prefix_;
  std::optional<CallUsage> usage_;
  std::shared_ptr<ChunkReader> reader_;  // from the second chunk on, unless it is proxied
  std::shared_ptr<void> page_;           // in flight
  uint64_t sent_bytes_ = 0;
  uint64_t taken_bytes_ = 0;  // since it last had to wait for memory or a limit
  int64_t total_ = 0, count_ = 0, sent_ = 0, header_revision_ = 0;
  bool waiting_ = false, is_serializable_ = false, began_proxied_ = false;
  const InPieces in_pieces_{context().limits().piecewise_responses};
};

}  // namespace

plugin::StreamReader* range_stream(const NewCall& call) { return new RangeStreamCall(call); }

}  // namespace quorate::server::kv
