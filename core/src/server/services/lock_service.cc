// The Lock and Election services: queues of keys. Each client has one below the name, made with its lease;
// who has the oldest holds the lock, or leads, and the others wait until those before them are gone. Both are
// made of other calls, as in etcd, and fail with the texts of those under the code Unknown. etcd-surface
// §1.9.
#include <array>
#include <initializer_list>
#include <optional>

#include "api/quota_error.h"
#include "api/ranges.h"
#include "server/rpc/own_call.h"
#include "server/services/leader_teller.h"
#include "server/services/services.h"

namespace quorate::server {
namespace {

using api::MethodId;
using api::RequestOp;

constexpr int64_t kSessionSeconds = 60;  // of a lease for who brings none
constexpr const char* kNoLeaderKey = "\"leader\" field must be provided";

std::string below(std::string_view name) { return std::string(name) + "/"; }

// The lease as Go prints it in hexadecimal: with its sign.
std::string key_of(std::string_view name, int64_t lease) {
  const auto bits = static_cast<unsigned long long>(lease);
  char hex[18];
  std::snprintf(hex, sizeof hex, lease < 0 ? "-%llx" : "%llx", lease < 0 ? 0 - bits : bits);
  return below(name) + hex;
}

api::Compare created_at(std::string_view key, int64_t revision) {
  api::Compare compare{.target = api::Compare::CompareTarget::kCreate, .key = key};
  compare.set_create_revision(revision);
  return compare;
}

// Does `then` if the key was created by that revision, 0: if there is none; and else `otherwise`. What the
// requests refer to lives as long as `arena`.
api::TxnRequest if_created(wire::Arena& arena, std::string_view key, int64_t revision,
                           std::initializer_list<RequestOp> then,
                           std::initializer_list<RequestOp> otherwise = {}) {
  api::TxnRequest txn;
  txn.compare.push_back(arena, created_at(key, revision));
  for (const RequestOp& op : then) txn.success.push_back(arena, op);
  for (const RequestOp& op : otherwise) txn.failure.push_back(arena, op);
  return txn;
}

// The oldest or the youngest key below a prefix, of those created up to a revision; 0: of all.
api::RangeRequest first_below(std::string_view prefix, std::string_view prefix_end, bool oldest,
                              int64_t created_by = 0) {
  api::RangeRequest range;
  range.key = prefix;
  range.range_end = prefix_end;
  range.limit = 1;
  range.sort_target = api::RangeRequest::SortTarget::kCreate;
  range.sort_order = oldest ? api::RangeRequest::SortOrder::kAscend : api::RangeRequest::SortOrder::kDescend;
  range.max_create_revision = created_by;
  return range;
}

// ---- Calls that are made of others

// Works on a client's call, and lives as long as that is open: what comes back later finds nobody.
template <typename Self>
class Work : public std::enable_shared_from_this<Self> {
 public:
  Work(ServiceContext& context, plugin::Ref<UnaryCall> call) : context_(context), call_(std::move(call)) {
    call_->remember_remote();
  }

 protected:
  ~Work() {
    if (asked_) asked_->cancel();  // it may still wait for room, which a client that is gone does not need
  }
  // Makes another call; an error of it ends the client's.
  template <typename Response, typename Request, typename Of>
  void then(MethodId method, const Request& request, void (Of::*next)(const Response&)) {
    asked_ = ask<Response>(context_, call_->caller(), method, request, call_->connection(),
                           [weak = this->weak_from_this(), next](const auto& error, const auto& r) {
                             const auto self = weak.lock();
                             if (self == nullptr) return;
                             if (!error.ok()) return self->fail(error.text);
                             ((*self).*next)(r);
                           });
  }
  void fail(std::string_view text) {
    if (text.starts_with(api::kQuotaErrorStart))
      return call_->finish({api::GrpcCode::kResourceExhausted, std::string(text)});
    if (text.starts_with(kUndecidedText))
      return call_->finish({api::GrpcCode::kUnavailable, std::string(text)});
    call_->finish(api::untranslated(text));
  }
  template <typename Response>
  void answer(const Response& response) {
    call_->reply(wire::encode_to_buffer(response));
  }
  // Puts the value where the key is still the one that this revision made.
  void proclaim(std::string_view key, int64_t created, std::string_view value,
                void (Self::*next)(const api::TxnResponse&)) {
    wire::Arena arena;
    const api::PutRequest put{.key = key, .value = value, .lease = lease_};
    RequestOp op;
    op.set_request_put(&put);
    then(MethodId::kKVTxn, if_created(arena, key, created, {op}), next);
  }
  // Goes on with the lease, or with a new one for who has none.
  void with_lease(int64_t lease, void (Self::*next)()) {
    lease_ = lease;
    next_ = next;
    if (lease != 0) return (static_cast<Self&>(*this).*next)();
    then(MethodId::kLeaseGrant, api::LeaseGrantRequest{.TTL = kSessionSeconds}, &Work::granted);
  }

