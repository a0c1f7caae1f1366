#include "system/bystander/testbed.h"

#include <signal.h>
#include <sys/resource.h>

#include "support/sanitizer.h"

namespace quorate::test::bystander {

Testbed::Testbed(const Settings& settings)
    : settings_(settings),
      cluster_(settings.server, std::vector<ServerSetup>(kMembers, member_setup())),
      endpoints_(cluster_.endpoints()) {
  // Floods hold more connections than the usual soft limit allows.
  if (rlimit files{}; getrlimit(RLIMIT_NOFILE, &files) == 0) {
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
  }
}

ServerSetup Testbed::member_setup() const {
  std::vector<std::string> flags = {"--max-txn-ops=1000", "--bcrypt-cost=4", "--auth-token-ttl=3600"};
  if (settings_.server.ours) {
    flags.push_back("--memory-bytes=" + std::to_string(settings_.memory_mib << 20));
    flags.push_back("--cache-bytes=" + std::to_string(size(4, 64) << 20));
  }
  if (!settings_.full_size) {
    // Other tests share the disk and the CPUs, and must not cause an election.
    flags.emplace_back("--unsafe-no-fsync");
    flags.emplace_back(kSanitized ? "--election-timeout=8000" : "--election-timeout=2000");
  }
  return {.flags = flags};
}

void Testbed::mount_small_disk() {
  require(small_disk_.emplace(cluster_[0].data_dir(), uint64_t{4} << 30).mounted(),
          "cannot mount a small disk");
}

void Testbed::start(size_t leader, bool with_auth) {
  require(cluster_.start(), "the cluster did not start");
  const std::string error = cluster_.move_leader(leader);
  require(error.empty() && cluster_.leader() == leader, "cannot choose the leader: " + error);
  const Client client = connect();
  client.put(kFirstKey);
  if (!with_auth) return;
  client.add_user("root");
  client.add_role("root", "root/");
  client.grant_role("root", "root");
  client.call(&Auth::AuthEnable);
  root_token_ = client.logged_in("root").token;
}

Client Testbed::connect(size_t member, const grpc::ChannelArguments& arguments) const {
  return {connect_to(endpoints_[member], arguments, settings_.timeout), root_token_, stop_token()};
}

void Testbed::stop_member(size_t member) {
  ++stops_and_starts_[member];
  const int code = cluster_[member].stop();
  require(code == 0 || code == 128 + SIGTERM, "a member stopped with code " + std::to_string(code));
}

void Testbed::kill_member(size_t member) {
  ++stops_and_starts_[member];
  cluster_[member].kill9();
}

void Testbed::start_member(size_t member) {
  require(cluster_.restart(member) && cluster_.caught_up(settings_.timeout), "a member did not rejoin");
  ++stops_and_starts_[member];
}

}  // namespace quorate::test::bystander
