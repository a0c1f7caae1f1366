// Reads and checks the whole file of an import.
#pragma once

#include "tools/ctl/keys/entries.h"

namespace quorate::ctl::keys {

enum class FileFormat { kYaml, kJson, kEtcdctl, kConsul, kYamlOrJson };

// The entries are sorted by key, unique, and borrow from `document`. `prunes` is stricter about keys that
// could be missing. Throws InputError, or Failure if the file cannot be read.
Entries read_key_file(const std::string& path, FileFormat format, bool prunes, Document* document,
                      FlowMaps* flow_maps);

}  // namespace quorate::ctl::keys
