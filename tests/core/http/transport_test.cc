// HTTP/1.1 and plain HTTP/2 on fake connections: framing, limits, timeouts and memory.
#include <gtest/gtest.h>

#include "support/http/rig.h"
#include "support/transport/raw_http2.h"

namespace quorate::test {
namespace {

constexpr uint64_t kSecond = 1'000'000'000, kMiB = 1u << 20;

TEST(Http1, MatchesMethodsButNotTheOtherTransports) {
  using plugin::Match;
  HttpRig rig;
  const auto match = [&](std::string_view first, std::string_view alpn = "") {
    return rig.transport()->match(view(first), view(alpn));
  };
  EXPECT_EQ(match("GET /"), Match::kYes);
  EXPECT_EQ(match("PROPFIND /", "http/1.1"), Match::kYes);
  EXPECT_EQ(match("PRI"), Match::kNeedMore);
  EXPECT_EQ(match(kPreface), Match::kNo);
  EXPECT_EQ(match("quorTCP\n"), Match::kNo);
  EXPECT_EQ(match("\x16\x03\x01"), Match::kNo);
  EXPECT_EQ(match("GET /", "h2"), Match::kNo);
}

TEST(Http1, PipelinedRequestsAreServedInOrderHoweverTheyAreSplit) {
  const std::string input = post("/echo", "first") + "\r\n" + post_head("/echo", kChunked) + chunk("sec") +
                            "3;ext=1\r\nond\r\n0\r\nTrailer: x\r\n\r\n" + post_head("/echo", kChunked) +
                            chunk("") + post("/nothing", "skipped") + get("http://h/echo");
  const std::string whole = HttpRig().send(input);
  size_t at = 0;
  for (const char* part : {"POST first", "POST second", "\nPOST HTTP", "404 page not found", "\nGET "}) {
    at = whole.find(part, at);
    ASSERT_NE(at, std::string::npos) << part << " in " << whole;
  }
  for (uint64_t piece : {1, 2, 7}) {
    HttpRig rig;
    std::string output;
    for (size_t i = 0; i < input.size(); i += piece) output += rig.send(input.substr(i, piece));
    EXPECT_EQ(output, whole) << piece;
    EXPECT_FALSE(rig.client->close_asked());
    EXPECT_EQ(rig.client->charged(), 0);
  }
}

TEST(Http1, APipelinedRequestWaitsForTheSlowOneBeforeIt) {
  HttpRig rig;
  EXPECT_EQ(rig.send(get("/later") + get("/echo")), "");
  rig.waiting.at(0)->respond(204, "", "");
  const std::string output = rig.receive();
  EXPECT_EQ(status_of(output), "204");
  EXPECT_EQ(body_of(body_of(output)), "GET ");
}

TEST(Http1, KeepAliveFollowsTheVersionAndTheConnectionHeader) {
  const std::pair<std::string, bool> kCases[] = {
      {get("/echo"), false},
      {get("/echo", "Connection: close\r\n"), true},
      {"GET /echo HTTP/1.0\r\n\r\n", true},
      {"GET /echo HTTP/1.0\r\nConnection: keep-alive\r\n\r\n", false}};
  for (const auto& [input, closes] : kCases) {
    HttpRig rig;
    const std::string output = rig.send(input);
    EXPECT_EQ(body_of(output), "GET ") << input;
    EXPECT_EQ(has(output, "Connection: close"), closes) << input;
    EXPECT_EQ(rig.client->close_asked(), closes) << input;
  }
}

TEST(Http1, HeadGetsTheLengthAndNoBody) {
  const std::string output = HttpRig().send("HEAD /echo HTTP/1.1\r\nHost: h\r\n\r\n");
  EXPECT_TRUE(has(output, "Content-Length: 5\r\n"));
  EXPECT_EQ(body_of(output), "");
}

TEST(Http1, ContinueIsSentOnlyIfTheBodyIsWanted) {
  const std::string expect = "Expect: 100-continue\r\nContent-Length: 2\r\n";
  HttpRig rig;
  EXPECT_EQ(rig.send(post_head("/echo", expect)), "HTTP/1.1 100 Continue\r\n\r\n");
  EXPECT_EQ(body_of(rig.send("hi")), "POST hi");
  EXPECT_EQ(status_of(rig.send(post_head("/nothing", expect))), "404");
  EXPECT_TRUE(rig.client->close_asked()) << "the client may or may not send the body";
}

TEST(Http1, MalformedRequestsAreRefusedWithTheCause) {
  std::string many;
  for (int i = 0; i < 300; ++i) many += "A: b\r\n";
  const std::tuple<std::string, const char*, const char*> kCases[] = {
      {"GET /echo HTTP/3.0\r\n\r\n", "400", "bad version"},
      {"GET /echo HTTP/1.1\nHost: h\n\n", "400", "CR LF"},
      {"GET /echo HTTP/1.1\r\n\r\n", "400", "Host"},
      {get("/echo", "Host: again\r\n"), "400", "Host"},
      {get("/echo", "Bad Name: x\r\n"), "400", "bad field"},
      {get("/echo", "A: b\r\n folded\r\n"), "400", "next line"},
      {post("/echo", "x", "Content-Length: 2\r\n"), "400", "Content-Length"},
      {post("/echo", "x", kChunked), "400", "Transfer-Encoding"},
      {post_head("/echo", "Transfer-Encoding: gzip\r\n"), "400", "Transfer-Encoding"},
      {post_head("/echo", "Content-Length: -1\r\n"), "400", "Content-Length"},
      {post_head("/echo", kChunked) + "zz\r\n", "400", "bad chunk"},
      {post_head("/echo", kChunked) + "1;" + std::string(9000, 'x'), "400", "chunk header"},
      {post_head("/echo", "Content-Length: 9000000\r\n"), "413", "--max-request-bytes"},
      {post_head("/echo", kChunked) + chunk(std::string(3 * kMiB, 'x')), "413", "--max-request-bytes"},
      {get("/echo", "Expect: nothing\r\n"), "417", "Expect"},
      {"GET /" + std::string(20'000, 'x'), "431", "16384 bytes"},
      {get("/echo", many), "431", "256"},
      {get("/v3/watch", "Connection: Upgrade\r\nUpgrade: websocket\r\n"), "400", "Sec-WebSocket-Version"},
  };
  for (const auto& [input, status, cause] : kCases) {
    SCOPED_TRACE(input.substr(0, 100));
    HttpRig rig;
    const std::string output = rig.send(input, 60'000);
    ASSERT_EQ(status_of(output), status);
    EXPECT_TRUE(has(body_of(output), cause)) << output;
    EXPECT_TRUE(rig.client->close_asked());
    EXPECT_LT(rig.client->peak_charge(), 3 * kMiB);
  }
}

TEST(Http1, ASlowHeadTimesOutAndAnIdleConnectionDoesNot) {
  HttpRig rig;
  rig.send(get("/echo"), 5);
  rig.client->advance(3600 * kSecond);
  rig.send("GET /echo HT");
  rig.client->advance(9 * kSecond);
  EXPECT_EQ(rig.send("TP/1.1\r\n"), "");
  rig.client->advance(kSecond);
  EXPECT_EQ(status_of(rig.receive()), "408");
  EXPECT_TRUE(rig.client->close_asked());
}

TEST(Http1, AStreamIsChunkedAndPaced) {
  HttpRig rig;
  rig.send(get("/later"));
  gateway::Exchange& exchange = *rig.waiting.at(0);
  exchange.begin(200, "text/plain", {{"x-etcd-index", "7\r\nInjected: 1"}});
  const std::string head = rig.receive();
  EXPECT_TRUE(has(head, "X-Etcd-Index: 7  Injected: 1\r\n")) << head;
  const std::string part(10'000, 'p');
  int left = 1000;
  const auto produce = [&] {
    for (; left > 0 && !exchange.is_congested(); --left) exchange.write(part);
    if (left == 0) exchange.finish();
  };
  exchange.set_on_writable(produce);
  produce();
  rig.client->turn();
  EXPECT_GT(left, 980) << "the client reads nothing";
  std::string expected;
  for (int i = 0; i < 1000; ++i) expected += chunk(part);
  EXPECT_TRUE(rig.receive() == expected + chunk(""));
  EXPECT_LT(rig.client->peak_charge(), 100'000);
}

TEST(Http1, ARequestIsCancelledWhenItsClientLeaves) {
  for (const bool is_streaming : {false, true}) {
    HttpRig rig;
    int cancelled = 0;
    rig.send(get("/later"));
    rig.waiting.at(0)->set_on_cancel([&] { ++cancelled; });
    if (is_streaming) rig.waiting[0]->begin(200, "");
    rig.client->eof();
    rig.receive();
    EXPECT_EQ(cancelled, is_streaming ? 1 : 0) << "a client that has only shut down its side may still wait";
    rig.client->advance(kSecond);
    ASSERT_TRUE(rig.client->close_asked());
    rig.client->lose();
    EXPECT_EQ(cancelled, 1);
    EXPECT_FALSE(rig.waiting[0]->is_open());
    rig.waiting[0]->respond(200, "", "nobody reads this");
  }
}

TEST(Http1, ARequestIsCancelledAtOnceWhenItsClientGivesUpWaiting) {
  HttpRig rig;
  int cancelled = 0;
  rig.send(get("/later"));
  rig.waiting.at(0)->set_on_cancel([&] { ++cancelled; });
  rig.client->advance(kSecond / 10);
  rig.client->eof();
  rig.receive();
  EXPECT_EQ(cancelled, 1);
}

TEST(Http1, AClientThatShutsDownItsSideGetsItsResponse) {
  HttpRig rig;
  rig.send(get("/later"));
  rig.client->eof();
  rig.waiting.at(0)->respond(200, "", "late");
  EXPECT_EQ(body_of(rig.receive()), "late");
  EXPECT_TRUE(rig.client->close_asked() && !rig.client->aborted());
}

TEST(Http1, DrainCompletesTheRunningRequest) {
  HttpRig rig;
  rig.send(get("/later") + get("/echo"));
  rig.client->session()->drain();
  rig.receive();
  EXPECT_FALSE(rig.client->close_asked());
  rig.waiting.at(0)->respond(200, "", "last");
  const std::string output = rig.receive();
  EXPECT_TRUE(has(output, "Connection: close"));
  EXPECT_EQ(body_of(output), "last");
  EXPECT_TRUE(rig.client->close_asked());
}

TEST(Http1, AClientThatReadsNothingIsNotReadEither) {
  HttpRig rig;
  const std::string input = post("/echo", std::string(1000, 'x'));
  int sent = 0;
  for (; sent < 1000 && !rig.client->is_paused(); ++sent) {
    rig.client->feed(input);
    rig.client->turn();
  }
  EXPECT_LT(sent, 100);
  EXPECT_LT(rig.client->peak_charge(), 20'000);
  EXPECT_EQ(rig.receive().size(), sent * HttpRig().send(input).size());
  EXPECT_FALSE(rig.client->is_paused());
}

TEST(Http1, AResponseOverTheBudgetAbortsTheConnection) {
  HttpRig rig;
  rig.client->set_budget(kMiB);
  rig.send(get("/later"));
  rig.waiting.at(0)->respond(200, "", std::string(2 * kMiB, 'x'));
  EXPECT_EQ(rig.receive(), "");
  EXPECT_TRUE(rig.client->aborted());
}

TEST(Http1, StalledBodiesShareOneBudgetAndYieldToOthers) {
  HttpRig rig;
  std::vector<FakeConnection*> stalled;
  const std::string piece(4096, 'x');
  std::vector<int> pieces_left(40, 250);
  const auto send_more = [&](size_t i) {
    rig.client = stalled[i];
    for (; pieces_left[i] > 0 && !rig.client->is_paused(); --pieces_left[i]) rig.send(piece);
  };
  for (size_t i = 0; i < pieces_left.size(); ++i) {
    stalled.push_back(rig.reconnect());
    rig.send(post_head("/echo", "Content-Length: 2000000\r\n"));
    send_more(i);
  }
  int64_t held = 0;
  for (FakeConnection* connection : stalled) held += connection->charged();
  EXPECT_LT(held, 8 * kMiB);
  rig.reconnect();
  EXPECT_EQ(body_of(rig.send(post("/echo", "small"))), "POST small");
  for (int look = 0; look < 30; ++look) {
    for (size_t i = 0; i < stalled.size(); ++i) {
      stalled[i]->advance(kSecond / 10);
      send_more(i);
    }
  }
  rig.client = stalled[0];
  EXPECT_EQ(status_of(rig.receive()), "503");
  EXPECT_FALSE(stalled.back()->is_paused());
}

TEST(WebSocket, CarriesAStream) {
  HttpRig rig;
  rig.server.hook = [](ServerSide& call) { call.writer->request(9); };
  const std::string head = rig.send(
      get("/v3/lease/keepalive", std::string(kUpgrade) + "Sec-WebSocket-Protocol: Bearer, t0ken\r\n"));
  EXPECT_EQ(status_of(head), "101");
  EXPECT_TRUE(has(head, "Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n") && has(head, "Protocol: Bearer\r\n"))
      << head;
  ServerSide& call = *rig.server.calls.at(0);
  EXPECT_EQ(call.metadata, (Metadata{{"authorization", "t0ken"}}));
  const std::string frames = websocket_frame(0x01, "{\"ID\"") + websocket_frame(0x89, "ping") +
                             websocket_frame(0x80, ":5}\n") + websocket_frame(0x81, "{\"ID\":6}");
  EXPECT_EQ(rig.send(frames, 1), "\x8a\x04ping");
  EXPECT_EQ(call.reader->messages, (std::vector<std::string>{"\x08\x05", "\x08\x06"}));
  write(call.writer.get(), "\x10\x05");
  EXPECT_EQ(rig.receive(), "\x81\x15{\"result\":{\"ID\":\"5\"}}");
  EXPECT_EQ(rig.send(websocket_frame(0x88, "")), "\x88\x02\x03\xe8");
  EXPECT_EQ(call.reader->cause, plugin::EndCause::kCancelled);
  EXPECT_TRUE(rig.client->close_asked());
}

TEST(WebSocket, RepliesWaitForTheEndOfAFrame) {
  const std::string reason(1 << 20, 'r'), json = R"({"result":{"cancel_reason":")" + reason + "\"}}";
  for (const auto& [first, reply] :
       {std::pair<uint8_t, std::string>{0x89, "\x8a\x02hi"}, {0x88, "\x88\x02hi"}}) {
    HttpRig rig;
    rig.send(get("/v3/watch", kUpgrade));
    write(rig.server.calls.at(0)->writer.get(), "\x32\x80\x80\x40" + reason);
    const std::string output = rig.send(websocket_frame(first, "hi"));
    EXPECT_EQ(output.substr(0, 2), "\x81\x7f");
    EXPECT_TRUE(output.substr(10) == json + reply);
  }
}

TEST(WebSocket, InvalidFramesCloseTheConnection) {
  for (const std::string& input :
       {std::string("\x81\x01x"), websocket_frame(0xc1, "x"), websocket_frame(0x83, "x"),
        websocket_frame(0x80, "x"), websocket_frame(0x09, "x")}) {
    HttpRig rig;
    rig.send(get("/v3/watch", kUpgrade));
    EXPECT_EQ(rig.send(input).substr(2, 2), "\x03\xea") << "close code 1002";
    EXPECT_TRUE(rig.client->close_asked() && rig.server.calls.at(0)->reader->ended);
  }
}

TEST(WebSocket, UnreadPongsAreBounded) {
  HttpRig rig;
  rig.send(get("/v3/watch", kUpgrade));
  const std::string ping = websocket_frame(0x89, std::string(100, 'p'));
  for (int i = 0; i < 10'000 && !rig.client->is_paused(); ++i) {
    rig.client->feed(ping);
    rig.client->turn();
  }
  EXPECT_TRUE(rig.client->is_paused());
  EXPECT_LT(rig.client->peak_charge(), 30'000);
}

class Http2 : public testing::Test {
 protected:
  Http2() {
    nghttp2_hd_inflate_new(&inflater_);
    send(std::string(kPreface) + frame(kSettings, 0, 0) + frame(kSettings, kAck, 0));
  }
  ~Http2() override { nghttp2_hd_inflate_del(inflater_); }

  static std::string head(uint32_t stream, const std::string& path, Fields more = {}, uint8_t flags = 0) {
    more.insert(more.begin(), {{":path", path}, {"content-type", ""}});
    return headers(stream, request(more), kEndHeaders | flags);
  }
  void send(const std::string& input) {
    std::string output = rig.send(input);
    parse_frames(&output, inflater_, &frames_);
  }
  // "200 body", then " END" or " RESET".
  std::string response(uint32_t stream) const {
    std::string all;
    for (const Frame& f : frames_) {
      if (f.stream != stream || f.type == kWindowUpdate) continue;
      if (f.type == kHeaders) all += f.get(":status") + " ";
      if (f.type == kData) all += f.payload;
      if (f.type == kRstStream ? f.number() != 0 : (f.flags & kEndStream) != 0)
        all += f.type == kRstStream ? " RESET" : " END";
    }
    return all;
  }

  HttpRig rig{kGrpc};

 private:
  nghttp2_hd_inflater* inflater_ = nullptr;
  std::vector<Frame> frames_;
};

TEST_F(Http2, PlainRequestsAndGrpcShareAConnection) {
  send(head(1, "/echo", {{"expect", "100-continue"}}) + headers(3, request()) + frame(kData, 0, 1, "in ") +
       frame(kData, kEndStream, 1, "two") + head(5, "/nothing", {{":method", "GET"}}, kEndStream) +
       head(7, "/echo", {{":method", "HEAD"}}, kEndStream));
  EXPECT_EQ(response(1), "100 200 POST in two END");
  EXPECT_EQ(rig.server.calls.at(0)->method, "/p.S/M");
  EXPECT_EQ(response(5), "404 404 page not found\n END");
  EXPECT_EQ(response(7), "200  END");
  EXPECT_EQ(rig.client->session()->open_calls(), 1u);
}

TEST_F(Http2, StreamsEndAbortAndCancel) {
  send(head(1, "/later", {}, kEndStream) + head(3, "/later", {}, kEndStream) +
       head(5, "/later", {}, kEndStream));
  bool cancelled = false;
  rig.waiting.at(2)->set_on_cancel([&] { cancelled = true; });
  for (const char* part : {"a", "b"}) {
    for (const auto& exchange : rig.waiting) {
      exchange->begin(200, "text/plain");
      exchange->write(part);
    }
    send("");
  }
  rig.waiting[0]->finish();
  rig.waiting[1]->abort();
  send(frame(kRstStream, 0, 5, u32(8)));
  EXPECT_EQ(response(1), "200 ab END");
  EXPECT_EQ(response(3), "200 ab RESET");
  EXPECT_TRUE(cancelled);
  EXPECT_EQ(rig.client->charged(), 0);
}

TEST_F(Http2, ObjectsOfARequestStreamWaitForCredit) {
  send(head(1, "/v3/lease/keepalive") + frame(kData, 0, 1, "{\"ID\":1}\n{\"ID\"") +
       frame(kData, kEndStream, 1, ":2}"));
  ServerSide& call = *rig.server.calls.at(0);
  EXPECT_EQ(call.reader->order(), "message");
  call.writer->request(1);
  send("");
  EXPECT_EQ(call.reader->order(), "message message half_close");
}

TEST_F(Http2, ABodyOverTheLimitIsRefused) {
  send(head(1, "/echo", {{"content-length", "9000000"}}) + head(3, "/echo"));
  EXPECT_TRUE(response(1).starts_with("413 ")) << response(1);
  const std::string data = frame(kData, 0, 3, std::string(16'000, 'x'));
  for (int i = 0; i < 200 && response(3).empty(); ++i) send(data);
  EXPECT_TRUE(response(3).starts_with("413 ")) << response(3);
  EXPECT_EQ(rig.client->session()->open_calls(), 1u) << "a body of known length may still be sent";
  for (int i = 0; i < 200; ++i) send(frame(kData, i == 199 ? kEndStream : 0, 1, std::string(16'000, 'x')));
  EXPECT_TRUE(response(1).ends_with(" END")) << response(1);
  EXPECT_LT(rig.client->peak_charge(), 3 * kMiB);
  EXPECT_EQ(rig.client->session()->open_calls(), 0u);
}

}  // namespace
}  // namespace quorate::test
