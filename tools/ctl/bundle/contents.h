// The files of a support bundle. docs/reference/quoratectl.md describes them. No I/O.
#pragma once

#include <vector>

#include "tools/ctl/bundle/facts.h"
#include "tools/ctl/bundle/zip_file.h"

namespace quorate::ctl::bundle {

// The summary comes first. No path depends on a text that a server has sent.
std::vector<File> files_of(const Facts& facts);

}  // namespace quorate::ctl::bundle
