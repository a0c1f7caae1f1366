#include "gateway/json_queue.h"

#include <algorithm>

#include "gateway/request.h"

namespace quorate::gateway {

bool JsonQueue::add(plugin::View<plugin::Buffer> pieces) {
  uint64_t size = 0;
  for (const plugin::Buffer& piece : pieces) {
    size += piece.size();
    if (!piece.empty()) pieces_.push_back(piece);
  }
  bytes_ += size;
  return connection_->charge(static_cast<int64_t>(size));
}

bool JsonQueue::send(plugin::HttpWriter* writer) {
  std::string json;
  while (!is_done() && !(transcoder_ && pieces_.empty()) && !is_congested(connection_, writer)) {
    json.clear();
    if (!transcoder_) {
      const Message& message = messages_.front();
      if (message.text_size != plugin::HttpWriter::kStreamed) writer->begin_message(message.text_size);
      json += envelope_.prefix;
      transcoder_.emplace(table_, message.size, &json);
    }
    if (!transcode_some(&json)) return false;
    const bool is_last = transcoder_->is_done();
    if (is_last) {
      json += envelope_.suffix;
      transcoder_.reset();
      messages_.pop_front();
    }
    const plugin::Buffer part = plugin::Buffer::copy_of({json.data(), json.size()});
    is_last ? writer->write({&part, 1}) : writer->write_part({&part, 1});
  }
  return true;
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
  bytes_ -= taken;
  connection_->charge(-static_cast<int64_t>(taken));
  return is_valid;
}

}  // namespace quorate::gateway
