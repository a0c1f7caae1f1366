// What a stream of watches needs from the server.
//
// [loop]
#pragma once

#include <cstdint>
#include <functional>
#include <string_view>

#include "quorate/plugin/abi.h"

namespace quorate::watch {

// Where a stream's responses go: a call.
class StreamSink {
 public:
  virtual void send(plugin::View<plugin::Buffer> message) = 0;
  virtual uint64_t queued_bytes() = 0;
  // Whether the client may be given so much more, beside what it has to read on other streams. False:
  // Stream::on_writable follows when it may.
  virtual bool has_room(uint64_t bytes) = 0;
  // After such a wait the memory is reserved for the stream. It has no use for the rest now.
  virtual void release_grant() {}
  // Whether there is memory for small responses and for pieces now, but not for a response of `bytes`.
  virtual bool takes_only_pieces(uint64_t bytes) = 0;
  // Whether a message of that size may begin. False: Stream::on_writable follows when it may, or the stream
  // ends because it never can.
  virtual bool may_begin(uint64_t size) = 0;
  // One message of that size, whose bytes follow in pieces. Until all of them have come nothing else is sent.
  virtual void begin(uint64_t size) = 0;
  virtual void piece(const plugin::Buffer& bytes) = 0;
  // Ends the stream, in the middle of such a message.
  virtual void fail(std::string_view why) = 0;
  // The stream is not busy any more.
  virtual void on_idle() = 0;
  // Memory that the stream's watchers take. False: over the client's budget.
  virtual bool charge(int64_t bytes) = 0;
  // Whether the client's limits allow history now. If so, `bytes` of it are charged.
  virtual bool may_replay(uint64_t /*bytes*/) { return true; }
  // How much history they allow in one response. A larger revision comes alone.
  virtual uint64_t max_replay_bytes() { return UINT64_MAX; }
  // For counting, with the first key that the watcher watches. None of them may end the stream. `is_only`:
  // the stream has no other watcher. `past_revisions`: it has to read so much history.
  virtual void on_watch_opened(std::string_view key, bool is_only, uint64_t past_revisions) = 0;
  virtual void on_watch_closed(std::string_view key) = 0;
  // The stream ends, and on_watch_closed() does not follow for its last `count` watchers. The result, unless
  // it is empty, gets their keys later. It must work without the sink.
  using OnClosed = std::function<void(std::string_view key)>;
  virtual OnClosed on_watches_closed(uint64_t /*count*/) { return {}; }
  virtual void on_events(std::string_view key, uint64_t count, uint64_t bytes) = 0;
  virtual void on_behind(std::string_view key) = 0;  // see Hub::report_behind

 protected:
  ~StreamSink() = default;
};

}  // namespace quorate::watch
