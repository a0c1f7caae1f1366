// The server's side: requests in, answers out.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "frame_gate.h"
#include "header_block.h"
#include "session.h"

namespace quorate::grpc {

class ServerSession;
class Spare;

// The fields of a request, from their first to the end of on_call.
struct RequestHead {
  // What one field of the request may make of it before on_call; the first in this order is answered.
  struct Refusal {
    bool set = false;
    uint32_t http_status = 200;
    uint32_t code = 0;
    std::string text;
  };
  HeaderBlock fields;
  HeaderBlock plain_fields;  // as they came, until the content type shows that the request is gRPC
  std::string encoding;      // the request's grpc-encoding, unless identity
  std::string bad_content_type;
  std::string method;  // unless POST
  uint32_t hosts = 0;
  Refusal error;
  bool is_grpc = false;
  bool is_post = false;
  bool has_timeout = false;
  uint64_t timeout_ns = 0;
  void reset();
};

class ServerCall final : public SharedCall<plugin::ServerWriter>, public plugin::LongMessage {
 public:
  void* query(const char* id) noexcept override;
  void write(plugin::View<plugin::Buffer> message) noexcept override;
  uint64_t queued_bytes() noexcept override { return out.bytes(); }
  void request(uint64_t messages) noexcept override;
  void headers(plugin::View<plugin::Header> metadata) noexcept override;
  void finish(uint32_t code, plugin::ByteView text, plugin::View<plugin::Header> trailers) noexcept override;
  void begin(uint64_t size) noexcept override;
  void piece(plugin::View<plugin::Buffer> bytes) noexcept override;
  bool submit_end_of_body() override;

 private:
  friend class ServerSession;
  friend class Spare;
  friend class HttpCall;
  // What only some calls have to say at their end: kept until the body has been sent.
  struct Ending {
    std::string text;  // percent-encoded
    std::vector<std::pair<std::string, std::string>> trailers;
  };
  bool open() const {
    return session != nullptr && !state.has_ended() && !out.is_finishing() && !is_truncated_;
  }
  bool admit_message(uint64_t size);
  void start_response();
  void submit_head(plugin::View<plugin::Header> metadata);
  void end_response(plugin::View<plugin::Header> trailers);
  void add_status(HeaderList* list) const;
  void add_content_type(HeaderList* list) const;
  void set_text(std::string_view text);
  Ending& ending() {
    if (ending_ == nullptr) ending_ = std::make_unique<Ending>();
    return *ending_;
  }
  void answer_at_once(uint32_t http_status, uint32_t code, std::string_view text,
                      bool name_encodings = false);
  void reset();
  // For a request that is not gRPC: server_http.cc.
  void submit_http_head(uint32_t status, plugin::View<plugin::Header> headers, uint64_t body_size);
  void finish_http();
  void abort_http();
  void refuse_http(uint32_t status, std::string_view why);

  bool is_http_ = false;
  bool has_trailers_ = false;                  // they were submitted
  bool is_truncated_ = false;                  // core has ended it with Unavailable inside a message
  uint32_t code_ = 0;                          // of finish()
  std::unique_ptr<std::string> content_type_;  // null: "application/grpc"
  std::unique_ptr<Ending> ending_;
  uint64_t long_left_ = 0;  // bytes of a long message that have not come
};

// Calls that have ended, and heads that were read, to be used again by all connections: most have few at a
// time. [loop]
class Spare {
 public:
  Spare() = default;
  ~Spare();
  Spare(const Spare&) = delete;
  Spare& operator=(const Spare&) = delete;
  ServerCall* take_call();      // or a new one
  bool keep(ServerCall* call);  // false: there are enough
  std::unique_ptr<RequestHead> take_head();
  void keep(std::unique_ptr<RequestHead> head);

 private:
  std::vector<ServerCall*> calls_;
  std::unique_ptr<RequestHead> head_;
};

// What the connections of one transport share.
struct Common {
  Unread unread;
  std::shared_ptr<Spare> spare = std::make_shared<Spare>();
};

class ServerSession final : public SessionOf<plugin::Session>, private plugin::Intake::Client {
 public:
  // `handler` or `http` may be null: the listener serves only the other kind of request.
  static plugin::Status make(plugin::Connection* connection, const Options& options,
                             plugin::CallHandler* handler, plugin::HttpHandler* http, const Common& common,
                             plugin::Session** out);
  plugin::Status data(plugin::ByteView bytes) override;
  plugin::Status flush() override;
  void drain() noexcept override;

 private:
  friend class ServerCall;
  ServerSession(plugin::Connection* connection, const Options& options, plugin::CallHandler* handler,
                const Common& common);
  ~ServerSession() override { intake_->leave(this); }

  Call* begin_call(int32_t stream_id) override;
  void begin_fields(Call* call) override;
  uint64_t memory_of_fields(const Call* call) const override {
    return head_ != nullptr && call == current_ ? head_->fields.memory() + head_->plain_fields.memory() : 0;
  }
  void field(Call* call, std::string_view name, std::string_view value) override;
  void headers_complete(Call* call, bool end_stream) override;
  void refuse_message(Call* call, uint32_t code, std::string_view text) override;
  void abandon(Call* call) override;
  void stream_over(Call* call, uint32_t error, bool peer_reset) override;
  bool recycle(Call* call) override;
  void drain_step() override;
  plugin::Status next_calls() override;

  // It is about to be used, perhaps for the first time since a thousand others were.
  void prefetch() const;
  void prefetch_own() const;  // without what is nghttp2's
  void put_off_head(ServerCall* call);
  void metadata_field(std::string_view name, std::string_view value);
  bool refused(ServerCall* call, const RequestHead& head);
  void hand_over(ServerCall* call, RequestHead* head);
  void hand_over_http(ServerCall* call, RequestHead* head);
  plugin::Status let_in(CallShare* share);
  plugin::Status passed();
  void decompress_parked();
  void allow_more_calls();
  void limit_waiting();
  void limit_unfinished();
  void pause_or_resume();
  void read_on() override;
  void drop_unfinished() override;
  bool is_uploading() const override;
  void turn_away();
  void truncate(ServerCall* call);
  void end_truncated();

  plugin::CallHandler* handler_;
  plugin::HttpHandler* http_ = nullptr;
  ServerCall* head_is_due_ = nullptr;  // its answer has begun, and nghttp2 does not know yet
  const bool is_gated_;                // other members may begin what they like
  const uint64_t may_wait_;            // bytes of calls that have not begun, whatever others have
  CallShare share_;
  WaitingShare waiting_;
  FrameGate gate_;
  uint64_t waits_since_ = 0;    // something is in it; 0: nothing
  bool is_over_ = false;        // too much is
  bool is_in_turn_ = true;      // to be read, as Intake says
  bool is_paused_ = false;      // for one of the two reasons
  bool is_proven_ = false;      // has finished a call
  bool is_unread_ = false;      // answers waited for the client after the latest flush
  bool is_stopping_ = false;    // the host has called drain()
  bool has_truncated_ = false;  // some call may wait for end_truncated()
  const std::shared_ptr<Spare> spare_;
  const std::shared_ptr<plugin::Intake> intake_;
  std::unique_ptr<RequestHead> head_;  // of the request whose fields are being read
};

}  // namespace quorate::grpc
