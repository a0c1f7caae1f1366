// The fixture of a migration with real processes, TLS and users.
//
//   QUORATE_STANDBY_OF_ETCD  the source is the etcd of QUORATE_ETCD_NEW
#pragma once

#include <gtest/gtest.h>
#include <signal.h>

#include <filesystem>
#include <future>

#include "quorate/client/connection.h"
#include "support/cluster/cluster.h"
#include "support/dice.h"
#include "support/tls/pki.h"
#include "support/tools/ctl_run.h"
#include "system/standby_e2e/clients.h"

namespace quorate::test {

using std::chrono_literals::operator""ms;
using std::chrono_literals::operator""s;
namespace pb = etcdserverpb;
using Words = std::vector<std::string>;
using std::to_string;

#define EXPECT_HAS(text, part) EXPECT_PRED2(has, text, part)

inline const ServerKind& source_kind() { return getenv("QUORATE_STANDBY_OF_ETCD") ? etcd_371() : quorate(); }

class Migration : public testing::Test {
 protected:
  void SetUp() override {
    const Credential authority = Credential::authority("authority");
    authority.write(folder_ / "ca");
    authority.issue({.common_name = "member"}).write(folder_ / "member");
    write_text(folder_ / "password", "secret  \r\n");
    start(&source_, source_kind(), {});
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
         .password = user.empty() ? "" : "secret"}));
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
    request.set_revision(source.get("k0", {.serializable = true})->revision);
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

}  // namespace quorate::test
