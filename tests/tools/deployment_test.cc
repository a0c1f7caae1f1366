// What scripts, proxies and scrapers that were made for etcd do.
#include <gtest/gtest.h>
#include <signal.h>

#include <filesystem>

#include "libs/process/startup_errors.h"
#include "support/process_server/server.h"
#include "support/tools/ctl_run.h"

namespace quorate::test {
namespace {

TEST(Deployment, UrlsMayBeSpelledAsGoParsesThem) {
  Server server(quorate());
  const std::string port = std::to_string(server.port());
  server.setup().flags = {"--listen-client-urls=HTTP://user@[127.0.0.1]:" + port + "?a#b"};
  ASSERT_TRUE(server.start()) << server.log();
  for (std::string url : {"[127.0.0.1]:P", "http://[localhost]:P/", "HTTP://127.0.0.1:P?a",
                          "http://127.0.0.1:0P#b", "http://bob:SECRET@127.0.0.1:P"}) {
    const std::string text = outcome(url.replace(url.rfind('P'), 1, port), "endpoint health");
    EXPECT_TRUE(text.starts_with('0') && !has(text, "SECRET")) << text;
  }
}

TEST(Deployment, MetricsAreCompressedIfAccepted) {
  Server server(quorate());
  ASSERT_TRUE(server.start());
  const auto page = [&](const char* flag) {
    return run({{find_program("curl"), "-s", "--noproxy", "*", flag, server.client_url() + "/metrics"}}).out;
  };
  EXPECT_LT(5 * page("-HAccept-Encoding: gzip").size(), page("-HAccept-Encoding: gzip;q=0").size());
  EXPECT_TRUE(has(page("--compressed"), "\netcd_server_has_leader 1\n"));
  EXPECT_TRUE(std::filesystem::exists(server.data_dir() + "/member/identity")) << "start scripts look for it";
}

TEST(Deployment, ErrorsNameTheCure) {
  EXPECT_PRED2(has, run({{quorate().binary, "grpc-proxy", "start"}}).err, "there is no gRPC proxy");
  EXPECT_PRED2(has, host::folder_error("--data-dir", "/srv", EROFS).text(), "ReadWritePaths=");
}

TEST(Deployment, AReadOnlyDataDirectoryThatExistsNamesTheUnitsSetting) {
  if (run({{find_program("unshare"), "--mount", "true"}}).code != 0) GTEST_SKIP() << "needs root, to mount";
  const TempDir folder;
  const char* script = R"(mount -t tmpfs -o ro tmpfs "$1" && exec "$0" --data-dir "$1" \
      --listen-client-urls "http://$2" --advertise-client-urls "http://$2" --listen-peer-urls "http://$3")";
  const Ended ended = run({{find_program("unshare"), "--mount", "sh", "-c", script, quorate().binary,
                            folder.path(), unused_endpoint(), unused_endpoint()}});
  EXPECT_PRED2(has, ended.err, "ReadWritePaths=");
}

TEST(Deployment, WatchesLocksAndElectionsOutlastAProxysTimeout) {
  Server server(quorate());
  ASSERT_TRUE(server.start());
  const TempDir folder;
  const std::string front = unused_endpoint();
  write_text(folder / "config",
             "global\nmaxconn 100\nlisten a\nmode http\nlog stderr format raw daemon\noption "
             "httplog\ntimeout connect 5s\ntimeout client 3s\ntimeout server 1s\nbind " +
                 front + " proto h2\nserver a " + server.endpoint() + " proto h2\n");
  const Process proxy({{"/usr/sbin/haproxy", "-db", "-f", folder / "config"}}, folder / "proxy");
  const auto start = [&](const std::string& line, const char* name) {
    return Process(command_for(front, line), folder / name);
  };
  Process watch = start("watch key", "watch"), holder = start("lock name", "holder"),
          leader = start("elect post me", "leader");
  ASSERT_TRUE(wait_until(Millis(60'000), [&] { return !holder.out().empty() && !leader.out().empty(); }));
  Process waiter = start("lock name", "waiter");
  // Longer than the lock's lease.
  EXPECT_FALSE(holder.wait(Millis(12'000))) << holder.err();
  // While a request is open, HAProxy 2 applies the server's timeout, and HAProxy 3 the client's.
  EXPECT_TRUE(has(proxy.err(), " sD") || has(proxy.err(), " cD")) << proxy.err();
  EXPECT_TRUE(leader.running() && waiter.running() && waiter.out().empty()) << leader.err() << waiter.err();
  outcome(server.endpoint(), "put key value");
  holder.signal(SIGINT);
  EXPECT_TRUE(wait_until(Millis(60'000), [&] { return has(watch.out(), "value") && !waiter.out().empty(); }))
      << watch.err();
}

}  // namespace
}  // namespace quorate::test