  ServiceContext& context_;
  const plugin::Ref<UnaryCall> call_;
  int64_t lease_ = 0;

 private:
  void granted(const api::LeaseGrantResponse& response) {
    lease_ = response.ID;
    (static_cast<Self&>(*this).*next_)();
  }
  void (Self::*next_)() = nullptr;
  plugin::Ref<OwnCall> asked_;
};

template <typename T, typename... Arguments>
void start(ServiceContext& context, plugin::Ref<UnaryCall> call, const Arguments&... arguments) {
  auto work = std::make_shared<T>(context, call, arguments...);
  call->take_long(work);
  work->start();
}

// ---- Waiting for one's turn

// Follows the rules in lock_cleaner.h.
class Contender final : public Work<Contender> {
 public:
  // `value`: of a candidate, who is told another answer than who wants a lock. Both lie in the call's
  // message.
  Contender(ServiceContext& context, plugin::Ref<UnaryCall> call, std::string_view name, int64_t lease,
            std::optional<std::string_view> value)
      : Work(context, std::move(call)),
        name_(name),
        campaigns_(value.has_value()),
        value_(value.value_or("")) {
    lease_ = lease;
    call_->flow().charge(call_->message().size() + 2 * name_.size());  // key_, and the watch of it
  }
  ~Contender() { cancel_watches(); }
  void start() {
    if (context_.lock_cleaner().is_draining()) return call_->finish(api::rpc_error(api::Error::kStopped));
    with_lease(lease_, &Contender::open_claim);
  }

 private:
  void open_claim() {
    key_ = key_of(name_, lease_);
    claim_ = context_.lock_cleaner().open_claim(call_->caller(), key_);
    enter();
  }
  void enter() {
    const std::string end = api::prefix_end(prefix());
    wire::Arena arena;
    const api::PutRequest put{.key = key_, .value = value_, .lease = lease_};
    const api::RangeRequest get{.key = key_, .keys_only = !campaigns_};
    api::RangeRequest youngest = first_below(prefix(), end, false);
    youngest.keys_only = true;
    RequestOp make, look, before;
    make.set_request_put(&put);
    look.set_request_range(&get);
    before.set_request_range(&youngest);
    write_undoably(if_created(arena, key_, 0, {before, make}, {look}), &Contender::entered);
  }
  // The claim learns of the write even if the client's call ends first: from the entry, or from the response
  // if the transaction is proxied.
  void write_undoably(const api::TxnRequest& txn, void (Contender::*next)(const api::TxnResponse&)) {
    // The first of them drops the claim: a response can wait for seconds on a closed connection.
    const auto record = [open = std::make_shared<decltype(claim_)>(claim_)](bool succeeded,
                                                                            int64_t revision) {
      const auto claim = std::exchange(*open, nullptr);
      if (claim && succeeded) claim->revision = revision;
    };
    ask<api::TxnResponse>(
        context_, call_->caller(), MethodId::kKVTxn, txn, call_->connection(),
        [weak = weak_from_this(), record, next](const api::RpcError& error,
                                                const api::TxnResponse& response) {
          if (error.ok()) record(response.succeeded, response.header->revision);
          if (const auto self = weak.lock()) error.ok() ? ((*self).*next)(response) : self->fail(error.text);
        },
        [record](const Outcome& outcome) { record(outcome.txn.succeeded, outcome.txn.revision); });
  }
  bool has_written() const { return claim_->revision != 0; }
  // Who was there when the key was made, if it was.
  static const api::RangeResponse& before_of(const api::TxnResponse& response) {
    return *response.responses[0].response_range;
  }

  void entered(const api::TxnResponse& response) {
    header_ = *response.header;
    if (response.succeeded) {
      created_ = header_.revision;
      if (before_of(response).kvs.empty()) return win(created_);
      return wait_for(before_of(response).kvs[0].key, created_);
    }
    // This lease has a key already, and the place that goes with it.
    const api::KeyValue& kv = response.responses[0].response_range->kvs[0];
    created_ = kv.create_revision;
    const bool has_new_value = campaigns_ && kv.value != value_;
    if (!has_new_value && context_.lock_cleaner().was_granted(kv.mod_revision)) return win(kv.mod_revision);
    wait();
  }

