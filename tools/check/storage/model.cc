// The engine against a std::map: random batches, reads through views of several ages, syncs, compactions,
// reopening.
#include <algorithm>
#include <random>

#include "tools/check/storage/checks.h"
#include "tools/check/storage/reads.h"

namespace quorate::check {
namespace {

using plugin::Code;
using plugin::Ref;
using plugin::WriteKind;

class RandomRun {
 public:
  RandomRun(const Target& target, uint64_t seed) : seed_(seed), random_(seed), subject_(target) {}

  void go(uint64_t operations) {
    subject_.must_open();
    while (operations_ < operations) next();
    views_.clear();
    reopen();
    require_contents(subject_.view().get(), model_, "after close() and open()");
  }

 private:
  struct Old {
    Ref<plugin::ReadView> view;
    Model model;
  };

  void next() {
    step("sequence " + std::to_string(seed_) + ", operation " + std::to_string(operations_));
    uint64_t dice = random_() % 1000;
    if (dice < 400) return write();
    if (dice < 980) return read();
    if (dice < 990) return look();
    if (dice < 994) return subject_.must_sync(mark_);
    if (dice < 996) return compact();
    if (dice < 997) return reopen();
    if (!views_.empty()) views_.erase(views_.begin() + static_cast<long>(random_() % views_.size()));
  }

  void write() {
    Batch batch;
    for (uint64_t n = random_() % 20; n > 0; --n) {
      uint64_t dice = random_() % 100;
      Change c{WriteKind::kPut, static_cast<uint32_t>(random_() % kKeyspaces), awkward_key(random_), ""};
      if (dice < 70) {
        c.value = std::string(random_() % 200, static_cast<char>(random_()));
      } else if (dice < 98 || !subject_.delete_range()) {
        c.kind = WriteKind::kDelete;
      } else {
        c.kind = WriteKind::kDeleteRange;
        c.value = awkward_key(random_);
      }
      batch.push_back(c);
    }
    operations_ += batch.size();
    subject_.must_write(batch, ++mark_);
    model_.apply(batch);
  }

  void look() {
    if (views_.size() >= 6) views_.erase(views_.begin());
    views_.push_back({subject_.view(), model_});
    require(views_.back().view->mark() <= mark_, "a view's mark() is above that of the last write()");
  }

  void compact() {
    std::string begin = awkward_key(random_);
    std::string end = awkward_key(random_);
    const auto keyspace = static_cast<uint32_t>(random_() % kKeyspaces);
    const plugin::Status status = subject_.store()->compact(keyspace, as_bytes(begin), as_bytes(end));
    // A view may hold the space.
    if (views_.empty() || status.code() != Code::kRetryable) require_ok(status, "compact()");
  }

  void reopen() {
    subject_.must_sync(mark_);
    subject_.must_close();
    for (Old& old : views_) {
      Answers none;
      require_code(old.view->get(0, as_bytes("a"), &none), Code::kViewExpired, "get() after close()");
    }
    views_.clear();
    subject_.must_open();
    mark_ = 0;
    if (subject_.is_volatile()) model_ = Model();
  }

  void read() {
    if (views_.empty()) look();
    const Old& old = views_[random_() % views_.size()];
    const auto keyspace = static_cast<uint32_t>(random_() % kKeyspaces);
    switch (random_() % 3) {
      case 0:
        return get(old, keyspace);
      case 1:
        return multi_get(old, keyspace);
      default:
        return scan(old, keyspace);
    }
  }

  void get(const Old& old, uint32_t keyspace) {
    const Lookup expected = lookup_in(old.model.keyspace(keyspace));
    require_ok(checked_get(old.view.get(), keyspace, awkward_key(random_), expected), "get()");
    ++operations_;
  }

  void multi_get(const Old& old, uint32_t keyspace) {
    std::vector<std::string> keys(random_() % 200);
    for (std::string& key : keys) key = awkward_key(random_);
    const Lookup expected = lookup_in(old.model.keyspace(keyspace));
    require_ok(checked_multi_get(old.view.get(), keyspace, keys, expected), "multi_get()");
    operations_ += keys.size();
  }

