#include "wal/segments.h"

#include <algorithm>

namespace quorate::wal {

using plugin::ByteView;
using plugin::Ref;

namespace {

constexpr uint64_t kZeroBlock = 256 << 10;
constexpr uint64_t kZeroFront = kZeroGap + (64 << 10);  // of a new file: a usual header, and what follows

class Names final : public plugin::NameSink {
 public:
  void name(ByteView n) noexcept override { all.emplace_back(n.chars(), n.size); }
  std::vector<std::string> all;
};

// Never written, so they take no memory: the system shows one page of zeros for all of them.
plugin::ByteView zero_bytes(uint64_t n) {
  static uint8_t zeros[std::max(kZeroBlock, kZeroFront)];
  return {zeros, n};
}

bool is_zero(const std::vector<uint8_t>& bytes, uint64_t n) {
  return std::all_of(bytes.begin(), bytes.begin() + static_cast<std::ptrdiff_t>(n),
                     [](uint8_t b) { return b == 0; });
}

}  // namespace

Status SegmentDirectory::lock(Ref<File>* out) const {
  Status locked = files_->lock((directory_ + "/lock").c_str(), out->out());
  if (locked.code() != plugin::Code::kBusy) return locked;
  return Status(plugin::Code::kBusy, "another process is using the write-ahead log in " + directory_);
}

Status SegmentDirectory::list(std::vector<uint64_t>* segments, std::vector<uint64_t>* spares) const {
  Names names;
  if (Status s = files_->list(directory_.c_str(), &names); !s) return s;
  for (auto& name : names.all) {
    if (auto sequence = segment_sequence(name)) segments->push_back(*sequence);
    if (auto number = spare_number(name)) spares->push_back(*number);
  }
  std::sort(segments->begin(), segments->end());
  std::sort(spares->begin(), spares->end());
  return {};
}

Status SegmentDirectory::make_spare(uint64_t number, uint64_t bytes) const {
  std::string path = spare_path(number);
  Ref<File> file;
  Status s = files_->open(path.c_str(), plugin::kOpenWrite | plugin::kOpenCreate, file.out());
  if (!s) return s;
  s = file->allocate(bytes);
  if (s && zeros_) s = file->write_at(0, zero_bytes(std::min(bytes, kZeroFront)));
  if (s) s = sync(file.get());
  if (s) return s;
  file.reset();
  (void)files_->remove(path.c_str());  // recovery drops a spare of the wrong size, should this fail as well
  return s;
}

Status SegmentDirectory::write_header(const std::string& spare, SegmentHeader* header) const {
  random_->fill(&header->salt, sizeof header->salt);
  std::vector<uint8_t> bytes = encode_segment_header(header);
  Ref<File> file;
  if (Status s = files_->open(spare.c_str(), plugin::kOpenWrite, file.out()); !s) return s;
  if (header->segment_bytes > spare_bytes_) {
    if (Status s = file->allocate(header->segment_bytes); !s) {
      (void)file->truncate(spare_bytes_);  // a partial allocation would keep the disk full
      return s;
    }
  }
  if (Status s = file->write_at(0, {bytes.data(), bytes.size()}); !s) return s;
  return sync(file.get());
}

Status SegmentDirectory::install(uint64_t spare, SegmentHeader* header, bool* renamed, Ref<File>* out) const {
  std::string from = spare_path(spare);
  std::string to = segment_path(header->sequence);
  if (!*renamed) {
    if (Status s = write_header(from, header); !s) return s;
    if (Status s = files_->rename(from.c_str(), to.c_str()); !s) return s;
    *renamed = true;
  }
  if (Status s = sync_directory(); !s) return s;
  return files_->open(to.c_str(), plugin::kOpenWrite,
                      out->out());  // anew, so that its errors name the segment
}

Status SegmentDirectory::release(uint64_t sequence, uint64_t space_to_retain, std::optional<uint64_t> spare,
                                 std::optional<Fate>* fate) const {
  const auto rename_to = [&](const std::string& path) {
    return files_->rename(segment_path(sequence).c_str(), path.c_str()).ok();
  };
  if (!*fate) {
    if (space_to_retain != 0 && has_free_space(space_to_retain) && rename_to(retained_path(sequence))) {
      *fate = Fate::kRetained;
    } else if (spare && rename_to(spare_path(*spare))) {
      *fate = Fate::kRecycled;
    } else if (Status s = remove_segment(sequence); s.ok() || s.code() == plugin::Code::kNotFound) {
      *fate = Fate::kRemoved;
    } else {
      return s;
    }
  }
  Status s = sync_directory();
  // A power cut may give the spare its old name back, so it must never be written.
  if (!s && s.code() != plugin::Code::kBusy && *fate == Fate::kRecycled) (void)remove_spare(*spare);
  return s;
}

Status SegmentDirectory::remove_segment(uint64_t sequence) const {
  return files_->remove(segment_path(sequence).c_str());
}

Status SegmentDirectory::remove_spare(uint64_t number) const {
  return files_->remove(spare_path(number).c_str());
}

Status SegmentDirectory::remove_retained(uint64_t up_to) const {
  Names names;
  if (Status s = files_->list(directory_.c_str(), &names); !s) return s;
  bool removed = false;
  for (const std::string& name : names.all) {
    const std::optional<uint64_t> sequence = retained_sequence(name);
    if (!sequence || *sequence > up_to) continue;
    if (Status s = files_->remove(retained_path(*sequence).c_str()); !s) return s;
    removed = true;
  }
  return removed ? sync_directory() : Status();
}

bool SegmentDirectory::has_free_space(uint64_t bytes) const {
  uint64_t available = 0;
  return files_->free_space(directory_.c_str(), &available).ok() && available >= bytes;
}

Status SegmentDirectory::zeros(uint64_t sequence, uint64_t from, uint64_t to, bool always) const {
  Ref<File> file;
  if (Status s = files_->open(segment_path(sequence).c_str(), plugin::kOpenWrite, file.out()); !s) return s;
  std::vector<uint8_t> found(always ? 0 : kZeroBlock);
  bool wrote = false;
  for (uint64_t at = from; at < to; at += kZeroBlock) {
    uint64_t n = std::min(kZeroBlock, to - at);
    uint64_t got = 0;
    if (!always) {
      if (Status s = file->read_at(at, found.data(), n, &got); !s) return s;
      if (is_zero(found, got)) continue;
    }
    if (Status s = file->write_at(at, zero_bytes(n)); !s) return s;
    wrote = true;
  }
  return wrote ? sync(file.get()) : Status();
}

}  // namespace quorate::wal
