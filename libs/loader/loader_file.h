// Opens a plugin's file so that what was checked is what will be loaded: every folder on the way, links
// included, is visited by descriptor and checked, and the file is used through the one descriptor from then
// on.
#pragma once

#include <string>

#include "libs/io/base/open_file.h"
#include "libs/loader/loader_refusals.h"

namespace quorate::host {

// Opens a regular file for reading. Safe: the file and every folder on the way belong to root or to the user
// that this process runs as, and nobody else may write there (a group other than root's and the process' own,
// or everyone); sticky folders of root, such as /tmp, pass. `path` names the file in refusals.
plugin::Status open_safely(const std::string& path, OpenFile* out);

// As open_safely(), for a configuration file, which containers mount in two more ways. Write permissions do
// not count on a read-only mount (a ConfigMap). A supplementary group of this process may write (fsGroup):
// then *shared is set to a text such as "/data may be written by group 2000", else it is cleared.
// If the operator has named the file, any user may own what is mounted read-only; *shared then says who.
plugin::Status open_configuration(const std::string& path, bool is_named, OpenFile* out, std::string* shared);

// Opens without asking who owns it: for looking at a file without running it.
plugin::Status open_for_reading(const std::string& path, OpenFile* out);

// A copy of the file that nobody can change any more (a sealed memfd), and its SHA-256 as 64 lower-case
// digits, unless `sha256` is null.
plugin::Status copy_sealed(const std::string& path, const OpenFile& file, OpenFile* copy,
                           std::string* sha256);
// Replaces *file with such a copy, unless it is above 64 MiB or the system does not let the copy run.
void prefer_sealed_copy(const std::string& path, OpenFile* file);
plugin::Status sha256_of(const std::string& path, const OpenFile& file, std::string* sha256);

}  // namespace quorate::host
