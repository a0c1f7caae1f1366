#include "support/cluster/cluster.h"

#include <algorithm>

#include "rpc.grpc.pb.h"
#include "support/process_server/api_client.h"

namespace quorate::test {
namespace api = etcdserverpb;

Cluster::Cluster(const ServerKind& kind, std::vector<ServerSetup> founders) : kind_(kind) {
  for (ServerSetup& setup : founders) add_member(std::move(setup));
  for (auto& m : members_) {
    // The last one of a flag counts: these take the place of a lone server's.
    std::vector<std::string>& flags = m->server->setup().flags;
    flags.insert(flags.begin(), {"--name", m->name, "--initial-cluster", initial_cluster(),
                                 "--initial-cluster-token", "etcd-cluster-1"});
  }
}

void Cluster::add_member(ServerSetup setup) {
  auto member = std::make_unique<Member>();
  member->name = "infra" + std::to_string(++named_);
  member->server = std::make_unique<Server>(kind_, std::move(setup));
  members_.push_back(std::move(member));
}

std::string Cluster::initial_cluster() const {
  std::string text;
  for (const auto& m : members_) text += (text.empty() ? "" : ",") + m->name + "=" + m->server->peer_url();
  return text;
}

bool Cluster::start() {
  for (auto& m : members_) m->server->launch();
  return std::all_of(members_.begin(), members_.end(), [](const auto& m) { return m->server->wait_ready(); });
}

std::vector<std::string> Cluster::endpoints() const {
  std::vector<std::string> all;
  for (const auto& m : members_) all.push_back(m->server->endpoint());
  return all;
}

std::string Cluster::log() const {
  constexpr size_t kShown = 6000;
  std::string text;
  for (const auto& m : members_) {
    const std::string log = m->server->log();
    text += "---- " + m->name + "\n" + log.substr(log.size() > kShown ? log.size() - kShown : 0) + "\n";
  }
  return text;
}

std::optional<api::StatusResponse> Cluster::status(size_t i, Millis limit) const {
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() + limit);
  context.set_wait_for_ready(true);
  api::StatusResponse response;
  const auto stub = api::Maintenance::NewStub(members_[i]->server->connect());
  if (!stub->Status(&context, {}, &response).ok()) return {};
  return response;
}

uint64_t Cluster::id(size_t i) const {
  const auto answer = status(i, Millis(10000));
  return answer ? answer->header().member_id() : 0;
}

std::optional<size_t> Cluster::leader(Millis limit) const {
  std::optional<size_t> found;
  wait_until(limit, [&] {
    found.reset();
    uint64_t leader = 0;
    size_t answers = 0;
    for (size_t i = 0; i < size(); ++i) {
      const auto s = status(i);
      if (!s) continue;
      if (s->leader() == 0 || (leader != 0 && leader != s->leader())) return false;
      leader = s->leader();
      if (s->header().member_id() == leader) found = i;
      ++answers;
    }
    return found.has_value() && 2 * answers > size();
  });
  return found;
}

bool Cluster::caught_up(Millis limit) const {
  uint64_t committed = 0;
  for (size_t i = 0; i < size(); ++i)
    if (const auto s = status(i)) committed = std::max<uint64_t>(committed, s->raftindex());
  return wait_until(limit, [&] {
    for (size_t i = 0; i < size(); ++i) {
      const auto s = status(i);
      if (!s || s->raftappliedindex() < committed) return false;
    }
    return true;
  });
}

// ---- Membership

// Asks member i until the answer is one that will stay.
std::string Cluster::ask(size_t i, const std::string& method,
                         const google::protobuf::Message& request) const {
  UnaryCaller caller(members_[i]->server->connect());
  grpc::Status status;
  wait_until(Millis(30000), [&] {
    status = caller.call(method, request).status;
    // Unavailable: not all members have been connected for long enough, or there is an election.
    return status.ok() || (status.error_code() != grpc::StatusCode::UNAVAILABLE &&
                           status.error_message().find("in sync with leader") == std::string::npos);
  });
  return status.ok() ? "" : method + ": " + status.error_message();
}

std::string Cluster::add(ServerSetup setup, bool learner) {
  if (std::string error = announce(std::move(setup), learner); !error.empty()) return error;
  return restart(size() - 1) ? "" : members_.back()->name + " does not start:\n" + log();
}

std::string Cluster::announce(ServerSetup setup, bool learner) {
  add_member(std::move(setup));
  Member& added = *members_.back();
  api::MemberAddRequest request;
  request.add_peerurls(added.server->peer_url());
  request.set_islearner(learner);
  if (std::string error = ask(0, "MemberAdd", request); !error.empty()) {
    members_.pop_back();
    return error;
  }
  std::vector<std::string>& flags = added.server->setup().flags;
  flags.insert(flags.begin(), {"--name", added.name, "--initial-cluster", initial_cluster(),
                               "--initial-cluster-state", "existing"});
  return "";
}

std::string Cluster::promote(size_t i) {
  api::MemberPromoteRequest request;
  request.set_id(id(i));
  return ask(i == 0 ? 1 : 0, "MemberPromote", request);
}

std::string Cluster::remove(size_t i) {
  api::MemberRemoveRequest request;
  request.set_id(id(i));
  if (std::string error = ask(i == 0 ? 1 : 0, "MemberRemove", request); !error.empty()) return error;
  Server& removed = (*this)[i];
  const int code = removed.process().wait(Millis(30000)).value_or(-1);
  const std::string log = removed.log();
  const std::string name = members_[i]->name;
  members_.erase(members_.begin() + static_cast<ptrdiff_t>(i));
  if (log.find("the member has been permanently removed from the cluster") == log.npos)
    return name + " does not say that it was removed:\n" + log;
  return code == 0 ? "" : name + " ended with " + std::to_string(code) + ":\n" + log;
}

std::string Cluster::move_leader(size_t to) {
  const auto from = leader();
  if (!from) return "there is no leader";
  if (*from == to) return "";
  api::MoveLeaderRequest request;
  request.set_targetid(id(to));
  return ask(*from, "MoveLeader", request);
}

}  // namespace quorate::test
