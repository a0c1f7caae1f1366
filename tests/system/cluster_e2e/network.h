// A network of its own for each member, and a switch between them whose wires can be cut, one way or both.
// Made of network namespaces, which need root; all of it goes with the processes that hold it.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "support/process.h"
#include "support/process_server/server.h"

namespace quorate::test {

class Network {
 public:
  // Why there can be none here: who asks is not root, or a tool is missing. Empty: there can.
  static std::string obstacle();

  // Throws where something does not work although nothing stands in its way.
  explicit Network(size_t members);

  // A member that lives in place i, and is reached from here.
  ServerSetup setup(size_t i) const;
  // What `from` sends to `to` is lost, without a word. Clients reach both.
  void cut(size_t from, size_t to) { wire(from, to, false); }
  void cut_both(size_t a, size_t b) { cut(a, b), cut(b, a); }
  // Nobody hears of it, and it hears of nobody.
  void isolate(size_t i);
  void heal();

 private:
  struct Place {
    std::unique_ptr<Process> holder;  // of the namespace
    std::string enter;                // --net=/proc/PID/ns/net
  };
  Place hold();
  std::string address(size_t i) const;
  void ip(const Place& place, const std::string& arguments) const;
  void wire(size_t from, size_t to, bool whole);

  TempDir dir_;
  const std::string subnet_;  // "198.18.7."
  Place switch_;
  std::vector<Place> places_;
};

}  // namespace quorate::test
