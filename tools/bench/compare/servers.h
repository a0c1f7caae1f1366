// The servers that the flags of `compare` name: etcd, then each binary with each engine and transport.
#pragma once

#include <string>
#include <vector>

#include "compare/cluster.h"
#include "flags.h"

namespace quorate::bench {

// Runs the binaries for their versions, with temporary files in `scratch`.
std::vector<Server> servers_of(const Arguments& arguments, const std::string& scratch);

}  // namespace quorate::bench
