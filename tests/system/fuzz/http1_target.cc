// Any bytes on a connection of transport-http. The first byte chooses the size of the pieces in which they
// arrive. The responses must not depend on it.
#include <gtest/gtest.h>

#include "support/http/rig.h"
#include "system/fuzz/target.h"

namespace quorate::fuzz {
namespace {

std::vector<std::string> seeds() {
  const std::string chunked =
      test::post_head("/echo", test::kChunked) + test::chunk("one") + "3;a=\"b\"\r\ntwo\r\n0\r\nT: 1\r\n\r\n";
  const std::string frames = test::websocket_frame(0x01, "{\"ID\"") + test::websocket_frame(0x89, "ping") +
                             test::websocket_frame(0x80, ":5}") + test::websocket_frame(0x88, "");
  return {"\1" + test::post("/echo", "body") + test::get("/echo?a=%20", "Origin: null\r\n") + chunked,
          "\5" + chunked + "HEAD http://h/echo HTTP/1.0\r\nConnection: keep-alive\r\n\r\n",
          "\2" + test::post("/nothing", "skipped") + test::post("/echo", "x", "Expect: 100-continue\r\n"),
          "\3" + test::get("/v3/watch", test::kUpgrade) + frames};
}

std::string serve(std::string_view input, uint64_t piece) {
  test::HttpRig rig;
  rig.server.hook = [](test::ServerSide& call) { call.writer->request(UINT64_MAX); };
  std::string output = rig.send(input, piece);
  EXPECT_FALSE(rig.client->failed()) << rig.client->failure();
  EXPECT_LT(rig.client->peak_charge(), 40 * static_cast<int64_t>(input.size()) + 4096);
  rig.client->eof();
  rig.client->advance(20'000'000'000);
  rig.receive();
  EXPECT_TRUE(rig.client->close_asked()) << "the connection outlives its client";
  return output;
}

void run(std::string_view input) {
  Choices choices(input);
  const uint64_t piece = 1 + choices.byte();
  const std::string_view bytes = choices.rest();
  const std::string whole = serve(bytes, UINT64_MAX), split = serve(bytes, piece);
  // Which fault is found first in a malformed request may depend on how much of it has arrived.
  const size_t refusal = std::min(whole.find("HTTP/1.1 400"), split.find("HTTP/1.1 400"));
  EXPECT_EQ(whole.substr(0, refusal), split.substr(0, refusal));
}

const Target kTarget{"http1", seeds, run, 20'000};
const Registered kRegistered(&kTarget);

}  // namespace
}  // namespace quorate::fuzz
