// Reads messages from JSON, by the conventions of etcd's HTTP gateway (grpc-gateway with proto names). Input
// may use lowerCamel names, numbers or strings, either base64 alphabet, enum names in any letter case or
// numbers. Unknown fields are ignored; an unknown enum name is an error.
#pragma once

#include <string>
#include <string_view>

#include "wire/arena.h"
#include "wire/table.h"

namespace quorate::wire {

struct JsonResult {
  bool ok = false;
  bool incomplete = false;  // the text ends inside the value (or holds none): on a stream, more may come
  size_t consumed = 0;      // bytes of the value and the white space before it; what follows is the caller's
  std::string error;        // for the client: what is wrong, which field, at which byte
};

// Reads one JSON object from the start of `text`. Strings may be views into `text`; the rest is in `arena`.
// REQUIRES: *message is zero. Messages nest to kMaxDepth, as in the binary form.
JsonResult from_json(const MessageTable& table, void* message, std::string_view text, Arena& arena);

template <typename M>
[[nodiscard]] JsonResult from_json(M* message, std::string_view text, Arena& arena) {
  *message = M();
  return from_json(M::kTable, message, text, arena);
}

}  // namespace quorate::wire
