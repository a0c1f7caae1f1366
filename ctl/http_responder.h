// A port with a few short texts, for probes and metrics of the commands that run for long.
#pragma once

#include <functional>
#include <string>
#include <thread>

namespace quorate::ctl {

// While it exists, a thread answers one request on each connection.
class HttpResponder {
 public:
  struct Response {
    int status;
    std::string body;
  };
  // Called on that thread. It must not throw.
  using Handler = std::function<Response(std::string_view path)>;

  // As for the server, 0.0.0.0 covers IPv6 too. Throws Failure if it cannot listen.
  HttpResponder(const std::string& ip, int port, Handler handler);
  ~HttpResponder();
  HttpResponder(const HttpResponder&) = delete;
  HttpResponder& operator=(const HttpResponder&) = delete;

 private:
  void respond(int connection) const;

  const Handler handler_;
  int listener_ = -1;
  std::jthread thread_;
};

}  // namespace quorate::ctl
