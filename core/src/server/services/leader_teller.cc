#include "server/services/leader_teller.h"

#include <algorithm>

#include "wire/primitive.h"
#include "wire/writer.h"

namespace quorate::server {
namespace {

// The fields of an event are read as if they were its response's: their wire types tell them apart.
constexpr uint32_t kHeader = 1, kRecord = 2, kEvent = 11;  // of bytes
constexpr uint32_t kIsDelete = 1, kIsCancelled = 4;        // numbers

}  // namespace

void LeaderTeller::pass(const plugin::Buffer& bytes) {
  for (uint64_t at = 0; at < bytes.size() && !is_over_ && !call_.ended();) {
    if (left_ != 0) {
      const uint64_t size = std::min(left_, bytes.size() - at);
      left_ -= size;
      if (field_ == kHeader) header_.append(bytes.chars() + at, size);
      if (field_ == kRecord) tell(bytes.slice(at, size));
      at += size;
      continue;
    }
    head_ += bytes.chars()[at++];
    const auto* const begin = reinterpret_cast<const uint8_t*>(head_.data());
    const uint8_t* const end = begin + head_.size();
    uint64_t tag = 0, value = 0;
    const uint8_t* const second = wire::read_varint(begin, end, &tag);
    if (second == nullptr || wire::read_varint(second, end, &value) == nullptr) continue;
    head_.clear();
    begin_field(tag, value);
  }
}

void LeaderTeller::begin_field(uint64_t tag, uint64_t value) {
  field_ = tag >> 3;
  if (const bool is_number = tag % 8 == 0; is_number) {
    is_over_ = source_ != Source::kRange && value != 0 && (field_ == kIsDelete || field_ == kIsCancelled);
    return;
  }
  if (field_ == kEvent) {
    is_over_ = source_ == Source::kWatchOfAll;
    return;
  }
  left_ = value;
  if (field_ == kHeader) header_.clear();
  if (field_ != kRecord) return;
  wire::Writer front;
  front.message_field(kHeader, header_);
  front.message_header(kRecord, left_);
  unbegun_ = front.size() + left_;
  call_.count_sent(unbegun_);
  pieces_.push_back(front.take());
  has_told_ = true;
}

void LeaderTeller::tell(plugin::Buffer piece) {
  pieces_.push_back(std::move(piece));
  if (left_ == 0 && unbegun_ != 0) {
    call_.writer().write({pieces_.data(), pieces_.size()});
  } else if (plugin::LongMessage* message = call_.long_message()) {
    if (unbegun_ != 0) message->begin(std::exchange(unbegun_, 0));
    message->piece({pieces_.data(), pieces_.size()});
  } else {
    return;  // this transport needs all of it
  }
  pieces_.clear();
}

}  // namespace quorate::server
