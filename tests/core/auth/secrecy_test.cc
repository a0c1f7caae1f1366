// A restricted user gets the same responses from two stores that differ only in what the user may not read.
// Each seed draws the permissions and a sequence of requests, and runs it on both stores. Between the
// requests, root writes forbidden keys, whose number, names and sizes depend on the store.
//
// docs/reference/auth.md lists what a user can learn all the same. The stores agree in those things, or
// mask() removes them.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>

#include "api/ranges.h"
#include "base/buggify.h"
#include "inspect.pb.h"
#include "support/cluster_rig.h"
#include "support/process.h"
#include "support/requests/generator.h"

namespace quorate::test::secrecy {
namespace {

namespace etcd = etcdserverpb;
using google::protobuf::Message;

constexpr int kSteps = 250;
constexpr uint64_t kTimeoutNs = 10'000'000'000;
constexpr int64_t kSecretLease = RequestGenerator::kLastLease;

// ---- Permissions

using Permissions = std::vector<authpb::Permission>;

authpb::Permission permission(authpb::Permission::Type type, const std::string& key, const std::string& end) {
  authpb::Permission p;
  p.set_permtype(type);
  p.set_key(key);
  p.set_range_end(end);
  return p;
}

// The main prefix, and up to three other prefixes, ranges or keys. Nothing before the first key is granted.
Permissions draw_permissions(Dice& dice) {
  const std::string main(RequestGenerator::kMainPrefix);
  Permissions all = {permission(dice.below(4) == 0 ? authpb::Permission::READ : authpb::Permission::READWRITE,
                                main, api::prefix_end(main))};
  const std::vector<std::string>& keys = RequestGenerator::keys();
  for (uint64_t n = dice.below(4); n > 0; --n) {
    const auto type = static_cast<authpb::Permission::Type>(dice.below(3));
    const size_t first = dice.below(keys.size()), last = first + 1 + dice.below(4);
    const std::string prefix = keys[first].substr(0, 3);
    const std::string end = last < keys.size() ? keys[last] : std::string(1, '\0');
    const authpb::Permission choices[] = {permission(type, keys[first], ""),
                                          permission(type, keys[first], end),
                                          permission(type, prefix, api::prefix_end(prefix))};
    const authpb::Permission& drawn = choices[dice.below(std::size(choices))];
    // A second grant of the same range would replace the first.
    if (std::ranges::none_of(all, [&](const auto& p) { return p.key() == drawn.key(); }))
      all.push_back(drawn);
  }
  return all;
}

bool allows(const Permissions& permissions, authpb::Permission::Type type, const std::string& key) {
  return std::ranges::any_of(permissions, [&](const authpb::Permission& p) {
    return (p.permtype() == type || p.permtype() == authpb::Permission::READWRITE) &&
           api::Interval::of(p.key(), p.range_end()).contains(key);
  });
}

// ---- What may differ

void mask_sizes(etcd::StatusResponse* status) {
  status->clear_dbsize();
  status->clear_dbsizeinuse();
}

void mask(Message* response) {
  if (auto* status = dynamic_cast<etcd::StatusResponse*>(response)) mask_sizes(status);
  if (auto* member = dynamic_cast<quoratepb::MemberResponse*>(response)) mask_sizes(member->mutable_status());
  // Larger writes take longer.
  if (auto* lease = dynamic_cast<etcd::LeaseTimeToLiveResponse*>(response); lease && lease->ttl() > 0)
    lease->set_ttl(lease->grantedttl());
}

// ---- One store

// Few keys do not reach the paths for long or uncached reads, so each seed forces some of them.
class SlowPaths {
 public:
  explicit SlowPaths(uint64_t bits) {
    enabled_ = bits;
    buggify_decides = [](const char* site, uint32_t) {
      const auto* found = std::ranges::find(kSites, std::string_view(site));
      return found != std::end(kSites) && (enabled_ >> (found - kSites) & 1) != 0;
    };
  }
  ~SlowPaths() { buggify_decides = nullptr; }