  void scan(const Old& old, uint32_t keyspace) {
    std::string begin = random_() % 4 == 0 ? "" : awkward_key(random_);
    std::string end = random_() % 4 == 0 ? "" : awkward_key(random_);
    plugin::ScanOptions options;
    options.keyspace = keyspace;
    options.reverse = random_() % 2;
    options.begin = as_bytes(begin);
    options.end = as_bytes(end);
    options.read_ahead = random_() % 2 == 0 ? 0 : 1 << 20;
    options.fill_cache = random_() % 2;
    require_ok(checked_scan(old.view.get(), options, 1 + random_() % 100, old.model.keyspace(keyspace)),
               "scan()");
    ++operations_;
  }

  const uint64_t seed_;
  std::mt19937_64 random_;
  Subject subject_;
  Model model_;
  std::vector<Old> views_;
  plugin::Mark mark_ = 0;
  uint64_t operations_ = 0;
};

}  // namespace

void check_scan_order(const Target& target) {
  Subject subject(target);
  subject.must_open();
  const std::vector<std::string> keys = {"b", "ab", "\xff", "a", std::string("a\0", 2), "\x7f", "\x80", "B"};
  Model model;
  // With syncs in between, since engines put what was synced apart into separate files.
  for (uint64_t i = 0; i < keys.size(); ++i) {
    const Batch batch = {{WriteKind::kPut, kRecords, keys[i], std::to_string(i)}};
    subject.must_write(batch, i + 1);
    model.apply(batch);
    if (i % 3 == 2) subject.must_sync(i + 1);
  }
  std::vector<std::string> bounds = {"", "0", "aa"};
  bounds.insert(bounds.end(), keys.begin(), keys.end());
  const Ref<plugin::ReadView> view = subject.view();
  plugin::ScanOptions options;
  for (options.reverse = 0; options.reverse < 2; ++options.reverse) {
    for (const std::string& begin : bounds) {
      for (const std::string& end : bounds) {
        options.begin = as_bytes(begin);
        options.end = as_bytes(end);
        for (const uint64_t limit : {UINT64_MAX, uint64_t{1}})
          require_ok(checked_scan(view.get(), options, limit, model.keyspace(kRecords)), "scan()");
      }
    }
  }
}

// Engines work in chunks, and err at their borders.
void check_long_reads(const Target& target) {
  Subject subject(target);
  subject.must_open();
  std::mt19937_64 random(target.seed);
  Batch batch;
  std::vector<std::string> keys;
  for (int i = 0; i < 5000; ++i) {
    keys.push_back(std::to_string(i / 3).append(i % 3, '\0'));
    batch.push_back({WriteKind::kPut, kRecords, keys.back(), random_bytes(random, random() % 600)});
  }
  for (int i = 0; i < 1500; ++i) batch.push_back({WriteKind::kDelete, kRecords, keys[3000 + i], ""});
  Model model;
  model.apply(batch);
  const Model::Map& map = model.keyspace(kRecords);
  subject.must_write(batch, 1);
  subject.must_sync(1);
  const Ref<plugin::ReadView> view = subject.view();
  require_ok(checked_multi_get(view.get(), kRecords, keys, lookup_in(map)), "multi_get()");
  for (const uint32_t reverse : {0, 1}) {
    for (const uint64_t read_ahead : {0, 1000, 1 << 20}) {
      for (const uint64_t limit : {256, 1024, 5000})
        require_ok(checked_scan(view.get(), {.reverse = reverse, .read_ahead = read_ahead}, limit, map),
                   "scan()");
    }
  }
}

void check_random_operations(const Target& target) {
  // Fewer on a real disk, where each write may wait for an fsync.
  const uint64_t runs = (target.declares(plugin::kCapOwnIo) ? 1 : 10) * (target.thorough ? 10 : 1);
  for (uint64_t run = 1; run <= runs; ++run) RandomRun(target, target.seed_of(run)).go(100'000);
}

}  // namespace quorate::check
