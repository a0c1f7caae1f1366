// One endpoint on grpc++, without retries or login. Only channel.cc includes grpc++, which is slow to
// compile.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "client/internal/address.h"
#include "quorate/client/connection.h"
#include "retry.h"
#include "tls.h"

namespace quorate::client {

struct Attempt {
  std::string method;
  Deadline deadline = kNever;
  std::stop_token stop{};
  std::string token{};
  bool require_leader = false;
};

// The bytes of a streaming call. The threading rules are those of Stream.
class RawStream {
 public:
  virtual ~RawStream() = default;
  virtual bool write(const std::string& request) = 0;
  virtual void close_writes() = 0;
  // False at the end of the stream, which a missed deadline causes too.
  virtual bool read(std::string& response, Deadline deadline) = 0;
  // Once, after read() returned false or cancel() was called.
  virtual Status finish() = 0;
  virtual void cancel() = 0;
};

// [thread-safe] It must outlive its streams.
class Channel {
 public:
  virtual ~Channel() = default;
  // Starts to connect if necessary.
  virtual bool connected() = 0;
  // Why it is not connected.
  virtual std::string failure() = 0;
  virtual Status call(const Attempt& attempt, const std::string& request, std::string& response) = 0;
  // `done` runs on the transport's thread, at the latest during the transport's destruction.
  virtual void start_call(const Attempt& attempt, const std::string& request,
                          std::function<void(const Status&)> done) = 0;
  virtual std::unique_ptr<RawStream> stream(const Attempt& attempt) = 0;
};

// [thread-safe] Owns the thread that completes calls. That thread also reads idle connections, so that a
// closed one is noticed before a write is sent on it. Its channels must not be used once its destruction has
// begun.
class Transport {
 public:
  static std::unique_ptr<Transport> create(const Options& options, const TlsFiles& files);
  virtual ~Transport() = default;
  virtual std::unique_ptr<Channel> open(const Address& address) = 0;
};

}  // namespace quorate::client
