// Any text as the body of any gateway route, and as a response. The first byte chooses the message, as in the
// target "json"; the second, the size of the pieces.
#include "gateway/json_syntax.h"
#include "gateway/json_transcoder.h"
#include "support/http/rig.h"
#include "system/fuzz/message_buffer.h"
#include "system/fuzz/target.h"

namespace quorate::fuzz {
namespace {

std::vector<std::string> seeds() {
  std::vector<std::string> all = json_seeds();
  for (std::string& seed : all) seed.insert(1, "\2");
  all.push_back(all[4] + "\n" + all[4].substr(2));  // two requests in one watch stream
  return all;
}

// Empty if the bytes are refused or incomplete.
std::string transcode(const wire::MessageTable& table, std::string_view binary, size_t piece) {
  std::string json;
  gateway::JsonTranscoder transcoder(table, binary.size(), &json);
  for (size_t at = 0; at < binary.size(); at += piece)
    if (!transcoder.feed(binary.substr(at, piece), &json)) return {};
  return transcoder.is_done() ? json : std::string();
}

void as_response(const wire::MessageTable& table, std::string_view text, size_t piece) {
  EXPECT_EQ(transcode(table, text, piece), transcode(table, text, SIZE_MAX / 2));
  wire::Arena arena(kDecodeArenaBytes);
  MessageBuffer message(table);
  if (!wire::from_json(table, message.get(), text, arena).ok) return;
  EXPECT_EQ(transcode(table, message.encoded(), piece), message.json());
  const plugin::Buffer binary = test::buffer(message.encoded());
  EXPECT_EQ(gateway::JsonTranscoder::measure(table, {&binary, 1}, binary.size()), message.json().size());
  EXPECT_EQ(gateway::syntax_error(text), "");
}

// The server gets only valid messages, and the client a response that is JSON.
void as_request(const api::Method& method, std::string_view text, size_t piece) {
  test::HttpRig rig;
  rig.server.hook = [](test::ServerSide& call) { call.writer->request(UINT64_MAX); };
  std::string output = rig.send(test::post(std::string(method.gateway[0]), std::string(text)), piece);
  ASSERT_EQ(rig.server.calls.size(), 1u);
  const test::ServerSide& call = *rig.server.calls[0];
  for (const std::string& binary : call.reader->messages) {
    wire::Arena arena;
    EXPECT_EQ(wire::merge(*method.request, MessageBuffer(*method.request).get(), binary, arena),
              wire::DecodeError::kNone);
  }
  EXPECT_NE(call.reader->ended, call.reader->saw("half_close"));
  test::finish(call.writer.get(), 5, text.substr(0, 100));
  output += rig.receive();
  EXPECT_TRUE(test::status_of(output) == "400" || test::status_of(output) == "404") << output;
  EXPECT_EQ(gateway::syntax_error(test::body_of(output)), "") << output;
  EXPECT_TRUE(wire::valid_utf8(test::body_of(output)));
  EXPECT_TRUE(call.reader->ended);
}

void run(std::string_view input) {
  Choices choices(input);
  const uint8_t choice = choices.byte();
  const size_t piece = 1 + choices.byte();
  const api::Method& method = api::etcd_methods()[choice % api::etcd_methods().size()];
  if (choice >= 128) return as_response(*method.response, choices.rest(), piece);
  if (!method.gateway[0].empty()) as_request(method, choices.rest(), piece);
}

const Target kTarget{"gateway", seeds, run, 20'000};
const Registered kRegistered(&kTarget);

}  // namespace
}  // namespace quorate::fuzz
