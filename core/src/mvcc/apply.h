// The changes of one entry. Private to this folder.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "mvcc/store_parts.h"

namespace quorate::mvcc {

class ApplyImpl final : public Apply {
 public:
  explicit ApplyImpl(StoreParts* store) : store_(*store) {}
  // Changes nothing: the current state, as long as the pin holds it.
  ApplyImpl(StoreParts* store, ReadPins::Pin pin)
      : store_(*store), pin_(std::move(pin)), published_(store->state.revision) {}
  // As in Store.
  std::span<const Event> apply(Index index, Term term, const std::function<void(Apply&)>& body);
  std::span<const Event> apply_part(const std::function<void(Apply&)>& body);
  bool in_parts() const { return in_parts_; }
  void collect_events(bool collect) { collect_events_ = collect; }

  int64_t revision() const override { return published_ + (next_sub_ == 0 ? 0 : 1); }
  std::optional<KeyVersion> get(std::string_view key) const override;
  void scan(const api::Interval& interval,
            const std::function<bool(std::string_view, const KeyVersion&)>& visit, Walk* walk) const override;
  int64_t count(const api::Interval& interval) const override;
  std::optional<KeyVersion> put(std::string_view key, std::string_view value, int64_t lease) override;
  int64_t remove(const api::Interval& interval,
                 const std::function<void(std::string_view, const KeyVersion&)>& deleted,
                 Walk* walk) override;
  void set_meta(std::string_view key, std::string_view value) override;
  void skip_revisions(int64_t count) override;
  Found range(const RangeQuery& query) const override;
  Revision position() const override { return {published_ + 1, next_sub_}; }

  void compact(int64_t revision);

 private:
  void run(const std::function<void(Apply&)>& body);
  // Publishes what was changed.
  void end(Index index, Term term);
  void forget_events();
  Revision next_revision() { return {published_ + 1, next_sub_++}; }
  void check_writable() const;
  // The record of that version, for the engine and, unless it is a tombstone, the cache. Sets size and ref.
  plugin::ByteView write(const KeyValueView& kv, KeyVersion* version);
  void bury(KeyEntry* entry);
  void write_meta(std::string_view key, std::string_view value);
  // What the entry did joins the state's hash, which is published with it: kind and bytes.
  void chain(uint32_t kind, std::string_view a, std::string_view b = {});

  StoreParts& store_;
  ReadPins::Pin pin_;
  bool running_ = false;
  bool in_parts_ = false;  // the index holds versions above the state's revision
  std::vector<Event> events_;
  bool collect_events_ = true;
  bool is_part_ = false;
  std::vector<std::pair<std::string, std::string>> held_meta_;  // of the parts, for the entry's last batch
  int64_t published_ = 0;                                       // revision, before the entry
  int64_t next_sub_ = 0;
  uint64_t hash_ = 0;
  std::string meta_key_;
  std::string meta_value_;
};

}  // namespace quorate::mvcc
