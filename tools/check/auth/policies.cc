// The auth suite's checks of the two interfaces that run on the loop, Identity and Authorizer.
#include <charconv>
#include <chrono>
#include <optional>
#include <random>

#include "quorate/plugin/auth_certificate.h"
#include "quorate/plugin/auth_policy.h"
#include "tools/check/auth/requests.h"

namespace quorate::check::auth {
namespace {

using plugin::Status;

// Takes the best of three calls, so that a busy machine does not fail a plugin.
Status call_on_loop(const char* method, const std::string& what, const std::function<Status()>& call) {
  using Clock = std::chrono::steady_clock;
  for (int attempt = 0; attempt < 3; ++attempt) {
    step(what);
    const Clock::time_point begin = Clock::now();
    Status status = screened(no_block(method, call));
    if (Clock::now() - begin < std::chrono::milliseconds(200)) return status;
  }
  fail("three calls took over 200 ms each; the method runs on the member's loop and must not block");
}

// ---- Identity

struct Sink final : plugin::PrincipalSink {
  void principal(const plugin::PrincipalInfo& info) noexcept override {
    if (!result) result = host::AuthResult::of_principal(info);
  }
  std::optional<host::AuthResult> result;
};

AuthResult identify(plugin::Identity* identity, const std::string& certificate_name, int64_t uid) {
  const plugin::TransportLimits limits;
  static uint64_t last_id = 0;
  Lender lend;
  plugin::ConnectionInfo connection;
  connection.id = ++last_id;
  connection.secure = certificate_name.empty() ? 0 : 1;
  connection.local_address = as_bytes(uid < 0 ? "127.0.0.1:2379" : "unix:/run/quorate.sock");
  connection.remote_address = as_bytes(uid < 0 ? "127.0.0.1:40000" : "unix:");
  connection.principal = lend(certificate_name);
  connection.unix_uid = connection.unix_gid = uid;
  connection.unix_pid = uid < 0 ? -1 : 1;
  connection.limits = &limits;
  const std::string what =
      "identify() for the certificate name " + quote(certificate_name) + " and uid " + std::to_string(uid);
  AuthResult result;
  const Status outcome = call_on_loop("identify()", what, [&] {
    Sink sink;
    Status status = identity->identify(connection, &sink);
    if (!status.ok()) return status;
    require(sink.result.has_value(), "identify() returned ok without giving the sink a principal");
    require(sink.result->status.ok(), std::string("the plugin ") + sink.result->status.text());
    result = *sink.result;
    return status;
  });
  result.status = outcome;
  return result;
}

void check_identity(const Target& target) {
  const Instance instance(target);
  auto* identity = instance.need<plugin::Identity>();
  // A plugin may name any of these clients, a guest for example, or none.
  for (const std::string& name : {std::string(), std::string("stranger"), std::string("a\0\xff\n", 4)})
    for (const int64_t uid : {int64_t{-1}, int64_t{0}, int64_t{4'000'000'000}})
      (void)identify(identity, name, uid);
  require_prompt_calls("identify()",
                       [&](int i) { (void)identify(identity, "client" + std::to_string(i), -1); });
  require_prompt_calls("identify()", [&](int i) { (void)identify(identity, "", 1000 + i); });
}

AuthResult identify_by_uris(plugin::CertificateIdentity* identity, const std::vector<std::string>& uris) {
  step("identify() for a certificate with " + std::to_string(uris.size()) + " URIs" +
       (uris.empty() ? "" : ", first " + quote(uris[0])));
  Lender lend;
  std::vector<plugin::ByteView> views;
  views.reserve(uris.size());
  for (const std::string& uri : uris) views.push_back(lend(uri));
  const plugin::TransportLimits limits;
  const plugin::ByteView der = lend("not a certificate");
  static uint64_t last_id = 0;
  const plugin::ConnectionInfo connection{.id = ++last_id,
                                          .secure = 1,
                                          .principal = views.size() == 1 ? views[0] : plugin::ByteView(),
                                          .limits = &limits};
  Sink sink;
  const Status status = screened(no_block("identify()", [&] {
    return identity->identify(connection, {.uris = {views.data(), views.size()}, .chain = {&der, 1}}, &sink);
  }));
  if (!status.ok()) return AuthResult::of(status);
  if (!sink.result) fail("identify() returned ok without giving the sink a principal");
  require(sink.result->status.ok(), std::string("the plugin ") + sink.result->status.text());
  return *sink.result;
}

void check_certificates(const Target& target) {
  const Instance instance(target);
  auto* identity = instance.need<plugin::CertificateIdentity>();
  (void)identify_by_uris(identity, {});
  (void)identify_by_uris(identity, {"", std::string("a\0\xff", 3)});
  const std::string uri = setting(target, "certificate-uri"), foreign = "spiffe://other.test/workload";
  require_prompt_calls("identify()",
                       [&](int i) { (void)identify_by_uris(identity, {uri + std::to_string(i)}); });
  if (uri.find("://") == uri.npos) skip("give --certificate-uri of a client that the plugin knows");
  require_accepted(identify_by_uris(identity, {uri}));
  const size_t domain = uri.find("://") + 3, path = std::min(uri.size(), uri.find('/', domain));
  std::vector<std::vector<std::string>> others = {{std::string(uri).insert(path, ".other.test")},
                                                  {std::string(uri).insert(domain, "x")}};
  if (uri.starts_with("spiffe:")) others.insert(others.end(), {{uri, foreign}, {foreign, uri}});
  const AuthResult guest = identify_by_uris(identity, {});
  for (const auto& uris : others) {
    const AuthResult result = identify_by_uris(identity, uris);
    if (!result.principal.groups.empty() && result.principal.groups != guest.principal.groups)
      require_refused(result);
  }
}

void check_valid_identity(const Target& target) {
  const Instance instance(target);
  auto* identity = instance.need<plugin::Identity>();
  const std::string name = setting(target, "certificate-name"), text = setting(target, "uid", "-1");
  int64_t uid = -1;
  if (std::from_chars(text.data(), text.data() + text.size(), uid).ptr != text.data() + text.size())
    skip("--uid is not a number");
  if (name.empty() && uid < 0) skip("give --certificate-name or --uid of a client that the plugin knows");
  const AuthResult anonymous = identify(identity, "", -1), known = identify(identity, name, uid);
  require_ok(known.status, "identify()");
  if (anonymous.status.ok() && is_same(anonymous.principal, known.principal))
    skip("a client without a certificate or a uid is identified as the same user");
  std::vector<std::pair<std::string, int64_t>> others = {{"", -1}};
  if (!name.empty()) others.emplace_back(name + std::string("\0x", 2), -1);
  // A plugin may give many names one user, but not the name of another client.
  if (!name.empty() && known.principal.name == name)
    others.insert(others.end(), {{name + "x", -1}, {"x" + name, -1}, {name.substr(0, name.size() - 1), -1}});
  if (uid >= 0) others.emplace_back("", uid + 65536);
  for (const auto& [other_name, other_uid] : others) {
    const AuthResult result = identify(identity, other_name, other_uid);
    require(!result.status.ok() || !is_same(result.principal, known.principal),
            "the client was taken for " + show(known.principal));
    require_ok(identify(identity, name, uid).status, "identify() of the known client");
  }
}

// ---- Authorizer

// Skips the check if the plugin has no authorizer.
Status authorize(const Instance& instance, const std::string& user, const std::string& group,
                 const char* method, const std::vector<plugin::KeyUse>& keys,
                 std::string_view address = "127.0.0.1:40000") {
  Lender lend;
  const plugin::ByteView groups = lend(group);
  plugin::PrincipalInfo principal;
  principal.name = lend(user);
  principal.external = group.empty() ? 0 : 1;
  principal.groups = {&groups, principal.external};
  const plugin::CallerInfo caller{
      .principal = &principal, .roles = principal.groups, .address = as_bytes(address)};
  auto* with_caller = instance.find<plugin::CallerAuthorizer>();
  auto* plain = with_caller == nullptr ? instance.need<plugin::Authorizer>() : nullptr;
  const plugin::View<plugin::KeyUse> uses(keys.data(), keys.size());
  return call_on_loop("authorize()",
                      "authorize() of " + std::string(method) + " with " + std::to_string(keys.size()) +
                          " keys for " + quote(user),
                      [&] {
                        return with_caller != nullptr ? with_caller->authorize(caller, lend(method), uses)
                                                      : plain->authorize(principal, lend(method), uses);
                      });
}

void check_authorizer(const Target& target) {
  const Instance instance(target);
  const std::string binary("\0\xff\n", 3), nul(1, '\0'), large(64u << 10, 'k');
  const std::vector<plugin::KeyUse> requests[] = {{},
                                                  {{}},
                                                  {{as_bytes(binary), {}, 1}},
                                                  {{as_bytes(nul), as_bytes(nul), 0}},
                                                  {{as_bytes(large), as_bytes("a"), 1}},
                                                  std::vector<plugin::KeyUse>(128, {as_bytes("k"), {}, 1})};
  for (const std::vector<plugin::KeyUse>& keys : requests) {
    (void)authorize(instance, "root", "", "/etcdserverpb.KV/Txn", keys);
    (void)authorize(instance, binary, binary, "/unknown.Service/Method", keys);
  }
  // Each request is new, so that a cache does not hide a slow path.
  for (const uint64_t write : {0, 1}) {
    for (const bool is_new_user : {false, true}) {
      require_prompt_calls("authorize()", [&](int i) {
        const std::string number = std::to_string(i), key = setting(target, "allowed-key") + number;
        (void)authorize(
            instance, setting(target, "user", "ann") + (is_new_user ? number : ""), setting(target, "group"),
            write != 0 ? "/etcdserverpb.KV/Put" : "/etcdserverpb.KV/Range", {{as_bytes(key), {}, write}});
      });
    }
  }
}

// Waits for a plugin that cannot decide yet.
Status decide(const Instance& instance, const std::string& user, const std::string& group, const char* method,
              const std::vector<plugin::KeyUse>& keys) {
  Status status;
  const auto has_decided = [&] {
    status = authorize(instance, user, group, method, keys);
    return status.code() != plugin::Code::kRetryable;
  };
  if (!eventually(has_decided, 5)) skip("the plugin could not decide: " + describe(status));
  return status;
}

// Requests that differ in one part each. A cache that leaves a part out makes their order matter.
std::map<std::string, bool> verdicts_in_order(const Target& target, const Instance& instance,
                                              bool is_reversed) {
  const std::string denied = setting(target, "denied-key"), nul(1, '\0');
  const std::string users[] = {setting(target, "user"), "root"},
                    groups[] = {setting(target, "group"), "root"};
  const std::string keys[] = {nul, denied.substr(0, (denied.size() + 1) / 2), setting(target, "allowed-key"),
                              denied};
  const char* const methods[] = {"/etcdserverpb.KV/Txn", "/etcdserverpb.KV/DeleteRange"};
  std::map<std::string, bool> verdicts;
  for (uint64_t i = 0; i < 256; ++i) {
    const uint64_t n = is_reversed ? 255 - i : i, write = n >> 4 & 1;
    const std::string &key = keys[n & 3], &user = users[n >> 5 & 1], &group = groups[n >> 6 & 1];
    const std::string ends[] = {"", key + nul, denied + "x", nul};
    const std::string& end = ends[n >> 2 & 3];
    std::string what = methods[n >> 7];
    what.append(write != 0 ? " writing " : " reading ").append(quote(key)).append(" to ").append(quote(end));
    what.append(" for ").append(quote(user)).append(" with the role ").append(quote(group));
    verdicts[what] =
        decide(instance, user, group, methods[n >> 7], {{as_bytes(key), as_bytes(end), write}}).ok();
  }
  return verdicts;
}

void check_decisions(const Target& target) {
  const Instance instance(target);
  if (instance.find<plugin::CallerAuthorizer>() == nullptr) (void)instance.need<plugin::Authorizer>();
  const std::string allowed = setting(target, "allowed-key"), denied = setting(target, "denied-key");
  const std::string user = setting(target, "user"), group = setting(target, "group");
  if (allowed.empty() || denied.empty() || user.empty()) skip("give --user, --allowed-key and --denied-key");
  Lender lend;
  const plugin::KeyUse good{lend(allowed), {}, 1}, bad{lend(denied), {}, 1};
  require_ok(decide(instance, user, group, "/etcdserverpb.KV/Put", {good}), "a put of --allowed-key");
  require(!decide(instance, user, group, "/etcdserverpb.KV/Put", {bad}).ok(),
          "the plugin allowed a put of --denied-key");
  require(!decide(instance, user, group, "/etcdserverpb.KV/Txn", {good, bad, good}).ok(),
          "the plugin allowed a transaction that writes --denied-key among other keys");
  const std::string nul(1, '\0'), shorter = denied.substr(0, denied.size() / 2);
  const std::pair<std::string, std::string> ranges[] = {
      {denied, denied + nul}, {denied, nul}, {nul, nul}, {shorter, denied + "x"}, {nul, denied + "\xff"}};
  std::vector<plugin::KeyUse> denials = {bad};
  for (const auto& [key, end] : ranges) {
    denials.push_back({lend(key.empty() ? nul : key), lend(end), 1});
    require(!decide(instance, user, group, "/etcdserverpb.KV/DeleteRange", {denials.back()}).ok(),
            "the plugin allowed a deletion from " + quote(key) + " to " + quote(end) +
                ", which has --denied-key");
  }
  // The keys of a lease come on top of a transaction's, so there is no limit.
  std::mt19937_64 random(target.seed);
  for (int round = 0; round < (target.thorough ? 2000 : 60); ++round) {
    std::vector<plugin::KeyUse> keys(1 + random() % (uint64_t{1} << round % 13), good);
    require_ok(decide(instance, user, group, "/etcdserverpb.KV/Put", {good}), "a put of --allowed-key");
    // A plugin must not stop at a key that is only read, nor take it for the one that is written.
    if (random() % 2 == 0) keys[0] = {random() % 2 == 0 ? good.key : bad.key, {}, 0};
    const size_t at = round % 2 == 0 ? keys.size() - 1 : random() % keys.size();
    keys[at] = denials[random() % denials.size()];
    require(
        !decide(instance, user, group, "/etcdserverpb.KV/Txn", keys).ok(),
        "the plugin allowed a transaction whose key number " + std::to_string(at + 1) + " has --denied-key");
  }
  const auto reversed = verdicts_in_order(target, Instance(target), true);
  for (const auto& [what, is_allowed] : verdicts_in_order(target, Instance(target), false))
    require(reversed.at(what) == is_allowed, "the verdict depends on earlier requests: " + what);
}

void add_identity_workloads(const Target& target, const Instance& instance, Workloads* all) {
  if (auto* identity = instance.find<plugin::Identity>()) {
    const auto call = [identity, name = setting(target, "certificate-name")](uint64_t number) {
      (void)identify(identity, distinct_name(number), -1);
      (void)identify(identity, number % 2 == 0 ? name : "",
                     number % 2 == 0 ? -1 : static_cast<int64_t>(number));
    };
    all->push_back({"identifications of distinct clients", kDistinctInputs, call});
  }
  if (auto* identity = instance.find<plugin::CertificateIdentity>()) {
    const auto call = [identity,
                       uri = setting(target, "certificate-uri", "spiffe://check.test/")](uint64_t number) {
      (void)identify_by_uris(identity, {number % 16 == 0 ? uri : uri + distinct_name(number)});
    };
    all->push_back({"identifications of distinct certificates", kDistinctInputs, call});
  }
}

}  // namespace

Workloads policy_workloads(const Target& target, const Instance& instance) {
  Workloads all;
  add_identity_workloads(target, instance, &all);
  if (instance.find<plugin::CallerAuthorizer>() == nullptr && instance.find<plugin::Authorizer>() == nullptr)
    return all;
  const std::string user = setting(target, "user", "ann"), group = setting(target, "group");
  const std::string allowed = setting(target, "allowed-key", "/a"),
                    denied = setting(target, "denied-key", "/d");
  const auto same = [=, &instance](uint64_t) {
    for (const std::string& key : {allowed, denied})
      (void)authorize(instance, user, group, "/etcdserverpb.KV/Put", {{as_bytes(key), {}, 1}});
  };
  const auto distinct = [=, &instance](uint64_t number) {
    const std::string name = distinct_name(number), key = (number % 2 == 0 ? allowed : denied) + name;
    const bool is_stranger = number % 3 != 0, reads = number % 5 == 0;
    (void)authorize(instance, is_stranger ? name : user, is_stranger ? name : group,
                    reads ? "/etcdserverpb.KV/Range" : "/etcdserverpb.KV/Put",
                    {{as_bytes(key), {}, reads ? 0u : 1u}},
                    is_stranger ? distinct_address(number) : "127.0.0.1:40000");
  };
  all.push_back({"decisions on the same keys", kSameInput, same, {}, 128, 128});
  all.push_back({"decisions on distinct keys and callers", kDistinctInputs, distinct, {}, 128, 512});
  return all;
}

std::string policy_verdicts(const Target& target, const Instance& instance) {
  std::string text;
  if (instance.find<plugin::CallerAuthorizer>() == nullptr && instance.find<plugin::Authorizer>() == nullptr)
    return text;
  for (const char* name : {"allowed-key", "denied-key"}) {
    const std::string key = setting(target, name);
    if (key.empty()) continue;
    const Status status = decide(instance, setting(target, "user", "ann"), setting(target, "group"),
                                 "/etcdserverpb.KV/Put", {{as_bytes(key), {}, 1}});
    text.append(quote(key)).append(status.ok() ? " allowed; " : " denied; ");
  }
  return text;
}

void add_policy_checks(Suite* suite) {
  suite->checks.insert(
      suite->checks.end(),
      {{"identity", "identify() does not block, and its principals are well-formed", check_identity},
       {"valid-identity", "a known client is identified, and no other is taken for it", check_valid_identity},
       {"certificates", "a known URI is identified, but not in another domain or beside a second",
        check_certificates},
       {"authorizer", "authorize() decides on any request without blocking", check_authorizer},
       {"decisions", "a denied key denies the request, and an allowed one does not", check_decisions}});
  suite->settings.insert(suite->settings.end(),
                         {{"certificate-name", "the certificate name of a client that Identity knows"},
                          {"certificate-uri", "the URI of a client that CertificateIdentity knows"},
                          {"uid", "the uid of a unix socket's client that Identity knows"},
                          {"allowed-key", "a key that the Authorizer lets --user write"},
                          {"denied-key", "a key that it does not"},
                          {"group", "for the Authorizer, makes --user an external user with this role"}});
}

}  // namespace quorate::check::auth
