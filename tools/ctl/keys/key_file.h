// Reads and checks the whole file of an import.
#pragma once

#include "tools/ctl/command.h"
#include "tools/ctl/keys/entries.h"

namespace quorate::ctl::keys {

enum class FileFormat { kYaml, kJson, kEtcdctl, kConsul, kYamlOrJson };

// Parses the file, and refuses an export that is cut off. Returns the size of its text. Throws as
// read_key_file() does.
size_t parse_file(const std::string& path, FileFormat format, bool prunes, Document* document);
// The error as a command reports it, with the name of the file.
Failure invalid_file(const std::string& path, const InputError& error);

// The entries are sorted by key, unique, and borrow from `document`. `prunes` is stricter about keys that
// could be missing. Throws InputError, or Failure if the file cannot be read.
Entries read_key_file(const std::string& path, FileFormat format, bool prunes, Document* document,
                      FlowMaps* flow_maps);

}  // namespace quorate::ctl::keys
