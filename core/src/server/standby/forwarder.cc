#include "server/standby/forwarder.h"

#include "quorate/plugin/bytes.h"
#include "server/rpc/request_limits.h"
#include "server/standby/queries.h"
#include "wire/reader.h"

namespace quorate::server::standby {
namespace {

using api::MethodId;
using plugin::Ref;
using Failure = std::optional<api::RpcError>;

constexpr uint64_t kRetryNs = 50 * kMillisecond;
// An aborted promotion lifts its fence within this many retries.
constexpr int kMaxRefusals = 60;
constexpr uint32_t kHeaderField = 1;

template <typename Message>
bool parse(std::string_view bytes, wire::Arena& arena, Message* out) {
  return wire::decode(out, bytes, arena) == wire::DecodeError::kNone;
}

// Of a response's header; 0: malformed.
int64_t revision_of(const plugin::Buffer& response) {
  wire::Arena arena;
  api::ResponseHeader header;
  wire::FieldReader field(as_text(response));
  while (field.next()) {
    if (field.number() == kHeaderField && (!field.is_bytes() || !parse(field.bytes(), arena, &header)))
      return 0;
  }
  return field.ok() ? header.revision : 0;
}

bool is_lease_query(const Call& call) {
  return call.method().id == MethodId::kLeaseTimeToLive || call.method().id == MethodId::kLeaseLeases;
}

api::RpcError not_connected() {
  return {api::GrpcCode::kUnavailable,
          "etcdserver: the standby has not verified its source yet; see `quoratectl standby status`"};
}

api::RpcError superseded(uint64_t fence) {
  return {api::GrpcCode::kUnavailable,
          "etcdserver: this standby is out of date: " + describe_foreign_fence(fence) +
              ". If that standby's status shows the role primary, move the clients there, and seed this one "
              "from it"};
}

api::RpcError source_is_behind() {
  return {api::GrpcCode::kUnavailable, "etcdserver: the source is behind its standby; was it restored?"};
}

}  // namespace

Forwarder::Forwarder(const Parts& parts, ServiceContext& context, RevisionWaiters& revisions,
                     SourceView& view)
    : parts_(parts),
      context_(context),
      revisions_(revisions),
      view_(view),
      scope_(parts.env.runtime.executor),
      current_at_ns_(parts.env.now_ns()) {}

// Before the call's own limit, so that the client learns the cause.
uint64_t Forwarder::deadline_ns() const {
  return parts_.env.now_ns() + parts_.env.request_timeout_ns() - kSecond;
}

void Forwarder::on_state() {
  if (!source_ && state().follows() && state().source_cluster != 0 && parts_.env.can_reach_source()) {
    source_ = std::make_unique<SourceClient>(parts_.env.runtime.executor, parts_.env.host.source,
                                             parts_.env.options.standby, state().source_cluster);
    permissions_.emplace(parts_.env.runtime.executor, *source_, parts_.state.auth);
  }
  for (const Shared& forward : std::exchange(held_, {})) send(forward);
  if (state().follows()) return ask_revision();
  if (source_) source_->close();
  if (permissions_) permissions_->abort(not_connected());
  // A promoted member has all that it will get from the source.
  const api::RpcError result = state().is_standby() ? standby_is_broken(state()) : api::RpcError();
  for (std::vector<Read>* reads : {&asked_reads_, &queued_reads_}) {
    for (Read& read : std::exchange(*reads, {})) read.done(result);
  }
}

void Forwarder::tick() {
  for (const Shared& forward : std::exchange(held_, {})) send(forward);
  const uint64_t now = parts_.env.now_ns();
  for (std::vector<Read>* reads : {&asked_reads_, &queued_reads_}) {
    const auto end = std::find_if(reads->begin(), reads->end(),
                                  [now](const Read& read) { return read.deadline_ns > now; });
    std::vector<Read> expired(std::make_move_iterator(reads->begin()), std::make_move_iterator(end));
    reads->erase(reads->begin(), end);
    const api::RpcError error = !source_           ? not_connected()
                                : read_error_.ok() ? api::rpc_error(api::Error::kTimeout)
                                                   : read_error_;
    for (Read& read : expired) read.done(error);
  }
  // The heartbeat measures the lag, and finds a dead connection before a client's write does.
  if (!state().follows() || std::exchange(has_heartbeat_, true)) return;
  queued_reads_.push_back({deadline_ns(), scope_.guard([this, now](const api::RpcError& error) {
                             has_heartbeat_ = false;
                             if (error.ok()) current_at_ns_ = now;
                           })});
  ask_revision();
}

std::string Forwarder::outage() const {
  if (!state().follows() || !parts_.env.can_reach_source()) return {};
  if (const auto fence = view_.foreign_fence()) return superseded(*fence).text;
  const api::RpcError error = source_ ? read_error_ : not_connected();
  if (!error.ok()) return lag_ns() > 3 * kSecond ? error.text : "";
  // One large revision may take some seconds.
  return lag_ns() > 15 * kSecond
             ? "etcdserver: the standby is over 15 s behind its source; see `quoratectl standby status`"
             : "";
}

// ---- Linearizable reads

// The source's revision covers the writes before a promotion, and the read index those after it.
void Forwarder::read_barrier(ReadWaiter done) {
  if (const Failure error = context_.admin().standby_error()) return done(error);
  if (const auto fence = view_.foreign_fence()) return done(superseded(*fence));
  struct Barrier {
    ReadWaiter done;
    int parts = 2;
    void pass(const Failure& failure) {
      if (parts == 0) return;
      parts = failure ? 0 : parts - 1;
      if (parts == 0) done(failure);
    }
  };
  const auto barrier = std::make_shared<Barrier>(Barrier{std::move(done)});
  queued_reads_.push_back({deadline_ns(), [barrier](const api::RpcError& error) {
                             barrier->pass(error.ok() ? Failure() : error);
                           }});
  ask_revision();
  parts_.reads->wait([barrier](const Failure& failure) { barrier->pass(failure); });
}

// One request at a time, for all reads that came before it.
void Forwarder::ask_revision() {
  if (is_asking_ || queued_reads_.empty() || !source_ || !state().follows()) return;
  is_asking_ = true;
  asked_reads_ = std::exchange(queued_reads_, {});
  view_.read(*source_,
             [this, applied = parts_.state.store().revision()](const api::RpcError& error, int64_t revision) {
               read_error_ = error.ok() && revision < applied ? source_is_behind() : error;
               // A fenced source still responds, but the standby that fenced it may have later writes.
               const auto fence = view_.foreign_fence();
               if (fence) read_error_ = superseded(*fence);
               if (!read_error_.ok()) {
                 read_error_.grpc_code = api::GrpcCode::kUnavailable;
                 queued_reads_.insert(queued_reads_.begin(), std::make_move_iterator(asked_reads_.begin()),
                                      std::make_move_iterator(asked_reads_.end()));
                 asked_reads_.clear();
                 return scope_.after(fence ? kSecond / 2 : kRetryNs, [this] {
                   is_asking_ = false;
                   ask_revision();
                 });
               }
               source_revision_ = revision;
               for (Read& read : std::exchange(asked_reads_, {}))
                 revisions_.wait(!read.needs_revision ? 0 : revision, read.deadline_ns, std::move(read.done));
               is_asking_ = false;
               ask_revision();
             });
}

// ---- Forwarded calls

bool Forwarder::involves_leases(const UnaryCall& call) const {
  wire::Arena arena(max_decoded_bytes(parts_.env.options, call.caller()));
  auth::Access access;
  return auth::expand(call.method().id, as_text(call.message()), arena, &access) !=
             wire::DecodeError::kNone ||
         !access.leases.empty();
}

void Forwarder::forward(Ref<UnaryCall> call, Task run_locally) {
  call->flow().charge(call->message().size());
  const auto forward = std::make_shared<Forward>(Forward{call, std::move(run_locally), deadline_ns()});
  const auto then_send = [this, forward](const Failure& failure) {
    failure ? forward->call->finish(*failure) : send(forward);
  };
  // A fenced source still serves these, so the member must learn first whether it has been promoted.
  if (is_lease_query(*call)) return parts_.reads->wait(scope_.guard(then_send));
  if (!parts_.state.auth.enabled() || !involves_leases(*call)) return send(forward);
  // The permission for a lease depends on its keys, and the source will not check this caller.
  read_barrier(scope_.guard([this, call, then_send](const Failure& failure) {
    if (failure) return call->finish(*failure);
    context_.authorizer().authorize_again(call, call->message(), scope_.guard(then_send));
  }));
}

void Forwarder::send(const Shared& forward) {
  UnaryCall& call = *forward->call;
  if (call.ended()) return;
  if (!state().is_standby()) return forward->run_locally();
  if (const Failure error = context_.admin().standby_error()) return call.finish(*error);
  if (const auto fence = view_.foreign_fence()) return call.finish(superseded(*fence));
  if (parts_.env.now_ns() >= forward->deadline_ns)
    return call.finish(source_ ? api::rpc_error(api::Error::kTimeout) : not_connected());
  if (!source_ || (state().role == StandbyRole::kFencing && !is_lease_query(call)))
    return held_.push_back(forward);
  if (!forward->is_checked && !is_lease_query(call) && permissions_->applies_to(call.caller().identity.get()))
    return check_at_source(forward);
  ++forwarded_calls_;
  forward->revision = parts_.state.store().revision();
  // The result of a write that the source may apply is the source's to record.
  const bool awaits_audit = call.awaits_audit();
  call.set_awaits_audit(false);
  source_->call_raw({.method = call.method().id,
                     .request = call.message(),
                     .deadline_ns = forward->deadline_ns,
                     .is_wanted = [forward] { return !forward->call->ended(); }},
                    [this, forward, awaits_audit](const api::RpcError& error, bool was_sent,
                                                  const plugin::Buffer& response) {
                      if (error.ok()) return on_response(forward, response);
                      const bool is_fenced = error == api::rpc_error(api::Error::kCorrupt);
                      if (is_fenced || !was_sent) forward->call->set_awaits_audit(awaits_audit);
                      if (is_fenced) return on_refused(forward);
                      const bool is_repeatable = !was_sent || is_lease_query(*forward->call);
                      if (is_repeatable && !state().follows()) return send(forward);
                      forward->call->finish(error);
                    });
}

void Forwarder::check_at_source(const Shared& forward) {
  const auto on_read = [this, forward](const api::RpcError& error, const auth::AuthStore* newer) {
    UnaryCall& call = *forward->call;
    if (call.ended()) return;
    if (!error.ok()) {
      if (state().follows() && parts_.env.now_ns() + kRetryNs >= forward->deadline_ns)
        return call.finish({api::GrpcCode::kUnavailable, error.text});
      return scope_.after(state().follows() ? kRetryNs : 0, [this, forward] { send(forward); });
    }
    if (const Failure denial = newer != nullptr ? denial_by(*newer, call) : Failure())
      return call.finish(*denial);
    forward->is_checked = true;
    // The copy may have caught up since it admitted the call.
    context_.authorizer().check_after_wait(call, call.message(),
                                           scope_.guard([this, forward](const Failure& denial) {
                                             denial ? forward->call->finish(*denial) : send(forward);
                                           }));
  };
  permissions_->read(forward->call->caller().identity, forward->deadline_ns, on_read);
}

Failure Forwarder::denial_by(const auth::AuthStore& newer, const UnaryCall& call) const {
  const auth::Identity& identity = *call.caller().identity;
  if (identity.principal.password_id != 0 && newer.find_user(identity.principal.name) == nullptr)
    return api::rpc_error(api::Error::kInvalidAuthToken);
  wire::Arena arena(max_decoded_bytes(parts_.env.options, call.caller()));
  auth::Access access;
  const wire::DecodeError malformed = auth::expand(call.method().id, as_text(call.message()), arena, &access);
  if (malformed != wire::DecodeError::kNone) return api::undecodable_request(wire::text_of(malformed));
  const std::optional<api::Error> error = auth::check(newer, parts_.state.lessor, &identity, access);
  return error ? Failure(api::rpc_error(*error)) : std::nullopt;
}

// The write has had no effect. This member may not know yet that the fence is its own cluster's.
void Forwarder::on_refused(const Shared& forward) {
  parts_.reads->wait(scope_.guard([this, forward](const Failure& failure) {
    if (failure) return forward->call->finish(*failure);
    if (state().role != StandbyRole::kFollowing) return send(forward);
    if (state().attempts == 0 || ++forward->refusals > kMaxRefusals)
      return forward->call->finish(api::rpc_error(api::Error::kCorrupt));
    scope_.after(kRetryNs, [this, forward] { send(forward); });
  }));
}

void Forwarder::on_response(const Shared& forward, const plugin::Buffer& response) {
  const int64_t revision = revision_of(response);
  if (revision <= 0) return forward->call->finish(api::untranslated("the source's response is malformed"));
  // A lease query is served by one member, which may lag.
  if (revision < forward->revision && !is_lease_query(*forward->call))
    return forward->call->finish(source_is_behind());
  revisions_.wait(revision, forward->deadline_ns,
                  scope_.guard([this, forward, revision, response](const api::RpcError& error) {
                    const Ref<UnaryCall>& call = forward->call;
                    if (!error.ok()) return call->finish(error);
                    if (!is_lease_query(*call) || !parts_.state.auth.enabled())
                      return copy_and_reply(forward, revision, response);
                    // The response may name keys that the member did not have when it admitted the call.
                    context_.authorizer().authorize_again(
                        call, call->message(), scope_.guard([=, this](const Authorizer::Denial& denial) {
                          denial ? forward->call->finish(*denial) : reply(*forward->call, revision, response);
                        }));
                  }));
}

// No watch shows a grant or a compaction. The leader's poll would copy them too, but after the response.
void Forwarder::copy_and_reply(const Shared& forward, int64_t revision, const plugin::Buffer& response) {
  UnaryCall& call = *forward->call;
  wire::Arena arena;
  backup::ChangeBatch batch{.end = {revision}};
  if (api::LeaseGrantResponse grant;
      call.method().id == MethodId::kLeaseGrant && parse(as_text(response), arena, &grant))
    batch.granted.push_back({grant.ID, grant.TTL});
  if (api::CompactionRequest compaction;
      call.method().id == MethodId::kKVCompact && parse(as_text(call.message()), arena, &compaction))
    batch.compacted = compaction.revision;
  if ((batch.granted.empty() && batch.compacted == 0) || !state().follows())
    return reply(call, revision, response);
  // The call has succeeded on the source, whatever becomes of the proposal.
  const auto error = parts_.proposals->propose(
      encode_entry(EntryKind::kStandbyChanges, backup::encode(batch)),
      scope_.guard([=, this](Outcome&) { reply(*forward->call, revision, response); }));
  if (error) reply(call, revision, response);
}

// With this member's header, so that a client sees one cluster before and after a promotion.
void Forwarder::reply(UnaryCall& call, int64_t revision, const plugin::Buffer& response) {
  wire::Writer out(HeaderWriter::kMaxSize + response.size());
  context_.header().write(out, revision, context_.term());
  for (wire::FieldReader field(as_text(response)); field.next();) {
    if (field.number() != kHeaderField) out.append(field.raw());
  }
  call.reply(out.take());
}

// ---- Keep-alives

void Forwarder::renew(int64_t lease, Renewed done) {
  // A promotion gives every lease its full TTL. One that was committed before this request must be seen here,
  // or the source would promise time that the new primary does not know of.
  const uint64_t deadline = deadline_ns();
  if (const auto fence = view_.foreign_fence()) return done(superseded(*fence), std::nullopt);
  if (const Failure error = context_.admin().standby_error()) return done(*error, std::nullopt);
  struct Renewal {
    Renewed done;
    std::optional<int64_t> ttl{};
    int parts = 2;
    void pass(const api::RpcError& error) {
      if (parts == 0) return;
      parts = error.ok() ? parts - 1 : 0;
      if (parts == 0) done(error, ttl);
    }
  };
  const auto renewal = std::make_shared<Renewal>(Renewal{std::move(done)});
  // The same holds for another standby's promotion, which shows only in the source's alarms.
  queued_reads_.push_back({deadline, [renewal](const api::RpcError& error) { renewal->pass(error); }, false});
  ask_revision();
  const auto at_source = [this, lease, deadline, renewal](const Failure& failure) {
    if (failure) return renewal->pass(*failure);
    renew(lease, deadline, [renewal](const api::RpcError& error, std::optional<int64_t> ttl) {
      renewal->ttl = ttl;
      renewal->pass(error);
    });
  };
  parts_.reads->wait(scope_.guard(at_source));
}

// Each has a stream of its own, because a fenced etcd never responds for a lease that has expired.
void Forwarder::renew(int64_t lease, uint64_t deadline, Renewed done) {
  if (!state().is_standby()) return done({}, std::nullopt);
  if (const Failure error = context_.admin().standby_error()) return done(*error, std::nullopt);
  if (!source_) return done(not_connected(), std::nullopt);
  ++forwarded_calls_;
  source_->call<api::LeaseKeepAliveResponse>(
      MethodId::kLeaseKeepAlive, api::LeaseKeepAliveRequest{.ID = lease},
      [this, lease, deadline, done = std::move(done)](const api::RpcError& error,
                                                      const api::LeaseKeepAliveResponse& response) mutable {
        if (error.ok() && (response.TTL > 0 || state().is_standby())) return done({}, response.TTL);
        if (state().follows() && parts_.env.now_ns() >= deadline)
          return done({api::GrpcCode::kUnavailable, error.text}, std::nullopt);
        scope_.after(state().follows() ? kRetryNs : 0,
                     [this, lease, deadline, done = std::move(done)]() mutable {
                       renew(lease, deadline, std::move(done));
                     });
      });
}

}  // namespace quorate::server::standby
