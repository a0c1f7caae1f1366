// Turns the protobuf bytes of a response into JSON as they arrive, so that a large response is never in
// memory as a whole. As in etcd's gateway, 64-bit integers are strings, bytes base64, and enums names. The
// elements of a repeated field must be adjacent and not packed, and no other field may occur twice, as in all
// of the server's responses. [serial]
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/plugin/base.h"
#include "wire/table.h"

namespace quorate::gateway {

class JsonTranscoder {
 public:
  // Starts a message of `size` bytes.
  JsonTranscoder(const wire::MessageTable& table, uint64_t size, std::string* out);
  // Appends the JSON for the next bytes. False: they do not belong to a valid message of that size.
  bool feed(std::string_view data, std::string* out);
  bool is_done() const { return open_.empty(); }

  // The size of the JSON for a whole, valid message, without producing it.
  static uint64_t measure(const wire::MessageTable& table, plugin::View<plugin::Buffer> message,
                          uint64_t size);

 private:
  struct Message {
    const wire::MessageTable* table;
    uint64_t end;                       // its position in the input
    const wire::Field* last = nullptr;  // the field that was written last
  };
  bool read_header(std::string_view* data, std::string* out);
  bool begin_field(uint32_t tag, uint64_t value, std::string* out);
  void write_name(const wire::Field& field, std::string* out);
  void read_payload(std::string_view* data, std::string* out);
  void write_base64(std::string_view part, std::string* out);
  void close_messages(std::string* out);

  std::vector<Message> open_;
  uint64_t* skipped_ = nullptr;  // while measuring: counts base64 text in place of writing it
  uint64_t position_ = 0;
  uint64_t payload_left_ = 0;             // bytes of the current string, bytes or unknown field
  const wire::Field* payload_ = nullptr;  // null: it is unknown and skipped
  std::string carry_;                     // an incomplete field header, base64 group or string
};

}  // namespace quorate::gateway
