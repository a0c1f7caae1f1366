// The API against one member.
#include <future>

#include "rpc.pb.h"
#include "support/sanitizer.h"
#include "support/tls/pki.h"
#include "tools/client/fixture.h"

namespace quorate::client {
namespace {

using namespace std::chrono_literals;

class Api : public ServerTest {};
INSTANTIATE_TEST_SUITE_P(On, Api, testing::ValuesIn(ServerTest::servers()), ServerTest::name);

std::string text_of(const Response& response) {
  std::string text;
  for (const KeyValue& kv : response.kvs) text.append(kv.key).append("=").append(kv.value).append(" ");
  return text;
}

int64_t count(const Client& client, const std::string& prefix) {
  return must(client.get(KeyRange::prefix(prefix), {.count_only = true})).count;
}

TEST(KeyRange, PrefixEndsAtTheNextPrefix) {
  const std::string zero(1, '\0');
  EXPECT_EQ(KeyRange::prefix("a/").end, "a0");
  EXPECT_EQ(KeyRange::prefix("a\x7f").end, "a\x80");
  EXPECT_EQ(KeyRange::prefix("a\xff\xff").end, "b");
  EXPECT_EQ(KeyRange::prefix("\xff").end, zero);
  EXPECT_EQ(KeyRange::prefix("").key, zero);
  EXPECT_EQ(KeyRange::prefix("").end, zero);
}

TEST(Options, BadOnesAreRefusedWithTheCause) {
  const test::TempDir dir;
  test::write_text(dir / "text", "hello\n");
  const std::vector<std::string> one = {"127.0.0.1:" + std::to_string(test::free_port())};
  const std::vector<std::pair<Options, std::string>> cases = {
      {{}, "no endpoint"},
      {{{"localhost"}}, "\"localhost\": it has no port"},
      {{{"[::1]"}}, "it has no port"},
      {{{"localhost:65536"}}, "1 to 65535"},
      {{{"localhost:1x"}}, "1 to 65535"},
      {{{"ftp://localhost:1"}}, "the scheme"},
      {{{"localhost:1,localhost:2"}}, "the host"},
      {{{"unix://"}}, "no socket path"},
      {{{"unix:" + std::string(200, 'a')}}, "too long"},
      {{.endpoints = one, .token = "abc\n"}, "line break"},
      {{.endpoints = one, .user = "u", .token = "t"}, "not both"},
      {{.endpoints = one, .tls = {.ca_file = dir / "none"}}, "none\": No such file"},
      {{.endpoints = one, .tls = {.ca_file = dir.path()}}, "Is a directory"},
      {{.endpoints = one, .tls = {.ca_file = dir / "text"}}, "PEM"},
      {{.endpoints = one, .tls = {.cert_file = dir / "text"}}, "together"}};
  for (const auto& [options, cause] : cases) {
    const Status status = Connection::open(options).status();
    EXPECT_EQ(status.code, Code::kInvalidArgument) << cause;
    EXPECT_NE(status.message.find(cause), std::string::npos) << status.message;
  }
}

TEST(Connect, ErrorNamesEachEndpointAndTheCause) {
  const std::string a = "127.0.0.1:" + std::to_string(test::free_port());
  const std::string b = "http://127.0.0.1:" + std::to_string(test::free_port());
  const Client client(must(Connection::open({.endpoints = {a, b}, .request_timeout = 100ms})));
  const std::string expected =
      "cannot connect to " + a + ": Connection refused; " + b + ": Connection refused";
  Status status;
  EXPECT_TRUE(eventually([&] { return (status = client.put("k", "v").status()).message == expected; }))
      << status.message;
  EXPECT_EQ(status.code, Code::kUnavailable);
  EXPECT_FALSE(status.outcome_unknown);
}

TEST(Connect, OverUnixSocket) {
  const test::TempDir dir;
  const Members server(quorate_binary(), 1, {}, "unix://" + (dir / "socket"));
  ASSERT_OK(client_for({"unix://" + (dir / "socket")}).put("k", "v"));
  EXPECT_EQ(text_of(must(client_for({"unix:" + (dir / "socket")}).get("k"))), "k=v ");
}

TEST_P(Api, MutualTls) {
  capture_grpc_log();
  const test::TempDir dir;
  const auto ca = test::Credential::authority("ca");
  ca.write(dir / "ca");
  ca.issue().write(dir / "node");
  test::Credential::authority("other").write(dir / "other");
  const std::string address = "127.0.0.1:" + std::to_string(test::free_port());
  const Members server(binary(), 1,
                       {"--cert-file=" + (dir / "node.crt"), "--key-file=" + (dir / "node.key"),
                        "--trusted-ca-file=" + (dir / "ca.crt"), "--client-cert-auth"},
                       "https://" + address);
  const auto open = [&](const std::string& endpoint, const TlsOptions& tls) {
    Options options = options_for({endpoint});
    options.tls = tls;
    return Client(must(Connection::open(options)));
  };
  const auto fails_with = [](const Client& client, const std::string& cause) {
    Status status;
    const bool found = test::wait_until(10s, [&] {
      status = client.get("k", {}, {.timeout = 100ms}).status();
      return status.message.find(cause) != std::string::npos;
    });
    return testing::AssertionResult(found) << status.to_string();
  };

  TlsOptions tls{dir / "ca.crt", dir / "node.crt", dir / "node.key"};
  ASSERT_OK(open("https://" + address, tls).put("k", "v"));
  std::string saved_on_windows = "\xef\xbb\xbf" + ca.cert_pem;
  test::replace_all(&saved_on_windows, "\n", "\r\n");
  test::write_text(dir / "ca.crt.txt", saved_on_windows);
  ASSERT_OK(open(address, {dir / "ca.crt.txt", tls.cert_file, tls.key_file}).get("k"));
  EXPECT_TRUE(fails_with(open("http://" + address, tls), "require TLS"));
  EXPECT_TRUE(fails_with(open(address, {tls.ca_file}), "certificate"));
  tls.server_name = "wrong.invalid";
  EXPECT_TRUE(fails_with(open(address, tls), "wrong.invalid"));
  tls.ca_file = dir / "other.crt";
  EXPECT_TRUE(fails_with(open(address, tls), "certificate verify failed"));
  tls.insecure_skip_verify = true;
  ASSERT_OK(open(address, tls).get("k"));
}

TEST_P(Api, KeysAndTransactions) {
  const Members server(binary(), 1);
  const Client client = client_for(server.endpoints());
  const Revision first = must(client.put("p/b", "1")).revision;
  ASSERT_OK(client.put("p/a", "2"));
  EXPECT_EQ(text_of(must(client.put("p/b", "3", {.previous = true}))), "p/b=1 ");
  EXPECT_EQ(text_of(must(client.get("none"))), "");
  const KeyRange all = KeyRange::prefix("p/");
  EXPECT_EQ(text_of(must(client.get(all))), "p/a=2 p/b=3 ");
  EXPECT_EQ(text_of(must(client.get(all, {.revision = first}))), "p/b=1 ");
  EXPECT_EQ(text_of(must(client.get(all, {.sort_by = SortBy::kCreateRevision}))), "p/b=3 p/a=2 ");
  const Response page = must(client.get(all, {.limit = 1, .descending = true, .keys_only = true}));
  EXPECT_EQ(text_of(page), "p/b= ");
  EXPECT_TRUE(page.more);
  EXPECT_EQ(page.count, 2);

  const Txn txn{
      {Compare::value("p/a", Is::kLess, "3"), Compare::version("p/b", Is::kGreater, 1),
       Compare::create_revision("p/b", Is::kEqual, first), Compare::mod_revision("p/b", Is::kNotEqual, first),
       Compare::lease("p/a", Is::kEqual, 0), Compare::missing("p/c")},
      {Op::put("p/c", "4"), Op::del("p/a", {.previous = true})},
      {Op::get(all)}};
  const TxnResponse won = must(client.txn(txn)), lost = must(client.txn(txn));
  ASSERT_TRUE(won.succeeded);
  EXPECT_EQ(text_of(won.responses[1]), "p/a=2 ");
  ASSERT_FALSE(lost.succeeded);
  EXPECT_EQ(text_of(lost.responses[0]), "p/b=3 p/c=4 ");
  EXPECT_EQ(must(client.del(all)).count, 2);

  ASSERT_OK(client.compact(won.revision));
  EXPECT_EQ(client.get(all, {.revision = first}).status().code, Code::kOutOfRange);
  EXPECT_EQ(client.put("", "v").status().to_string(),
            "InvalidArgument: etcdserver: key is not provided (endpoint " + server.endpoint() + ")");

  Options small = options_for(server.endpoints());
  small.max_send_bytes = small.max_receive_bytes = 1000;
  const Client limited = must(Client::connect(small));
  const Status too_large = limited.put("big", std::string(2000, 'x')).status();
  EXPECT_EQ(too_large.code, Code::kResourceExhausted);
  EXPECT_FALSE(too_large.outcome_unknown);
  ASSERT_OK(client.put("big", std::string(2000, 'x')));
  EXPECT_EQ(limited.get("big").status().code, Code::kResourceExhausted);
  // The write is applied, and only its response is too large.
  EXPECT_TRUE(limited.del("big", {.previous = true}).status().outcome_unknown);
}

TEST_P(Api, WatchesAndStreams) {
  const Members server(binary(), 1, {"--max-request-bytes=400000"});
  const Client client = client_for(server.endpoints());
  const std::string large(350000, 'x');
  for (const char* key : {"a", "b", "c", "d"}) ASSERT_OK(client.put(key, large));
  Watch watch = must(client.watch(KeyRange::from(""), {.previous = true}));
  const Revision deleted = must(client.del(KeyRange::from(""))).revision;
  const WatchBatch batch = must(watch.next());  // from several fragments
  ASSERT_EQ(batch.events.size(), 4u);
  EXPECT_EQ(batch.revision, deleted);
  EXPECT_EQ(batch.events[3].type, Event::Type::kDelete);
  EXPECT_TRUE(batch.events[3].previous.value().value == large);

  auto waiting = std::async(std::launch::async, [&] { return watch.next().status().code; });
  watch.cancel();
  EXPECT_EQ(waiting.get(), Code::kCanceled);
  Result<Watch> brief = client.watch("a", {}, {.timeout = 200ms});
  EXPECT_EQ((brief.ok() ? brief->next().status() : brief.status()).code, Code::kDeadlineExceeded);

  etcdserverpb::WatchCreateRequest request;
  request.set_key("a");
  const auto raw = must(WatchStream::open(client.connection(), request));
  ASSERT_OK(client.put("a", "1"));
  etcdserverpb::WatchResponse response;
  ASSERT_OK(raw->next(response));
  raw->request_progress();
  ASSERT_OK(raw->next(response));
  EXPECT_EQ(response.events_size(), 0);
  EXPECT_EQ(response.header().revision(), deleted + 1);

  const auto stream = must(client.connection()->stream("/etcdserverpb.Maintenance/Snapshot"));
  stream->write(etcdserverpb::SnapshotRequest());
  stream->close_writes();
  size_t bytes = 0;
  for (etcdserverpb::SnapshotResponse part; stream->read(part);) bytes += part.blob().size();
  ASSERT_OK(stream->status());
  EXPECT_GT(bytes, 1000u);
  EXPECT_FALSE(stream->write(etcdserverpb::SnapshotRequest()));
}

TEST_P(Api, SessionKeepsItsLeaseAndReportsTheLoss) {
  const Members server(binary(), 1);
  const Client client = client_for(server.endpoints());
  const auto ttl = test::kSanitized ? 10s : 2s;  // under ThreadSanitizer a call can take seconds
  const Session session = must(Session::open(client, ttl));
  ASSERT_OK(client.put("kept", "", {.lease = session.lease()}));
  const Lease unattended = must(client.grant(ttl));
  ASSERT_OK(client.put("dropped", "", {.lease = unattended.id}));
  ASSERT_TRUE(eventually([&] { return count(client, "dropped") == 0; }));
  EXPECT_EQ(client.renew(unattended.id).status().code, Code::kNotFound);
  EXPECT_EQ(client.lease_info(unattended.id).status().code, Code::kNotFound);
  EXPECT_EQ(must(client.lease_info(session.lease())).keys, std::vector<std::string>{"kept"});
  ASSERT_OK(session.status());

  ASSERT_OK(client.revoke(session.lease()));
  ASSERT_TRUE(eventually([&] { return session.lost().stop_requested(); }));
  EXPECT_EQ(session.status().message, "the lease has expired or was revoked");
  EXPECT_EQ(Lock::acquire(session, "l").status().code, Code::kAborted);

  const LeaseId left = must(client.grant(600s)).id;
  must(Session::adopt(client, left)).abandon();
  ASSERT_OK(Session::adopt(client, left));  // and destroyed
  EXPECT_EQ(client.lease_info(left).status().code, Code::kNotFound);
}

TEST_P(Api, LocksQueueFenceAndReportTheLoss) {
  const Members server(binary(), 1);
  const Client client = client_for(server.endpoints());
  const Session a = must(Session::open(client)), b = must(Session::open(client)),
                c = must(Session::open(client));
  Lock first = must(Lock::acquire(a, "l"));
  EXPECT_EQ(Lock::acquire(a, "l").status().code, Code::kFailedPrecondition);
  EXPECT_EQ(Lock::try_acquire(b, "l").status().code, Code::kAlreadyExists);
  EXPECT_EQ(Lock::acquire(b, "l", {.timeout = 200ms}).status().code, Code::kDeadlineExceeded);
  ASSERT_TRUE(eventually([&] { return count(client, "l/") == 1; }));

  std::stop_source stop;
  auto quitter = std::async(std::launch::async, [&] {
    return Lock::acquire(b, "l", {kLimit, stop.get_token()});
  });
  ASSERT_TRUE(eventually([&] { return count(client, "l/") == 2; }));
  auto waiter = std::async(std::launch::async, [&] { return Lock::acquire(c, "l", {kLimit}); });
  ASSERT_TRUE(eventually([&] { return count(client, "l/") == 3; }));
  stop.request_stop();
  EXPECT_EQ(quitter.get().status().code, Code::kCanceled);
  EXPECT_EQ(waiter.wait_for(100ms), std::future_status::timeout);
  EXPECT_TRUE(must(client.txn({{first.held()}})).succeeded);

  ASSERT_OK(client.del(first.key()));
  Lock second = must(waiter.get());
  EXPECT_GT(second.revision(), first.revision());
  EXPECT_TRUE(eventually([&] { return first.lost().stop_requested(); }));
  EXPECT_FALSE(must(client.txn({{first.held()}})).succeeded);
  ASSERT_OK(first.release());
  EXPECT_FALSE(second.lost().stop_requested());

  auto orphan = std::async(std::launch::async, [&] { return Lock::acquire(a, "l", {kLimit}); });
  ASSERT_TRUE(eventually([&] { return count(client, "l/") == 2; }));
  ASSERT_OK(client.revoke(a.lease()));
  EXPECT_EQ(orphan.get().status().code, Code::kAborted);
  ASSERT_OK(second.release());
  EXPECT_EQ(count(client, "l/"), 0);
}

TEST_P(Api, LocksAndElectionsWorkWithEtcdctl) {
  if (etcdctl("", {}).argv[0].empty()) GTEST_SKIP() << "etcdctl is not installed";
  const Members server(binary(), 1);
  const Client client = client_for(server.endpoints());
  const Session session = must(Session::open(client));
  const test::TempDir dir;

  Lock lock = must(Lock::acquire(session, "l"));
  test::Process locker(etcdctl(server.endpoint(), {"lock", "l"}), dir / "lock");
  ASSERT_TRUE(eventually([&] { return count(client, "l/") == 2; }));
  EXPECT_EQ(locker.out(), "");
  ASSERT_OK(lock.release());
  ASSERT_TRUE(eventually([&] { return !locker.out().empty(); }));
  EXPECT_EQ(Lock::try_acquire(session, "l").status().code, Code::kAlreadyExists);

  EXPECT_FALSE(must(current_leader(client, "e")).has_value());
  Leadership leadership = must(Leadership::campaign(session, "e", "one"));
  test::Process rival(etcdctl(server.endpoint(), {"elect", "e", "three"}), dir / "elect");
  ASSERT_TRUE(eventually([&] { return count(client, "e/") == 2; }));
  std::string seen;
  const auto step = [&](const KeyValue& leader) {
    seen.append(leader.value).append(" ");
    if (leader.value == "one") {
      EXPECT_TRUE(leadership.proclaim("two").ok());
      EXPECT_TRUE(leadership.release().ok());
    }
    return leader.value != "three";
  };
  ASSERT_OK(observe_leader(client, "e", step, {kLimit}));
  EXPECT_EQ(seen, "one two three ");
  EXPECT_TRUE(eventually([&] { return rival.out().ends_with("three\n"); }));
  EXPECT_EQ(leadership.proclaim("four").code, Code::kAborted);
  EXPECT_EQ(must(current_leader(client, "e")).value().value, "three");
}

TEST_P(Api, LogsInAgainWhenTheTokenIsRefused) {
  const Members server(binary(), 1, {"--bcrypt-cost=4"});
  Relay relay(server.port());
  Options options = options_for({relay.endpoint()});
  options.user = "root";
  options.password = "secret";
  const Client client = must(Client::connect(options));
  const auto auth = [&](const std::string& method, const Message& request) {
    etcdserverpb::AuthEnableResponse header;
    return client.connection()->call("/etcdserverpb.Auth/" + method, request, header);
  };
  etcdserverpb::AuthUserAddRequest user;
  user.set_name("root");
  user.set_password("secret");
  ASSERT_OK(auth("UserAdd", user));
  etcdserverpb::AuthUserGrantRoleRequest grant;
  grant.set_user("root");
  grant.set_role("root");
  ASSERT_OK(auth("UserGrantRole", grant));
  ASSERT_OK(auth("AuthEnable", etcdserverpb::AuthEnableRequest()));
  ASSERT_OK(client.put("k", "1"));

  // A change of password, even to the same one, invalidates the user's tokens.
  etcdserverpb::AuthUserChangePasswordRequest change;
  change.set_name("root");
  change.set_password("secret");
  ASSERT_OK(auth("UserChangePassword", change));
  ASSERT_OK(client.put("k", "2"));
  ASSERT_OK(auth("UserChangePassword", change));
  Watch watch = must(client.watch("k", {}, {kLimit}));
  ASSERT_OK(auth("UserChangePassword", change));
  relay.set(Relay::Mode::kRefuse);
  options.endpoints = server.endpoints();
  ASSERT_OK(must(Client::connect(options)).put("k", "3"));
  relay.set(Relay::Mode::kForward);
  EXPECT_EQ(must(watch.next()).events.at(0).kv.version, 3);

  etcdserverpb::AuthenticateRequest login;
  login.set_name("root");
  login.set_password("secret");
  etcdserverpb::AuthenticateResponse token;
  ASSERT_OK(client.connection()->call("/etcdserverpb.Auth/Authenticate", login, token));
  Options with_token = options_for(server.endpoints());
  with_token.token = token.token();
  ASSERT_OK(must(Client::connect(with_token)).get("k"));
  options.password = "wrong";
  const Status refused = must(Client::connect(options)).put("k", "4").status();
  EXPECT_EQ(refused.message, "etcdserver: authentication failed, invalid user ID or password");
  EXPECT_FALSE(refused.outcome_unknown);
  const Code anonymous = client_for(server.endpoints()).watch("k").status().code;
  EXPECT_TRUE(anonymous == Code::kPermissionDenied || anonymous == Code::kInvalidArgument);
}

}  // namespace
}  // namespace quorate::client
