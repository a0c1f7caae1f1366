// In half of the runs an administrator changes users and roles all the time, and turns authentication on and
// off. Every connection is identified as root, so the workload goes on; its entries carry that identity. That
// all members apply the changes alike is checked with the rest of their state.
#pragma once

#include <string>

#include "api/messages.h"
#include "api/method.h"
#include "support/cluster_rig.h"

namespace quorate::sim {

class AuthChanges {
 public:
  AuthChanges(test::ClusterRig* rig, uint64_t seed) : rig_(rig), dice_(seed ^ 0x61757468) {}

  void start() {
    if (dice_.chance(500'000)) return;
    for (size_t i = 0; i < rig_->size(); ++i)
      rig_->member(i).auth->connections_are =
          Principal{.name = "admin", .external = true, .groups = {"root"}};
    send(Id::kAuthUserAdd, api::AuthUserAddRequest{.name = "root", .password = "password"});
    later();
  }
  void stop() { stopped_ = true; }

 private:
  using Id = api::MethodId;

  void later() {
    test::Machine& machine = rig_->client_machine();
    machine.at(machine.now() + dice_.heavy(20'000'000, 5), [this] {
      if (stopped_) return;
      change();
      later();
    });
  }

  void change() {
    const std::string name = std::to_string(dice_.below(3)), role = std::to_string(dice_.below(3));
    const api::Permission permission{.permType = api::Permission::Type::kReadWrite, .key = name};
    switch (dice_.below(14)) {
      case 0:
        return send(Id::kAuthDisable, api::AuthDisableRequest());
      case 1:
        return send(Id::kAuthUserAdd, api::AuthUserAddRequest{.name = name, .password = role});
      case 2:
        return send(Id::kAuthUserDelete, api::AuthUserDeleteRequest{.name = name});
      case 3:
        return send(Id::kAuthUserChangePassword,
                    api::AuthUserChangePasswordRequest{.name = name, .password = role});
      case 4:
        return send(Id::kAuthRoleAdd, api::AuthRoleAddRequest{.name = role});
      case 5:
        return send(Id::kAuthRoleDelete, api::AuthRoleDeleteRequest{.role = role});
      case 6:
        return send(Id::kAuthUserGrantRole, api::AuthUserGrantRoleRequest{.user = name, .role = role});
      case 7:
        return send(Id::kAuthRoleGrantPermission,
                    api::AuthRoleGrantPermissionRequest{.name = role, .perm = &permission});
      case 8:
        return send(Id::kAuthRoleRevokePermission,
                    api::AuthRoleRevokePermissionRequest{.role = role, .key = name});
      case 9:
        return send(Id::kAuthenticate, api::AuthenticateRequest{.name = "root", .password = "password"});
      default:
        send(Id::kAuthUserGrantRole, api::AuthUserGrantRoleRequest{.user = "root", .role = "root"});
        return send(Id::kAuthEnable, api::AuthEnableRequest());
    }
  }

  template <typename Request>
  void send(Id method, const Request& request) {
    constexpr uint64_t kTimeoutNs = 2'000'000'000;
    rig_->client().call(rig_->member(dice_.below(rig_->size())).client_url, api::method(method).path, request,
                        kTimeoutNs);
  }

  test::ClusterRig* const rig_;
  test::Dice dice_;
  bool stopped_ = false;
};

}  // namespace quorate::sim
