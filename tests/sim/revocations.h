// An oracle for authorization. An administrator makes one account with the role root after another, and ends
// each by revoking the role, changing the password or deleting the user. A call with the account's token that
// begins after that was acknowledged must not be served, at any member. No name is used twice, so the verdict
// needs neither the server's state nor its rules.
#pragma once

#include <functional>
#include <string>

#include "api/messages.h"
#include "api/methods.h"
#include "history.h"
#include "server/server.h"
#include "sites.h"
#include "support/cluster_rig.h"

namespace quorate::sim {

class Revocations {
 public:
  Revocations(test::ClusterRig* rig, uint64_t seed) : rig_(rig), dice_(seed ^ 0x7265766f6b65) {}
  ~Revocations() { *alive_ = false; }

  // Whether a run has this load. It needs authentication to stay on, so it excludes AuthChanges.
  static bool runs_in(uint64_t seed) { return test::Dice(seed ^ 0x6f7261636c65).chance(250'000); }

  void start() {
    for (size_t i = 0; i < rig_->size(); ++i)
      rig_->member(i).auth->connections_are =
          Principal{.name = "admin", .external = true, .groups = {"root"}};
    enable();
    probe_later();
  }
  void stop() { stopped_ = true; }

  std::string violation;
  Happened counts;

 private:
  using Id = api::MethodId;
  using Step = void (Revocations::*)();
  using Done = std::function<void(test::RemoteCall&)>;

  void later(uint64_t ns, Step step) {
    test::Machine& machine = rig_->client_machine();
    machine.at(machine.now() + ns, [this, step, alive = alive_] {
      if (*alive && !stopped_) (this->*step)();
    });
  }
  template <typename Request>
  void send(size_t member, const std::string& token, Id method, const Request& request, Done done) {
    auto call =
        rig_->client().call(rig_->member(member).client_url, api::method(method).path, request, 2 * kSecond);
    call->token = token;
    call->on_over = [c = call.get(), done = std::move(done), alive = alive_] {
      if (*alive) done(*c);
    };
  }
  template <typename Request>
  void administer(Id method, const Request& request, Step then, Step otherwise) {
    send(dice_.below(rig_->size()), "", method, request, [this, then, otherwise](test::RemoteCall& call) {
      if (call.ok() || call.text == "etcdserver: user name already exists") return (this->*then)();
      later(100 * kMillisecond, otherwise);
    });
  }

  // ---- The administrator

  void enable() {
    administer(Id::kAuthUserAdd, api::AuthUserAddRequest{.name = "root", .password = "password"},
               &Revocations::grant_root, &Revocations::enable);
  }
  void grant_root() {
    administer(Id::kAuthUserGrantRole, api::AuthUserGrantRoleRequest{.user = "root", .role = "root"},
               &Revocations::turn_on, &Revocations::grant_root);
  }
  void turn_on() {
    administer(Id::kAuthEnable, api::AuthEnableRequest(), &Revocations::add_user, &Revocations::turn_on);
  }
  // A step that fails may still take effect later, so its account is given up.
  void add_user() {
    user_ = "user" + std::to_string(++users_);
    token_.clear();
    administer(Id::kAuthUserAdd, api::AuthUserAddRequest{.name = user_, .password = "first"},
               &Revocations::grant, &Revocations::add_user);
  }
  void grant() {
    administer(Id::kAuthUserGrantRole, api::AuthUserGrantRoleRequest{.user = user_, .role = "root"},
               &Revocations::log_in, &Revocations::add_user);
  }
  void log_in() {
    send(dice_.below(rig_->size()), "", Id::kAuthenticate,
         api::AuthenticateRequest{.name = user_, .password = "first"}, [this](test::RemoteCall& call) {
           if (!call.ok()) return later(100 * kMillisecond, &Revocations::add_user);
           wire::Arena arena;
           token_ = call.reply<api::AuthenticateResponse>(arena).token;
           later(dice_.between(500, 3000) * kMillisecond, &Revocations::revoke);
         });
  }
  void revoke() {
    constexpr Step kThen = &Revocations::revoked, kElse = &Revocations::add_user;
    switch (dice_.below(3)) {
      case 0:
        how_ = "the role was revoked";
        return administer(Id::kAuthUserRevokeRole,
                          api::AuthUserRevokeRoleRequest{.name = user_, .role = "root"}, kThen, kElse);
      case 1:
        how_ = "the user was deleted";
        return administer(Id::kAuthUserDelete, api::AuthUserDeleteRequest{.name = user_}, kThen, kElse);
      default:
        how_ = "the password was changed";
        return administer(Id::kAuthUserChangePassword,
                          api::AuthUserChangePasswordRequest{.name = user_, .password = "second"}, kThen,
                          kElse);
    }
  }
  void revoked() {
    ended_token_ = token_;
    ended_how_ = user_ + " after " + how_;
    probe(true);
    add_user();
  }

  // ---- The callers

  void probe_later() {
    if (!ended_token_.empty() && dice_.chance(700'000)) {
      probe(true);
    } else if (!token_.empty()) {
      probe(false);
    }
    later(dice_.below(250 * kMillisecond), &Revocations::probe_later);
  }
  bool cannot_follow(size_t i) {
    test::ClusterRig::Member& m = rig_->member(i);
    return m.joined() && static_cast<server::Server&>(*m.node).replica().must_proxy();
  }
  // None of the calls changes anything that the workload sees.
  void probe(bool is_forbidden) {
    size_t member = dice_.below(rig_->size());
    for (size_t i = 0; i < rig_->size(); ++i) {
      if (cannot_follow(i) && dice_.chance(800'000)) member = i;
    }
    const auto call = [&](Id method, const auto& request) {
      const std::string what = std::string(api::method(method).name()) + " through n" +
                               std::to_string(member) + " at " +
                               std::to_string(rig_->time.now() / kMillisecond) + " ms for " + ended_how_;
      send(member, is_forbidden ? ended_token_ : token_, method, request,
           [this, is_forbidden, what, is_behind = cannot_follow(member)](test::RemoteCall& c) {
             // Only a call that has passed the check is told that there is no such member.
             const bool is_served = c.ok() || c.text == "etcdserver: member not found";
             const bool is_denied =
                 c.code == api::GrpcCode::kPermissionDenied || c.code == api::GrpcCode::kUnauthenticated;
             if (is_served && is_forbidden && violation.empty())
               violation = "served without permission (" + what + ")";
             if (!is_served && !is_denied) return;
             ++counts[std::string(is_served ? "auth: served" : "auth: denied")
                          .append(is_behind ? " at a member that cannot follow" : "")];
           });
    };
    switch (dice_.below(5)) {
      case 0:
        return call(Id::kKVRange, api::RangeRequest{.key = "k10"});
      case 1:
        return call(Id::kKVDeleteRange, api::DeleteRangeRequest{.key = "absent"});
      case 2:
        return call(Id::kMaintenanceAlarm,
                    api::AlarmRequest{.action = api::AlarmRequest::AlarmAction::kDeactivate,
                                      .memberID = 1,
                                      .alarm = api::AlarmType::kNoSpace});
      default:
        return call(Id::kClusterMemberRemove, api::MemberRemoveRequest{.ID = 1});
    }
  }

  test::ClusterRig* const rig_;
  test::Dice dice_;
  uint64_t users_ = 0;
  std::string user_, token_, how_;       // of the newest account
  std::string ended_token_, ended_how_;  // of the last one whose end was acknowledged
  bool stopped_ = false;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace quorate::sim
