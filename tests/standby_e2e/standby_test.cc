// A migration with real processes, TLS and users.
//
//   QUORATE_STANDBY_OF_ETCD  the source is the etcd of QUORATE_ETCD_NEW
#include <gtest/gtest.h>
#include <signal.h>

#include <future>

#include "cluster_e2e/cluster.h"
#include "quorate/client/connection.h"
#include "standby_e2e/clients.h"
#include "support/dice.h"
#include "tls/pki.h"
#include "tools/ctl_run.h"

namespace quorate::test {
namespace {

using namespace std::chrono_literals;
namespace pb = etcdserverpb;
using Words = std::vector<std::string>;
using std::to_string;

#define EXPECT_HAS(text, part) EXPECT_PRED2(has, text, part)

class Migration : public testing::Test {
 protected:
  void SetUp() override {
    const Credential authority = Credential::authority("authority");
    authority.write(folder_ / "ca");
    authority.issue({.common_name = "member"}).write(folder_ / "member");
    write_text(folder_ / "password", "secret\r\n");
    start(&source_, getenv("QUORATE_STANDBY_OF_ETCD") ? etcd_371() : quorate(), {});
    for (const char* line :
         {"user add root:secret", "user grant-role root root", "user add app:secret", "role add app",
          "role grant-permission app readwrite k m", "user grant-role app app", "auth enable"})
      ASSERT_EQ(ctl(*source_, line).substr(0, 1), "0") << line;
  }
  void TearDown() override {
    if (HasFailure() && standby_) std::cerr << standby_->log();
  }

  static Words urls(const Cluster& cluster) {
    Words all = cluster.endpoints();
    for (std::string& url : all) url.insert(0, "https://");
    return all;
  }
  static std::string joined(const Words& words) {
    std::string text;
    for (const std::string& word : words) text += (text.empty() ? "" : ",") + word;
    return text;
  }
  void start(std::optional<Cluster>* cluster, const ServerKind& kind, const Words& flags) {
    cluster->emplace(kind, std::vector<ServerSetup>(3, {.flags = flags}));
    for (size_t i = 0; i < 3; ++i) {
      const std::string url = urls(**cluster)[i];
      Words& all = (**cluster)[i].setup().flags;
      all.insert(all.end(),
                 {"--listen-client-urls", url, "--advertise-client-urls", url, "--cert-file",
                  folder_ / "member.crt", "--key-file", folder_ / "member.key", "--trusted-ca-file",
                  folder_ / "ca.crt", "--bcrypt-cost=4", "--quota-backend-bytes=8000000000"});
    }
    ASSERT_TRUE((*cluster)->start()) << (*cluster)->log();
  }
  Words standby_flags(const std::string& source) const {
    return {"--restore-from=" + folder_ / "seed.db",
            "--standby-of=" + source,
            "--standby-user=root",
            "--standby-password-file=" + folder_ / "password",
            "--standby-trusted-ca-file=" + folder_ / "ca.crt",
            "--standby-cert-file=" + folder_ / "member.crt",
            "--standby-key-file=" + folder_ / "member.key"};
  }
  void save_seed() {
    ASSERT_EQ(run(command(urls(*source_)[0], "snapshot save " + folder_ / "seed.db"), 300s).code, 0);
  }
  void start_standby(const std::string& source) {
    save_seed();
    start(&standby_, quorate(), standby_flags(source));
    ASSERT_TRUE(wait_until(120s, [&] { return has(ctl(*standby_, "standby status"), "equal at revision"); }));
  }

  Command command(const std::string& endpoints, const std::string& line) const {
    return command_for(endpoints, "--user root:secret --cacert " + folder_ / "ca.crt" + " --cert " +
                                      folder_ / "member.crt" + " --key " + folder_ / "member.key" + " " +
                                      line);
  }
  std::string ctl(const Cluster& cluster, const std::string& line) const {
    return outcome(run(command(joined(urls(cluster)), line), 300s));
  }
  client::Client connect(const Words& endpoints, const std::string& user = "app") const {
    return client::Client(*client::Connection::open(
        {.endpoints = endpoints,
         .dial_timeout = 20s,
         .request_timeout = 30s,
         .tls = {folder_ / "ca.crt", folder_ / "member.crt", folder_ / "member.key"},
         .user = user,
         .password = "secret"}));
  }
  template <typename Response, typename Request>
  Response call(const client::Client& client, const std::string& method, const Request& request) {
    Response response;
    const client::Status status = client.connection()->call("/etcdserverpb." + method, request, response);
    EXPECT_TRUE(status.ok()) << status.to_string();
    return response;
  }
  size_t leader(const Cluster& cluster) {
    for (size_t i = 0; i < 2; ++i) {
      const auto status = call<pb::StatusResponse>(connect({urls(cluster)[i]}, "root"), "Maintenance/Status",
                                                   pb::StatusRequest());
      if (status.leader() == status.header().member_id()) return i;
    }
    return 2;
  }

