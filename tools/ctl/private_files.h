// Secrets, and files and directories that only their owner may read, whatever the umask. Errors are thrown as
// Failure, and end with `advice`.
#pragma once

#include <filesystem>
#include <string>

namespace quorate::ctl {

// 16 hexadecimal digits for each word, from the system's generator.
std::string random_text(size_t words);

// With the missing directories above it.
void make_private_directory(const std::filesystem::path& path, const std::string& advice);
// Replaces the file atomically. Durable when it returns.
void write_private_file(const std::filesystem::path& path, const std::string& text,
                        const std::string& advice);
// The same, but fails if the name is taken.
void create_private_file(const std::filesystem::path& path, const std::string& text,
                         const std::string& advice);

}  // namespace quorate::ctl
