// What both sides of a connection share: nghttp2, flow control by core's credit, floods, keep-alive,
// flushing.
//
// Calls into core are made from nghttp2's callbacks: core may submit there, and nothing it can call here
// enters nghttp2_session_mem_recv or mem_send, which nghttp2 forbids. What would call back into a method of
// core's own (a message that request() sets free, on_writable) waits in deferred_ for the flush.
#pragma once

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "call.h"
#include "call_counts.h"
#include "common/deadlines.h"
#include "common/deferred_calls.h"
#include "common/keep_alive.h"
#include "common/memory_ledger.h"
#include "field_rules.h"
#include "flood_guard.h"
#include "frame_tracker.h"
#include "options.h"
#include "quorate/plugin/transport.h"
#include "quorate/plugin/transport_support.h"
#include "receive_window.h"
#include "session_memory.h"

namespace quorate::grpc {

// The fields of one outgoing header block; nghttp2 copies what is not marked as static.
class HeaderList {
 public:
  void clear();
  // Both live for ever.
  void add_static(std::string_view name, std::string_view value);
  // Copied by nghttp2 when the list is submitted.
  void add(std::string_view name, std::string_view value);
  // The same, and kept out of HPACK's table.
  void add_unindexed(std::string_view name, std::string_view value) {
    add(name, value);
    fields_.back().flags |= NGHTTP2_NV_FLAG_NO_INDEX;
  }
  // Copied at once.
  void add_owned(std::string_view name, std::string value);
  // Metadata of core's: "-bin" is encoded, reserved names are left out.
  void add_metadata(plugin::View<plugin::Header> metadata);
  const nghttp2_nv* data() const { return fields_.data(); }
  size_t size() const { return fields_.size(); }

 private:
  std::vector<nghttp2_nv> fields_;
  std::vector<std::string> owned_;
};

class SessionCore {
 public:
  // ---- plugin::Session, by the classes of each side --------------------
  virtual plugin::Status data(plugin::ByteView bytes);
  virtual plugin::Status flush();
  plugin::Status timer(uint64_t now_ns);
  plugin::Status eof();
  void closed(const plugin::Status& why);
  uint64_t open_calls() const { return call_count_; }

  // The call's queue has got more: counts it, and sends it with the next flush.
  void written(Call* call);
  CallCounts<Call>& counts() { return counts_; }
  void set_request(Call* call, uint64_t bytes) {
    counts_.set_request_bytes(*call, static_cast<uint32_t>(bytes));
    if (!parked_.empty()) want_flush();
  }
  void add_credit(Call* call, uint64_t messages);
  void resume(Call* call);  // the body has more, or its end
  void reset_stream(Call* call, uint32_t error);
  // Cancels a call of ours; on_end follows with its local end, never within the caller.
  void give_up(Call* call);
  void want_flush();
  nghttp2_session* http2() { return http2_; }
  HeaderList& scratch_headers() {
    static thread_local HeaderList list;
    list.clear();
    return list;
  }
  const nghttp2_data_provider* body_of(Call* call);
  const plugin::TransportLimits& limits() const { return limits_; }
  plugin::Connection* connection() { return connection_.get(); }

 protected:
  enum class Deadline : uint8_t { kHandshake, kHeaders, kLinger, kDrain, kNextCalls, kCount };

  SessionCore(plugin::Connection* connection, const Options& options, bool server);
  ~SessionCore();
  SessionCore(const SessionCore&) = delete;
  SessionCore& operator=(const SessionCore&) = delete;
  plugin::Status start();

  // ---- What the sides differ in --------------------
  virtual Call* begin_call(int32_t stream_id) = 0;  // a peer's new stream; null: it may open none
  // The fields of a header block come one after the other, and nothing of another call between them.
  virtual void begin_fields(Call* call) = 0;  // forgets what there was of an earlier block
  virtual void field(Call* call, std::string_view name, std::string_view value) = 0;
  virtual uint64_t memory_of_fields(const Call* call) const = 0;
  virtual void headers_complete(Call* call, bool end_stream) = 0;
  virtual void peer_ready() {}  // its first SETTINGS
  virtual void peer_goaway() {}
  virtual void refuse_message(Call* call, uint32_t code, std::string_view text) = 0;
  virtual void stream_over(Call* call, uint32_t error, bool peer_reset) = 0;
  virtual void drained(Call* call) {}  // messages were delivered, or given up, after the stream had closed
  // Tells the peer that the call was dropped to free memory.
  virtual void abandon(Call* call) { reset_stream(call, NGHTTP2_CANCEL); }
  virtual bool recycle(Call* call) { return false; }
  virtual void drain_step() {}                        // the answer to the ping of a drain, or its time limit
  virtual plugin::Status next_calls() { return {}; }  // the time that was set by wake_for_calls()

  // ---- What data() is made of --------------------
  bool begin_reading();  // false: whatever comes is of no use
  plugin::Status read(plugin::ByteView bytes);
  plugin::Status end_reading();