  // The standby has been promoted, and the clients have stopped. `watch` is of all keys from revision 1.
  void expect_one_history(client::Watch& watch, const std::vector<const Clients*>& clients) {
    const client::Client source = connect(urls(*source_), "root"), primary = connect(urls(*standby_), "root");
    EXPECT_HAS(source.put("k0", "v").status().message, "corrupt cluster");
    pb::HashKVRequest request;
    request.set_revision(source.get("k0")->revision);
    EXPECT_HAS(ctl(*standby_, "standby status"),
               "took over at revision " + to_string(request.revision()) + ".");
    EXPECT_EQ(call<pb::HashKVResponse>(source, "Maintenance/HashKV", request).hash(),
              call<pb::HashKVResponse>(primary, "Maintenance/HashKV", request).hash());
    std::vector<Operation> history;
    for (const Clients* some : clients)
      history.insert(history.end(), some->history.begin(), some->history.end());
    std::vector<LoggedChange> log;
    for (int64_t seen = 1, last = primary.get("k0")->revision; seen < last;) {
      const auto batch = watch.next();
      ASSERT_TRUE(batch.ok()) << batch.status().to_string();
      for (const client::Event& event : batch->events) {
        ASSERT_LE(event.kv.mod_revision, seen + 1);
        const bool is_first = std::exchange(seen, event.kv.mod_revision) != event.kv.mod_revision;
        // The checker wants a write for every revision, so a lock's becomes one that may have happened.
        const bool is_lock = !event.kv.key.starts_with("k");
        const Change change =
            is_lock ? Change{"lock", to_string(seen)} : Change{event.kv.key, event.kv.value};
        if (is_lock && is_first) history.push_back({.changes = {change}});
        if (!is_lock || is_first) log.push_back({seen, change});
      }
    }
    EXPECT_EQ(check_history(history, log), "");
  }