 private:
  static constexpr std::string_view kSites[] = {"mvcc: a cold read",
                                                "mvcc: a look at one key",
                                                "mvcc: keys are looked up again",
                                                "mvcc: a small part is encoded",
                                                "mvcc: a narrow range is scanned",
                                                "watch: recent events are forgotten",
                                                "server: an answer in parts",
                                                "server: a transaction's answer in parts"};
  static inline uint64_t enabled_ = 0;
};

struct Exchange {
  GeneratedRequest request;
  std::string error;
  std::vector<std::unique_ptr<Message>> responses;

  bool has_same_result(const Exchange& other) const {
    const auto bytes = [](const std::unique_ptr<Message>& m) { return m->SerializeAsString(); };
    return error == other.error && std::ranges::equal(responses, other.responses, {}, bytes, bytes);
  }
  std::string result() const {
    std::string text;
    for (const auto& response : responses) text.append(response->ShortDebugString()).append("\n");
    return text + error;
  }
};

class StoreRun {
 public:
  // `store`: selects the forbidden keys. `as_root`: root sends the user's requests.
  StoreRun(uint64_t seed, uint64_t store, bool as_root)
      : dice_(seed),
        secret_dice_(Dice(seed).next() + store),
        permissions_(draw_permissions(dice_)),
        has_secret_lease_(dice_.below(2) == 0),
        slow_paths_(dice_.below(2) == 0 ? 0 : dice_.next()),
        generator_(dice_.next(), true),
        rig_({.seed = seed, .members = dice_.below(4) == 0 ? 3u : 1u}) {
    for (size_t i = 0; i < rig_.size(); ++i)
      rig_.member(i).options.max_request_bytes = NodeOptions().max_request_bytes;
    rig_.start_all();
    if (!rig_.run_until_ready()) throw std::runtime_error("the cluster does not start\n" + rig_.logs());
    member_ = (rig_.leader() + 1) % rig_.size();
    // It encloses the main prefix, and forbidden keys.
    rig_.member(member_).node->set_limits(
        {.quotas = {{.prefix = std::string(RequestGenerator::kMainPrefix.substr(0, 1)), .keys = 1'000'000}}});
    enable_auth();
    if (as_root) user_ = root_;
  }

  // What the user sent and received.
  std::vector<Exchange> play() {
    if (has_secret_lease_) grant_secret_lease();
    write_secrets();
    for (int i = 0; i < kSteps; ++i) {
      if (dice_.below(8) == 0) write_secrets();
      if (i % 25 == 0) ask_for_usage();
      step(generator_.next());
    }
    close_watches();
    return std::move(seen_);
  }

 private:
  void step(GeneratedRequest request) {
    if (request.is("Watch")) return open_watch(std::move(request));
    if (request.is("Compact")) close_watches();
    seen_.push_back(call(user_, std::move(request)));
    const Exchange& last = seen_.back();
    if (!last.error.empty() && root_may_repeat(last.request))
      call(root_, GeneratedRequest::of(last.request.method->full_name(), *last.request.message));
  }

  void ask_for_usage() {
    const std::string main(RequestGenerator::kMainPrefix);
    for (const std::string& prefix : {main, main.substr(0, 1), std::string()}) {
      quoratepb::UsageRequest request;
      request.set_prefix(prefix);
      request.set_since_revision(1);
      seen_.push_back(call(user_, GeneratedRequest::of("quoratepb.Inspect.Usage", request)));
    }
  }

  // Root repeats the refused requests whose effect is the same in both stores, so that there are compactions,
  // and keys that the user may only read.
  bool root_may_repeat(const GeneratedRequest& request) const {
    const auto* put = dynamic_cast<const etcd::PutRequest*>(request.message.get());
    if (put == nullptr) return request.is("Compact");
    return !is_forbidden(put->key()) && !(has_secret_lease_ && put->lease() == kSecretLease);
  }

  bool is_forbidden(const std::string& key) const {
    return !allows(permissions_, authpb::Permission::READ, key) &&
           !allows(permissions_, authpb::Permission::WRITE, key);
  }

