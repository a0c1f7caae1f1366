// The called side of peer connections: who has said Hello, and the frames that come in.
//
// [loop] Belongs to the listeners of role peer; its owner gives it calls whose method begins with
// kServicePrefix. A call counts for the handshake that it names, on whichever connection it comes.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "api/errors.h"
#include "peer/hello.h"
#include "quorate/base/function.h"
#include "quorate/plugin/transport.h"
#include "raft/message.h"

namespace quorate::peer {

// One unary call of another member.
struct Request {
  MemberId from;
  std::string_view method;
  plugin::Buffer message;
};
// Answers it, once, now or later; the caller may be gone by then.
using Answer = UniqueFunction<void(const api::RpcError&, plugin::Buffer)>;

class Acceptor {
 public:
  struct Hooks {
    // Judges a Hello and fills the Welcome; an error refuses.
    std::function<std::optional<api::RpcError>(const Hello&, Welcome*)> on_hello;
    std::function<void(MemberId from, raft::Message)> on_message;
    // Unary methods other than Hello; false: there is no such method.
    std::function<bool(Request, Answer)> on_request;
    // One of its handshakes has ended.
    std::function<void(MemberId from)> on_left;
    // A frame that was not what was sent. The connection is aborted.
    std::function<void(MemberId from, const char* what)> on_damage;
    // For the metrics: bytes of a message, received or sent.
    std::function<void(MemberId, uint64_t received, uint64_t sent)> on_traffic;
  };
  explicit Acceptor(Hooks hooks) : hooks_(std::move(hooks)) {}
  ~Acceptor();

  void on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer, plugin::StreamReader** out);
  // Whether a handshake is open in which another process than `boot` has said that it is this member.
  bool knows_another(MemberId member, uint64_t boot) const;
  // Ends the streams of a member, e.g. of one that was removed.
  void disconnect(MemberId member);
  // Ends every stream, so that draining connections can close.
  void stop(const api::RpcError& why);

 private:
  class Stream;
  class HelloStream;
  class MessagesStream;
  class UnaryStream;

  struct Admission {
    MemberId member;
    uint64_t boot = 0;
    std::string principal;       // of the Hello's connection
    uint64_t frames = 0;         // that have come
    Stream* messages = nullptr;  // while that stream is open
  };

  const Hooks hooks_;
  // By sender_name().
  std::map<std::string, std::shared_ptr<Admission>, std::less<>> admitted_;
  uint64_t last_stream_ = 0;
  std::map<uint64_t, Stream*> streams_;  // open ones; they know when this goes
};

}  // namespace quorate::peer
