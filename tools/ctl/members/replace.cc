// Each step looks at the members first, so it can be repeated after a timeout or an interruption.
#include "tools/ctl/members/replace.h"

#include <algorithm>
#include <future>
#include <map>
#include <set>
#include <thread>

#include "client/internal/reason.h"
#include "tools/ctl/member_names.h"
#include "tools/ctl/members/cluster.h"
#include "tools/ctl/members/initial_cluster.h"
#include "tools/ctl/members/journal.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl::members {
namespace {

using Clock = std::chrono::steady_clock;
using List = pb::MemberListResponse;
using Statuses = std::map<uint64_t, pb::StatusResponse>;  // by member
using std::to_string;

const pb::Member* find_where(const List& list, const std::function<bool(const pb::Member&)>& matches) {
  const auto found = std::find_if(list.members().begin(), list.members().end(), matches);
  return found == list.members().end() ? nullptr : &*found;
}

const pb::Member* with_id(const List& list, uint64_t id) {
  return find_where(list, [id](const pb::Member& member) { return member.id() == id; });
}

const pb::Member* named(const List& list, const std::string& text) {
  const auto matches = [&](const pb::Member& one) {
    return one.name() == text || one.id() == to_uint(text, 16);
  };
  return find_where(list, matches) == nullptr ? nullptr : with_id(list, find_member(list, text));
}

// Another than the one that is replaced.
const pb::Member* at_new_urls(const List& list, const Replacement& replacement) {
  return find_where(list, [&](const pb::Member& member) {
    return member.id() != replacement.old_id &&
           std::ranges::any_of(replacement.peer_urls, [&](const std::string& url) {
             return std::count(member.peerurls().begin(), member.peerurls().end(), url) != 0;
           });
  });
}

std::string label(const pb::Member& member) {
  return member.name().empty() ? hex(member.id()) : go_quote(member.name());
}

[[noreturn]] void throw_unknown(const List& list, const std::string& text) {
  throw Failure(kBadArguments, "no member has the ID " + hex(find_member(list, text)));
}

// Calls `step` until it returns nothing to wait for. Each new reason is shown.
void repeat(const std::function<std::string()>& step, Clock::time_point deadline = Clock::time_point::max()) {
  for (std::string shown, reason;; std::this_thread::sleep_for(std::chrono::seconds(1))) {
    try {
      reason = step();
    } catch (const RequestFailure& failure) {
      if (failure.code != client::Code::kUnavailable && failure.code != client::Code::kDeadlineExceeded)
        throw;
      reason = failure.what();
    }
    if (reason.empty()) return;
    if (Clock::now() > deadline)
      throw Failure(kError, reason + "; check `quoratectl status`, and repeat the command");
    if (std::exchange(shown, reason) != reason) print_error("Waiting: " + reason + "\n");
  }
}

// At the endpoints, and at the voters' client URLs.
Statuses ask_voters(const Context& context, const List& list) {
  std::set<std::string> urls(context.endpoints().begin(), context.endpoints().end());
  for (const pb::Member& member : list.members())
    if (!member.islearner()) urls.insert(member.clienturls().begin(), member.clienturls().end());
  std::vector<std::future<pb::StatusResponse>> futures;
  futures.reserve(urls.size());
  for (const std::string& url : urls)
    futures.push_back(std::async(std::launch::async,
                                 [&] { return Cluster(context.at(url).connection()->options()).status(); }));
  Statuses statuses;
  for (auto& future : futures) {
    try {
      const pb::StatusResponse status = future.get();
      if (status.header().cluster_id() == list.header().cluster_id())
        statuses[status.header().member_id()] = status;
    } catch (const Failure&) {
      continue;  // it does not respond
    }
  }
  return statuses;
}

// The voters that stay must be a majority with the old member or the new one counted, or the learner is
// refused.
void check_quorum(const List& list, const pb::Member& old, const Statuses& statuses) {
  size_t staying = 0;
  std::vector<std::string> silent;
  for (const pb::Member& member : list.members()) {
    if (member.islearner() || member.id() == old.id()) continue;
    ++staying;
    if (!statuses.contains(member.id()) || statuses.at(member.id()).leader() == 0)
      silent.push_back(label(member));
  }
  if (staying == 0) throw Failure(kError, "cannot replace the only voter; add another member first");
  if (staying - silent.size() < std::min(staying, (staying + 1) / 2 + 1))
    throw Failure(kError, "removing " + label(old) +
                              " would cost the quorum, because these do not respond or have no leader: " +
                              join(silent, ", ") +
                              ". Repair them first, or add their addresses to --endpoints");
}

void check_removal(const List& list, const pb::Member& old, const Statuses& statuses, bool force) {
  check_quorum(list, old, statuses);
  if (force) return;
  if (statuses.contains(old.id()))
    throw Failure(kError, label(old) + " responds, so it is not replaced; add --force to do it anyway");
  if (const pb::Member* learner = find_where(list, &pb::Member::islearner))
    throw Failure(kError, label(*learner) +
                              " is a learner, and the cluster may refuse a second one; promote or remove it, "
                              "or add --force if --max-learners allows more");
}

// Also at the other voters' URLs: the given endpoint may be the member that leaves.
Cluster without_member(const Context& context, const List& list, uint64_t leaving) {
  client::Options options = context.connection()->options();
  const bool has_tls =
      options.endpoints[0].starts_with("https://") || !options.tls.ca_file.empty() || options.tls.enabled;
  for (const pb::Member& member : list.members()) {
    if (member.islearner() || member.id() == leaving || list.header().member_id() != leaving) continue;
    for (const std::string& url : member.clienturls())
      if (url.starts_with(has_tls ? "https://" : "http://")) options.endpoints.push_back(url);
  }
  return Cluster(std::move(options));
}

// Returns the list that has the new member.
List exchange_members(const Cluster& cluster, const Replacement& replacement) {
  List list;
  const auto step = [&] {
    list = cluster.members();
    if (with_id(list, replacement.old_id) != nullptr) {
      cluster.remove(replacement.old_id);
      print("Removed the member " + hex(replacement.old_id) + ".\n");
    }
    try {
      if (at_new_urls(list, replacement) == nullptr) list = cluster.add_learner(replacement.peer_urls);
    } catch (const RequestFailure& failure) {
      // As in etcd, an ID is derived from the URLs and the current second.
      if (failure.code != client::Code::kNotFound) throw;
      return "the learner would get the ID of a removed member";
    }
    return "";
  };
  repeat(step, Clock::now() + std::chrono::minutes(1));
  return list;
}

// Returns what to wait for, or nothing if the learner was promoted.
std::string try_promotion(const Context& context, const Cluster& cluster, const pb::Member& learner) {
  if (learner.name().empty()) return "the learner has not started, or is fetching its snapshot";
  // The leader also accepts a learner that has died after it caught up. A live one refuses a login.
  pb::StatusResponse progress;
  const auto responds = [&](const std::string& url) {
    const client::Status status =
        context.at(url).try_call("Maintenance/Status", pb::StatusRequest(), progress);
    return status.ok() ? progress.header().member_id() == learner.id()
                       : client::reason_of(status) == client::Reason::kLearner;
  };
  if (std::none_of(learner.clienturls().begin(), learner.clienturls().end(), responds))
    return "the learner does not respond at its client URLs. If it runs, use `member promote` without "
           "--wait. If it has lost its data, `member remove` it, and repeat this command";
  try {
    cluster.promote(learner.id());
    return "";
  } catch (const RequestFailure& failure) {
    if (failure.code != client::Code::kFailedPrecondition) throw;
    if (!progress.has_header()) return failure.what();
    return "the learner has " + to_string(progress.raftindex()) + " of " +
           to_string(cluster.status().raftindex()) + " entries";
  }
}

// The learner that may turn out to have this name when it starts. Throws if there is none.
const pb::Member& unstarted_learner(const List& list, const std::string& name) {
  const pb::Member* learner =
      find_where(list, [](const pb::Member& one) { return one.islearner() && one.name().empty(); });
  if (learner == nullptr) throw_unknown(list, name);
  return *learner;
}

List await_promotion(const Context& context, const Cluster& cluster, const std::string& text, uint64_t* id) {
  List list;
  repeat([&]() -> std::string {
    list = cluster.members();
    const pb::Member* member = named(list, text);
    if (member == nullptr)
      return "no member is named " + go_quote(text) + " yet; the learner " +
             hex(unstarted_learner(list, text).id()) + " has not started, or is fetching its snapshot";
    *id = member->id();
    if (!member->islearner()) return "";
    std::string reason = try_promotion(context, cluster, *member);
    if (reason.empty()) list = cluster.members();
    return reason;
  });
  return list;
}

// What is to be done, or goes on. Changes nothing.
Replacement plan(const Context& context, const List& list, const std::string& name,
                 const std::optional<Replacement>& begun, bool force) {
  const pb::Member* old = named(list, name);
  const bool has_removed = begun && with_id(list, begun->old_id) == nullptr;
  if (has_removed && (old == nullptr || old->islearner())) return *begun;
  if (old == nullptr) throw_unknown(list, name);
  if (old->islearner())
    throw Failure(kError,
                  label(*old) + " is a learner; use `member promote --wait`, or remove it and add another");
  if (old->name() != name)
    throw Failure(kBadArguments,
                  "give the member's name, which the new one takes. If it has none, use `member remove`");
  const Statuses statuses = ask_voters(context, list);
  const bool is_promoted = has_removed && statuses.contains(old->id()) && at_new_urls(list, *begun) == old;
  // After a promotion by hand the journal is left over, and --force asks for another replacement.
  if (is_promoted && (!force || begun->old_id == 0)) return *begun;
  check_removal(list, *old, statuses, force);
  return {old->id(), {old->peerurls().begin(), old->peerurls().end()}};
}

List list_with_quorum(const Context& context) {
  try {
    return Cluster(context.connection()->options()).members();
  } catch (const RequestFailure& failure) {
    if (failure.code != client::Code::kUnavailable && failure.code != client::Code::kDeadlineExceeded) throw;
    throw Failure(kError, std::string("no quorum has answered: ") + failure.what() +
                              ". If a majority is lost for good, see docs/operate/recovery.md");
  }
}

}  // namespace

