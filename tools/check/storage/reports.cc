// What an engine reports about itself: figures that must hold after a reopen, and texts that must have no
// secret.
#include <algorithm>

#include "tools/check/storage/checks.h"

namespace quorate::check {
namespace {

using plugin::WriteKind;

// What a store reports at one moment, and what the checker knows to be true.
struct Figures {
  explicit Figures(Subject* subject) {
    Model model;
    require_ok(read_all(subject->view().get(), &model), "scan()");
    for (const auto& [key, value] : model.keyspace(kRecords)) {
      ++facts["the number of entries"];
      facts["the size of the values"] += value.size();
      facts["the size of the entries"] += key.size() + value.size();
    }
    facts["approximate_size()"] = size = subject->store()->approximate_size();
    file_bytes = bytes_on_disk(*subject);
    statistics = subject->statistics();
  }

  bool shows(const std::string& name, const std::string& fact) const {
    const auto found = statistics.find(name);
    return found != statistics.end() && found->second == std::to_string(facts.at(fact));
  }

  uint64_t size = 0, file_bytes = 0;
  std::map<std::string, uint64_t> facts;
  Statistics statistics;
};

// By what factor two sizes differ.
double factor(uint64_t a, uint64_t b) { return (std::max(a, b) + 1.0) / (std::min(a, b) + 1.0); }

// Each of the next three returns a contradiction, or "". An estimate may become better, or follow the files.
std::string size_contradiction(const Figures& before, const Figures& after) {
  if (factor(before.file_bytes, after.file_bytes) > 1.1 || factor(before.size, after.size) < 1.4 ||
      factor(after.size, after.file_bytes) < 1.4 * factor(before.size, before.file_bytes))
    return "";
  return "approximate_size() went from " + std::to_string(before.size) + " to " + std::to_string(after.size) +
         ", but the files still have " + std::to_string(after.file_bytes) + " bytes";
}

std::string name_contradiction(const Figures& before, const Figures& after) {
  for (const auto& [name, value] : before.statistics) {
    if (after.statistics.count(name) > before.statistics.count(name))
      return "the statistic " + quote(name) + " is repeated";
    const bool is_constant = name.find(".option.") != std::string::npos || name.ends_with(".library_version");
    const auto found = after.statistics.find(name);
    if (is_constant && (found == after.statistics.end() || found->second != value))
      return "the statistic " + quote(name) + " has changed or is gone, but the options are the same";
  }
  return "";
}

bool is_named_as_transient(std::string_view name) {
  constexpr std::string_view kWords[] = {"cache",   "mem",   "buffer", "estimate", "approx", "since",
                                         "session", "level", "last",   "written",  "open"};
  name.remove_prefix(name.find('.') + 1);
  return std::ranges::any_of(kWords, [&](std::string_view word) { return name.find(word) != name.npos; });
}

// A statistic has no declared meaning, and a count of work may restart at open(). But one that has fallen
// exactly with a fact is no such count.
std::string gauge_contradiction(const Figures& full, const Figures& thinned, const Figures& after) {
  for (const auto& [name, value] : after.statistics) {
    for (const auto& [fact, truth] : after.facts) {
      if (thinned.facts.at(fact) < full.facts.at(fact) && full.shows(name, fact) &&
          thinned.shows(name, fact) && !is_named_as_transient(name) &&
          factor(std::strtoull(value.c_str(), nullptr, 10), truth) > 1.1)
        return "the statistic " + quote(name) + " was " + fact + ", which is " + std::to_string(truth) +
               ", but now it is " + quote(value);
    }
  }
  return "";
}

void change_entries(Subject* subject, WriteKind kind, int count, plugin::Mark mark) {
  std::mt19937_64 random(mark);
  Batch batch;
  for (int i = 0; i < count; ++i)
    batch.push_back(
        {kind, kRecords, std::to_string(1000 + i), random_bytes(random, kind == WriteKind::kPut ? 2000 : 0)});
  subject->must_write(batch, mark);
  subject->must_sync(mark);
}

void require_consistent_reopen(Subject* subject, const Figures& full, const Figures& thinned) {
  const Figures before(subject);
  for (int i = 0; i < 2; ++i) {
    step("the figures after close() and open()");
    subject->must_close();
    subject->must_open();
    require(subject->view()->mark() == 0, "a view's mark() must be 0 after open()");
    std::string found;
    const auto is_consistent = [&] {
      const Figures after(subject);
      found = size_contradiction(before, after);
      if (found.empty()) found = name_contradiction(before, after);
      if (found.empty()) found = gauge_contradiction(full, thinned, after);
      if (!found.empty()) sleep_unwatched(100'000);
      return found.empty();
    };
    if (!eventually(is_consistent, 5)) fail(found);  // an engine may count in the background
  }
}

}  // namespace

void check_figures(const Target& target) {
  needs_durability(target);
  Subject subject(target);
  subject.must_open();
  change_entries(&subject, WriteKind::kPut, 613, 1);
  const Figures full(&subject);
  change_entries(&subject, WriteKind::kDelete, 216, 2);
  require_ok(subject.store()->compact(kRecords, {}, {}), "compact()");
  const Figures thinned(&subject);
  require_consistent_reopen(&subject, full, thinned);

  // Again with overwritten entries in the files. Only statistics that have shown a fact so far count.
  change_entries(&subject, WriteKind::kPut, 557, 1);
  Figures overwritten(&subject);
  std::erase_if(overwritten.statistics, [&](const auto& statistic) {
    return std::ranges::none_of(thinned.facts,
                                [&](const auto& fact) { return thinned.shows(statistic.first, fact.first); });
  });
  require_consistent_reopen(&subject, full, overwritten);
}

void check_stored_secrets(const Target& target) {
  const Change put = {WriteKind::kPut, kRecords, "key", "Hn5Rw8Ke2Yt6Bq9Mz3Vd7Lc4"};
  add_random_secret(put.value, "a stored value");
  Subject subject(target);
  subject.must_open();
  step("writing, reading and compacting a value");
  for (const plugin::Mark mark : {1, 2}) subject.must_write({put}, mark);
  subject.must_sync(2);
  Answers sink;
  require_ok(subject.view()->get(kRecords, as_bytes(put.key), &sink), "get()");
  require_ok(subject.view()->scan({}, &sink), "scan()");
  require_ok(subject.store()->compact(kRecords, {}, {}), "compact()");
  step("batches that are refused");
  (void)subject.write({put}, 1);
  (void)subject.write({{put.kind, kKeyspaces, put.key, put.value}}, 3);
  (void)subject.write({{static_cast<WriteKind>(77), kRecords, put.key, put.value}}, 3);
  subject.statistics();
  subject.must_close();
  subject.must_open();
  if (!subject.disk().files) return;
  step("a write to a disk that fails");
  subject.disk().files->fail({.path_part = "", .repeated = true});
  (void)subject.write({put}, 1);
  (void)screened(subject.store()->sync(1));
  subject.statistics();
}

}  // namespace quorate::check