  void link(Call* call);
  void detach(Call* call);
  void leave_room(Call* call);
  void end(Call* call, const plugin::End& end);
  void end(Call* call, plugin::EndCause cause, uint32_t code, std::string_view text);
  void tell_half_close(Call* call);
  void account(Call* call);
  void settle();
  void end_of_request(Call* call);
  void begin_work(Call* call);
  void goaway(uint32_t error, std::string_view why);  // and close
  void log_goaway(uint32_t error, std::string_view why);
  // Frames that nghttp2 did not see still count towards the limits on floods.
  void count_ignored(uint32_t resets, uint32_t others);
  void reschedule();
  bool closing() const { return closing_ || close_called_; }
  // Something is left that the peer, or the socket, does not take yet.
  bool output_waits() const { return ledger_.total() > ledger_.unasked() || socket_is_full_; }
  // What has come of messages that are not complete, or that core has not asked for.
  uint64_t unfinished() const {
    const uint64_t others = ledger_.raw() + kCallCost * call_count_;
    return ledger_.unasked() - std::min(ledger_.unasked(), others);
  }
  void wake_for_calls(uint64_t at_ns);
  // Bytes of a header block that has begun and not ended.
  uint64_t unfinished_headers() const { return frames_.open_block_bytes(); }
  // The decompressed size of the next parked message. 0: none, or core must first finish earlier requests.
  uint64_t next_parked_size();
  void deliver_parked();  // REQUIRES: next_parked_size() != 0

  std::deque<Call*> parked_;  // calls with a large compressed message, oldest first
  Call* current_ = nullptr;   // of the frame being read
  plugin::Ref<plugin::Connection> connection_;
  const Options options_;
  const plugin::TransportLimits limits_;
  const bool server_;
  SessionMemory memory_;  // of http2_
  nghttp2_session* http2_ = nullptr;
  Call* calls_ = nullptr;
  uint64_t call_count_ = 0;
  uint32_t most_calls_ = 0;   // as the client was told last
  bool draining_ = false;     // drain() was called
  bool drain_final_ = false;  // no new call can arrive
  transport::Deadlines<Deadline> deadlines_;
  transport::MemoryLedger<Call> ledger_;
  uint64_t now_ = 0;  // at the latest entry
  CallCounts<Call> counts_;
  uint64_t came_ = 0;  // when what is being read did

 private:
  friend struct Callbacks;
  static nghttp2_session_callbacks* callbacks();
  static constexpr uint64_t kCallCost = 1024;  // the call, its stream in nghttp2, its place in tables

  int frame_begins(const nghttp2_frame_hd& frame);
  int headers_begin(const nghttp2_frame& frame);
  int header(const nghttp2_frame& frame, std::string_view name, std::string_view value);
  int malformed(Call* call, const nghttp2_frame& frame);
  int frame_received(const nghttp2_frame& frame);
  int body(int32_t stream_id, const uint8_t* data, uint64_t size);
  int stream_closed(int32_t stream_id, uint32_t error);
  int frame_sent(const nghttp2_frame& frame);
  int frame_not_sent(const nghttp2_frame& frame, int error);
  ssize_t read_body(Call* call, uint64_t room, uint32_t* flags);
  int send_body(Call* call, const uint8_t* frame_header, uint64_t size);
  void body_paused(Call* call);

  Call* call_of(int32_t stream_id);
  void receive(Call* call, const uint8_t* data, uint64_t size);
  bool take_message(Call* call, const uint8_t** data, uint64_t* size);
  bool decompress(Call* call, plugin::Buffer* message);
  void deliver(Call* call, plugin::Buffer message);
  void reset_received(int32_t stream_id);
  void pump(Call* call);
  bool admit(Call* call);
  void open_window(Call* call);
  void set_first_window();
  void reject(Call* call, MessageReader::Outcome outcome);
  void defer(Call* call);
  void run_deferred();
  void ping_received(const nghttp2_ping& ping);
  void shed(Call* call);
  void give_back();
  Call* largest_call() const;
  void charge_output(Call* call);
  void enforce(FloodGuard::Verdict verdict) {
    if (verdict != nullptr) goaway(NGHTTP2_ENHANCE_YOUR_CALM, verdict);
  }
  void noise(uint64_t cost) { enforce(floods_.on_noise(cost, now_)); }
  void stop_request(int32_t stream_id);
  void count_reset() { enforce(floods_.on_reset(now_)); }
  void watch_headers();
  plugin::Status pull();
  plugin::Status failed(const char* doing, int error);
  void close_if_done();
  bool may_ping() const;
  plugin::Status keepalive(uint64_t now_ns);

  FloodGuard floods_;
  FieldRules rules_;            // of the header block being read; the server's side
  uint32_t header_bytes_ = 0;   // of it, as RFC 9113 6.5.2 counts
  Call* paused_ = nullptr;      // of the DATA frame being sent, if its body pauses with it
  bool current_reset_ = false;  // the peer's RST_STREAM is being handled
  ReceiveWindow<Call> window_;
  transport::DeferredCalls<Call> deferred_;
  plugin::Output* output_ = nullptr;  // during pull()
  uint64_t pull_room_ = 0;
  bool socket_is_full_ = false;
  FrameTracker frames_;

  bool flush_wanted_ = false;
  bool has_shed_ = false;
  bool closing_ = false;  // our GOAWAY is the last thing we say
  bool goaway_sent_ = false;
  bool close_called_ = false;
  bool settings_seen_ = false;

  transport::KeepAlive keep_alive_;
};

inline constexpr std::string_view kOverBudget = "grpc: the connection is over its memory budget; retry";
inline std::string http_body_too_large(uint64_t limit) {
  return "the request body is larger than its Content-Length, or than the limit of " + std::to_string(limit) +
         " bytes; send less, or raise --max-request-bytes";
}
inline constexpr uint8_t kDrainPing[8] = {'q', 'd', 'r', 'a', 'i', 'n', 0, 1};
inline constexpr uint8_t kAlivePing[8] = {'q', 'a', 'l', 'i', 'v', 'e', 0, 1};

template <typename Interface>
using SessionOf = plugin::SessionOf<Interface, SessionCore>;

}  // namespace quorate::grpc
