#include "tools/ctl/restore_keys/plan.h"

#include <algorithm>
#include <csignal>
#include <filesystem>

#include "tools/ctl/restore_keys/source.h"
#include "tools/ctl/snapshot_file.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"
#include "wire/reader.h"

namespace quorate::ctl::restore_keys {
namespace {

std::string_view field_of(std::string_view message, uint32_t number) {
  for (wire::FieldReader fields(message); fields.next();) {
    if (fields.number() == number && fields.is_bytes()) return fields.bytes();
  }
  return {};
}

// Whether it is a Kubernetes object with a deletionTimestamp, as protobuf or as JSON.
bool is_marked_for_deletion(std::string_view value) {
  constexpr std::string_view kMagic("k8s\0", 4);
  constexpr uint32_t kRaw = 2, kMetadata = 1, kDeletionTimestamp = 9;
  if (!value.starts_with(kMagic)) return value.find(R"("deletionTimestamp":")") != value.npos;
  return !field_of(field_of(field_of(value.substr(kMagic.size()), kRaw), kMetadata), kDeletionTimestamp)
              .empty();
}

// With its comparison.
uint64_t size_in_request(const KeyValue& kv) { return 2 * kv.key().size() + kv.value().size() + 32; }

}  // namespace

plugin::Ref<File> open_spool(const Arguments& arguments) {
  signal(SIGXFSZ, SIG_IGN);  // so that a write fails with a message
  return new_spool_file(arguments.given("spool-dir")
                            ? std::filesystem::absolute(arguments.text("spool-dir")).string()
                            : default_spool_directory());
}

size_t list_limit(const Arguments& arguments) {
  return arguments.integer("limit") > 0 ? arguments.integer("limit") : SIZE_MAX;
}

void Plan::add(KeyValue old) {
  if (!options_.pruned.empty()) source_hashes_.push_back(std::hash<std::string>()(old.key()));
  enqueue(std::move(old));
}

void Plan::finish() {
  std::ranges::sort(source_hashes_);
  read_history(cluster_, 0, options_.pruned, [this](const KeyValue& current) {
    if (std::ranges::binary_search(source_hashes_, std::hash<std::string>()(current.key()))) return;
    KeyValue deletion;
    deletion.set_key(current.key());
    deletion.set_version(kDeletionVersion);
    pending_bytes_ += current.value().size();  // flush() reads it
    enqueue(std::move(deletion));
  });
  flush();
}

void Plan::enqueue(KeyValue wanted) {
  constexpr uint64_t kBatchKeys = 128, kBatchBytes = 256 << 10;
  pending_bytes_ += size_in_request(pending_.emplace_back(std::move(wanted)));
  if (pending_.size() == kBatchKeys || pending_bytes_ >= kBatchBytes) flush();
}

Plan::Action Plan::decide(const KeyValue& old, const KeyValue& current) const {
  if (has_taken_effect(old, current)) return kUnchanged;
  // Written without its lease, a lock would be held for ever.
  if (old.lease() != 0 || current.lease() != 0) return kSkipLeased;
  if (is_deletion(old)) return kDelete;
  if (current.mod_revision() == 0) return kCreate;
  return options_.overwrites ? kOverwrite : kKeepChanged;
}

void Plan::flush() {
  const std::vector<KeyValue> current = cluster_.look_up(pending_);
  pb::RangeResponse batch;
  uint64_t bytes = 0;
  for (size_t i = 0; i < pending_.size(); ++i) {
    KeyValue& old = pending_[i];
    const Action action = decide(old, current[i]);
    const bool is_listed = lists_[action].add(old.key(), action == kUnchanged ? 0 : limit());
    if (is_marked_for_deletion(current[i].value())) is_terminating_ = current[i];
    if (action != kCreate && action != kOverwrite && action != kDelete) continue;
    if (is_listed && options_.lists_values)
      lists_[action].keys[old.key()] = format_change(action == kCreate ? nullptr : &current[i].value(),
                                                     action == kDelete ? nullptr : &old.value());
    if (is_marked_for_deletion(old.value()) &&
        (!was_terminating_ || old.mod_revision() < was_terminating_->mod_revision()))
      was_terminating_ = old;
    bytes += size_in_request(old);
    old.set_mod_revision(current[i].mod_revision());
    *batch.add_kvs() = std::move(old);
  }
  pending_.clear();
  pending_bytes_ = 0;
  if (batch.kvs().empty()) return;
  if (options_.unchanged_since != 0) find_conflicts(batch);
  const std::string encoded = batch.SerializeAsString();
  if (const plugin::Status status = spool_->append({encoded.data(), encoded.size()}); !status.ok())
    throw Failure(kError, std::string("cannot keep the plan: ") + status.text() +
                              "; name a directory with room for the values with --spool-dir");
  batches_.emplace_back(encoded.size(), bytes);
  request_bytes_ += bytes;
}

void Plan::find_conflicts(const pb::RangeResponse& batch) {
  std::vector<KeyValue> missing;
  for (const KeyValue& write : batch.kvs()) {
    if (write.mod_revision() > options_.unchanged_since) conflicts_.add(write.key(), limit());
    if (write.mod_revision() == 0) missing.emplace_back().set_key(write.key());
  }
  // Only the history tells a deleted key from a new one.
  for (const KeyValue& earlier : cluster_.look_up(missing, options_.unchanged_since)) {
    if (earlier.mod_revision() != 0) conflicts_.add(earlier.key(), limit());
  }
}

void Plan::print_lists(const std::string& create, const std::string& overwrite) const {
  print_list(create, lists_[kCreate]);
  print_list(overwrite, lists_[kOverwrite]);
  print_list("Delete", lists_[kDelete]);
  print_list("Keep", lists_[kKeepChanged], " with a newer value (see --overwrite)");
  print_list("Skip", lists_[kSkipLeased], " with a lease");
  if (const uint64_t same = lists_[kUnchanged].count; same != 0)
    print("Unchanged: " + count_of(same, "key") + "\n");
}

std::vector<std::string> Plan::warnings() const {
  std::vector<std::string> texts;
  if (was_terminating_)
    texts.push_back(
        go_quote(was_terminating_->key()) +
        " was already marked for deletion, so Kubernetes would delete it again; go back to revision " +
        std::to_string(was_terminating_->mod_revision() - 1) + " or earlier");
  if (is_terminating_)
    texts.push_back("Kubernetes is still deleting " + go_quote(is_terminating_->key()) +
                    ", and what belongs to it; wait until it is gone");
  return texts;
}

pb::RangeResponse Plan::read_batch(uint64_t offset, uint64_t size) const {
  std::string encoded(size, 0);
  uint64_t got = 0;
  require_ok(spool_->read_at(offset, encoded.data(), size, &got));
  pb::RangeResponse batch;
  if (got != size || !batch.ParseFromString(encoded))
    throw Failure(kError, "the plan in --spool-dir is damaged");
  return batch;
}

void Plan::for_each_write(const std::function<void(const KeyValue&)>& visit) const {
  uint64_t offset = spool_offset_;
  for (const auto& sizes : batches_) {
    const pb::RangeResponse batch = read_batch(offset, sizes.first);
    offset += sizes.first;
    for (const KeyValue& kv : batch.kvs()) visit(kv);
  }
}

std::vector<KeyValue> Plan::take(uint64_t max_request_bytes) {
  std::vector<KeyValue> keys;
  for (uint64_t bytes = 0; !batches_.empty(); batches_.pop_front()) {
    bytes += batches_.front().second;
    if (bytes > max_request_bytes && !keys.empty()) break;
    pb::RangeResponse batch = read_batch(spool_offset_, batches_.front().first);
    spool_offset_ += batches_.front().first;
    for (KeyValue& kv : *batch.mutable_kvs()) keys.push_back(std::move(kv));
  }
  return keys;
}

}  // namespace quorate::ctl::restore_keys