  // Another call of this lease wrote the key last, and its member may be about to remove it. A write prevents
  // that.
  api::TxnRequest rewrite(wire::Arena& arena, api::PutRequest* put) const {
    *put = {.key = key_, .lease = lease_, .ignore_value = !campaigns_ || has_written()};
    if (!put->ignore_value) put->value = value_;
    RequestOp op;
    op.set_request_put(put);
    return if_created(arena, key_, created_, {op});
  }
  void take_over_behind(const api::KeyValue& older) {
    wire::Arena arena;
    api::PutRequest put;
    api::TxnRequest txn = rewrite(arena, &put);
    txn.compare.push_back(arena, created_at(older.key, older.create_revision));
    write_undoably(txn, &Contender::took_over_behind);
  }
  void took_over_behind(const api::TxnResponse& response) { response.succeeded ? wait() : enter(); }
  // Never undone: the other call may have succeeded.
  void take_over_as_holder() {
    wire::Arena arena;
    api::PutRequest put;
    then(MethodId::kKVTxn, rewrite(arena, &put), &Contender::took_over_as_holder);
  }
  void took_over_as_holder(const api::TxnResponse& response) {
    if (!response.succeeded) return has_written() ? fail_without_key() : enter();
    if (!campaigns_) header_ = *response.header;
    win(response.header->revision);
  }

  // Reads the youngest of those before this one: when it is gone, the others mostly are, too. Its own lease
  // may have ended meanwhile.
  void wait() {
    const std::string end = api::prefix_end(prefix());
    wire::Arena arena;
    api::RangeRequest youngest = first_below(prefix(), end, false, created_ - 1);
    youngest.keys_only = true;
    const api::RangeRequest get{.key = key_, .keys_only = true};
    RequestOp before, own;
    before.set_request_range(&youngest);
    own.set_request_range(&get);
    then(MethodId::kKVTxn, if_created(arena, key_, created_, {before, own}), &Contender::found);
  }
  void found(const api::TxnResponse& response) {
    if (!response.succeeded) return has_written() ? fail_without_key() : enter();
    if (const auto& older = before_of(response).kvs; !older.empty())
      return has_written() ? wait_for(older[0].key, response.header->revision) : take_over_behind(older[0]);
    const int64_t last_write = response.responses[1].response_range->kvs[0].mod_revision;
    if (last_write != claim_->revision) return take_over_as_holder();
    if (!campaigns_) header_ = *response.header;
    win(last_write);
  }
  // Until that key or its own is gone. Both were there at that revision.
  void wait_for(std::string_view key, int64_t revision) {
    call_->release_slot();  // who is before this one may have to leave on the same connection
    // Each watch on the connection raises its limit of calls, so only one is. The call pays for its own key.
    watches_ = {watch_deletion(key, revision, call_->connection()), watch_deletion(key_, revision, nullptr)};
  }
  plugin::Ref<OwnCall> watch_deletion(std::string_view key, int64_t revision,
                                      plugin::Connection* connection) {
    wire::Arena arena;
    api::WatchCreateRequest create{.key = key, .start_revision = revision + 1};
    create.filters.push_back(arena, api::WatchCreateRequest::FilterType::kNoPut);
    api::WatchRequest watch;
    watch.set_create_request(&create);
    return OwnCall::start(context_, call_->caller().internal(), MethodId::kWatch,
                          wire::encode_to_buffer(watch),
                          {[weak = weak_from_this()](const plugin::Buffer& message) {
                             if (const auto self = weak.lock()) self->heard(message);
                           },
                           [weak = weak_from_this()](const api::RpcError& error) {
                             if (const auto self = weak.lock()) self->fail(error.text);
                           }},
                          {connection, nullptr});
  }
  // That it was created, deleted, or ended, because it fell behind: to look again is always right.
  void heard(const plugin::Buffer& message) {
    wire::Arena arena;
    api::WatchResponse response;
    (void)wire::decode(&response, {message.chars(), message.size()}, arena);
    if (response.events.empty() && !response.canceled) return;
    cancel_watches();
    wait();
  }
  void cancel_watches() {
    for (const plugin::Ref<OwnCall>& watch : std::exchange(watches_, {}))
      if (watch) watch->cancel();
  }

  void fail_without_key() { fail(campaigns_ ? "election: session is expired" : "mutex: session is expired"); }

