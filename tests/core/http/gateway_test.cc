// The router and the JSON gateway, with the test as the server.
#include <gtest/gtest.h>

#include "api/messages.h"
#include "api/method.h"
#include "support/http/rig.h"
#include "support/to_json.h"
#include "wire/codec.h"
#include "wire/json.h"

namespace quorate::test {
namespace {

using plugin::ListenerRole;

TEST(Router, RoutesByRoleAndLongestPath) {
  HttpRig rig;
  for (const char* path : {"/a", "/a/", "/a/b/"})
    rig.router.add(ListenerRole::kPeer, path, [path](const auto& e) {
      e->respond(200, "", std::string(path).append(" ").append(e->path()));
    });
  EXPECT_EQ(status_of(rig.send(get("/a"))), "404");
  rig.reconnect(ListenerRole::kPeer);
  EXPECT_EQ(body_of(rig.send(get("/a?x"))), "/a /a");
  EXPECT_EQ(body_of(rig.send(get("/a/b"))), "/a/ /a/b");
  EXPECT_EQ(body_of(rig.send(get("/a/b/c%20d+"))), "/a/b/ /a/b/c d+");
  EXPECT_EQ(status_of(rig.send(get("/ab"))), "404");
  EXPECT_EQ(status_of(rig.send(get("/a/%zz"))), "400");
  const std::string gateway = rig.send(post("/v3/kv/put", "{}"));
  EXPECT_EQ(status_of(gateway), "404") << "the client API is not served to peers";
  EXPECT_FALSE(has(gateway, "Access-Control"));
}

TEST(Router, ARouteSeesParametersAndHeaders) {
  HttpRig rig;
  rig.send(get("/later?exclude=A%26B&verbose&&exclude=c+d&bad=%", "X-Name: Value\r\n"));
  const gateway::Exchange& exchange = *rig.waiting.at(0);
  EXPECT_EQ(exchange.parameter("exclude"), (std::vector<std::string>{"A&B", "c d"}));
  EXPECT_EQ(exchange.parameter("verbose"), std::vector<std::string>{""});
  EXPECT_TRUE(exchange.parameter("bad").empty());
  EXPECT_EQ(exchange.header("x-name"), "Value");
}

TEST(Router, CorsAllowsListedOriginsOnly) {
  HttpRig rig(kHttp, {{"https://ui"}, {"h"}});
  EXPECT_TRUE(
      has(rig.send(get("/echo", "Origin: https://ui\r\n")), "Access-Control-Allow-Origin: https://ui\r\n"));
  EXPECT_FALSE(has(rig.send(get("/echo", "Origin: https://other\r\n")), "Access-Control"));
  EXPECT_EQ(status_of(rig.send(get("/v3/watch", std::string(kUpgrade) + "Origin: https://other\r\n"))),
            "403");
  EXPECT_EQ(status_of(rig.send(get("/v3/watch", std::string(kUpgrade) + "Origin: http://h:1\r\n"))), "101");
}

TEST(Router, TheHostWhitelistAppliesWithoutTls) {
  HttpRig rig(kHttp, {{}, {"::1", "known"}});
  const auto status = [&](const std::string& host) {
    return status_of(rig.send("GET /echo HTTP/1.1\r\nHost: " + host + "\r\n\r\n"));
  };
  for (const char* host : {"known", "known:2379", "[::1]:2379"}) EXPECT_EQ(status(host), "200") << host;
  for (const char* host : {"known.example", "", "other:2379"}) EXPECT_EQ(status(host), "421") << host;
  rig.client->mutable_info().secure = 1;
  EXPECT_EQ(status("other"), "200");
}

TEST(Gateway, HeadersBecomeMetadataAndADeadline) {
  HttpRig rig;
  rig.send(post("/v3beta/kv/put", "\xef\xbb\xbf{\"key\":\"YQ==\"}\r\n",
                "Authorization: Bearer t\r\nGrpc-Metadata-Hasleader: true\r\nGrpc-Metadata-X-Bin: AP8=\r\n"
                "Grpc-Timeout: 3S\r\nCookie: no\r\n"));
  const ServerSide& call = *rig.server.calls.at(0);
  EXPECT_EQ(call.method, "/etcdserverpb.KV/Put");
  EXPECT_EQ(call.metadata,
            (Metadata{{"authorization", "t"}, {"hasleader", "true"}, {"x-bin", std::string("\0\xff", 2)}}));
  EXPECT_EQ(call.deadline_ns, rig.client->now_ns() + 3'000'000'000);
  EXPECT_EQ(call.reader->messages, std::vector<std::string>{"\x0a\x01"
                                                            "a"});
}

TEST(Gateway, AForeignPageCannotUseTheClientCertificate) {
  const std::pair<const char*, bool> kCases[] = {{"", true},
                                                 {"Origin: https://h:1\r\n", true},
                                                 {"Origin: https://ui\r\n", true},
                                                 {"Origin: https://other\r\nAuthorization: t\r\n", true},
                                                 {"Origin: https://other\r\nAuthorization: Bearer\r\n", true},
                                                 {"Origin: https://other\r\nAuthorization:\r\n", false},
                                                 {"Origin: https://other\r\n", false},
                                                 {"Origin: null\r\n", false}};
  for (const auto& [headers, is_served] : kCases) {
    HttpRig rig(kHttp, {{"*", "https://ui"}, {}});
    rig.auth_enabled = true;
    rig.client->mutable_info().principal = view("root");
    EXPECT_EQ(status_of(rig.send(post("/v3/kv/put", "{}", headers))), is_served ? "" : "403") << headers;
    EXPECT_EQ(rig.server.count, is_served ? 1u : 0u) << headers;
  }
}

TEST(Gateway, ATokenThatNobodyVerifiesDoesNotAdmitAForeignPage) {
  const std::string foreign = "Origin: https://other\r\n";
  for (const std::string& request :
       {get("/v3/kv/range", kUpgrade + foreign + "Sec-WebSocket-Protocol: Bearer, x\r\n"),
        post("/v3/kv/range", "{}", foreign + "Authorization: x\r\n")}) {
    for (const char* common_name : {"client", ""}) {
      HttpRig rig(kHttp, {.requires_certificates = true});
      rig.client->mutable_info().secure = 1;
      rig.client->mutable_info().principal = view(common_name);
      EXPECT_EQ(status_of(rig.send(request)), "403") << request;
      EXPECT_EQ(rig.server.count, 0u) << request;
    }
  }
}

TEST(Gateway, AnErrorTextStaysText) {
  HttpRig rig;
  rig.server.refuse_reader = true;
  rig.server.hook = [](ServerSide& call) { finish(call.writer.get(), 16, "a\"b\r\nSet-Cookie: x"); };
  const std::string output = rig.send(post("/v3/kv/put", "{}"));
  EXPECT_EQ(status_of(output), "401");
  EXPECT_TRUE(has(output, "Www-Authenticate: a\"b  Set-Cookie: x\r\n")) << output;
  EXPECT_EQ(body_of(output), R"({"code":16,"message":"a\"b\r\nSet-Cookie: x"})");
  EXPECT_FALSE(rig.client->close_asked());
}

TEST(Gateway, AStreamHasOneChunkPerMessageAndEndsWithItsError) {
  HttpRig rig;
  rig.send(post_head("/v3/lease/keepalive", kChunked) + chunk("{\"ID\":1,\"x\":\"}\\\"{\"}  {\"I"));
  ServerSide& call = *rig.server.calls.at(0);
  write(call.writer.get(), "\x10\x01");
  EXPECT_EQ(body_of(rig.receive()), chunk("{\"result\":{\"ID\":\"1\"}}\n"));
  rig.send(chunk("D\":2}") + chunk("{oops}"));
  EXPECT_EQ(call.reader->messages.size(), 1u) << "the server has asked for no more";
  call.writer->request(2);
  EXPECT_EQ(
      rig.receive(),
      chunk(
          R"({"error":{"code":3,"message":"invalid character 'o' looking for beginning of object key string"}})"
          "\n") +
          chunk(""));
  EXPECT_EQ(call.reader->order(), "message message end");
}

TEST(Gateway, QueuedMessagesKeepTheirChunksAndPrecedeTheError) {
  HttpRig rig;
  rig.send(post("/v3/watch", "{}"));
  ServerSide& call = *rig.server.calls.at(0);
  std::string expected;
  for (const size_t size : {300'000, 1, 70'001, 2}) {
    const std::string value(size, 'v');
    const api::KeyValue kv{.key = "k", .value = value};
    const api::Event event{.kv = &kv};
    const api::WatchResponse response{.events = {&event, 1}};
    write(call.writer.get(), wire::encode_to_string(response));
    expected += chunk(test::to_json(response).insert(0, "{\"result\":").append("}\n"));
  }
  EXPECT_GT(call.writer->queued_bytes(), 370'000u);
  EXPECT_LT(rig.client->charged(), 400'000) << "most of it is not JSON yet";
  finish(call.writer.get(), 14, "stopped");
  expected += chunk("{\"error\":{\"code\":14,\"message\":\"stopped\"}}\n") + chunk("");
  EXPECT_TRUE(body_of(rig.receive()) == expected);
  EXPECT_EQ(call.reader->order(), "message half_close end");
  EXPECT_EQ(rig.client->charged(), 0);
}

TEST(Gateway, AStreamTakesOnlyObjects) {
  for (const uint64_t piece : {1, 1000}) {
    const std::string output = HttpRig().send(post("/v3/watch", "\"text\""), piece);
    EXPECT_EQ(status_of(output), "400");
    EXPECT_TRUE(has(output, "must be a JSON object")) << output;
  }
}

TEST(Gateway, EveryRouteReachesItsMethod) {
  HttpRig rig;
  rig.server.hook = [](ServerSide& call) { finish(call.writer.get(), 5, call.method); };
  for (const api::Method& method : api::etcd_methods()) {
    for (const std::string_view path : method.gateway) {
      if (path.empty()) continue;
      EXPECT_TRUE(has(rig.send(post(std::string(path), "{}")), method.path)) << path;
    }
  }
  EXPECT_EQ(rig.server.count, 51u);
}

TEST(Gateway, DeepNestingIsRefused) {
  std::string nested;
  for (int i = 0; i < 20'000; ++i) nested += R"({"success":[{"request_txn":)";
  for (const std::string& json : {nested, "{\"x\":" + std::string(1'000'000, '[')}) {
    const std::string output = HttpRig().send(post("/v3/kv/txn", json));
    EXPECT_EQ(status_of(output), "400");
    EXPECT_TRUE(has(output, "recursion depth")) << output;
  }
}

TEST(Gateway, ALongResponseIsConvertedPieceByPiece) {
  const std::string value(1000, '\xfe');
  const std::vector<api::KeyValue> kvs(5, {.key = "key", .version = 1, .value = value});
  const api::RangeResponse response{.kvs = {kvs.data(), kvs.size()}, .count = 5};
  const std::string binary = wire::encode_to_string(response);
  for (const bool completes : {true, false}) {
    HttpRig rig;
    rig.send("POST /v3/kv/range HTTP/1.0\r\n\r\n");
    plugin::ServerWriter* writer = rig.server.calls.at(0)->writer.get();
    auto* message = static_cast<plugin::LongMessage*>(writer->query(plugin::LongMessage::kId));
    message->begin(binary.size());
    for (size_t at = 0; at < (completes ? binary.size() : 100); at += 7) {
      const plugin::Buffer piece = buffer(std::string_view(binary).substr(at, 7));
      message->piece({&piece, 1});
    }
    const std::string output = rig.receive();
    finish(writer, completes ? 0 : 11);
    rig.receive();
    EXPECT_EQ(body_of(output) == test::to_json(response), completes);
    EXPECT_EQ(rig.client->aborted(), !completes);
  }
}

TEST(Gateway, LargePiecesAreConvertedOnWorkers) {
  const std::string value(1000, '\xfe');
  const std::vector<api::KeyValue> kvs(300, {.key = "key", .version = 1, .value = value});
  const api::RangeResponse response{.kvs = {kvs.data(), kvs.size()}, .count = 300};
  const std::string binary = wire::encode_to_string(response);
  for (const bool client_stays : {true, false}) {
    HttpRig rig;
    rig.send("POST /v3/kv/range HTTP/1.0\r\n\r\n");
    plugin::ServerWriter* writer = rig.server.calls.at(0)->writer.get();
    auto* message = static_cast<plugin::LongMessage*>(writer->query(plugin::LongMessage::kId));
    message->begin(binary.size());
    for (size_t at = 0; at < binary.size(); at += 80'000) {
      const plugin::Buffer piece = buffer(std::string_view(binary).substr(at, 80'000));
      message->piece({&piece, 1});
    }
    EXPECT_GE(writer->queued_bytes(), binary.size());
    finish(writer, 0);
    std::string output = rig.receive();
    ASSERT_EQ(rig.workers.offloaded(Lane::kEncode), 1u);
    if (!client_stays) rig.client->lose();
    while (rig.workers.offloaded(Lane::kEncode) != 0) {
      rig.workers.run_until_idle();
      output += rig.receive();
    }
    EXPECT_TRUE(body_of(output) == (client_stays ? test::to_json(response) : "{"));
  }
}

}  // namespace
}  // namespace quorate::test
