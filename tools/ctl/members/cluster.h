// The requests with which `member replace` and the pod agent change a cluster.
#pragma once

#include <memory>
#include <string>

#include "quorate/client/connection.h"
#include "tools/ctl/printer.h"

namespace quorate::ctl::members {

struct RequestFailure : Failure {
  RequestFailure(const Failure& failure, client::Code status_code) : Failure(failure), code(status_code) {}
  client::Code code;
};

// [thread-safe] Every function throws Failure if its request fails, which is a RequestFailure for those
// about members.
class Cluster {
 public:
  // Does not wait for the network.
  explicit Cluster(client::Options options);

  pb::StatusResponse status() const;
  pb::MemberListResponse members() const;  // linearizable
  // Returns the members after the change.
  pb::MemberListResponse add_learner(const std::vector<std::string>& peer_urls) const;
  void promote(uint64_t member) const;
  void remove(uint64_t member) const;

  bool is_auth_enabled() const;
  // Gives root this password and the role root, and turns authentication on. It must be off.
  void enable_auth(const std::string& root_password) const;
  // Gives the user a role that may read all keys, and adds both if they are missing. A user that exists keeps
  // its password. False: it has that role already, and nothing was changed.
  bool add_reader(const std::string& name, const std::string& password, const std::string& role_name) const;

 private:
  template <typename Response>
  Response call(const std::string& method, const Message& request) const;
  // False if the user or role exists already.
  template <typename Response>
  bool create(const std::string& method, const Message& request) const;

  std::shared_ptr<client::Connection> connection_;
};

}  // namespace quorate::ctl::members
