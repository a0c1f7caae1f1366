// The HTTP server of `quoratectl console`.
#pragma once

#include <cstdint>
#include <string>

#include "tools/ctl/console/json_api.h"

struct MHD_Daemon;

namespace quorate::ctl::console {

// While it exists, it serves /SECRET/console/ and /SECRET/v3/ on 127.0.0.1, with a thread for each
// connection. The secret keeps out other users of the machine and other sites in the browser. It is in the
// path, because browsers send a cookie to every port of a host.
class Server {
 public:
  // Borrows `context`. Port 0 is a free one. `user` is passed on to the page. Throws Failure.
  Server(const Context& context, uint16_t port, std::string user);
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  std::string url() const;

 private:
  friend class Exchange;

  const JsonApi api_;
  const std::string user_;
  const std::string root_;  // "/SECRET"
  std::stop_source stop_;
  MHD_Daemon* daemon_ = nullptr;
};

}  // namespace quorate::ctl::console
