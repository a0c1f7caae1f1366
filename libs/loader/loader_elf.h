// Reads a plugin's descriptor from its ELF file, without running anything of it, and tells whether the file
// is whole. The file is hostile: every offset is checked against its size, and nothing is allocated by a
// length that it states, beyond 1 MiB of section names and as much of dependencies.
#pragma once

#include <elf.h>

#include <optional>
#include <string>
#include <vector>

#include "libs/loader/loader_refusals.h"
#include "quorate/plugin/abi.h"

namespace quorate::host {

// What a descriptor says, without the pointers, which exist only in a loaded library.
struct DescriptorInfo {
  uint32_t abi_major = 0;
  uint32_t abi_minor = 0;
  plugin::Kind kind{};
  std::string name;
  std::string version;
  std::string architecture;
  std::string sanitizer;
  uint64_t capabilities = 0;
  std::string machine;  // of the ELF header: what the code really is
  // The bytes themselves, as far as they need no relocation.
  uint8_t inline_bytes[offsetof(plugin::Descriptor, create)] = {};
};

// `path` names the file in refusals: not an ELF file … malformed descriptor, the rows kNotElf to
// kBadDescriptor.
plugin::Status read_descriptor(const std::string& path, int fd, DescriptorInfo* out);

inline constexpr char kChecksumSection[] = ".quorate.checksum";

// CRC-32C of what the file puts into memory, but for the ELF header, which changes when symbols are stripped.
struct Contents {
  uint32_t checksum = 0;
  std::optional<uint32_t> sealed;  // as it was when the plugin was built: section .quorate.checksum
};
// Refuses a file that lacks a part of its segments (kTruncated).
plugin::Status read_contents(const std::string& path, int fd, Contents* out);
// Refuses one that has a checksum, and another one (kWrongChecksum).
plugin::Status compare_checksum(const std::string& path, const Contents& contents);

// What the dynamic linker loads with a library, and where it looks.
struct Dependencies {
  Elf64_Ehdr header{};
  std::vector<std::string> libraries;  // DT_NEEDED
  std::vector<std::string> run_path;   // the entries of DT_RUNPATH, or else of DT_RPATH
  bool is_inherited = true;            // it has no DT_RUNPATH, so the run path also serves those libraries
};
// Of any shared library.
plugin::Status read_dependencies(const std::string& path, int fd, Dependencies* out);

}  // namespace quorate::host