  // One of the generator's keys, or a key close to one.
  std::string forbidden_key() {
    const std::vector<std::string>& keys = RequestGenerator::keys();
    std::string key = keys[secret_dice_.below(keys.size())];
    if (secret_dice_.below(4) == 0) key.pop_back();
    if (secret_dice_.below(2) == 0) key += std::to_string(secret_dice_.heavy(1, 8));
    return !key.empty() && is_forbidden(key) ? key : "/" + std::to_string(secret_dice_.below(100));
  }

  // Makes exactly one revision in either store.
  void write_secrets() {
    etcd::TxnRequest txn;
    const auto put = [&](const std::string& key) {
      etcd::PutRequest* r = txn.add_success()->mutable_request_put();
      r->set_key(key);
      r->set_value(std::string(secret_dice_.heavy(1, 16), 's'));
      return r;
    };
    std::set<std::string> keys;
    for (uint64_t n = secret_dice_.heavy(2, 4); n > 0; --n) keys.insert(forbidden_key());
    for (const std::string& key : keys) {
      const bool is_first = txn.success().empty();
      if (!is_first && secret_dice_.below(4) == 0)
        txn.add_success()->mutable_request_delete_range()->set_key(key);
      else
        put(key)->set_lease(has_secret_lease_ && (is_first || secret_dice_.below(4) == 0) ? kSecretLease : 0);
    }
    // A delete reveals whether a write-only key exists, so only its value differs.
    for (const std::string& key : RequestGenerator::keys()) {
      if (!is_forbidden(key) && !allows(permissions_, authpb::Permission::READ, key) && dice_.below(2) == 0)
        put(key);
    }
    require("KV.Txn", txn);
  }

  void grant_secret_lease() {
    etcd::LeaseGrantRequest grant;
    grant.set_id(kSecretLease);
    grant.set_ttl(RequestGenerator::kLeaseSeconds);
    require("Lease.LeaseGrant", grant);
  }

  void enable_auth() {
    for (const char* name : {"root", "user"}) {
      etcd::AuthUserAddRequest user;
      user.set_name(name);
      user.set_password(name);
      require("Auth.UserAdd", user);
      etcd::AuthRoleAddRequest role;
      role.set_name(name);
      require("Auth.RoleAdd", role);
      etcd::AuthUserGrantRoleRequest grant;
      grant.set_user(name);
      grant.set_role(name);
      require("Auth.UserGrantRole", grant);
    }
    for (const authpb::Permission& p : permissions_) {
      etcd::AuthRoleGrantPermissionRequest grant;
      grant.set_name("user");
      *grant.mutable_perm() = p;
      require("Auth.RoleGrantPermission", grant);
    }
    require("Auth.AuthEnable", etcd::AuthEnableRequest());
    user_ = login("user");
    root_ = login("root");
  }

  std::string login(const std::string& name) {
    etcd::AuthenticateRequest request;
    request.set_name(name);
    request.set_password(name);
    return dynamic_cast<etcd::AuthenticateResponse&>(*require("Auth.Authenticate", request)).token();
  }

  // A call of root that must succeed.
  std::unique_ptr<Message> require(const std::string& method, const Message& request) {
    Exchange done = call(root_, GeneratedRequest::of("etcdserverpb." + method, request));
    if (!done.error.empty()) throw std::runtime_error(method + ": " + done.error);
    return std::move(done.responses.at(0));
  }

  plugin::Ref<RemoteCall> open(const std::string& token, const GeneratedRequest& request) {
    auto stream = rig_.client().open(rig_.member(member_).client_url, request.path());
    stream->token = token;
    write(*stream, *request.message);
    return stream;
  }

  static void write(RemoteCall& stream, const Message& message) {
    const std::string bytes = message.SerializeAsString();
    stream.write(plugin::Buffer::copy_of({bytes.data(), bytes.size()}));
  }

  void wait(const GeneratedRequest& request, const std::function<bool()>& condition) {
    if (!rig_.time.run_until(condition, kTimeoutNs)) throw std::runtime_error("timeout: " + request.text());
  }

  static Exchange collect(GeneratedRequest request, const RemoteCall& stream) {
    Exchange done{std::move(request), stream.text, {}};
    for (const std::string& bytes : stream.messages) {
      Message& response = *done.responses.emplace_back(done.request.new_response());
      if (!response.ParseFromString(bytes)) throw std::runtime_error("bad response: " + done.request.text());
      mask(&response);
    }
    return done;
  }

