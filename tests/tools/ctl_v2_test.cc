#include <gtest/gtest.h>

#include <csignal>
#include <map>

#include "support/cluster/cluster.h"
#include "support/process_server/etcdctl.h"
#include "support/process_server/server.h"
#include "support/process_server/transcript.h"
#include "support/tls/pki.h"
#include "tools/ctl/v2/client.h"
#include "tools/socket.h"

namespace quorate::test {
namespace {

using Words = std::vector<std::string>;

constexpr Millis kLimit(30'000);
constexpr char kQuoratectl[] = QUORATE_BINARY_DIR "/bin/quoratectl";

bool contains(const std::string& text, const std::string& part) { return text.find(part) != text.npos; }
std::string url_of(uint16_t port) { return "http://127.0.0.1:" + std::to_string(port); }

ServerSetup with_v2() {
  ServerSetup setup;
  setup.flags = {"--enable-v2"};
  return setup;
}

// The timeouts are long, for loaded machines; a later flag overrides them.
Command v2(const std::string& endpoints, const std::string& line, const std::string& tool = kQuoratectl) {
  Command command{{tool, "--timeout=20s", "--total-timeout=25s"},
                  {"ETCDCTL_API=2", "ETCDCTL_ENDPOINTS=" + endpoints},
                  {}};
  const size_t input = line.find(" << ");
  for (std::string& word : shell_words(line.substr(0, input))) command.argv.push_back(std::move(word));
  if (input != line.npos) command.input = line.substr(input + 4);
  replace_all(&command.input, "\\n", "\n");
  return command;
}

void expect_output(const Command& command, const std::string& out) {
  const Ended ended = run(command);
  EXPECT_EQ(ended.code, 0) << ended.err;
  EXPECT_EQ(ended.out, out);
}

void expect_error(const Command& command, int code, const std::string& text) {
  const Ended ended = run(command);
  EXPECT_EQ(ended.code, code) << ended.err;
  EXPECT_TRUE(contains(ended.err, text)) << ended.err;
}

bool writes(const Process& process, const std::string& text) {
  return wait_until(kLimit, [&] { return contains(process.out(), text); });
}

// ---- The same output as etcdctl

// Runs a script against a new server, and keeps both outputs whole.
class ScriptRun {
 public:
  ScriptRun(std::string tool, const ServerKind& kind) : tool_(std::move(tool)), server_(kind, with_v2()) {}

  Transcript play(const Script& script) {
    Transcript transcript;
    EXPECT_TRUE(server_.start()) << server_.log();
    // etcd stores the cluster version a moment after it is ready, and that takes an index.
    EXPECT_TRUE(wait_until(kLimit, [this] { return contains(step("-o extended ls"), "\nIndex: 3\n"); }));
    const std::string list = run(command("member list")).out;
    member_ = list.substr(0, list.find(':'));
    for (const std::string& line : script.lines) transcript.push_back({line, step(line)});
    return transcript;
  }

 private:
  Command command(std::string line) const {
    replace_all(&line, "$MEMBER", member_);
    replace_all(&line, "$PEER", server_.peer_url());
    return v2(server_.client_url(), line, tool_);
  }

  std::string step(const std::string& line) {
    const size_t name_at = line.find(' ') + 1;
    const size_t rest_at = line.find(' ', name_at) + 1;
    const std::string name = line.substr(name_at, rest_at - name_at - 1);
    std::string rest = line.substr(rest_at);
    if (line.starts_with("start ")) {
      running_[name] = std::make_unique<Process>(command(rest), dir_ / name);
      return "";
    }
    if (line.starts_with("until ")) {
      replace_all(&rest, "\\n", "\n");
      EXPECT_TRUE(writes(*running_.at(name), rest)) << tool_ << ": " << line;
      return "";
    }
    if (line.starts_with("stop ") || line.starts_with("wait ")) {
      Process& process = *running_.at(name);
      if (line.starts_with("stop ")) process.signal(SIGINT);
      const int code = process.wait(kLimit).value_or(-1);
      return show(code, process.out(), process.err());
    }
    const Ended ended = run(command(line));
    return show(ended.code, ended.out, ended.err);
  }

  std::string show(int code, const std::string& out, const std::string& err) const {
    std::string text = out + "-- stderr\n" + err + "-- exit " + std::to_string(code) + "\n";
    replace_all(&text, member_, "MEMBER");
    replace_all(&text, server_.client_url(), "CLIENT");
    replace_all(&text, server_.peer_url(), "PEER");
    for (const std::string_view key : {"TTL: 10", "\"ttl\":10"})  // scripts use 1099, which counts down
      for (size_t at = text.find(key); at != text.npos; at = text.find(key, at + 1))
        text.replace(at + key.size(), 2, "##");
    constexpr std::string_view kExpiration = R"("expiration":")";
    for (size_t at = text.find(kExpiration); at != text.npos; at = text.find(kExpiration, at)) {
      at += kExpiration.size();
      text.replace(at, text.find('"', at) - at, "TIME");
    }
    return text;
  }

  const std::string tool_;
  Server server_;
  TempDir dir_;
  std::string member_;
  std::map<std::string, std::unique_ptr<Process>> running_;
};

void expect_output_of_etcdctl(const std::string& path) {
  if (!etcdctl_is_34() || etcd_34().binary.empty()) GTEST_SKIP() << "etcd and etcdctl 3.4 are not installed";
  const Script script = read_script(QUORATE_SOURCE_DIR + path);
  ASSERT_GT(script.lines.size(), 50u);
  const Transcript expected = ScriptRun(etcdctl(), etcd_34()).play(script);
  for (const ServerKind* kind : {&etcd_34(), &quorate()}) {
    if (!kind->ours && env_or("QUORATE_SOAK", "").empty()) continue;  // a process for each line
    const auto differences = compare(script.name, expected, ScriptRun(kQuoratectl, *kind).play(script));
    EXPECT_TRUE(differences.empty()) << describe(differences, "etcdctl", "quoratectl on " + kind->label);
  }
}

TEST(CtlV2Script, CommandsPrintWhatEtcdctlPrints) {
  expect_output_of_etcdctl("/tests/core/v2/testdata/v2.ctl");
}

TEST(CtlV2Script, FlagsAndFormatsPrintWhatEtcdctlPrints) {
  expect_output_of_etcdctl("/tests/tools/testdata/v2/flags.ctl");
}

TEST(CtlV2Script, AnUnreachableClusterIsReportedAsByEtcdctl) {
  if (!etcdctl_is_34()) GTEST_SKIP() << "etcdctl 3.4 is not installed";
  const std::string dead = url_of(free_port());
  for (const char* line : {"get /a", "set /a b", "--no-sync get /a", "--no-sync watch /a", "member list",
                           "--no-sync member list", "cluster-health"}) {
    const Ended expected = run(v2(dead, line, etcdctl()));
    const Ended ended = run(v2(dead, line));
    EXPECT_EQ(ended.code, expected.code) << line;
    EXPECT_EQ(ended.out, expected.out) << line;
    EXPECT_EQ(ended.err, expected.err) << line;
  }
}

// ---- Failover, against sockets that the test serves by hand

constexpr char kEvent[] = R"({"action":"set","node":{"key":"/a","value":"v","modifiedIndex":12}})";

class CtlV2Failover : public testing::Test {
 protected:
  void start(const std::string& line) {
    process_ = std::make_unique<Process>(v2(both_, line), dir_ / std::to_string(++started_));
  }

