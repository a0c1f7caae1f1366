// The list of auth checks, and that of the root object.
#include "quorate/plugin/auth_certificate.h"
#include "quorate/plugin/auth_policy.h"
#include "tools/check/auth/instance.h"

namespace quorate::check {
namespace auth {
namespace {

void check_interfaces(const Target& target) {
  check_creation(target);
  const Instance instance(target, nullptr, true);
  step("query()");
  require(instance.find<plugin::Channel>() != nullptr || instance.find<plugin::Identity>() != nullptr ||
              instance.find<plugin::CertificateIdentity>() != nullptr ||
              instance.find<plugin::PasswordVerifier>() != nullptr ||
              instance.find<plugin::TokenVerifier>() != nullptr ||
              instance.find<plugin::TokenIssuer>() != nullptr ||
              instance.find<plugin::Authorizer>() != nullptr ||
              instance.find<plugin::CallerAuthorizer>() != nullptr,
          "query() returned none of the interfaces of auth.h, so the host would never call the plugin");
  step("releasing the root object");
}

}  // namespace
}  // namespace auth

Suite auth_suite() {
  Suite suite;
  suite.checks = {{"interfaces", "the plugin starts and offers an auth interface", auth::check_interfaces},
                  {"options", "an unknown option is refused by name", check_options}};
  auth::add_credential_checks(&suite);
  auth::add_policy_checks(&suite);
  auth::add_lifecycle_checks(&suite);
  auth::add_channel_checks(&suite);
  auth::add_resource_checks(&suite);
  suite.unchecked = {"expired tokens and changed files",
                     "leaks of secret options that the plugin does not mark"};
  return suite;
}

}  // namespace quorate::check