  Exchange call(const std::string& token, GeneratedRequest request) {
    const auto stream = open(token, request);
    stream->half_close();
    wait(request, [&] { return stream->ended; });
    Exchange done = collect(std::move(request), *stream);
    for (const auto& response : done.responses) generator_.observe(*response);
    return done;
  }

  void open_watch(GeneratedRequest request) {
    const auto stream = open(user_, request);
    wait(request, [&] { return stream->ended || !stream->messages.empty(); });
    watches_.emplace_back(std::move(request), stream);
  }

  void close_watches() {
    if (watches_.empty()) return;
    rig_.time.run_for(kTimeoutNs / 100);
    etcd::WatchRequest progress;
    progress.mutable_progress_request();
    for (const auto& [request, stream] : watches_) write(*stream, progress);
    rig_.time.run_for(kTimeoutNs / 100);
    for (auto& [request, stream] : watches_) {
      seen_.push_back(collect(std::move(request), *stream));
      stream->cancel();
    }
    watches_.clear();
  }

  Dice dice_;         // the same for both stores
  Dice secret_dice_;  // of this store
  const Permissions permissions_;
  const bool has_secret_lease_;  // it always has a forbidden key
  const SlowPaths slow_paths_;
  RequestGenerator generator_;
  ClusterRig rig_;
  size_t member_ = 0;        // that is called; a follower, if there is one
  std::string root_, user_;  // tokens
  std::vector<std::pair<GeneratedRequest, plugin::Ref<RemoteCall>>> watches_;
  std::vector<Exchange> seen_;
};

// ---- Two stores

struct Comparison {
  std::vector<Exchange> first, second;

  Comparison(uint64_t seed, bool as_root) {
    first = StoreRun(seed, 1, as_root).play();
    second = StoreRun(seed, 2, as_root).play();
  }
  // The first one; empty if there is none.
  std::string difference() const {
    for (size_t i = 0; i < std::min(first.size(), second.size()); ++i) {
      if (first[i].has_same_result(second[i])) continue;
      return first[i].request.text() + "\nfirst store:\n" + first[i].result() + "\nsecond store:\n" +
             second[i].result();
    }
    return first.size() == second.size() ? "" : "the sequences have different lengths";
  }
};

TEST(Secrecy, ForbiddenKeysDoNotChangeResponses) {
  const uint64_t first = std::stoull(env_or("QUORATE_SEED", "1"));
  const uint64_t seeds =
      std::stoull(env_or("QUORATE_ROUNDS", env_or("QUORATE_SOAK", "").empty() ? "30" : "5000"));
  for (uint64_t seed = first; seed < first + seeds; ++seed) {
    std::string difference;
    ASSERT_NO_THROW(difference = Comparison(seed, false).difference()) << "QUORATE_SEED=" << seed;
    ASSERT_TRUE(difference.empty()) << "QUORATE_SEED=" << seed << "\n" << difference;
  }
}

// The check would pass for no reason if the stores were equal, or if the user were refused everything.
TEST(Secrecy, RootSeesTheDifference) {
  for (uint64_t seed = 1; seed <= 3; ++seed) EXPECT_NE(Comparison(seed, true).difference(), "") << seed;
}

TEST(Secrecy, TheUserIsBothServedAndRefused) {
  std::map<std::string, int> served, refused;
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    for (const Exchange& exchange : StoreRun(seed, 1, false).play()) {
      const std::string result = exchange.result();
      if (result.find("permission denied") != std::string::npos)
        ++refused[exchange.request.method->name()];
      else if (result.find("key") != std::string::npos)
        ++served[exchange.request.method->name()];
    }
  }
  for (const char* method :
       {"Range", "RangeStream", "Txn", "Put", "DeleteRange", "Watch", "LeaseTimeToLive", "Usage"}) {
    EXPECT_GT(served[method], 0) << method << " never returned a key";
    EXPECT_GT(refused[method], 0) << method << " was never refused";
  }
}

}  // namespace
}  // namespace quorate::test::secrecy
