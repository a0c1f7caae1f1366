// The calls that are open on a node, and their deadlines.
//
// [loop] Calls register themselves and are not owned. The registry outlives every open call.
#pragma once

#include <functional>

#include "quorate/runtime.h"
#include "server/rpc/call.h"

namespace quorate::server {

class CallRegistry {
 public:
  explicit CallRegistry(Executor& executor) : executor_(executor) {}

  // ---- For Call, which unlinks itself when it ends.
  void add(Call& call);
  void watch_deadline(Call& call);
  void on_ended();

  bool empty() const { return open_.empty(); }
  // Visits the calls that are open now, oldest first. `visit` may end any of them.
  void for_each(const std::function<void(Call&)>& visit);
  void for_each_stream(const std::function<void(StreamCall&)>& visit);
  // Ends the calls that match with `error`.
  void finish_if(const std::function<bool(const Call&)>& matches, const api::RpcError& error);
  // Runs `task` once, as soon as no call is open.
  void when_empty(Task task);
  // Cancels the timer and a pending when_empty().
  void stop();

 private:
  void arm();

  Executor& executor_;
  OpenList open_;
  DeadlineSet deadlines_;
  TimerId timer_ = 0;
  uint64_t armed_ns_ = 0;
  Task when_empty_;
};

}  // namespace quorate::server
