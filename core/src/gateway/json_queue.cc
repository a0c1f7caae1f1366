#include "gateway/json_queue.h"

#include <algorithm>

#include "base/owned_buffer.h"
#include "gateway/request.h"

namespace quorate::gateway {

struct JsonQueue::Job {
  JsonTranscoder transcoder;
  std::string json;
  bool is_valid = false;
  bool is_done = false, is_cancelled = false;  // the loop's
};

JsonQueue::~JsonQueue() {
  if (job_) job_->is_cancelled = true;
}

bool JsonQueue::add(plugin::View<plugin::Buffer> pieces) {
  uint64_t size = 0;
  for (const plugin::Buffer& piece : pieces) {
    size += piece.size();
    if (!piece.empty()) pieces_.push_back(piece);
  }
  return memory_.grow(size);
}

bool JsonQueue::send(plugin::HttpWriter* writer) {
  std::string json;
  while (!is_done() && !(transcoder_ && pieces_.empty()) && !is_congested(connection_, writer)) {
    if (transcoder_ && !job_ && is_for_worker(pieces_.front())) start_job();
    if (job_ && !job_->is_done) return true;
    const bool is_from_worker = job_ != nullptr;
    json.clear();
    if (!transcoder_) {
      const Message& message = messages_.front();
      if (message.text_size != plugin::HttpWriter::kStreamed) writer->begin_message(message.text_size);
      json += envelope_.prefix;
      transcoder_.emplace(table_, message.size, &json);
    }
    if (!(is_from_worker ? finish_job(&json) : transcode_some(&json))) return false;
    const bool is_last = transcoder_->is_done();
    if (is_last) {
      json += envelope_.suffix;
      transcoder_.reset();
      messages_.pop_front();
    }
    const plugin::ByteView view(json.data(), json.size());
    const plugin::Buffer part =
        is_from_worker ? buffer_owned_by(std::exchange(json, {}), view) : plugin::Buffer::copy_of(view);
    is_last ? writer->write({&part, 1}) : writer->write_part({&part, 1});
  }
  return true;
}

bool JsonQueue::is_for_worker(const plugin::Buffer& piece) const {
  constexpr uint64_t kMinBytes = 32u << 10, kMaxBytes = 1u << 20;
  return executor_ != nullptr && piece.size() > kMinBytes && piece.size() <= kMaxBytes;
}

void JsonQueue::start_job() {
  job_ = std::make_shared<Job>(Job{std::move(transcoder_.value())});
  executor_->offload(
      Lane::kEncode,
      [job = job_, piece = pieces_.front()] {
        job->json.reserve(piece.size() + piece.size() / 2);  // on the heap, so a move leaves it in place
        job->is_valid = job->transcoder.feed({piece.chars(), piece.size()}, &job->json);
      },
      [job = job_, on_converted = on_converted_] {
        job->is_done = true;
        if (!job->is_cancelled) on_converted();
      });
}

bool JsonQueue::finish_job(std::string* json) {
  const std::shared_ptr<Job> job = std::exchange(job_, nullptr);
  transcoder_ = std::move(job->transcoder);
  *json = std::move(job->json);
  memory_.shrink(pieces_.front().size());
  pieces_.pop_front();
  return job->is_valid;
}

bool JsonQueue::transcode_some(std::string* json) {
  constexpr uint64_t kStep = 8u << 10;  // bytes of input
  uint64_t taken = 0;
  bool is_valid = true;
  while (is_valid && taken < kStep && !pieces_.empty() && !transcoder_->is_done()) {
    plugin::Buffer& piece = pieces_.front();
    const uint64_t size = std::min(piece.size(), kStep - taken);
    is_valid = transcoder_->feed({piece.chars(), size}, json);
    taken += size;
    piece = piece.slice(size, piece.size() - size);
    if (piece.empty()) pieces_.pop_front();
  }
  memory_.shrink(taken);
  return is_valid;
}

}  // namespace quorate::gateway