  // `written`: the revision of the key's last write.
  void win(int64_t written) {
    claim_->is_granted = true;
    context_.lock_cleaner().note_granted(written);
    if (!campaigns_) return answer(api::LockResponse{.header = &header_, .key = key_});
    const api::LeaderKey leader{.name = name_, .key = key_, .rev = created_, .lease = lease_};
    answer(api::CampaignResponse{.header = &header_, .leader = &leader});
  }

  std::string_view prefix() const { return std::string_view(key_).substr(0, name_.size() + 1); }

  const std::string_view name_;
  const bool campaigns_;
  const std::string_view value_;
  std::string key_;
  int64_t created_ = 0;  // the revision that made the key
  std::shared_ptr<LockCleaner::Claim> claim_;
  api::ResponseHeader header_;
  std::array<plugin::Ref<OwnCall>, 2> watches_;
};

// ---- The others

class Unlock final : public Work<Unlock> {
 public:
  Unlock(ServiceContext& context, plugin::Ref<UnaryCall> call, std::string_view key)
      : Work(context, std::move(call)), key_(key) {}
  void start() { then(MethodId::kKVDeleteRange, api::DeleteRangeRequest{.key = key_}, &Unlock::done); }

 private:
  void done(const api::DeleteRangeResponse& r) { answer(api::UnlockResponse{.header = r.header}); }
  const std::string key_;
};

class Proclaim final : public Work<Proclaim> {
 public:
  Proclaim(ServiceContext& context, plugin::Ref<UnaryCall> call, const api::LeaderKey& leader,
           std::string_view value)
      : Work(context, std::move(call)), key_(leader.key), created_(leader.rev), value_(value) {
    lease_ = leader.lease;
  }
  void start() { with_lease(lease_, &Proclaim::put); }

 private:
  void put() { proclaim(key_, created_, value_, &Proclaim::done); }
  void done(const api::TxnResponse& r) {
    if (!r.succeeded) return fail("election: not leader");
    answer(api::ProclaimResponse{.header = r.header});
  }
  const std::string key_;
  const int64_t created_;
  const std::string value_;
};

class Resign final : public Work<Resign> {
 public:
  Resign(ServiceContext& context, plugin::Ref<UnaryCall> call, const api::LeaderKey& leader)
      : Work(context, std::move(call)), key_(leader.key), created_(leader.rev) {}
  void start() {
    wire::Arena arena;
    const api::DeleteRangeRequest request{.key = key_};
    RequestOp op;
    op.set_request_delete_range(&request);
    then(MethodId::kKVTxn, if_created(arena, key_, created_, {op}), &Resign::done);
  }

 private:
  void done(const api::TxnResponse& r) { answer(api::ResignResponse{.header = r.header}); }
  const std::string key_;
  const int64_t created_;
};

// A call whose records a client is told as leaders. Letting go of it ends that call.
class Telling final : public std::enable_shared_from_this<Telling> {
 public:
  using Done = UniqueFunction<void(const api::RpcError&, bool has_told)>;
  Telling(Call& call, LeaderTeller::Source source) : call_(call), teller_(call, source) {}
  ~Telling() {
    if (own_) own_->cancel();
  }

  // `done`: in a turn of its own, when the call has ended or its watch is over.
  template <typename Request>
  void start(ServiceContext& context, MethodId method, const Request& request, Done done) {
    done_ = std::move(done);
    const auto end = [weak = weak_from_this()](const api::RpcError& error) {
      const auto self = weak.lock();
      if (self && self->done_) std::exchange(self->done_, nullptr)(error, self->teller_.has_told());
    };
    auto pass = [this, end, executor = context.runtime().executor](const plugin::Buffer& bytes) {
      if (teller_.is_over()) return;
      teller_.pass(bytes);
      if (teller_.is_over()) executor->post([end] { end({}); });
    };
    own_ = OwnCall::start(context, call_.caller().internal(), method, wire::encode_to_buffer(request),
                          {std::move(pass), end}, {call_.connection(), &call_.writer()});
  }
  void on_writable() { own_->on_writable(); }

 private:
  Call& call_;
  LeaderTeller teller_;
  Done done_;
  plugin::Ref<OwnCall> own_;
};

// Tells who leads, and what that one proclaims, as it changes.
class ObserveCall final : public ServerStreamCall {
 public:
  using ServerStreamCall::ServerStreamCall;

  void on_writable() noexcept override {
    if (telling_) telling_->on_writable();
  }
  // Its internal calls check the permissions.
  void on_auth_change() override {
    if (const auto denial = context().authorizer().check_password(*this)) finish(*denial);
  }

