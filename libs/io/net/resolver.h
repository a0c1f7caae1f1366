// Names to addresses, without keeping the loop waiting, and without keeping the process from ending: the
// system's resolver takes as long as it likes, and cannot be interrupted.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "libs/io/address/address.h"
#include "quorate/runtime.h"

namespace quorate::host {

class Resolver {
 public:
  using Lookup = plugin::Status (*)(const std::string& address, bool to_listen,
                                    std::vector<SocketAddress>* out);
  // `executor` is borrowed. `lookup` blocks, and may run on several threads at once.
  explicit Resolver(Executor* executor, Lookup lookup = host::resolve);
  // Lookups under way are left to themselves; nobody hears of them.
  ~Resolver();

  // [loop] Looks an address up on a thread of its own and gives `done` the result, never inside this call.
  // Who asks for an address that is being looked up shares the answer. After a slow look-up, the next
  // callers get its result at once while it is repeated (slow_results.h). Errors: those of resolve() in
  // address.h; busy when kMost lookups are under way.
  using Done = UniqueFunction<void(const plugin::Status&, const std::vector<SocketAddress>&)>;
  void resolve(const std::string& address, Done done);
  static constexpr size_t kMost = 64;

 private:
  struct Mailbox;
  struct Waiting;
  void start(const std::string& address);

  const Lookup lookup_;
  const std::shared_ptr<Mailbox> mailbox_;
  const std::shared_ptr<Waiting> waiting_;
};

}  // namespace quorate::host
