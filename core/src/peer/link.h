// One lane to one other member: the connection, its Hello, its stream of frames, and the next try when it
// breaks.
//
//   waiting ─▶ dialling ─▶ greeting (Hello) ─▶ open
//      ▲───────────┴─────────────┴──────────────┘   on any failure, after a pause that grows from 50 ms to 1
//      s
//
// What was sent must also arrive. Where a message's length is damaged on the way (gRPC has no checksum, and
// TCP's lets one now and then through), the other side's transport waits for bytes that never come, and holds
// back everything behind them while the connection seems to live. So the other side is asked now and then how
// many frames it has got, once all of them have left here: a slow network delays the question, too.
//
// Other damage leaves a connection that carries frames and pings, and no call. So the same is asked after a
// call that got no answer; where that gets none either, the connection is made anew.
//
// Or one side believes in a smaller window of flow control than the other, and waits for ever to be allowed
// more. Where frames wait and no byte leaves for longer than those before may need, it is made anew, too.
//
// [loop] A link that is not open takes nothing: Raft's messages may be lost, and it sends again.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "api/errors.h"
#include "peer/frame.h"
#include "peer/hello.h"
#include "quorate/dialer.h"
#include "quorate/runtime.h"
#include "telemetry/node_metrics.h"

namespace quorate::peer {

// The answer to a unary call: an ok error and the reply's bytes, or what went wrong. A call whose connection
// broke, or whose time was over, may or may not have had its effect.
using Reply = UniqueFunction<void(const api::RpcError&, plugin::Buffer)>;

class Link {
 public:
  struct Hooks {
    std::function<Hello()> hello;                // what to say now
    std::function<bool(const Welcome&)> accept;  // false: it is not who it should be; may be empty
    std::function<void(const Welcome&)> on_open;
    // An open link broke, or a try failed. `refused`: the other side's machine answered that nobody listens
    // there, which a process that died brings about and a network that is cut does not.
    std::function<void(const plugin::Status& why, bool was_open, bool refused)> on_down;
    std::function<void(const api::RpcError&)> on_refused;  // the other member does not want us
    bool takes_offers = true;                              // false: only the URLs lead to the member
  };
  // `runtime` and `dialer` are borrowed. Dials once it has URLs.
  Link(const Runtime& runtime, Dialer& dialer, MemberId member, plugin::Lane lane, Hooks hooks,
       std::shared_ptr<telemetry::PeerMetrics> metrics);
  ~Link();
  Link(const Link&) = delete;
  Link& operator=(const Link&) = delete;

  // Where the member may be reached; tried in turn. A connection that is open stays until it ends: whoever
  // moves tells the cluster first, and listens there only after a restart. None: it is given up.
  void set_urls(std::vector<std::string> urls);
  bool is_open() const { return open_; }
  // Of the process at the other end. 0: the link is not open.
  uint64_t boot() const { return open_ ? boot_ : 0; }
  // Connects again if the link is open to another process.
  void expect_boot(uint64_t expected);
  // The one that was tried last.
  const std::string& url() const { return url_; }
  // The other member has just called, so it is there: a pause before the next try is over. `said`: where it
  // says that it is reached. It may have moved, and who was away learns of that only from the leader, which
  // may be this very member; so they are tried, too, until the next set_urls().
  void hurry(const std::vector<std::string>& said);

  // Adds to what leaves with the next flush(). False: the link is not open, or more than kMaxBacklog waits
  // for the network; the message is dropped.
  static constexpr uint64_t kMaxBacklog = 16u << 20;
  bool send(const raft::Message& message);
  void flush();

  // A unary call; `done` runs once, never inside this call. deadline_ns: on the loop's clock.
  void call(std::string_view method, plugin::Buffer request, uint64_t deadline_ns, Reply done);

 private:
  class Attempt;
  class HelloReader;
  class MessagesReader;
  class CallReader;

  void dial();
  void retry();
  void send_later(const raft::Message& message);
  void write_frame();
  void check_later(uint64_t ns);
  void on_unanswered();
  void check_arrival();
  void check_flow(uint64_t now);
  void ask(uint64_t deadline_ns, Reply done);
  void on_arrival(const api::RpcError& error, const plugin::Buffer& reply, uint64_t sent);
  // From the attempt, the current one only.
  void opened(const Welcome& welcome);
  void refused(const api::RpcError& error);
  void ended(const plugin::Status& why);
  uint64_t random(uint64_t bound);

  const Runtime runtime_;
  Dialer& dialer_;
  const MemberId member_;
  const plugin::Lane lane_;
  const Hooks hooks_;
  const std::shared_ptr<telemetry::PeerMetrics> metrics_;
  std::vector<std::string> urls_;
  std::vector<std::string> said_;  // and not in urls_
  size_t next_url_ = 0;            // of both
  std::string url_;
  uint64_t pause_ns_ = 0;  // before the next try
  uint64_t hurry_after_ns_ = 0;
  TimerId timer_ = 0;
  std::shared_ptr<Attempt> attempt_;
  uint64_t boot_ = 0;
  bool open_ = false;
  bool failed_ = false;              // the last try
  bool has_slow_handshake_ = false;  // one has timed out since the link was last open
  FrameWriter frame_;
  uint64_t sent_ = 0;     // frames on this connection ...
  uint64_t lacking_ = 0;  // ... and how many of them had not all arrived when it was asked; 0: they had
  uint64_t unanswered_since_ns_ = 0;  // of those questions; 0: the last one was answered
  struct Flow {                       // bytes of frames on this connection, as of the last check
    uint64_t written = 0;
    uint64_t left = 0;      // for the socket
    uint64_t arrived = 0;   // had left before a question that was answered
    uint64_t moved_ns = 0;  // when some had left, or none waited
  } flow_;
  TimerId check_timer_ = 0;
  bool checking_ = false;  // the timer is set, or the other side was asked
};

}  // namespace quorate::peer
