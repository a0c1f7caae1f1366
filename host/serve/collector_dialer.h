// How a member reaches its trace collector: by gRPC without TLS, as etcd does, whatever its peers speak.
//
// [loop] It keeps one connection at most, and closes it without waiting, because a collector may hang.
#pragma once

#include <string>

#include "host/serve/peer_dialer.h"

namespace quorate::host {

class CollectorDialer final : public Dialer {
 public:
  // Both are borrowed. `grpc` outlives the Net.
  CollectorDialer(Executor* executor, plugin::Transport* grpc);
  ~CollectorDialer() override;

  // The Net is borrowed. Before the first dial.
  void use(Net* net) { dialer_.use(net); }
  // Aborts the connection, and refuses later dials.
  void stop();

  // Aborts the previous connection.
  void dial(const std::string& url, plugin::Lane lane, plugin::DialEvents* events, Connected connected,
            Closed closed) override;

 private:
  class AbortableTransport;
  const plugin::Ref<AbortableTransport> transport_;
  PeerDialer dialer_;
};

}  // namespace quorate::host
