// A migration with real processes, TLS and users.
#include "system/standby_e2e/migration.h"

namespace quorate::test {
namespace {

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

TEST_F(Migration, CertificateUsersMoveAndTheLinksCertificatesAreRenewed) {
  ASSERT_NO_FATAL_FAILURE(save_seed());
  const auto renew = [&](const std::string& name) {
    const Credential authority = Credential::authority(name);
    for (size_t i = 0; i < 3; ++i) {
      (*source_)[i].kill9();
      (*source_)[i].setup().flags.emplace_back("--client-cert-auth");
    }
    authority.write(folder_ / "ca");
    authority.issue({.common_name = "root"}).write(folder_ / "member");
    EXPECT_TRUE(source_->start());
  };
  const auto can_put = [&] { return connect(urls(*standby_), "").put("k0", "v", {}, {.timeout = 2s}).ok(); };
  renew("first");
  Words flags = standby_flags(joined(urls(*source_)));
  std::erase_if(flags, [](const auto& flag) { return has(flag, "-user") || has(flag, "-password"); });
  flags.emplace_back("--client-cert-auth");
  ASSERT_NO_FATAL_FAILURE(start(&standby_, quorate(), flags));
  EXPECT_TRUE(wait_until(60s, can_put));
  renew("second");
  EXPECT_TRUE(wait_until(60s, can_put));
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
       getenv("QUORATE_STANDBY_OF_ETCD") ? "not following" : "needs the role quorate:standby"},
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

}  // namespace
}  // namespace quorate::test