  TempDir folder_;
  std::optional<Cluster> source_, standby_;
};

TEST_F(Migration, ClientsMoveOverAndThePromotionFailsNoCall) {
  Clients old(connect(urls(*source_)), "old");
  ASSERT_TRUE(old.progress());
  ASSERT_NO_FATAL_FAILURE(start_standby(joined(urls(*source_))));
  const client::Client root = connect(urls(*standby_), "root");
  auto watch = root.watch(client::KeyRange::prefix(""), {.start_revision = 1});
  Process unbroken(command(urls(*standby_)[0], "watch --prefix k"), folder_ / "watch");
  Clients moved(connect(urls(*standby_)), "moved");
  const client::LeaseId idle = connect(urls(*source_)).grant(1234s)->id;
  ASSERT_TRUE(moved.progress() && old.progress());
  EXPECT_HAS(ctl(*standby_, "standby promote"), "1 Error: the standby was not promoted:\n  - other clients");
  old.stop();

  EXPECT_HAS(ctl(*standby_, "user add late:secret"), "on its source");
  EXPECT_HAS(ctl(*source_, "user add late:secret"), "0 User late created");
  EXPECT_TRUE(
      wait_until(30s, [&] { return has(ctl(*standby_, "standby status"), "Promotion:   possible"); }));
  EXPECT_HAS(ctl(*standby_, "standby status -w json"), "{\"role\":\"following\"");
  EXPECT_HAS(ctl(*standby_, "standby promote --force --bump-revision=0"), "the source answers");
  EXPECT_HAS(ctl(*standby_, "standby promote --dry-run"), "0 Dry run: the hashes are equal");
  EXPECT_HAS(ctl(*standby_, "standby promote"), "0 This cluster took over");
  ASSERT_TRUE(moved.progress());
  moved.stop();

  EXPECT_EQ(old.failures + moved.failures, "");
  EXPECT_TRUE(unbroken.running() && unbroken.err().empty()) << unbroken.err();
  expect_one_history(*watch, {&old, &moved});
  EXPECT_EQ(root.lease_info(idle)->granted_ttl, 1234s);
  for (const char* line : {"user list", "user get app", "role list", "role get app"})
    EXPECT_EQ(ctl(*standby_, line), ctl(*source_, line));
  EXPECT_HAS(connect(urls(*standby_), "late").get("k0").status().message, "permission denied");

  if (HasFailure()) return;  // a restart would replace the logs that explain it

  // The flags are ignored from now on, and need not stay.
  for (size_t i = 0; i < 3; ++i) {
    EXPECT_EQ((*standby_)[i].stop(), 0);
    if (i != 0)
      std::erase_if((*standby_)[i].setup().flags, [](const auto& f) { return f.starts_with("--standby"); });
    ASSERT_TRUE(standby_->restart(i));
  }
  EXPECT_EQ(ctl(*standby_, "put k0 v"), "0 OK\n");
}

class MigrationFault : public Migration, public testing::WithParamInterface<const char*> {};

TEST_P(MigrationFault, LeavesOneWritableClusterWithEveryWrite) {
  // Stopping this proxy cuts the link.
  const std::string link = unused_endpoint();
  Process proxy({{quorate().binary, "gateway", "start", "--listen-addr=" + link, "--retry-delay=1s",
                  "--endpoints=" + joined(source_->endpoints())}},
                folder_ / "proxy");
  ASSERT_NO_FATAL_FAILURE(start_standby("https://" + link));
  Clients clients(connect(urls(*standby_)), "client");
  ASSERT_TRUE(clients.progress());
  const std::string fault = GetParam();
  Cluster& victims = fault == "SourceLeader" ? *source_ : *standby_;
  const size_t victim = leader(victims), first = leader(*standby_);
  Process promotion(command(joined(urls(*standby_)), "standby promote --ignore-clients"),
                    folder_ / "promote");
  while (promotion.running() && !has((*standby_)[first].log(), "\"fencing\"")) std::this_thread::yield();
  // Repeated runs hit other points.
  static Dice dice(1);
  std::this_thread::sleep_for(std::chrono::microseconds(dice.below(3000)));
  fault == "Link" ? proxy.signal(SIGSTOP) : victims[victim].kill9();
  ASSERT_TRUE(promotion.wait(120s));
  proxy.signal(SIGCONT);
  if (fault != "Link") {
    ASSERT_TRUE(victims.restart(victim));
  }
  ASSERT_TRUE(clients.progress());
  EXPECT_TRUE(
      wait_until(60s, [&] { return has(ctl(*standby_, "standby promote --ignore-clients"), "took over"); }));
  ASSERT_TRUE(clients.progress());
  clients.stop();
  auto watch = connect(urls(*standby_), "root").watch(client::KeyRange::prefix(""), {.start_revision = 1});
  expect_one_history(*watch, {&clients});
}

INSTANTIATE_TEST_SUITE_P(Standby, MigrationFault, testing::Values("StandbyLeader", "SourceLeader", "Link"),
                         [](const auto& instance) { return std::string(instance.param); });

TEST_F(Migration, ForcedPromotionAfterTheSourceIsLost) {
  ASSERT_NO_FATAL_FAILURE(start_standby(joined(urls(*source_))));
  const std::string revision = to_string(connect(urls(*standby_)).put("k0", "kept")->revision);
  for (size_t i = 0; i < 3; ++i) (*source_)[i].kill9();
  EXPECT_HAS(ctl(*standby_, "standby promote"), "1 Error: the standby was not promoted");
  EXPECT_HAS(ctl(*standby_, "standby promote --force"), "128 Error: this standby has revision " + revision);
  EXPECT_HAS(ctl(*standby_, "standby promote --force --bump-revision=1000"),
             "history up to revision " + revision);
  EXPECT_EQ(connect(urls(*standby_)).put("k1", "v")->revision, std::stoll(revision) + 1001);
  EXPECT_EQ(ctl(*standby_, "get k0"), "0 k0\nkept\n");
  ASSERT_TRUE(source_->start());
  EXPECT_TRUE(
      wait_until(30s, [&] { return has(ctl(*standby_, "standby status"), "has returned and is fenced"); }));
  EXPECT_HAS(ctl(*source_, "put k2 v"), "corrupt cluster");
}

TEST_F(Migration, ChangedPasswordIsReadFromItsFile) {
  ASSERT_NO_FATAL_FAILURE(start_standby(joined(urls(*source_))));
  const client::Client app = connect(urls(*standby_));
  ASSERT_TRUE(app.put("k0", "v").ok());
  write_text(folder_ / "password", "changed");
  pb::AuthUserChangePasswordRequest change;
  change.set_name("root");
  change.set_password("changed");
  call<pb::AuthUserChangePasswordResponse>(connect(urls(*source_), "root"), "Auth/UserChangePassword",
                                           change);
  for (int i = 0; i < 6; ++i) EXPECT_TRUE(app.put("k0", "v").ok());
  EXPECT_TRUE(wait_until(30s, [&] { return has(ctl(*standby_, "get k0"), "authentication failed"); }));
}

TEST_F(Migration, MistakesAreNamed) {
  ASSERT_NO_FATAL_FAILURE(save_seed());
  write_text(folder_ / "wrong", "wrong");
  const auto with = [&](const Words& more, std::string_view without = "none") {
    Words flags = standby_flags(joined(urls(*source_)));
    std::erase_if(flags, [&](const std::string& flag) { return has(flag, std::string(without)); });
    flags.insert(flags.end(), more.begin(), more.end());
    return flags;
  };
  const std::pair<Words, const char*> refused[] = {
      {with({}, "--restore-from"), "a new standby starts from a snapshot"},
      {with({}, "--standby-of"), "requires --standby-of"},
      {with({}, "--standby-password"), "must be given together"},
      {with({"--standby-of="}), "--standby-of is empty"},
      {with({"--standby-of=127.0.0.1:1"}), "--standby-of: "},
      {with({"--standby-cert-file=" + folder_ / "missing"}), "--standby-cert-file"},
      {with({"--bump-revision=5", "--mark-compacted"}), "remove --bump-revision"}};
  for (const auto& [flags, message] : refused) {
    Server member(quorate(), {.flags = flags});
    EXPECT_FALSE(member.start());
    EXPECT_HAS(member.log(), message);
  }
  const std::pair<Words, const char*> stuck[] = {
      {with({"--standby-password-file=" + folder_ / "wrong"}), "cannot log in as root"},
      {with({"--standby-user=app"}),
       getenv("QUORATE_STANDBY_OF_ETCD") ? "not following" : "lacks the role root"},
      {with({}, "--standby-trusted-ca-file"), "TLS handshake failed"}};
  for (const auto& [flags, message] : stuck) {
    Server member(quorate(), {.flags = flags});
    ASSERT_TRUE(member.start()) << member.log();
    std::string status;
    wait_until(30s, [&, message = message] {
      return has(status = outcome(member.endpoint(), "--user root:secret standby status"), message);
    });
    EXPECT_HAS(status, message);
    EXPECT_EQ(member.stop(), 0);
  }
}

TEST(OldSource, IsRefused) {
  if (etcd_34().binary.empty()) GTEST_SKIP() << "etcd 3.4 is not installed";
  Server source(etcd_34());
  ASSERT_TRUE(source.start());
  const std::string seed = source.folder() + "/seed.db";
  ASSERT_EQ(run(command_for(source.endpoint(), "snapshot save " + seed)).code, 0);
  Server member(quorate(), {.flags = {"--restore-from", seed, "--standby-of", source.client_url()}});
  ASSERT_TRUE(member.start());
  EXPECT_TRUE(
      wait_until(30s, [&] { return has(outcome(member.endpoint(), "standby status"), "3.5.22 or later"); }));
}

// The longest time without an acknowledged write, with 1 GB in 250,000 keys and 10,000 leases.
TEST_F(Migration, Benchmark) {
  const client::Client filler = connect(urls(*source_), "root");
  std::vector<std::future<void>> fillers;
  fillers.reserve(10);
  for (uint64_t part = 0; part < 10; ++part) {
    fillers.push_back(std::async(std::launch::async, [&filler, part] {
      Dice dice(part);
      for (int lease = 0; lease < 1000; ++lease) {
        const auto granted = filler.grant(3600s);
        ASSERT_TRUE(granted.ok()) << granted.status().to_string();
        client::Txn txn;
        for (int key = 0; key < 25; ++key) {
          std::vector<uint64_t> words(500);
          for (uint64_t& word : words) word = dice.next();
          txn.then.push_back(client::Op::put("data/" + to_string(dice.next()),
                                             {reinterpret_cast<const char*>(words.data()), 4000},
                                             {granted->id}));
        }
        ASSERT_TRUE(filler.txn(txn).ok());
      }
    }));
  }
  fillers.clear();
  ASSERT_NO_FATAL_FAILURE(start_standby(joined(urls(*source_))));
  Clients clients(connect(urls(*standby_)), "client", true);
  ASSERT_TRUE(clients.progress(500));
  const int64_t began = steady_ns();
  EXPECT_HAS(ctl(*standby_, "standby promote"), "took over");
  const int64_t took = steady_ns() - began;
  ASSERT_TRUE(clients.progress(500));
  clients.stop();
  int64_t last = began, longest = 0;
  for (const Operation& write : clients.history) {
    if (write.end_ns > last) longest = std::max(longest, write.end_ns - std::exchange(last, write.end_ns));
  }
  std::cout << "promotion: " << took / 1'000'000 << " ms; longest write gap: " << longest / 1'000'000
            << " ms\n";
  EXPECT_EQ(clients.failures, "");
}

}  // namespace
}  // namespace quorate::test
