#include "mvcc/mend.h"

#include <algorithm>

namespace quorate::mvcc {
namespace {
constexpr size_t kWalkSlice = 8192;       // keys of one turn
constexpr uint64_t kMostBytes = 1 << 20;  // read at a time
}  // namespace

void Mend::start() {
  pin_ = store_.pins.pin(0);  // nothing is removed meanwhile: entries stay where they are
  collect();
}

void Mend::collect() {
  items_.clear();
  bytes_ = 0;
  size_t seen = 0;
  std::string resume;
  store_.index.scan(resume_.empty() ? api::Interval::all() : api::Interval::from(resume_),
                    [&](KeyEntry& entry) {
                      if (seen++ == kWalkSlice || bytes_ > kMostBytes) {
                        resume = entry.key();
                        return false;
                      }
                      take(entry);
                      return true;
                    });
  resume_ = std::move(resume);
  if (items_.empty()) return next();
  writer_.flush();
  writer_.when_written([self = shared_from_this(), this] { read(); });
}

void Mend::take(KeyEntry& entry) {
  const int64_t to = std::min(to_, store_.state.revision + 1);  // not of an entry that is half applied
  const auto add = [&](const KeyVersion& version) {
    if (version.mod.main < from_ || version.mod.main >= to) return;
    items_.push_back({&entry, version});
    bytes_ += version.record_size;
  };
  if (entry.has_older())
    for (uint32_t i = entry.older->begin; i < entry.older->end; ++i) add(version_of(*entry.older->at(i)));
  add(entry.newest());
}

void Mend::read() {
  std::vector<ColdReader::Want> wants;
  wants.reserve(items_.size());
  for (const FoundKey& item : items_)
    wants.push_back({item.version.mod, item.version.tombstone, item.version.record_size});
  store_.bulk().read(std::move(wants), [self = shared_from_this(),
                                        this](std::vector<ColdReader::Answer> answers) { arrived(answers); });
}

void Mend::arrived(const std::vector<ColdReader::Answer>& answers) {
  const uint64_t before = written_;
  for (size_t i = 0; i < answers.size(); ++i) {
    const plugin::Status& status = answers[i].status;
    const bool absent = status.code() == plugin::Code::kNotFound;
    if (!absent && status.code() != plugin::Code::kCorruption) continue;
    if (write_again(items_[i]))
      ++written_;
    else if (lost_.empty())
      lost_ = absent ? "the engine has no record of " + describe(items_[i].version.mod)
                     : std::string(status.text());
  }
  if (written_ != before) writer_.end_changes();
  next();
}

bool Mend::write_again(const FoundKey& item) {
  const KeyVersion& v = item.version;
  plugin::Buffer deletion;
  plugin::ByteView record;
  if (v.tombstone) {
    deletion = encode({item.entry->key(), {}, 0, 0, 0, 0});
    record = deletion.view();
  } else {
    FoundKey unnamed{nullptr, v};  // so that the cache stays as it is
    const uint8_t* data = store_.find_in_memory(unnamed);
    if (data == nullptr) return false;
    record = {data, v.record_size};
  }
  writer_.batch().rewrite_record(v.mod, v.tombstone, record);
  return true;
}

void Mend::next() {
  if (!resume_.empty()) return store_.post_slice([self = shared_from_this(), this] { collect(); });
  pin_.release();
  std::exchange(done_, nullptr)(written_, lost_);
}

}  // namespace quorate::mvcc
