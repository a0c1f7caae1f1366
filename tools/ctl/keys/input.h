// A text file as editors and shells save it, and errors at a place in it.
#pragma once

#include <cstdint>
#include <stdexcept>
#include <string>
#include <string_view>

namespace quorate::ctl::keys {

struct Place {
  // Moves past this UTF-8.
  void advance(std::string_view text);
  uint32_t line = 1, column = 1;
};
Place place_after(std::string_view text);

// Its message is printable, and begins with the place.
class InputError : public std::runtime_error {
 public:
  InputError(Place place, const std::string& problem);
};

// The whole file as UTF-8 with LF and no byte order mark. It may also be UTF-16 with that mark, and have CRLF
// or CR. The path "-" is standard input. Throws Failure if it cannot be read, and InputError if it is not
// text.
std::string read_input(const std::string& path);

}  // namespace quorate::ctl::keys
