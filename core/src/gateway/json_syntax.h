// JSON text before it is decoded: where the objects of a stream end, and why a text is not JSON.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace quorate::gateway {

// Without leading white space and byte order mark.
std::string_view skip_blank(std::string_view text);

// Finds the ends of concatenated objects in linear time, however the bytes are split. A run of white space
// between objects is a message of its own, so it is never buffered. [serial]
class JsonSplitter {
 public:
  // As plugin::HttpReader::find_message_end. Anything that cannot begin an object ends its message at once.
  uint64_t find_end(std::string_view data);

 private:
  uint32_t depth_ = 0;
  bool in_string_ = false;
  bool is_escaped_ = false;
};

// The first syntax error of the value that `text` begins with, worded as etcd's gateway words it: "invalid
// character 'x' after object key". Empty if there is none, or the value nests too deeply to tell.
std::string syntax_error(std::string_view text);

}  // namespace quorate::gateway
