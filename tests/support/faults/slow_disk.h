// Runs a server with preload/slow_disk.cc.
#pragma once

#include "support/cluster/cluster.h"

namespace quorate::test {

// Before its start. The server gets the folders "wal" and "data".
inline void use_slow_disk(Server& server) {
  const std::string wal = server.folder() + "/wal";
  server.setup().flags.push_back("--wal-dir=" + wal);
  server.setup().launcher = {
      find_program("env"), "LD_PRELOAD=" QUORATE_BINARY_DIR "/tests/system/faults/libslow_disk.so",
      std::string("SLOW_DISK_FOLDERS=").append(wal).append(":").append(server.data_dir()),
      "ASAN_OPTIONS=verify_asan_link_order=0:" + env_or("ASAN_OPTIONS", "")};
}

inline void set_disk_delay(Server& server, const std::string& folder, Millis delay) {
  write_text(server.folder() + "/" + folder + ".delay", std::to_string(delay.count()));
}

}  // namespace quorate::test
