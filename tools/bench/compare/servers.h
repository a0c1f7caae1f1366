// The servers that the flags of `compare` name: etcd, then each binary with each engine and transport.
#pragma once

#include <string>
#include <vector>

#include "compare/cluster.h"
#include "flags.h"

namespace quorate::bench {

// Runs the binaries for their versions, with temporary files in `scratch`.
std::vector<Server> servers_of(const Arguments& arguments, const std::string& scratch);
// For `engine`: this program, with each engine.
std::vector<Server> engines_of(const Arguments& arguments, const std::string& scratch);

// In hexadecimal. Empty if the file cannot be read.
std::string sha256_of_file(const std::string& path);

// Throws if its program or a plugin was replaced since it was hashed.
void require_unchanged(const Server& server);

}  // namespace quorate::bench
