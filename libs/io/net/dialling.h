// One attempt to reach an address: resolve it, connect to each place it means in turn, hand the socket to a
// connection. Kept alive by what it waits for. [loop]
#pragma once

#include <boost/asio/basic_stream_socket.hpp>
#include <boost/asio/generic/stream_protocol.hpp>
#include <functional>
#include <memory>
#include <vector>

#include "libs/io/net/connection.h"
#include "libs/io/net/resolver.h"

namespace quorate::host {

// What the connection is offered as, and how its calls are served; nobody: it is not offered.
struct Offer {
  uint64_t self = 0;
  std::shared_ptr<const ListenOptions> served;
};

class Dialling : public std::enable_shared_from_this<Dialling> {
 public:
  // `resolver` is borrowed until fail() or the outcome.
  Dialling(std::shared_ptr<Hub> hub, Resolver* resolver, const DialOptions& options, Offer offer,
           Net::Connected connected, Net::Closed closed);
  void start();
  void fail(const plugin::Status& why);

  std::function<void(Dialling*)> on_end;

 private:
  using Protocol = boost::asio::generic::stream_protocol;
  using Error = boost::system::error_code;

  void end();
  void resolve();
  void connect();
  Error bind_source(const SocketAddress& destination);
  void limit_this_one();
  void failed(const Error& error);
  void hand_over();
  plugin::Status outcome() const;
  plugin::Status error(plugin::Code code, const std::string& what) const;

  const std::shared_ptr<Hub> hub_;
  Resolver* const resolver_;
  const DialOptions options_;
  const Offer offer_;
  Net::Connected connected_;  // empty: over
  Net::Closed closed_;
  boost::asio::basic_stream_socket<Protocol> socket_;
  std::vector<SocketAddress> addresses_;
  size_t next_ = 0;
  bool refused_ = false;     // a machine answered that nobody listens there
  bool unanswered_ = false;  // another place said nothing, or something else
  Error last_error_;
  uint64_t deadline_ns_ = 0;  // 0: none
  TimerId timer_ = 0;
  TimerId address_timer_ = 0;  // of one address among several
};

}  // namespace quorate::host
