#include "backup/save.h"

#include "base/mutant.h"

namespace quorate::backup {
namespace {

using plugin::Code;
using plugin::Status;

constexpr uint64_t kStepBytes = 1u << 20;

}  // namespace

Saver::Saver(plugin::Ref<plugin::ReadView> view, const mvcc::State& state, std::vector<Member> members,
             std::unique_ptr<Sha256> sha256)
    : view_(std::move(view)),
      state_(state),
      members_(std::move(members)),
      sha256_(std::move(sha256)),
      pass_(std::in_place, nullptr) {}

Status Saver::step(std::string_view* bytes) {
  out_.clear();
  step_bytes_ = 0;
  paused_ = false;
  const std::string begin = std::move(pass_->resume);
  pass_->resume.clear();
  plugin::ScanOptions options;
  options.keyspace = pass_->keyspace;
  options.begin = mvcc::bytes_of(begin);
  options.fill_cache = 0;
  Status status = view_->scan(options, this);
  if (!status_.ok()) return status_;
  if (!status.ok()) return status;

  bool complete = false;
  if (!paused_ && pass_->keyspace == mvcc::kMetaKeyspace) {
    pass_->state.finish({state_.revision, state_.compacted, state_.applied.value, {}}, members_);
    pass_->keyspace = mvcc::kRecordsKeyspace;
  } else if (!paused_) {
    complete = layout_.has_value();
    if (status = end_pass(); !status.ok()) return status;
  }
  sha256_->add(out_);
  if (complete) digest_ = sha256_->finish();
  *bytes = out_;
  return {};
}

Status Saver::end_pass() {
  // An engine that has lost a record must not yield a backup that looks whole.
  const std::string difference =
      state_.contents ? mvcc::describe_difference(*state_.contents, pass_->found) : "";
  if (!difference.empty() && !QUORATE_MUTANT(76)) return {Code::kCorruption, difference};
  pass_->writer.end_bucket(kKeyBucket);
  const BoltLayout layout = pass_->writer.finish();
  if (layout_)
    return layout == *layout_ ? Status() : Status(Code::kCorruption, "the engine's read view changed");
  layout_ = layout;
  out_ = BoltWriter::header(layout);
  pass_.emplace(&out_);
  return {};
}

uint32_t Saver::entry(uint64_t, uint32_t, plugin::ByteView key, plugin::ByteView value) noexcept {
  if (step_bytes_ >= kStepBytes) {
    paused_ = true;
    pass_->resume = mvcc::chars_of(key);
    return 0;
  }
  step_bytes_ += key.size + value.size;
  status_ = take(key, value);
  return status_.ok() ? 1 : 0;
}

Status Saver::take(plugin::ByteView key, plugin::ByteView stored) {
  const std::string_view name = mvcc::chars_of(key);
  plugin::ByteView record;
  if (pass_->keyspace == mvcc::kMetaKeyspace) {
    if (!name.starts_with(mvcc::kNodeMetaPrefix)) return {};
    if (!mvcc::open_record(key, stored, &record))
      return {Code::kCorruption, "the state record '" + std::string(name.substr(1)) + "' fails its checksum"};
    pass_->found.meta += mvcc::tally_of_meta(key, stored);
    return pass_->state.add(name.substr(1), mvcc::chars_of(record));
  }
  mvcc::Revision revision;
  bool tombstone = false;
  if (!mvcc::parse_record_key(key, &revision, &tombstone) || !mvcc::open_record(key, stored, &record))
    return {Code::kCorruption, "the record of " + mvcc::describe(revision) + " fails its checksum"};
  pass_->found.records += mvcc::tally_of(revision, tombstone);
  pass_->writer.put(name, mvcc::chars_of(record));  // the store's records are etcd's, byte for byte
  return {};
}

}  // namespace quorate::backup
