// The auth suite: the root object, and the two interfaces that run on the loop, Identity and Authorizer.
#include <charconv>
#include <chrono>
#include <optional>

#include "host/auth/answer.h"
#include "host/net/host_names.h"
#include "quorate/plugin/auth_channel.h"
#include "quorate/plugin/auth_policy.h"
#include "tools/check/auth/instance.h"

namespace quorate::check {
namespace auth {

using plugin::Status;

Instance::Instance(const Target& target, plugin::Offload* offload) {
  // Never destroyed, since a plugin's threads may use the services until the process ends.
  static auto* const hosts = new std::vector<plugin::Ref<Host>>;
  static auto* const names = new host::SystemHostNames;
  Host* services = hosts->emplace_back(plugin::make<Host>()).get();
  services->offer<plugin::HostNames>(names);
  services->offer<plugin::HostNameCheck>(names);
  if (offload != nullptr) services->offer(offload);
  step("create()");
  root_ = target.create(services);
  step("load()");
  if (auto* setup = find<plugin::AuthSetup>()) {
    if (const plugin::Status s = setup->load(); !s.ok()) refuse(s.text());
  }
  if (auto* files = find<plugin::ChannelFiles>()) require_ok(files->load(false), "ChannelFiles::load()");
}

std::string setting(const Target& target, const std::string& name, const std::string& fallback) {
  const auto found = target.settings.find(name);
  return found == target.settings.end() ? fallback : found->second;
}

namespace {

void check_interfaces(const Target& target) {
  const Instance instance(target);
  step("query()");
  require(instance.root()->query("quorate.check.unknown/1") == nullptr,
          "query() returned an interface for an unknown id; it must return null");
  require(instance.find<plugin::Channel>() != nullptr || instance.find<plugin::Identity>() != nullptr ||
              instance.find<plugin::PasswordVerifier>() != nullptr ||
              instance.find<plugin::TokenVerifier>() != nullptr ||
              instance.find<plugin::TokenIssuer>() != nullptr ||
              instance.find<plugin::Authorizer>() != nullptr ||
              instance.find<plugin::CallerAuthorizer>() != nullptr,
          "query() returned none of the interfaces of auth.h, so the host would never call the plugin");
  require(instance.find<plugin::CallerAuthorizer>() == nullptr ||
              target.descriptor()->abi_minor >= plugin::kNeedsAbi11,
          "an older host would load the plugin and never ask its CallerAuthorizer; add kNeedsAbi11 to "
          "QUORATE_PLUGIN");
  step("releasing the root object");
}

// Takes the best of three calls, so that a busy machine does not fail a plugin.
Status call_on_loop(const std::string& what, const std::function<Status()>& call) {
  using Clock = std::chrono::steady_clock;
  for (int attempt = 0; attempt < 3; ++attempt) {
    step(what);
    const Clock::time_point begin = Clock::now();
    Status status = call();
    if (Clock::now() - begin < std::chrono::milliseconds(200)) return status;
  }
  fail("three calls took over 200 ms each; the method runs on the member's loop and must not block");
}

// ---- Identity

Status identify(plugin::Identity* identity, const std::string& certificate_name, int64_t uid) {
  struct Sink final : plugin::PrincipalSink {
    void principal(const plugin::PrincipalInfo& info) noexcept override {
      if (!answer) answer = host::AuthAnswer::of_principal(info);
    }
    std::optional<host::AuthAnswer> answer;
  };
  const plugin::TransportLimits limits;
  plugin::ConnectionInfo connection;
  connection.id = 1;
  connection.secure = certificate_name.empty() ? 0 : 1;
  connection.local_address = bytes_of(uid < 0 ? "127.0.0.1:2379" : "unix:/run/quorate.sock");
  connection.remote_address = bytes_of(uid < 0 ? "127.0.0.1:40000" : "unix:");
  connection.principal = bytes_of(certificate_name);
  connection.unix_uid = connection.unix_gid = uid;
  connection.unix_pid = uid < 0 ? -1 : 1;
  connection.limits = &limits;
  const std::string what =
      "identify() for the certificate name " + quote(certificate_name) + " and uid " + std::to_string(uid);
  return call_on_loop(what, [&] {
    Sink sink;
    Status status = identity->identify(connection, &sink);
    if (!status.ok()) return status;
    require(sink.answer.has_value(), "identify() returned ok without giving the sink a principal");
    require(sink.answer->status.ok(), std::string("the plugin ") + sink.answer->status.text());
    return status;
  });
}

void check_identity(const Target& target) {
  const Instance instance(target);
  auto* identity = instance.need<plugin::Identity>();
  // A plugin may name any of these clients, a guest for example, or none.
  for (const std::string& name : {std::string(), std::string("stranger"), std::string("a\0\xff\n", 4)})
    for (const int64_t uid : {int64_t{-1}, int64_t{0}, int64_t{4'000'000'000}})
      (void)identify(identity, name, uid);
}

void check_valid_identity(const Target& target) {
  const Instance instance(target);
  auto* identity = instance.need<plugin::Identity>();
  const std::string name = setting(target, "certificate-name"), text = setting(target, "uid", "-1");
  int64_t uid = -1;
  if (std::from_chars(text.data(), text.data() + text.size(), uid).ptr != text.data() + text.size())
    skip("--uid is not a number");
  if (name.empty() && uid < 0) skip("give --certificate-name or --uid of a client that the plugin knows");
  require_ok(identify(identity, name, uid), "identify()");
}

// ---- Authorizer

// Skips the check if the plugin has no authorizer.
Status authorize(const Instance& instance, const std::string& user, const std::string& group,
                 const char* method, const std::vector<plugin::KeyUse>& keys) {
  const plugin::ByteView groups = bytes_of(group);
  plugin::PrincipalInfo principal;
  principal.name = bytes_of(user);
  principal.external = group.empty() ? 0 : 1;
  principal.groups = {&groups, principal.external};
  const plugin::CallerInfo caller{
      .principal = &principal, .roles = principal.groups, .address = bytes_of("127.0.0.1:40000")};
  auto* with_caller = instance.find<plugin::CallerAuthorizer>();
  auto* plain = with_caller == nullptr ? instance.need<plugin::Authorizer>() : nullptr;
  const plugin::View<plugin::KeyUse> uses(keys.data(), keys.size());
  return call_on_loop("authorize() of " + std::string(method) + " with " + std::to_string(keys.size()) +
                          " keys for " + quote(user),
                      [&] {
                        return with_caller != nullptr ? with_caller->authorize(caller, bytes_of(method), uses)
                                                      : plain->authorize(principal, bytes_of(method), uses);
                      });
}

void check_authorizer(const Target& target) {
  const Instance instance(target);
  const std::string binary("\0\xff\n", 3), nul(1, '\0'), large(64u << 10, 'k');
  const std::vector<plugin::KeyUse> requests[] = {{},
                                                  {{}},
                                                  {{bytes_of(binary), {}, 1}},
                                                  {{bytes_of(nul), bytes_of(nul), 0}},
                                                  {{bytes_of(large), bytes_of("a"), 1}},
                                                  std::vector<plugin::KeyUse>(128, {bytes_of("k"), {}, 1})};
  for (const std::vector<plugin::KeyUse>& keys : requests) {
    (void)authorize(instance, "root", "", "/etcdserverpb.KV/Txn", keys);
    (void)authorize(instance, binary, binary, "/unknown.Service/Method", keys);
  }
}

void check_decisions(const Target& target) {
  const Instance instance(target);
  if (instance.find<plugin::CallerAuthorizer>() == nullptr) (void)instance.need<plugin::Authorizer>();
  const std::string allowed = setting(target, "allowed-key"), denied = setting(target, "denied-key");
  const std::string user = setting(target, "user"), group = setting(target, "group");
  if (allowed.empty() || denied.empty() || user.empty()) skip("give --user, --allowed-key and --denied-key");
  const plugin::KeyUse good{bytes_of(allowed), {}, 1}, bad{bytes_of(denied), {}, 1};
  require_ok(authorize(instance, user, group, "/etcdserverpb.KV/Put", {good}), "a put of --allowed-key");
  require(!authorize(instance, user, group, "/etcdserverpb.KV/Put", {bad}).ok(),
          "the plugin allowed a put of --denied-key");
  require(!authorize(instance, user, group, "/etcdserverpb.KV/Txn", {good, bad, good}).ok(),
          "the plugin allowed a transaction that writes --denied-key among other keys");
}

}  // namespace
}  // namespace auth

Suite auth_suite() {
  Suite suite;
  suite.checks = {{"interfaces", "the plugin starts and offers an auth interface", auth::check_interfaces},
                  {"options", "an unknown option is refused by name", check_unknown_option}};
  auth::add_credential_checks(&suite);
  suite.checks.insert(
      suite.checks.end(),
      {{"identity", "identify() does not block, and its principals are well-formed", auth::check_identity},
       {"valid-identity", "a known client is identified", auth::check_valid_identity},
       {"authorizer", "authorize() decides on any request without blocking", auth::check_authorizer},
       {"decisions", "a denied key denies the request, and an allowed one does not", auth::check_decisions}});
  suite.settings.insert(suite.settings.end(),
                        {{"certificate-name", "the certificate name of a client that Identity knows"},
                         {"uid", "the uid of a unix socket's client that Identity knows"},
                         {"allowed-key", "a key that the Authorizer lets --user write"},
                         {"denied-key", "a key that it does not"},
                         {"group", "for the Authorizer, makes --user an external user with this role"}});
  auth::add_channel_checks(&suite);
  return suite;
}

}  // namespace quorate::check
