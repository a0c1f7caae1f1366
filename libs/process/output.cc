#include "libs/process/output.h"

#include <unistd.h>

#include "libs/io/base/open_file.h"

namespace quorate::host {

bool write_out(std::string_view text) { return write_all(STDOUT_FILENO, text); }
bool write_error(std::string_view text) { return write_all(STDERR_FILENO, text); }

}  // namespace quorate::host
