// LMDB trusts its file: a damaged offset or a truncated file crashes the process, and a damaged free list
// overwrites live pages. So the structure is checked before LMDB sees it.
#pragma once

#include <string>

#include "quorate/plugin/host.h"

namespace quorate::lmdb {

// Reads every branch and leaf page of the file, which nobody may be writing. Returns corruption with the
// page's number, or the error of a read. Damage within a value is not found.
plugin::Status verify_file(plugin::Files* files, const std::string& path);

}  // namespace quorate::lmdb
