// A load and an oracle for authorization. An administrator makes one account after another, with the role
// root, a built-in role or a permission on a range, and ends each in one of five ways. No name is used twice
// and no account gains a right after its login, so the verdict needs neither the server's state nor its code:
//
// - What an account's rights never included is not served.
// - Nothing linearizable that begins after the end was acknowledged is served.
// - A serializable read or a watch shows no revision after the end.
//
// Allowed calls change nothing. Forbidden ones would, so the workload's checker finds the effect of one even
// if its response is lost.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "api/method.h"
#include "revocation.h"
#include "support/cluster_rig.h"
#include "support/sim/sites.h"

namespace quorate::sim {

class Authorization {
 public:
  Authorization(test::ClusterRig* rig, uint64_t seed);
  ~Authorization() { *alive_ = false; }

  // Whether a run has this load. It needs authentication to stay on, so it excludes AuthChanges.
  static bool runs_in(uint64_t seed);
  void start();
  void stop();

  std::string violation;
  Happened counts;

 private:
  enum Right : uint32_t {
    kLogin = 1,
    kRead = 2,   // within the range
    kWrite = 4,  // the same
    kListUsers = 8,
    kCompact = 16,
    kDisarmNoSpace = 32,
    kLiftFence = 64,
    kRoot = 255,
  };
  struct Account {
    std::string name, token;
    std::string role;  // its own has its name
    uint32_t rights = 0;
    // Once its end is acknowledged:
    std::string ending;
    uint32_t rights_left = 0;
    int64_t end_revision = 0;

    plugin::Ref<test::RemoteCall> watch;
    int64_t watched_revision = 0;  // of the last event
  };
  using AccountRef = std::shared_ptr<Account>;
  using Step = void (Authorization::*)();
  using Done = std::function<void(test::RemoteCall&)>;

  void later(uint64_t ns, Step step);
  template <typename Request>
  void send(size_t member, const std::string& token, api::MethodId method, const Request& request, Done done);
  template <typename Request>
  void administer(api::MethodId method, const Request& request, Step then, Step otherwise);

  // The administrator's steps, in order.
  void add_root();
  void grant_root();
  void enable();
  void add_user();
  void add_role();
  void grant_permission();
  void grant_role();
  void log_in();
  void end_account();
  void on_ended();

  void probe_soon();
  void probe(const AccountRef& account);
  void watch(const AccountRef& account);
  void check_watch(const Account& account);
  size_t pick_member();
  bool cannot_follow(size_t member);
  void report(const std::string& what);

  test::ClusterRig* const rig_;
  test::Dice dice_;
  Revocation revocation_;
  uint64_t accounts_ = 0;
  AccountRef current_, ended_;
  Account after_end_;           // what current_ becomes when its end is acknowledged
  int64_t admin_revision_ = 0;  // of the administrator's last response
  bool stopped_ = false;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace quorate::sim
