// A cluster of processes on the loopback interface: ours, or etcd's to compare with. Members are named
// infra1, infra2, …, as in etcd's Procfile; an index is a member's place among those that belong to the
// cluster now.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "rpc.pb.h"
#include "support/process_server/server.h"

namespace quorate::test {

class Cluster {
 public:
  // Does not start it yet.
  Cluster(const ServerKind& kind, std::vector<ServerSetup> founders);

  // Starts every member and waits until all serve. False: log() says why.
  bool start();
  // Starts one that was stopped or killed, and waits until it serves.
  bool restart(size_t i) { return members_[i]->server->start(); }

  size_t size() const { return members_.size(); }
  Server& operator[](size_t i) { return *members_[i]->server; }
  const std::string& name(size_t i) const { return members_[i]->name; }
  std::vector<std::string> endpoints() const;
  std::string log() const;  // the end of each member's

  // ---- What the members say

  // None: it does not answer within the limit.
  std::optional<etcdserverpb::StatusResponse> status(size_t i, Millis limit = Millis(500)) const;
  uint64_t id(size_t i) const;
  // The member that leads, once all that answer agree; waits for that.
  std::optional<size_t> leader(Millis limit = Millis(20000)) const;
  // Every member has applied what the cluster had committed when this was called; waits for that.
  bool caught_up(Millis limit = Millis(30000)) const;

  // ---- Membership. An error's text, or empty. What a cluster refuses for the moment is tried again.

  // Tells the cluster of a member, which gets the last place; restart() brings it to life.
  std::string announce(ServerSetup setup, bool learner = false);
  // Both; returns when it serves.
  std::string add(ServerSetup setup, bool learner = false);
  std::string promote(size_t i);
  // Removes a member, and waits until its process has ended as one that was removed.
  std::string remove(size_t i);
  // Moves the lead.
  std::string move_leader(size_t to);

 private:
  struct Member {
    std::string name;
    std::unique_ptr<Server> server;
  };
  void add_member(ServerSetup setup);
  std::string initial_cluster() const;
  std::string ask(size_t i, const std::string& method, const google::protobuf::Message& request) const;

  const ServerKind& kind_;
  std::vector<std::unique_ptr<Member>> members_;
  int named_ = 0;
};

}  // namespace quorate::test
