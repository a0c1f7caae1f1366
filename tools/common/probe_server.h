// A port with a few short texts, for probes and metrics of the commands that run for long.
#pragma once

#include <functional>
#include <string>
#include <string_view>

struct MHD_Daemon;

namespace quorate::tools {

// While it exists, a thread serves HTTP. Idle connections delay no other, up to 500 of them.
class ProbeServer {
 public:
  struct Response {
    int status;
    std::string body;
  };
  // Called on that thread. It must not block or throw.
  using Handler = std::function<Response(std::string_view path)>;

  // As for the server, 0.0.0.0 covers IPv6 too. Throws std::runtime_error if it cannot listen.
  ProbeServer(const std::string& ip, int port, Handler handler);
  ~ProbeServer();
  ProbeServer(const ProbeServer&) = delete;
  ProbeServer& operator=(const ProbeServer&) = delete;

 private:
  Handler handler_;
  MHD_Daemon* daemon_ = nullptr;
};

}  // namespace quorate::tools
