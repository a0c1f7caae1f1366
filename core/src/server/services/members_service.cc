// The Cluster service: who is a member, and how that changes. etcd-surface §1.6.
//
// A change is judged and proposed by the leader, whichever member was called; that one answers when it has
// applied the change itself.
#include <algorithm>
#include <set>

#include "api/ids.h"
#include "base/strings.h"
#include "server/rpc/check_caller.h"
#include "server/services/services.h"

namespace quorate::server::cluster {
namespace {

using api::Error;
using api::MethodId;
using Kind = raft::ChangeItem::Kind;

// Connections must have lasted so long before a change may lean on them (etcd's HealthInterval).
constexpr uint64_t kHealthInterval = 5'000'000'000;
// Of the leader's log that a learner must have to be promoted.
constexpr uint64_t kReadyPercent = 90;

wire::Repeated<api::Member> list_of(const Membership& membership, wire::Arena& arena) {
  wire::Repeated<api::Member> members;
  for (const auto& [id, info] : membership.members()) {
    api::Member member{.ID = id, .name = info.name, .isLearner = info.is_learner};
    for (const std::string& url : info.peer_urls) member.peerURLs.push_back(arena, url);
    for (const std::string& url : info.client_urls) member.clientURLs.push_back(arena, url);
    members.push_back(arena, member);
  }
  return members;
}

void answer_members(ServiceContext& context, UnaryCall& call) {
  wire::Arena arena;
  const api::ResponseHeader header = context.make_header(0);
  api::MemberListResponse response{.header = &header};
  response.members = list_of(context.membership(), arena);
  call.reply(wire::encode_to_buffer(response));
}

// http://host:port or https://host:port without a path, unix:// or unixs:// with one: what etcd takes.
bool valid_peer_url(std::string_view url) {
  const size_t colon = url.find("://");
  if (colon == url.npos) return false;
  const std::string_view scheme = url.substr(0, colon), rest = url.substr(colon + 3);
  if (scheme == "unix" || scheme == "unixs") return !rest.empty();
  if (scheme != "http" && scheme != "https") return false;
  const size_t port = rest.rfind(':');
  return port != rest.npos && rest.find_first_of("/?# @") == rest.npos &&
         std::all_of(rest.begin() + static_cast<ptrdiff_t>(port) + 1, rest.end(),
                     [](char c) { return c >= '0' && c <= '9'; }) &&
         (rest.find(':') == port || rest.front() == '[');
}

// As etcd reads them: a list is often written with spaces after its commas.
std::string tidy_url(std::string_view url) {
  url = trimmed(url);
  const size_t scheme = std::min(url.find("://"), url.size());
  return lower_case(url.substr(0, scheme)).append(url.substr(scheme));
}

template <typename Urls>
std::optional<std::vector<std::string>> sorted_urls(const Urls& urls) {
  std::vector<std::string> out;
  for (std::string_view url : urls) out.push_back(tidy_url(url));
  if (out.empty() || !std::all_of(out.begin(), out.end(), valid_peer_url)) return std::nullopt;
  std::sort(out.begin(), out.end());
  return out;
}

// ---- Strict reconfiguration: what could cost the quorum is refused. `joining`: voters that the change adds;
// `leaving`: the one it removes. Members count as started once they have told their name.
bool enough_started(const Membership& membership, uint64_t joining, bool joining_started, uint64_t leaving) {
  uint64_t members = joining, started = joining_started ? joining : 0;
  for (const auto& [id, info] : membership.members()) {
    if (info.is_learner || id == leaving) continue;
    ++members;
    started += !info.name.empty();
  }
  // A second member for a cluster of one that was restored from a backup.
  if (joining == 1 && !joining_started && started == 1 && members == 2) return true;
  return started >= members / 2 + 1;
}

uint64_t voters_of(const Membership& membership) {
  uint64_t voters = 0;
  for (const auto& [id, info] : membership.members()) voters += !info.is_learner;
  return voters;
}

struct Change {
  raft::ChangeItem item;
  MemberInfo info;
};
using Judged = std::optional<Error>;

Judged judge_urls(const Membership& membership, const MemberInfo& wanted) {
  for (const auto& [id, info] : membership.members()) {
    if (id == wanted.id) continue;
    for (const std::string& url : wanted.peer_urls) {
      if (std::count(info.peer_urls.begin(), info.peer_urls.end(), url) != 0) return Error::kPeerURLExist;
    }
  }
  return std::nullopt;
}

// As etcd: first whether the cluster is fit for a change, then whether the change makes sense.
Judged judge_add(ServiceContext& context, const api::MemberAddRequest& request, Change* out) {
  const Membership& membership = context.membership();
  auto urls = sorted_urls(request.peerURLs);
  if (!urls) return Error::kMemberBadURLs;
  if (context.options().strict_reconfig) {
    if (!request.isLearner && !enough_started(membership, 1, false, 0)) return Error::kMemberNotEnoughStarted;
    const uint64_t voters = voters_of(membership);
    // The new member counts as one that is not there.
    if (voters > 1 &&
        context.admin().connected_voters(context.now_ns() - kHealthInterval) < (voters + 1) / 2 + 1)
      return Error::kUnhealthy;
  }
  const auto now = static_cast<int64_t>(context.runtime().executor->clock().unix_ns() / 1'000'000'000);
  out->info = {
      .id = api::member_id(*urls, "", now).value, .peer_urls = *urls, .is_learner = request.isLearner};
  out->item = {request.isLearner ? Kind::kAddLearner : Kind::kAddVoter, MemberId(out->info.id)};
  if (membership.removed().contains(out->info.id)) return Error::kMemberNotFound;
  if (membership.find(out->info.id) != nullptr) return Error::kMemberExist;
  if (auto error = judge_urls(membership, out->info)) return error;
  const uint64_t learners = membership.members().size() - voters_of(membership);
  if (request.isLearner && learners >= context.options().max_learners) return Error::kTooManyLearners;
  return std::nullopt;
}

Judged judge_remove(ServiceContext& context, const api::MemberRemoveRequest& request, Change* out) {
  const Membership& membership = context.membership();
  const MemberInfo* known = membership.find(request.ID);
  if (known == nullptr) return Error::kMemberNotFound;
  out->item = {Kind::kRemove, MemberId(request.ID)};
  if (known->is_learner || !context.options().strict_reconfig) return std::nullopt;
  if (!enough_started(membership, 0, false, request.ID)) return Error::kMemberNotEnoughStarted;
  // One that is down is no loss.
  if (request.ID != membership.self && !context.admin().is_connected(MemberId(request.ID)))
    return std::nullopt;
  const uint64_t active = context.admin().connected_voters(context.now_ns() - kHealthInterval);
  if (active - 1 < 1 + (voters_of(membership) - 1) / 2) return Error::kUnhealthy;
  return std::nullopt;
}

Judged judge_update(ServiceContext& context, const api::MemberUpdateRequest& request, Change* out) {
  if (context.membership().find(request.ID) == nullptr) return Error::kMemberNotFound;
  auto urls = sorted_urls(request.peerURLs);
  if (!urls) return Error::kMemberBadURLs;
  out->info = {.id = request.ID, .peer_urls = *urls};
  out->item = {Kind::kUpdate, MemberId(request.ID)};
  return judge_urls(context.membership(), out->info);
}

// In etcd's order: whether the member has the log is asked before whether it is a learner.
Judged judge_promote(ServiceContext& context, const api::MemberPromoteRequest& request, Change* out) {
  const MemberInfo* known = context.membership().find(request.ID);
  if (known == nullptr) return Error::kMemberNotFound;
  const uint64_t last = context.admin().last_index().value;
  const uint64_t match = context.admin().match_index(MemberId(request.ID)).value;
  if (match * 100 < last * kReadyPercent) return Error::kLearnerNotReady;
  if (!known->is_learner) return Error::kMemberNotLearner;
  if (context.options().strict_reconfig && !enough_started(context.membership(), 1, true, 0))
    return Error::kMemberNotEnoughStarted;
  out->info = *known;
  out->item = {Kind::kAddVoter, MemberId(request.ID)};
  return std::nullopt;
}

template <typename Request, typename Judge>
std::optional<api::RpcError> decode_and_judge(ServiceContext& context, std::string_view bytes, Judge judge,
                                              Change* out) {
  wire::Arena arena(kMaxDecoded);
  Request request;
  if (auto error = wire::decode(&request, bytes, arena); error != wire::DecodeError::kNone)
    return api::undecodable_request(wire::text_of(error));
  if (auto error = judge(context, request, out)) return api::rpc_error(*error);
  return std::nullopt;
}

struct ChangeMethod {
  MemberChange change;
  MethodId method;
};
constexpr ChangeMethod kChangeMethods[] = {{MemberChange::kAdd, MethodId::kClusterMemberAdd},
                                           {MemberChange::kRemove, MethodId::kClusterMemberRemove},
                                           {MemberChange::kUpdate, MethodId::kClusterMemberUpdate},
                                           {MemberChange::kPromote, MethodId::kClusterMemberPromote}};

MemberChange change_of(const AskCall& call) { return static_cast<MemberChange>(call.number); }

std::optional<api::RpcError> judge(ServiceContext& context, const AskCall& call, Change* out) {
  if (auto error = context.admin().directory_error()) return error;
  switch (change_of(call)) {
    case MemberChange::kAdd:
      if (auto error = decode_and_judge<api::MemberAddRequest>(context, call.bytes, judge_add, out))
        return error;
      if (out->info.is_learner || !context.options().strict_reconfig ||
          !context.admin().is_only_copy_damaged())
        return std::nullopt;
      return api::RpcError{api::GrpcCode::kFailedPrecondition,
                           "etcdserver: the only voter's data is damaged, so a new voter could not catch up, "
                           "and the quorum would be lost; restore from a backup"};
    case MemberChange::kRemove:
      return decode_and_judge<api::MemberRemoveRequest>(context, call.bytes, judge_remove, out);
    case MemberChange::kUpdate:
      return decode_and_judge<api::MemberUpdateRequest>(context, call.bytes, judge_update, out);
    case MemberChange::kPromote:
      return decode_and_judge<api::MemberPromoteRequest>(context, call.bytes, judge_promote, out);
  }
  return api::RpcError{api::GrpcCode::kInvalidArgument, "no change of members"};
}

// What the client is told: the change has been applied here.
void answer_change(ServiceContext& context, UnaryCall& call, uint64_t id) {
  wire::Arena arena;
  const api::ResponseHeader header = context.make_header(0);
  const auto members = list_of(context.membership(), arena);
  switch (call.method().id) {
    case MethodId::kClusterMemberAdd: {
      api::Member added{.ID = id};
      if (const MemberInfo* info = context.membership().find(id)) {
        added.isLearner = info->is_learner;
        for (const std::string& url : info->peer_urls) added.peerURLs.push_back(arena, url);
      }
      return call.reply(wire::encode_to_buffer(
          api::MemberAddResponse{.header = &header, .member = &added, .members = members}));
    }
    case MethodId::kClusterMemberRemove:
      return call.reply(
          wire::encode_to_buffer(api::MemberRemoveResponse{.header = &header, .members = members}));
    case MethodId::kClusterMemberUpdate:
      return call.reply(
          wire::encode_to_buffer(api::MemberUpdateResponse{.header = &header, .members = members}));
    default:
      return call.reply(
          wire::encode_to_buffer(api::MemberPromoteResponse{.header = &header, .members = members}));
  }
}

}  // namespace

void member_list(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::MemberListRequest request;
  if (!decode_call(*call, arena, &request)) return;
  if (!request.linearizable) return answer_members(context, *call);
  context.router().serve(std::move(call), Need::kOtherRead,
                         [&context](UnaryCall& c) { answer_members(context, c); });
}

// Without a leader nobody decides. But why the cluster is not fit for a change any member can tell, as in
// etcd.
std::optional<api::RpcError> unfit(ServiceContext& context, const AskCall& ask) {
  if (context.admin().leader() || change_of(ask) == MemberChange::kPromote) return std::nullopt;
  Change ignored;
  const std::optional<api::RpcError> error = judge(context, ask, &ignored);
  for (Error known : {Error::kUnhealthy, Error::kMemberNotEnoughStarted, Error::kMemberBadURLs}) {
    if (error && *error == api::rpc_error(known)) return error;
  }
  return std::nullopt;  // the list of members may be old
}

static void ask_for_change(ServiceContext& context, const plugin::Ref<UnaryCall>& call) {
  const auto* row = std::ranges::find(kChangeMethods, call->method_id(), &ChangeMethod::method);
  QUORATE_ASSERT(row != std::end(kChangeMethods), "each change of members has a number");
  AskCall ask{Question::kChangeMembers, static_cast<uint64_t>(row->change),
              std::string(call->message().chars(), call->message().size())};
  if (auto error = unfit(context, ask)) return call->finish(*error);
  context.requests().ask_leader(*call, std::move(ask), false, [&context, call](const LeaderAnswer& answer) {
    if (call->ended()) return;
    if (answer.kind == LeaderAnswer::Kind::kFailed) return call->finish(answer.error);
    context.requests().when_applied(answer.index,
                                    [&context, call, id = static_cast<uint64_t>(answer.number)] {
                                      if (!call->ended()) answer_change(context, *call, id);
                                    });
  });
}

void change_members(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  // It is copied several times on its way to the leader, so one that cannot be decoded stops here.
  wire::Arena arena;
  api::MemberAddRequest add;
  api::MemberUpdateRequest update;
  constexpr size_t kMaxDecodedBytes = 1u << 20;
  if (call->method().id == MethodId::kClusterMemberAdd && !decode_call(*call, arena, &add, kMaxDecodedBytes))
    return;
  if (call->method().id == MethodId::kClusterMemberUpdate &&
      !decode_call(*call, arena, &update, kMaxDecodedBytes))
    return;
  context.router().serve(std::move(call), Need::kMemberChange, [&context](UnaryCall& c) {
    ask_for_change(context, plugin::Ref<UnaryCall>::share(&c));
  });
}

namespace {

void propose_change(ServiceContext& context, const AskCall& call,
                    UniqueFunction<void(const LeaderAnswer&)> done) {
  if (!context.admin().is_leader()) return done({LeaderAnswer::Kind::kNotLeader, {}, 0, {}});
  // One at a time, each judged by what the one before has made of the cluster.
  if (context.admin().pending_change() > context.store().applied()) {
    return context.requests().when_applied(context.admin().pending_change(),
                                           [&context, call, done = std::move(done)]() mutable {
                                             decide_change(context, call, std::move(done));
                                           });
  }
  Change change;
  if (auto error = judge(context, call, &change)) return done({LeaderAnswer::Kind::kFailed, *error, 0, {}});
  raft::ConfChange proposal{.items = {change.item}};
  if (change.info.id != 0) {
    const std::string context = encode_member(change.info);
    proposal.context = plugin::Buffer::copy_of({context.data(), context.size()});
  }
  auto shared = std::make_shared<UniqueFunction<void(const LeaderAnswer&)>>(std::move(done));
  auto index = std::make_shared<Index>();
  const raft::Proposed proposed = context.admin().propose_change(
      proposal, [shared, index, id = change.item.member.value](Outcome& outcome) {
        if (outcome.error) return (*shared)({LeaderAnswer::Kind::kFailed, *outcome.error, 0, {}});
        (*shared)({LeaderAnswer::Kind::kDone, {}, static_cast<int64_t>(id), *index});
      });
  *index = proposed.first;
  if (proposed.ok()) return;
  if (proposed.error == raft::ProposeError::kInvalidChange) {
    return (*shared)({LeaderAnswer::Kind::kFailed,
                      api::untranslated(std::string("etcdserver: ") + proposed.detail),
                      0,
                      {}});
  }
  (*shared)({LeaderAnswer::Kind::kNotLeader, {}, 0, {}});  // asked again, here or elsewhere
}

}  // namespace

void decide_change(ServiceContext& context, const AskCall& call,
                   UniqueFunction<void(const LeaderAnswer&)> done) {
  // A number that is no change of members is refused later.
  const auto* row = std::ranges::find(kChangeMethods, change_of(call), &ChangeMethod::change);
  const MethodId method = row != std::end(kChangeMethods) ? row->method : MethodId::kClusterMemberRemove;
  auto check = [&context, call, method,
                done = std::move(done)](const std::optional<api::RpcError>& failed) mutable {
    if (failed) return done({LeaderAnswer::Kind::kFailed, *failed, 0, {}});
    check_caller(
        context, call, method, plugin::Buffer::copy_of({call.bytes.data(), call.bytes.size()}),
        [&context, call, done = std::move(done)](const std::optional<api::RpcError>& denial) mutable {
          if (denial) return done({LeaderAnswer::Kind::kFailed, *denial, 0, {}});
          propose_change(context, call, std::move(done));
        });
  };
  if (!context.auth().enabled()) return check(std::nullopt);
  // A leader that was deposed without knowing it has stale users and roles.
  context.requests().read_index(std::move(check));
}

}  // namespace quorate::server::cluster
