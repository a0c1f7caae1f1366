// The engine against a std::map: random batches, reads through views of several ages, syncs, compactions,
// reopening.
#include <algorithm>
#include <random>

#include "tools/check/storage/checks.h"

namespace quorate::check {
namespace {

using plugin::ByteView;
using plugin::Code;
using plugin::Ref;
using plugin::Status;
using plugin::WriteKind;

// A few hundred keys, the awkward ones among them: empty, zero bytes, 0xff, prefixes of each other.
std::string random_key(std::mt19937_64& random) {
  constexpr char kLetters[] = {'\0', 'a', '\x7f', '\xff'};
  std::string key(random() % 5, 0);
  for (char& c : key) c = kLetters[random() % 4];
  return key;
}

void require_value(std::string_view call, const std::string& found, const std::string& expected) {
  if (found != expected)
    fail(std::string(call) + " returned " + quote(found) + "; the value was " + quote(expected) +
         " when the view was taken");
}

// A scan whose sink stops it at the entry number `limit`.
void require_scan(plugin::ReadView* view, const plugin::ScanOptions& options, uint64_t limit,
                  const Model& model) {
  const std::string begin(options.begin.chars(), options.begin.size),
      end(options.end.chars(), options.end.size);
  const auto call = [&] {
    return std::string(options.reverse != 0 ? "a reverse" : "a") + " scan() from " + quote(begin) + " to " +
           (end.empty() ? "the last key" : quote(end));
  };
  Answers answers;
  answers.limit = limit;
  require_ok(view->scan(options, &answers), "scan()");
  const Model::Map& map = model.keyspace(options.keyspace);
  std::vector<std::pair<std::string, std::string>> wanted;
  if (end.empty() || begin < end)
    wanted.assign(map.lower_bound(begin), end.empty() ? map.end() : map.lower_bound(end));
  if (options.reverse != 0) std::reverse(wanted.begin(), wanted.end());
  if (wanted.size() > limit) wanted.resize(limit);
  for (size_t i = 0; i < std::min(wanted.size(), answers.entries.size()); ++i) {
    const Answers::Entry& entry = answers.entries[i];
    if (entry.key != wanted[i].first)
      fail(call() + " returned " + quote(entry.key) + " where " + quote(wanted[i].first) +
           " is next; keys are ordered as unsigned bytes, like memcmp()");
    require(entry.position == i, "scan() must number its entries from 0");
    require_value("scan()", entry.value, wanted[i].second);
  }
  require(answers.entries.size() <= limit, "scan() went on after the sink returned 0");
  if (answers.entries.size() != wanted.size())
    fail(call() + " returned " + std::to_string(answers.entries.size()) + " entries, not " +
         std::to_string(wanted.size()) + "; the range includes `begin` and excludes `end`");
}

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
    step("seed " + std::to_string(seed_) + ", operation " + std::to_string(operations_));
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
      Change c{WriteKind::kPut, static_cast<uint32_t>(random_() % kKeyspaces), random_key(random_), ""};
      if (dice < 70) {
        c.value = std::string(random_() % 200, static_cast<char>(random_()));
      } else if (dice < 98 || !subject_.delete_range()) {
        c.kind = WriteKind::kDelete;
      } else {
        c.kind = WriteKind::kDeleteRange;
        c.value = random_key(random_);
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
    std::string begin = random_key(random_);
    std::string end = random_key(random_);
    const auto keyspace = static_cast<uint32_t>(random_() % kKeyspaces);
    require_ok(subject_.store()->compact(keyspace, bytes(begin), bytes(end)), "compact()");
  }

  void reopen() {
    subject_.must_sync(mark_);
    subject_.must_close();
    for (Old& old : views_) {
      Answers none;
      require_code(old.view->get(0, bytes("a"), &none), Code::kViewExpired, "get() after close()");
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
    std::string key = random_key(random_);
    Answers answers;
    Status s = old.view->get(keyspace, bytes(key), &answers);
    const Model::Map& map = old.model.keyspace(keyspace);
    auto it = map.find(key);
    ++operations_;
    const std::string call = "get() of " + quote(key);
    const bool exists = it != map.end();
    require_code(s, exists ? Code::kOk : Code::kNotFound, call);
    require(answers.entries.size() == (exists ? 1 : 0),
            call + " must call the sink once if the key exists, and otherwise not at all");
    if (exists) require_value(call, answers.entries[0].value, it->second);
  }

  void multi_get(const Old& old, uint32_t keyspace) {
    std::vector<std::string> keys(random_() % 200);
    std::vector<ByteView> views;
    views.reserve(keys.size());
    for (std::string& key : keys) {
      key = random_key(random_);
      views.push_back(bytes(key));
    }
    Answers answers;
    require_ok(old.view->multi_get(keyspace, {views.data(), views.size()}, &answers), "multi_get()");
    const Model::Map& map = old.model.keyspace(keyspace);
    require(answers.entries.size() == keys.size(),
            "multi_get() must call the sink once for each key, absent keys included");
    for (size_t i = 0; i < keys.size(); ++i) {
      const auto& entry = answers.entries[i];
      auto it = map.find(keys[i]);
      require(entry.position == i && entry.key == keys[i],
              "multi_get() must report each key with its position, in the order of the list");
      if (entry.found != (it != map.end()))
        fail("multi_get() reports " + quote(keys[i]) + " wrongly as " + (entry.found ? "found" : "absent"));
      if (entry.found) require_value("multi_get()", entry.value, it->second);
    }
    operations_ += keys.size();
  }

  void scan(const Old& old, uint32_t keyspace) {
    std::string begin = random_() % 4 == 0 ? "" : random_key(random_);
    std::string end = random_() % 4 == 0 ? "" : random_key(random_);
    plugin::ScanOptions options;
    options.keyspace = keyspace;
    options.reverse = random_() % 2;
    options.begin = bytes(begin);
    options.end = bytes(end);
    options.read_ahead = random_() % 2 == 0 ? 0 : 1 << 20;
    options.fill_cache = random_() % 2;
    require_scan(old.view.get(), options, 1 + random_() % 100, old.model);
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
        options.begin = bytes(begin);
        options.end = bytes(end);
        require_scan(view.get(), options, UINT64_MAX, model);
        require_scan(view.get(), options, 1, model);
      }
    }
  }
}

void check_random_operations(const Target& target) {
  // Fewer on a real disk, where each write may wait for an fsync.
  const uint64_t runs = (target.declares(plugin::kCapOwnIo) ? 1 : 10) * (target.thorough ? 10 : 1);
  for (uint64_t seed = 1; seed <= runs; ++seed) RandomRun(target, seed).go(100'000);
}

}  // namespace quorate::check
