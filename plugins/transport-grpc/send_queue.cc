#include "send_queue.h"

#include <algorithm>
#include <array>
#include <iterator>
#include <utility>

namespace quorate::grpc {
namespace {

std::array<uint8_t, 5> prefix_of(uint32_t size) {
  return {0, static_cast<uint8_t>(size >> 24), static_cast<uint8_t>(size >> 16),
          static_cast<uint8_t>(size >> 8), static_cast<uint8_t>(size)};
}

}  // namespace

void SendQueue::push(plugin::View<plugin::Buffer> pieces, uint64_t message_size) {
  push(pieces.empty() ? plugin::Buffer() : pieces[0], message_size, 5);
  if (pieces.size > 1) append({pieces.begin() + 1, pieces.size - 1});
}

void SendQueue::append(plugin::View<plugin::Buffer> pieces) {
  if (queued_ != nullptr) {  // growing step by step would leave the steps to the allocator
    const uint64_t needed = queued_->pieces.size() + pieces.size, has = queued_->pieces.capacity();
    if (needed > has) queued_->pieces.reserve(std::max(needed, 2 * has));
  }
  for (const plugin::Buffer& piece : pieces) {
    if (!piece.empty()) push(piece, 0, 0);
  }
}

uint64_t SendQueue::first_message_bytes() {
  if (bytes() == 0 || !queued_->has_messages) return bytes();
  Queued& q = *queued_;
  if (q.message_left == 0) {
    const Piece& piece = q.pieces[q.first];
    uint64_t size = piece.message_size;
    // A packed piece has the prefixes among its bytes.
    for (size_t i = 1; piece.prefix_size == 0 && i < 5; ++i)
      size = size << 8 | piece.buffer.data()[q.offset + i];
    q.message_left = 5 + size;
  }
  return std::min(q.message_left, q.bytes);
}

void SendQueue::take(uint64_t size, uint64_t share_threshold, plugin::Output* out) {
  if (size == 0) return;
  Queued& q = *queued_;
  q.bytes -= size;
  q.message_left -= std::min(q.message_left, size);
  while (size > 0) {
    Piece& piece = q.pieces[q.first];
    if (q.offset < piece.prefix_size) {
      const std::array<uint8_t, 5> prefix = prefix_of(piece.message_size);
      uint64_t part = std::min(size, piece.prefix_size - q.offset);
      out->copy(prefix.data() + q.offset, part);
      q.offset += part;
      size -= part;
    }
    uint64_t start = q.offset - piece.prefix_size;
    if (q.offset >= piece.prefix_size && size > 0) {
      uint64_t part = std::min(size, piece.buffer.size() - start);
      if (part >= share_threshold) {
        out->share(piece.buffer, start, part);
      } else if (part > 0) {
        out->copy(piece.buffer.data() + start, part);
      }
      q.offset += part;
      size -= part;
    }
    if (q.offset == piece.prefix_size + piece.buffer.size()) q.pop();
  }
}

void SendQueue::Queued::pack() {
  const uint64_t begin = pieces.size() - std::exchange(loose, 0);
  if (begin <= first) return;  // the first one may be under way
  std::vector<uint8_t> together;
  for (uint64_t i = begin; i < pieces.size(); ++i) {
    const Piece& piece = pieces[i];
    const std::array<uint8_t, 5> prefix = prefix_of(piece.message_size);
    together.insert(together.end(), prefix.begin(), prefix.begin() + piece.prefix_size);
    together.insert(together.end(), piece.buffer.data(), piece.buffer.data() + piece.buffer.size());
  }
  pieces.resize(begin);
  pieces.push_back({plugin::Buffer::copy_of({together.data(), together.size()}), 0, 0});
}

void SendQueue::Queued::pop() {
  pieces[first].buffer = plugin::Buffer();
  offset = 0;
  // A watch's response may have hundreds, and many clients read no more of it for long.
  constexpr uint64_t kFew = 64;
  if (++first == pieces.size() && pieces.capacity() <= kFew) {
    pieces.clear();
    first = 0;
  } else if (first == pieces.size() || (first >= kFew && first * 2 >= pieces.size())) {
    const auto rest = std::make_move_iterator(pieces.begin() + static_cast<int64_t>(first));
    pieces = std::vector<Piece>(rest, std::make_move_iterator(pieces.end()));
    first = 0;
  }
  loose = std::min<uint64_t>(loose, pieces.size() - first);
}

void SendQueue::clear() {
  if (queued_ == nullptr) return;
  queued_->pieces.clear();
  queued_->first = queued_->offset = queued_->bytes = queued_->loose = queued_->message_left = 0;
  queued_->has_messages = false;
}

}  // namespace quorate::grpc
