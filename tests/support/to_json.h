// The JSON that the gateway writes for a message.
#pragma once

#include <string>

#include "gateway/json_transcoder.h"
#include "wire/codec.h"

namespace quorate::test {

// Empty if the transcoder refuses the message, as it does one with packed numbers.
inline std::string to_json(const wire::MessageTable& table, const void* message) {
  wire::Writer encoded;
  wire::encode(table, message, encoded);
  std::string json;
  gateway::JsonTranscoder transcoder(table, encoded.size(), &json);
  return transcoder.feed(encoded.view(), &json) && transcoder.is_done() ? json : std::string();
}

template <typename Message>
std::string to_json(const Message& message) {
  return to_json(Message::kTable, &message);
}

}  // namespace quorate::test
