// Reads and writes the files of `quoratectl setup`. Errors are thrown as Failure.
#pragma once

#include <filesystem>
#include <functional>

#include "libs/x509/certificate.h"
#include "tools/ctl/setup/settings.h"

namespace quorate::ctl::setup {

// `parse` returns an error, or throws one.
void read_file(const std::filesystem::path& path,
               const std::function<std::string(const std::string&)>& parse);
std::string read_if_present(const std::filesystem::path& path);
x509::Key read_key(const std::filesystem::path& path);

// Makes the folder, and replaces each file atomically.
void write_files(const std::filesystem::path& folder, const Files& files);
// A new folder is written under this name, and then renamed.
std::filesystem::path staging_of(const std::filesystem::path& folder);

}  // namespace quorate::ctl::setup
