// Where a step of replication sends Raft's messages. [loop]
#pragma once

#include "raft/message.h"

namespace quorate::server {

class Outbox {
 public:
  // Before the step feeds anything to Raft.
  virtual void begin_step() = 0;
  // The message may be lost, and may wait for flush().
  virtual void send(raft::Envelope envelope) = 0;
  virtual void flush() = 0;

 protected:
  ~Outbox() = default;
};

}  // namespace quorate::server
