// The empty file member/copy, which keeps a refused copy of a member out after its restart.
//
// [loop] The constructor blocks.
#pragma once

#include "runtime/scope.h"
#include "server/disk/data_dir.h"

namespace quorate::server {

class TwinMarker {
 public:
  TwinMarker(const Runtime& runtime, const DataDir& directory);

  bool is_set() const { return is_set_; }
  // The file follows in the background. A failure is logged.
  void set(bool is_set);

 private:
  const Runtime runtime_;
  const std::string directory_, path_;
  bool is_set_ = false, is_writing_ = false;
  Scope scope_{runtime_.executor};
};

}  // namespace quorate::server
