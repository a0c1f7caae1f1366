#include "backup/save.h"

#include <algorithm>

namespace quorate::backup {
namespace {

using plugin::Code;
using plugin::Status;

constexpr uint64_t kStepBytes = 1u << 20;

}  // namespace

Saver::Saver(mvcc::Store::Frozen frozen, std::vector<Member> members, std::unique_ptr<Sha256> sha256)
    : view_(std::move(frozen.view)),
      state_(frozen.state),
      records_(frozen.max_records),
      record_bytes_(frozen.max_logical_size),
      members_(std::move(members)),
      sha256_(std::move(sha256)),
      pass_(std::in_place, nullptr) {}

Status Saver::step(std::string_view* bytes) {
  out_.clear();
  if (is_padding_) {
    pad();
  } else if (Status s = read(); !s.ok()) {
    return s;
  }
  sha256_->add(out_);
  if (is_padding_ && pass_->writer.pages() == layout_->pages) digest_ = sha256_->finish();
  *bytes = out_;
  return {};
}

Status Saver::read() {
  step_bytes_ = 0;
  paused_ = false;
  const std::string begin = std::move(pass_->resume);
  pass_->resume.clear();
  plugin::ScanOptions options;
  options.keyspace = pass_->keyspace;
  options.begin = as_bytes(begin);
  options.fill_cache = 0;
  Status status = view_->scan(options, this);
  if (!status_.ok()) return status_;
  if (!status.ok()) return status;

  if (!paused_ && pass_->keyspace == mvcc::kRecordsKeyspace) {
    if (status = end_records(); !status.ok()) return status;
  } else if (!paused_) {
    pass_->state.finish({state_.revision, state_.compacted, state_.applied.value, {}}, members_);
    pass_->keyspace = mvcc::kRecordsKeyspace;
    if (!layout_) begin_output();
  }
  if (layout_ && pass_->writer.pages() > layout_->root)
    return {Code::kCorruption, "the engine holds more data than was written to it"};
  return {};
}

void Saver::begin_output() {
  const uint64_t root = pass_->writer.pages() + BoltWriter::max_pages(records_, record_bytes_);
  layout_ = {root, root + 1};
  out_ = BoltWriter::header(*layout_);
  pass_.emplace(&out_);
}

Status Saver::end_records() {
  // An engine that has lost a record must not yield a backup that looks whole.
  const std::string difference =
      state_.contents ? mvcc::describe_difference(*state_.contents, pass_->found) : "";
  if (!difference.empty()) return {Code::kCorruption, difference};
  pass_->writer.end_bucket(kKeyBucket);
  is_padding_ = true;
  return {};
}

void Saver::pad() {
  BoltWriter& writer = pass_->writer;
  writer.pad(std::min(layout_->root - writer.pages(), kStepBytes / BoltWriter::kPageBytes));
  if (writer.pages() == layout_->root) writer.finish();
}

uint32_t Saver::entry(uint64_t, uint32_t, plugin::ByteView key, plugin::ByteView value) noexcept {
  if (step_bytes_ >= kStepBytes) {
    paused_ = true;
    pass_->resume = as_text(key);
    return 0;
  }
  step_bytes_ += key.size + value.size;
  status_ = take(key, value);
  return status_.ok() ? 1 : 0;
}

Status Saver::take(plugin::ByteView key, plugin::ByteView stored) {
  const std::string_view name = as_text(key);
  plugin::ByteView record;
  if (pass_->keyspace == mvcc::kMetaKeyspace) {
    if (!name.starts_with(mvcc::kNodeMetaPrefix)) return {};
    if (!mvcc::open_record(key, stored, &record))
      return {Code::kCorruption, "the state record '" + std::string(name.substr(1)) + "' fails its checksum"};
    pass_->found.meta += mvcc::tally_of_meta(key, stored);
    return pass_->state.add(name.substr(1), as_text(record));
  }
  mvcc::Revision revision;
  bool tombstone = false;
  if (!mvcc::parse_record_key(key, &revision, &tombstone) || !mvcc::open_record(key, stored, &record))
    return {Code::kCorruption, "the record of " + mvcc::describe(revision) + " fails its checksum"};
  pass_->found.records += mvcc::tally_of(revision, tombstone);
  pass_->writer.put(name, as_text(record));  // the store's records are etcd's, byte for byte
  return {};
}

}  // namespace quorate::backup
