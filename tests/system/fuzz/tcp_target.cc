// Any bytes on a connection of transport-tcp. The first byte chooses the side, a small budget, and whether
// the frames' checksums are repaired, since they would otherwise catch nearly every mutation. The next four
// seed in which pieces the bytes come, and what the other side does meanwhile.
#include <random>

#include "plugins/transport/raw_tcp.h"
#include "support/transport/conversation.h"
#include "system/fuzz/target.h"

namespace quorate::fuzz {
namespace {

constexpr uint8_t kAsClient = 1, kSmallBudget = 2, kKeepChecksums = 4;

std::vector<std::string> seeds() {
  const test::Recording recording = test::record_conversation(test::kTcp);
  const auto seed = [](uint8_t how, const std::string& bytes) {
    return std::string(5, static_cast<char>(how)) + bytes;
  };
  return {seed(0, recording.from_client), seed(kSmallBudget, recording.from_client),
          seed(kKeepChecksums, recording.from_client), seed(kAsClient, recording.from_server)};
}

void run(std::string_view input) {
  static const plugin::Ref<plugin::Transport> transport =
      test::load_transport(QUORATE_BINARY_DIR, {}, test::kTcp);
  Choices choices(input);
  const uint8_t how = choices.byte();
  uint32_t seed = 0;
  for (int i = 0; i < 4; ++i) seed = seed << 8 | choices.byte();
  std::mt19937_64 random(seed);
  std::string bytes(choices.rest());
  if ((how & kKeepChecksums) == 0) bytes = test::tcp::repaired(std::move(bytes));
  if ((how & kAsClient) != 0) {
    test::dial_bytes(transport.get(), std::move(bytes), &random);
  } else {
    test::serve_bytes(transport.get(), std::move(bytes), (how & kSmallBudget) != 0, &random);
  }
}

const Target kTarget{"tcp", seeds, run, 1'000};
const Registered kRegistered(&kTarget);

}  // namespace
}  // namespace quorate::fuzz
