#include "mvcc/read/read_op.h"

#include <algorithm>
#include <cstring>

namespace quorate::mvcc {
namespace {
constexpr size_t kChunk = 64u << 10;
}  // namespace

uint8_t* ReadOp::allocate(size_t size) {
  if (size > chunk_left_) {
    chunk_left_ = std::max(size, kChunk);
    chunks_.push_back(std::make_unique_for_overwrite<uint8_t[]>(chunk_left_));
    chunk_at_ = chunks_.back().get();
  }
  uint8_t* memory = chunk_at_;
  chunk_at_ += size;
  chunk_left_ -= size;
  return memory;
}

void ReadOp::resolve() {
  RecordCache::Pin keep_views(store_.cache);
  records_.resize(items_.size());
  size_t end = std::min(items_.size(), at_ + kSlice);
  for (; at_ < end; ++at_) {
    FoundKey& item = items_[at_];
    if (const uint8_t* data = store_.find_in_memory(item))
      records_[at_] = {data, item.version.record_size};
    else
      missing_.push_back(at_);
  }
  if (at_ < items_.size()) {
    own_borrowed();
    later([this] { resolve(); });
  } else if (!missing_.empty()) {
    own_borrowed();
    fetch_missing();
  } else {
    resolved(ReadError::kNone, {});
  }
}

void ReadOp::clear_records() {
  at_ = borrowed_from_ = 0;
  std::vector<Record>().swap(records_);
  std::vector<size_t>().swap(missing_);
  std::vector<plugin::Buffer>().swap(buffers_);
  std::vector<std::unique_ptr<uint8_t[]>>().swap(chunks_);
  chunk_at_ = nullptr;
  chunk_left_ = 0;
}

void ReadOp::own_borrowed() {
  for (; borrowed_from_ < at_; ++borrowed_from_) {
    Record& record = records_[borrowed_from_];
    if (record.empty()) continue;  // missing
    uint8_t* copy = allocate(record.size);
    std::memcpy(copy, record.data, record.size);
    record.data = copy;
  }
}

void ReadOp::fetch_missing() {
  std::vector<ColdReader::Want> wants;
  wants.reserve(missing_.size());
  for (size_t i : missing_)
    wants.push_back({items_[i].version.mod, items_[i].version.tombstone, items_[i].version.record_size});
  auto done = [self = shared_from_this()](auto answers) { self->arrived(std::move(answers)); };
  if (is_urgent_ || wants.size() <= ColdReader::kFewKeys)
    return store_.urgent().read(std::move(wants), std::move(done));
  store_.bulk().read(std::move(wants), std::move(done), [this] { return wanted(); });
}

void ReadOp::arrived(std::vector<ColdReader::Answer> answers) {
  uint64_t bytes = 0;
  for (const ColdReader::Answer& answer : answers) bytes += answer.record.size();
  bool remember = bytes <= store_.cache.max_read_bytes();
  for (size_t i = 0; i < answers.size(); ++i) {
    FoundKey& item = items_[missing_[i]];
    const plugin::Status& status = answers[i].status;
    if (status.ok()) {
      if (remember) store_.remember(item, answers[i].record.view());
      records_[missing_[i]] = answers[i].record.view();
      buffers_.push_back(std::move(answers[i].record));
      continue;
    }
    if (status.code() == plugin::Code::kNotFound && absent_is_ok_) continue;
    const Fetched failed = store_.failed_read(item.version.mod, status);
    return resolved(failed.error, failed.text);
  }
  resolved(ReadError::kNone, {});
}

}  // namespace quorate::mvcc
