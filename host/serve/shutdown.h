// Stops a running member so that its clients lose no call, and then stops the loop.
#pragma once

#include <functional>

#include "libs/io/log/log.h"
#include "libs/io/loop/loop.h"
#include "libs/io/net/net.h"
#include "quorate/node.h"

namespace quorate::host {

// [loop]
class Shutdown {
 public:
  // All are borrowed until the loop has stopped.
  struct Parts {
    const NodeOptions& options;
    LogSink& log;
    AsioExecutor& executor;
    Net& net;
    Node& node;
    std::function<void()> stop_dialing;
  };
  explicit Shutdown(Parts parts) : parts_(std::move(parts)) {}

  // Clients are sent elsewhere at once. If the node `can_serve`, it goes on until they have heard of that.
  // Only the first call counts.
  void begin(bool can_serve);

 private:
  void drain_node();
  void after(uint64_t delay_ns, Task task);

  const Parts parts_;
  bool has_begun_ = false;
};

}  // namespace quorate::host
