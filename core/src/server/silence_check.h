// Finds out whether other members are silent: for 5 s, none of them completes a connection, and no member
// calls. It sends no request, so it changes nothing at a member that runs.
//
// [loop]
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "quorate/dialer.h"
#include "quorate/runtime.h"
#include "server/state/membership.h"

namespace quorate::server {

class SilenceCheck {
 public:
  using Done = UniqueFunction<void(bool is_silent)>;

  // Borrows `executor` and `dialer`. `done` runs once, from a timer, unless this object is destroyed first.
  SilenceCheck(Executor& executor, Dialer& dialer, std::vector<MemberInfo> members, Done done);
  SilenceCheck(const SilenceCheck&) = delete;
  SilenceCheck& operator=(const SilenceCheck&) = delete;
  ~SilenceCheck();

  // Of every incoming call: a member that cannot be reached may still reach this one.
  void on_call(const plugin::CallInfo& info);

 private:
  class Connection;
  void dial_all();
  void on_response();
  void after(uint64_t ns, Task task);
  void finish(bool is_silent);
  void close_connections();

  Executor& executor_;
  Dialer& dialer_;
  const std::vector<MemberInfo> members_;
  Done done_;
  int rounds_ = 0;
  TimerId timer_ = 0;
  std::vector<std::shared_ptr<Connection>> connections_;
};

}  // namespace quorate::server