 private:
  void begin(const plugin::Buffer& message) override {
    wire::Arena arena(kMaxDecoded);
    api::LeaderRequest request;
    const auto error = wire::decode(&request, {message.chars(), message.size()}, arena);
    if (error != wire::DecodeError::kNone)
      return finish(api::undecodable_stream_message(wire::text_of(error)));
    prefix_ = below(request.name);
    prefix_end_ = api::prefix_end(prefix_);
    release_slot();  // who will lead may have to ask on the same connection
    observe();
  }
  void observe() {
    if (flow().keep_request([this, keep = plugin::Ref<Call>::share(this)] { observe(); })) look();
  }
  void look() {
    const plugin::Ref<Call> keep = plugin::Ref<Call>::share(this);
    api::RangeRequest first = first_below(prefix_, prefix_end_, true);
    first.keys_only = true;
    telling_ = nullptr;
    asked_ = ask<api::RangeResponse>(context(), caller(), MethodId::kKVRange, first, connection(),
                                     [this, keep](const auto& error, const auto& response) {
                                       if (ended()) return;
                                       if (!error.ok()) return finish(api::untranslated(error.text));
                                       found(response);
                                     });
  }
  void found(const api::RangeResponse& response) {
    const int64_t next = response.header->revision + 1;
    if (response.kvs.empty())
      return watch({.key = prefix_, .range_end = prefix_end_, .start_revision = next});
    const std::string key(response.kvs[0].key);
    telling_ = std::make_shared<Telling>(*this, LeaderTeller::Source::kRange);
    telling_->start(context(), MethodId::kKVRange, api::RangeRequest{.key = key, .revision = next - 1},
                    [this, key, next](const api::RpcError& error, bool has_told) {
                      if (error.ok()) return watch({.key = key, .start_revision = next});
                      if (!has_told && error.text == api::info(api::Error::kCompacted).text) return look();
                      finish(api::untranslated(error.text));
                    });
  }

  // A leader's key, or all keys until there is a leader: who came first is looked up then.
  void watch(const api::WatchCreateRequest& create) {
    using Source = LeaderTeller::Source;
    api::WatchRequest request;
    request.set_create_request(&create);
    telling_ = std::make_shared<Telling>(
        *this, create.range_end.empty() ? Source::kWatchOfLeader : Source::kWatchOfAll);
    telling_->start(context(), MethodId::kWatch, request, [this](const api::RpcError& error, bool) {
      error.ok() ? look() : finish(api::untranslated(error.text));
    });
  }
  void ended_now(const api::RpcError&) override {
    telling_ = nullptr;
    if (const auto asked = std::exchange(asked_, {})) asked->cancel();
  }

  std::string prefix_, prefix_end_;
  plugin::Ref<OwnCall> asked_;
  std::shared_ptr<Telling> telling_;
};

}  // namespace

namespace locks {

void lock(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::LockRequest request;
  if (!decode_call(*call, arena, &request)) return;
  start<Contender>(context, std::move(call), request.name, request.lease, std::optional<std::string_view>());
}

void unlock(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::UnlockRequest request;
  if (!decode_call(*call, arena, &request)) return;
  start<Unlock>(context, std::move(call), request.key);
}

}  // namespace locks

namespace elections {

void campaign(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::CampaignRequest request;
  if (!decode_call(*call, arena, &request)) return;
  start<Contender>(context, std::move(call), request.name, request.lease, std::optional(request.value));
}

void proclaim(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::ProclaimRequest request;
  if (!decode_call(*call, arena, &request)) return;
  if (request.leader == nullptr) return call->finish(api::untranslated(kNoLeaderKey));
  start<Proclaim>(context, std::move(call), *request.leader, request.value);
}

void leader(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::LeaderRequest request;
  if (!decode_call(*call, arena, &request)) return;
  const std::string prefix = below(request.name);
  auto telling = std::make_shared<Telling>(*call, LeaderTeller::Source::kRange);
  call->answer_slowly([telling] { telling->on_writable(); });
  telling->start(context, MethodId::kKVRange, first_below(prefix, api::prefix_end(prefix), true),
                 [call](const api::RpcError& error, bool has_told) {
                   if (!error.ok()) return call->finish(api::untranslated(error.text));
                   call->finish(has_told ? api::RpcError() : api::untranslated("election: no leader"));
                 });
}

void resign(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::ResignRequest request;
  if (!decode_call(*call, arena, &request)) return;
  if (request.leader == nullptr) return call->finish(api::untranslated(kNoLeaderKey));
  start<Resign>(context, std::move(call), *request.leader);
}

plugin::StreamReader* observe(const NewCall& call) { return new ObserveCall(call); }

}  // namespace elections
}  // namespace quorate::server