void replace(const Context& context, const std::string& name, const ReplaceOptions& options) {
  List list = list_with_quorum(context);
  const Journal journal(list.header().cluster_id(), name);
  Replacement replacement = plan(context, list, name, journal.read(), options.force);
  const pb::Member* const added = at_new_urls(list, replacement);
  if (!options.peer_urls.empty()) replacement.peer_urls = options.peer_urls;
  if (const pb::Member* other = at_new_urls(list, replacement); other != added)
    throw Failure(kError, added != nullptr
                              ? "the new member " + label(*added) + " has other --peer-urls; remove it first"
                              : label(*other) + " has these --peer-urls; choose others");
  journal.write(replacement);

  const Cluster cluster = without_member(context, list, replacement.old_id);
  list = exchange_members(cluster, replacement);
  const pb::Member* learner = at_new_urls(list, replacement);
  if (learner == nullptr)
    throw Failure(kError, "the learner has other URLs than requested; see `member list`");
  uint64_t id = learner->id();
  if (learner->islearner() && learner->name().empty())
    print("Added the learner " + hex(id) +
          ". Start it with an empty data directory, and with these lines at the end of "
          "/etc/default/quorate:\n\n" +
          join_settings(list.members(), id, name, join(replacement.peer_urls, ",")) + "\n\n");
  if (!options.waits && learner->islearner()) {
    print("Once it runs, promote it:\n  quoratectl member promote " + hex(id) + " --wait\n");
    return journal.remove();
  }
  await_promotion(context, cluster, hex(id), &id);
  journal.write({0, replacement.peer_urls});
  print("Promoted the member " + hex(id) + ". The replacement is complete.\n");
  journal.remove();
}

List promote_when_ready(const Context& context, const std::string& member, uint64_t* id) {
  list_with_quorum(context);  // wrong endpoints are nothing to wait for
  return await_promotion(context, Cluster(context.connection()->options()), member, id);
}

std::string join_settings(const google::protobuf::RepeatedPtrField<pb::Member>& members, uint64_t id,
                          const std::string& name, const std::string& peer_urls) {
  std::vector<Listed> listed;
  for (const pb::Member& member : members)
    listed.push_back({hex(member.id()), member.name(), {member.peerurls().begin(), member.peerurls().end()}});
  return "ETCD_NAME=" + go_quote(name) +
         "\nETCD_INITIAL_CLUSTER=" + go_quote(initial_cluster(listed, hex(id), name)) +
         "\nETCD_INITIAL_ADVERTISE_PEER_URLS=" + go_quote(peer_urls) +
         "\nETCD_INITIAL_CLUSTER_STATE=\"existing\"";
}

}  // namespace quorate::ctl::members
