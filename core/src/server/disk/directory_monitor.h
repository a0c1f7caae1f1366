// Checks every second, on a worker thread, that a restart would find the directories that this member writes
// to.
//
// [loop]
#pragma once

#include <functional>
#include <string>

#include "quorate/runtime.h"
#include "runtime/scope.h"

namespace quorate::server {

class DirectoryMonitor {
 public:
  // `on_change` gets the error, or an empty text when the directories are back.
  DirectoryMonitor(const Runtime& runtime, std::function<void(const std::string&)> on_change)
      : runtime_(runtime), on_change_(std::move(on_change)) {}

  // To be called at least once a second.
  void tick();

 private:
  void on_result(const plugin::Status& status);

  const Runtime runtime_;
  const std::function<void(const std::string&)> on_change_;
  Scope scope_{runtime_.executor};
  uint64_t next_ns_ = 0;
  bool is_checking_ = false, is_lost_ = false;
};

}  // namespace quorate::server