  // Accepts a connection and reads the head of its request into `request_`.
  Socket receive(const Socket& listener) {
    Socket connection = listener.accept();
    request_.clear();
    for (std::string byte = "?"; !byte.empty() && !request_.ends_with("\r\n\r\n"); request_ += byte)
      byte = connection.receive(1);
    return connection;
  }

  void respond(const Socket& listener, int status, const std::string& body) {
    const Socket connection = receive(listener);
    connection.send("HTTP/1.1 " + std::to_string(status) +
                    " X\r\nContent-Length: " + std::to_string(body.size()) + "\r\n\r\n" + body);
    connection.receive(1 << 20);  // until the client closes
  }

  // Begins a watch at index 7, and closes the connection without an event.
  void drop_watch(const Socket& listener) {
    receive(listener).send("HTTP/1.1 200 OK\r\nX-Etcd-Index: 7\r\nTransfer-Encoding: chunked\r\n\r\n");
  }

  void expect_end(int code, const std::string& text) {
    EXPECT_EQ(process_->wait(kLimit), code) << process_->err();
    EXPECT_TRUE(contains(process_->out() + process_->err(), text)) << process_->out() << process_->err();
  }

  TempDir dir_;
  const uint16_t a_port_ = free_port();
  const uint16_t b_port_ = free_port();
  const std::string both_ = url_of(a_port_) + "," + url_of(b_port_);
  Socket a_ = Socket::listen(a_port_);
  Socket b_ = Socket::listen(b_port_);
  std::string request_;
  std::unique_ptr<Process> process_;
  int started_ = 0;
};

TEST_F(CtlV2Failover, AWriteMovesOnWhenTheConnectionIsRefused) {
  a_.close();
  start("--no-sync mk --in-order /a v");
  respond(b_, 201, kEvent);
  EXPECT_TRUE(request_.starts_with("POST /v2/keys/a ")) << request_;
  expect_end(0, "v\n");
}

TEST_F(CtlV2Failover, AWriteThatMayHaveArrivedIsNotRepeated) {
  for (const char* line : {"set /a v", "mk --in-order /a v", "rm /a"}) {
    start(std::string("--no-sync ") + line);
    receive(a_).close();
    expect_end(4, "may have been applied");
  }
  start("--no-sync set /a v");
  respond(a_, 500, R"({"errorCode":300,"message":"Raft Internal Error","cause":"timed out","index":0})");
  expect_end(4, "300: Raft Internal Error (timed out) [0]; the request may have been applied");
  start("--no-sync --timeout=1s set /a v");
  const Socket silent = receive(a_);
  expect_end(4, "exceeded header timeout; the request may have been applied");
  EXPECT_FALSE(a_.is_ready(POLLIN, Millis(0)));
  EXPECT_FALSE(b_.is_ready(POLLIN, Millis(0)));
}

TEST_F(CtlV2Failover, AReadMovesOnAfterAnyFailure) {
  start("--no-sync get /a");
  receive(a_).close();
  respond(b_, 200, kEvent);
  expect_end(0, "v\n");
  start("--no-sync get /a");
  respond(a_, 503, "busy");
  respond(b_, 200, kEvent);
  expect_end(0, "v\n");
  start("--no-sync --timeout=2s get /a");
  const Socket silent = receive(a_);
  respond(b_, 200, kEvent);
  expect_end(0, "v\n");
}

TEST_F(CtlV2Failover, TheTotalTimeoutEndsARequest) {
  start("--total-timeout=200ms get /a");
  expect_end(2, "Error:  context deadline exceeded\n");
}

TEST_F(CtlV2Failover, AWatchResumesWhereItBegan) {
  start("--no-sync watch /a");
  drop_watch(a_);
  EXPECT_FALSE(contains(request_, "waitIndex")) << request_;
  respond(b_, 200, kEvent);
  EXPECT_TRUE(contains(request_, "waitIndex=8 ")) << request_;
  expect_end(0, "v\n");
}

TEST_F(CtlV2Failover, AWatchReportsAGapInTheHistory) {
  constexpr char kCleared[] = R"({"errorCode":401,"message":"cleared","cause":"c","index":2000})";
  start("--no-sync watch /a");
  drop_watch(a_);
  respond(b_, 400, kCleared);
  respond(b_, 200, kEvent);
  EXPECT_FALSE(contains(request_, "waitIndex")) << request_;
  expect_end(0, "may have missed events");
  start("--no-sync watch --after-index 3 /a");
  respond(a_, 400, kCleared);
  expect_end(4, "Error:  401: cleared (c) [2000]\n");
}

TEST_F(CtlV2Failover, AMalformedResponseIsAnError) {
  for (const char* body : {"", "<html>", "[]", "{}", R"({"node":{"key":5}})", R"({"node":{"nodes":[)"}) {
    start("--no-sync get /a");
    respond(a_, 200, body);
    expect_end(4, "does not answer as the v2 API does");
  }
  std::string deep = R"({"node":)";
  for (const char* part : {R"({"nodes":[)", "]}"})
    for (int i = 0; i < 20'000; ++i) deep += part;
  start("--no-sync ls -r");
  respond(a_, 200, deep + "}");
  expect_end(4, "over 4096 levels");
}

TEST_F(CtlV2Failover, AKeyCannotLeaveTheKeySpace) {
  start("--no-sync rm ../members/1");
  respond(a_, 200, kEvent);
  EXPECT_TRUE(request_.starts_with("DELETE /v2/keys/members/1 ")) << request_;
}

TEST_F(CtlV2Failover, EndpointsComeFromTheFirstFlagOrVariableThatIsSet) {
  Command command = v2("", "--no-sync -C " + url_of(a_port_) + " get /a");
  command.env.push_back("ETCDCTL_ENDPOINT=127.0.0.1:" + std::to_string(b_port_));
  process_ = std::make_unique<Process>(command, dir_ / "variable");
  respond(b_, 200, kEvent);
  expect_end(0, "v\n");
  start("--no-sync --endpoints " + url_of(b_port_) + "/ get /a");
  respond(b_, 200, kEvent);
  expect_end(0, "v\n");
  EXPECT_FALSE(a_.is_ready(POLLIN, Millis(0)));
}

TEST_F(CtlV2Failover, AWrongCommandLineGetsOneLineAndSendsNothing) {
  const std::pair<const char*, const char*> cases[] = {
      {"mkdri /a", R"(did you mean "mkdir"?)"},
      {"member lsit", R"(did you mean "list"?)"},
      {"ls --recursvie", R"(did you mean "--recursive"?)"},
      {"-o jsno set /a v", R"(did you mean "json"?)"},
      {"set /a v --ttl soon", "expected an integer"},
      {"watch --after-index -1 /a", "must not be negative"},
      {"--endpoints htp://127.0.0.1:1 ls", R"(did you mean "http://127.0.0.1:1"?)"},
      {"--endpoints http://127.0.0.1:99999 ls", R"(invalid endpoint "http://127.0.0.1:99999")"},
      {"--ca-file /no/such/file ls", R"(--ca-file: cannot read "/no/such/file")"},
      {"--cert-file /dev/null ls", "must be given together"},
      {"member add name", "missing argument"}};
  for (const auto& [line, text] : cases) {
    start(line);
    expect_end(1, text);
    EXPECT_EQ(split_lines(process_->err()).size(), 1u) << process_->err();
  }
  EXPECT_FALSE(a_.is_ready(POLLIN, Millis(0)));
}

TEST(CtlV2, PrintsItsVersionAndHelp) {
  const auto out = [](const char* flag) { return run({{kQuoratectl, flag}, {"ETCDCTL_API=2"}, {}}).out; };
  for (const char* flag : {"--version", "-v"}) EXPECT_TRUE(out(flag).ends_with("\nAPI version: 2\n")) << flag;
  EXPECT_TRUE(contains(out("--help"), "ETCDCTL_API=2 quoratectl set /app/color"));
}

// ---- Against Quorate

TEST(CtlV2, AServerWithoutV2IsNamedWithTheFlag) {
  Server server(quorate());
  ASSERT_TRUE(server.start()) << server.log();
  expect_error(v2(server.client_url(), "ls"), 4, "--enable-v2");
}

TEST(CtlV2, LogsInWithAPassword) {
  if (etcdctl().empty()) GTEST_SKIP() << "etcdctl is not installed";
  Server server(quorate(), with_v2());
  ASSERT_TRUE(server.start()) << server.log();
  const std::string url = server.client_url();
  for (const char* line :
       {"user add root --new-user-password=p:w", "user grant-role root root", "auth enable"}) {
    Command command{shell_words(line), {"ETCDCTL_API=3"}, {}};
    command.argv.insert(command.argv.begin(), {etcdctl(), "--endpoints", url});
    ASSERT_EQ(run(command).code, 0) << line;
  }
  expect_error(v2(url, "set /a v"), 4, "110: The request requires user authentication");
  expect_error(v2(url, "-u root:wrong set /a v"), 4, "110: ");
  expect_output(v2(url, "-u root:p:w set /a v"), "v\n");
  expect_output(v2(url, "-u root set /a << p:w\\npiped"), "piped\n");
  Command command = v2(url, "get /a");
  command.env.emplace_back("ETCDCTL_USERNAME=root:p:w");
  expect_output(command, "piped\n");
}

TEST(CtlV2, VerifiesTheServerAndPresentsACertificate) {
  const TempDir dir;
  const Credential authority = Credential::authority("ca");
  const std::string ca = authority.write(dir / "ca") + ".crt";
  const std::string other_ca = Credential::authority("other").write(dir / "other") + ".crt";
  const std::string own = authority.issue().write(dir / "own");
  const std::string url = "https://127.0.0.1:" + std::to_string(free_port());
  const std::string socket = "unix://" + dir / "socket";
  ServerSetup setup = with_v2();
  setup.flags.insert(setup.flags.end(), {"--listen-client-urls=" + url + "," + socket,
                                         "--advertise-client-urls=" + url + "," + socket,
                                         "--client-cert-auth", "--trusted-ca-file=" + ca,
                                         "--cert-file=" + own + ".crt", "--key-file=" + own + ".key"});
  Server server(quorate(), setup);
  ASSERT_TRUE(server.start()) << server.log();

  const std::string identity = " --cert-file " + own + ".crt --key-file " + own + ".key ";
  expect_output(v2(url, "--ca-file " + ca + identity + "set /a v"), "v\n");
  expect_error(v2(url, "--ca-file " + other_ca + identity + "get /a"), 4, "check --ca-file");
  expect_error(v2(url, "--ca-file " + ca + " get /a"), 4, "error #0: " + url);
  Command command = v2(url, "--debug get /a");
  command.env.insert(command.env.end(), {"ETCDCTL_CA_FILE=" + ca, "ETCDCTL_CERT_FILE=" + own + ".crt",
                                         "ETCDCTL_KEY_FILE=" + own + ".key"});
  expect_error(command, 0, "Cluster-Endpoints: " + url + "\n");  // not the published URL without TLS
  expect_output(v2(socket, "get /a"), "v\n");

  // After DNS discovery, the certificate must be valid for the domain.
  ctl::v2::ClientOptions options;
  options.endpoints = {url};
  options.ca_file = ca;
  options.cert_file = own + ".crt";
  options.key_file = own + ".key";
  options.server_name = "localhost";
  EXPECT_EQ(ctl::v2::Client(options).keys("GET", "/a", {}).node.value, "v");
  options.server_name = "other.invalid";
  EXPECT_THROW(ctl::v2::Client(options).keys("GET", "/a", {}), ctl::v2::RequestError);
}

TEST(CtlV2, AddsAndRemovesAMember) {
  ServerSetup setup = with_v2();
  setup.flags.emplace_back("--strict-reconfig-check=false");  // or a new cluster refuses changes for 5 s
  Cluster cluster(quorate(), {setup, setup});
  ASSERT_TRUE(cluster.start()) << cluster.log();
  const std::string url = cluster[0].client_url();
  const std::string peer = url_of(free_port());
  const Ended added = run(v2(url, "member add n4 " + peer));
  ASSERT_EQ(added.code, 0) << added.err;
  const Words lines = split_lines(added.out);
  ASSERT_EQ(lines.size(), 5u) << added.out;
  const std::string id = shell_words(lines[0]).at(6);
  EXPECT_EQ(lines[0], "Added member named n4 with ID " + id + " to cluster");
  EXPECT_EQ(lines[2], R"(ETCD_NAME="n4")");
  EXPECT_TRUE(contains(lines[3], "n4=" + peer)) << lines[3];
  EXPECT_TRUE(contains(lines[3], cluster.name(1) + "=" + cluster[1].peer_url())) << lines[3];
  EXPECT_EQ(lines[4], R"(ETCD_INITIAL_CLUSTER_STATE="existing")");
  EXPECT_TRUE(contains(run(v2(url, "member list")).out, id + "[unstarted]: peerURLs=" + peer + "\n"));
  EXPECT_TRUE(contains(run(v2(url, "cluster-health")).out, id + " is unreachable: no available published"));
  expect_error(v2(url, "member remove " + cluster.name(1)), 1, "The member of that name has the ID");
  expect_output(v2(url, "member remove " + id), "Removed member " + id + " from cluster\n");
}

TEST(CtlV2, AWatchOutlivesTheOnlyEndpointThatItWasGiven) {
  Cluster cluster(quorate(), {with_v2(), with_v2(), with_v2()});
  ASSERT_TRUE(cluster.start()) << cluster.log();
  const std::string all = cluster[0].client_url() + "," + cluster[1].client_url();
  ASSERT_TRUE(cluster.caught_up());
  const TempDir dir;
  Process watcher(v2(cluster[0].client_url(), "watch -f --after-index 1 /a"), dir / "watcher");
  expect_output(v2(all, "set /a before"), "before\n");
  ASSERT_TRUE(writes(watcher, "before\n")) << watcher.err();

  cluster[0].kill9();
  ASSERT_TRUE(wait_until(kLimit, [&] { return run(v2(all, "set /a after")).code == 0; }));
  EXPECT_TRUE(writes(watcher, "before\nafter\n")) << watcher.out() << watcher.err();
  const Ended health = run(v2(all, "cluster-health"));
  EXPECT_EQ(health.code, 5);
  EXPECT_TRUE(contains(health.out, "[" + cluster[0].client_url() + "] are all unreachable\n")) << health.out;
  EXPECT_TRUE(health.out.ends_with("cluster is degraded\n")) << health.out;
}

TEST(CtlV2, ExecWatchRunsItsCommandInOrder) {
  Server server(quorate(), with_v2());
  ASSERT_TRUE(server.start()) << server.log();
  const std::string url = server.client_url();
  for (const char* line : {"set /a 1", "set /a 2", "rm /a"}) ASSERT_EQ(run(v2(url, line)).code, 0);
  const TempDir dir;
  Process watcher(
      v2(url, "exec-watch --after-index 1 /a -- sh -c 'echo $ETCD_WATCH_ACTION $ETCD_WATCH_VALUE; false'"),
      dir / "watcher");
  EXPECT_TRUE(writes(watcher, "set 1\nset 2\ndelete\n")) << watcher.out() << watcher.err();
  expect_error(v2(url, "exec-watch --after-index 1 /a -- /no/such/program"), 1, "cannot run");
}

}  // namespace
}  // namespace quorate::test
