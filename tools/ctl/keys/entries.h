// The keys in a parsed file, in no particular order. Errors are thrown as InputError.
#pragma once

#include <map>

#include "tools/ctl/keys/document.h"

namespace quorate::ctl::keys {

struct Entry {
  std::string key;
  std::string_view value;  // owned by the Document
  Place place;
  bool has_lease = false;
};
using Entries = std::vector<Entry>;
// The paths whose value is a YAML map in braces. Such a map may be JSON that was meant as text.
using FlowMaps = std::map<std::string, Place>;

InputError repeated_key(std::string_view key, Place one, Place other);

// A map from key to value, in which nested maps are paths. `file_bytes` bounds what it may expand to.
Entries entries_of_map(Document& document, size_t file_bytes, FlowMaps* flow_maps);
// The output of `etcdctl get -w json`. With `prunes`, it must also be unfiltered.
Entries entries_of_etcdctl(Document& document, bool prunes);
// The output of `consul kv export`. Prints a warning if it has flags.
Entries entries_of_consul(Document& document);

}  // namespace quorate::ctl::keys
