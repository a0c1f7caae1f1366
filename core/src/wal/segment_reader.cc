#include "wal/segment_reader.h"

#include <algorithm>
#include <cstring>

namespace quorate::wal {

using plugin::ByteView;

Status Reader::open(FileSystem* files, const std::string& path) {
  if (Status s = files->open(path.c_str(), plugin::kOpenRead, file_.out()); !s) return s;
  return file_->size(&size_);
}

Status Reader::at(uint64_t offset, uint64_t n, ByteView* out) {
  n = std::min(n, size_ - std::min(offset, size_));
  if (offset < begin_ || offset + n > begin_ + got_) {
    // Large batches mostly begin in what was read ahead, which is not read again.
    const uint64_t kept = offset >= begin_ && offset < begin_ + got_ ? begin_ + got_ - offset : 0;
    if (kept != 0) std::memmove(buffer_.data(), buffer_.data() + (offset - begin_), kept);
    buffer_.resize(std::max(n, std::min(read_ahead_, size_ - offset)));
    begin_ = offset;
    got_ = 0;
    uint64_t more = 0;
    if (Status s = file_->read_at(offset + kept, buffer_.data() + kept, buffer_.size() - kept, &more); !s)
      return s;
    got_ = kept + more;
  }
  *out = {buffer_.data() + (offset - begin_), std::min(n, begin_ + got_ - offset)};
  return {};
}

// The first copy stands at the front; where the second stands, only the first says: it is searched for. A
// copy that cannot be read is like one that is damaged.
HeaderCheck find_header(Reader* reader, SegmentHeader* out, Status* failed) {
  ByteView bytes;
  if (Status s = reader->at(0, kSector, &bytes); !s) {
    *failed = s;
  } else if (uint32_t size = claimed_header_bytes(bytes, 0)) {
    if (Status t = reader->at(0, size, &bytes); !t)
      *failed = t;
    else if (auto check = decode_segment_header(bytes, 0, out); check != HeaderCheck::kBad)
      return check;
  }
  for (uint64_t at = kSector; at <= kMaxHeaderBytes && at + kSector <= reader->size(); at += kSector) {
    if (Status s = reader->at(at, kSector, &bytes); !s) return *failed = s, HeaderCheck::kBad;
    uint32_t size = claimed_header_bytes(bytes, 1);
    if (size != at) continue;  // the second copy stands behind one of equal size
    if (Status s = reader->at(at, size, &bytes); !s) return *failed = s, HeaderCheck::kBad;
    if (auto check = decode_segment_header(bytes, 1, out); check != HeaderCheck::kBad) return check;
  }
  return HeaderCheck::kBad;
}

bool begins_batch(ByteView sector, const SegmentHeader& header, uint64_t at, uint64_t number,
                  BatchHeader* batch) {
  return decode_batch_header(sector, header.salt, batch) && batch->number == number && batch->offset == at &&
         batch->padded_bytes() <= std::min(header.segment_bytes - at, header.max_batch_bytes());
}

}  // namespace quorate::wal
