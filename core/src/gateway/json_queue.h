// Responses that wait for a slow client. They stay in the server's buffers, which many watchers share, and
// become JSON only as the client reads. Their size is charged to the connection. [loop]
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>

#include "flow/account.h"
#include "gateway/json_transcoder.h"
#include "quorate/plugin/http.h"
#include "quorate/runtime.h"

namespace quorate::gateway {

// The text around the JSON of each message. Both are static.
struct Envelope {
  std::string_view prefix, suffix;
};

class JsonQueue {
 public:
  // `connection` must outlive the queue.
  JsonQueue(const wire::MessageTable& table, Envelope envelope, plugin::Connection* connection)
      : table_(table), envelope_(envelope), connection_(connection), memory_(flow::account_of(connection)) {}
  ~JsonQueue();
  JsonQueue(const JsonQueue&) = delete;
  JsonQueue& operator=(const JsonQueue&) = delete;

  // Large pieces are then converted whole, on Lane::kEncode. `on_converted` must call send(), and may destroy
  // the queue. It does not run after the queue's end.
  void use_workers(Executor* executor, std::function<void()> on_converted) {
    executor_ = executor;
    on_converted_ = std::move(on_converted);
  }

  // Starts a message of `size` bytes, which add() supplies. If its `text_size`, envelope included, is not
  // kStreamed, it is sent as one chunk.
  void begin(uint64_t size, uint64_t text_size) { messages_.push_back({size, text_size}); }
  // False: the connection is over its memory budget.
  bool add(plugin::View<plugin::Buffer> pieces);
  // Writes until the transport is congested or the queue has no more bytes. False: a message is invalid.
  bool send(plugin::HttpWriter* writer);

  uint64_t bytes() const { return memory_.bytes(); }
  bool is_converting() const { return job_ != nullptr; }
  // Every message that was begun has been sent.
  bool is_done() const { return messages_.empty(); }

 private:
  struct Message {
    uint64_t size, text_size;
  };
  struct Job;
  bool transcode_some(std::string* json);
  bool is_for_worker(const plugin::Buffer& piece) const;
  void start_job();
  bool finish_job(std::string* json);

  const wire::MessageTable& table_;
  const Envelope envelope_;
  plugin::Connection* const connection_;
  flow::Reservation memory_;  // of pieces_
  std::deque<Message> messages_;
  std::deque<plugin::Buffer> pieces_;
  std::optional<JsonTranscoder> transcoder_;  // of the first message
  Executor* executor_ = nullptr;
  std::function<void()> on_converted_;
  std::shared_ptr<Job> job_;  // converts the first piece, and has the transcoder meanwhile
};

}  // namespace quorate::gateway
