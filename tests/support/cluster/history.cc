#include "support/cluster/history.h"

#include <algorithm>
#include <map>
#include <set>
#include <unordered_map>

namespace quorate::test {
namespace {

using Outcome = Operation::Outcome;

struct Record {
  std::string value;
  int64_t mod_revision = 0;
};
using State = std::map<std::string, Record>;

std::string revision_text(int64_t revision) { return "revision " + std::to_string(revision); }

std::string text_of(const std::vector<Found>& found) {
  std::string text;
  for (const Found& f : found)
    text += (text.empty() ? "" : ", ") + f.key + "=" + f.value + "@" + std::to_string(f.mod_revision);
  return "[" + text + "]";
}

// ---- Whose change each revision is

class Attribution {
 public:
  explicit Attribution(std::vector<Operation>* operations) : operations_(*operations) {
    for (Operation& o : operations_)
      if (!o.changes.empty()) by_value_[*o.changes[0].value] = &o;
  }

  // Gives each operation that happened its revision, and checks that it did what it was told to, once.
  std::string settle(const std::vector<LoggedChange>& log) {
    for (size_t begin = 0; begin < log.size();) {
      size_t end = begin;
      while (end < log.size() && log[end].revision == log[begin].revision) ++end;
      if (std::string error = settle_one(
              {log.begin() + static_cast<ptrdiff_t>(begin), log.begin() + static_cast<ptrdiff_t>(end)});
          !error.empty())
        return error;
      begin = end;
    }
    for (const Operation& o : operations_)
      if (o.outcome == Outcome::kDone && !o.changes.empty() && !happened_.contains(&o))
        return "an acknowledged change is lost: " + o.text();
    return "";
  }

  bool happened(const Operation& o) const { return happened_.contains(&o); }

 private:
  std::string settle_one(const std::vector<LoggedChange>& group) {
    const int64_t revision = group[0].revision;
    Operation* writer = nullptr;
    for (const LoggedChange& c : group) {
      auto at = c.change.value ? by_value_.find(*c.change.value) : by_value_.end();
      if (at != by_value_.end()) writer = at->second;
    }
    const std::string where = revision_text(revision) + ": ";
    if (writer == nullptr) return where + "a change of " + group[0].change.key + " that nobody made";
    if (!happened_.insert(writer).second) return where + "a change happened twice: " + writer->text();
    if (writer->outcome == Outcome::kRefused) return where + "a refused change happened: " + writer->text();
    if (writer->outcome == Outcome::kDone && writer->revision != revision)
      return where + "the change was acknowledged as another revision's: " + writer->text();
    writer->revision = revision;
    std::map<std::string, std::optional<std::string>> left;
    for (const LoggedChange& c : group) left[c.change.key] = c.change.value;
    for (const Change& c : writer->changes) {
      auto at = left.find(c.key);
      if (at == left.end() && !c.value) continue;  // there was nothing to delete
      if (at == left.end() || at->second != c.value)
        return where + "only a part of a change happened: " + writer->text();
      left.erase(at);
    }
    return left.empty() ? "" : where + "more than the change happened: " + writer->text();
  }

  std::vector<Operation>& operations_;
  std::unordered_map<std::string, Operation*> by_value_;
  std::set<const Operation*> happened_;
};

// ---- Time

// No operation may stand before one that had ended when it began.
std::string check_time(const std::vector<const Operation*>& all) {
  std::vector<const Operation*> by_begin = all, by_end;
  for (const Operation* o : all)
    if (o->outcome == Outcome::kDone) by_end.push_back(o);
  std::sort(by_begin.begin(), by_begin.end(), [](auto* a, auto* b) { return a->begin_ns < b->begin_ns; });
  std::sort(by_end.begin(), by_end.end(), [](auto* a, auto* b) { return a->end_ns < b->end_ns; });
  const Operation* latest = nullptr;  // of those that have ended
  size_t ended = 0;
  for (const Operation* o : by_begin) {
    for (; ended < by_end.size() && by_end[ended]->end_ns < o->begin_ns; ++ended)
      if (latest == nullptr || by_end[ended]->revision > latest->revision) latest = by_end[ended];
    if (latest == nullptr) continue;
    const int64_t least = latest->revision + (o->changes.empty() ? 0 : 1);
    if (o->revision < least)
      return std::string(o->changes.empty() ? "a stale read" : "a change before one that had ended") + ": " +
             o->text() + " after " + latest->text();
  }
  return "";
}

// ---- Contents

std::string check_reading(const Reading& reading, const State& state) {
  std::vector<Found> expected;
  auto at = state.lower_bound(reading.key);
  const auto is_in = [&](const std::string& key) {
    return reading.end.empty() ? key == reading.key : key < reading.end;
  };
  for (; at != state.end() && is_in(at->first); ++at)
    expected.push_back({at->first, at->second.value, at->second.mod_revision});
  if (expected == reading.found) return "";
  return "read " + text_of(reading.found) + " where " + text_of(expected) + " was";
}

std::string check_condition(const Operation& o, const State& state) {
  if (!o.condition) return "";
  auto at = state.find(o.condition->key);
  const int64_t mod_revision = at == state.end() ? 0 : at->second.mod_revision;
  if ((mod_revision == o.condition->mod_revision) == o.condition->held) return "";
  return "a wrong comparison: " + o.condition->key + " was last changed by " + revision_text(mod_revision);
}

// Walks through all revisions, with the state at each.
std::string check_contents(std::vector<const Operation*> all, const std::vector<LoggedChange>& log) {
  // A change first, then those who saw it.
  std::sort(all.begin(), all.end(), [](auto* a, auto* b) {
    return std::pair(a->revision, a->changes.empty()) < std::pair(b->revision, b->changes.empty());
  });
  State state;
  size_t next = 0;
  for (const Operation* o : all) {
    const int64_t seen = o->changes.empty() ? o->revision : o->revision - 1;
    for (; next < log.size() && log[next].revision <= seen; ++next) {
      const Change& c = log[next].change;
      if (c.value)
        state[c.key] = {*c.value, log[next].revision};
      else
        state.erase(c.key);
    }
    std::string error = check_condition(*o, state);
    for (const Reading& r : o->readings)
      if (error.empty()) error = check_reading(r, state);
    if (!error.empty()) return error + ": " + o->text();
  }
  return "";
}

}  // namespace

std::string Operation::text() const {
  std::string text = outcome == Outcome::kDone      ? "done"
                     : outcome == Outcome::kRefused ? "refused"
                                                    : "unknown";
  text += " " + revision_text(revision);
  if (condition)
    text += std::string(condition->held ? " as " : " unless ") + condition->key + " is of " +
            revision_text(condition->mod_revision);
  for (const Change& c : changes) text += c.value ? " put " + c.key + "=" + *c.value : " delete " + c.key;
  for (const Reading& r : readings) text += " get " + r.key + (r.end.empty() ? "" : ".." + r.end);
  return text + " from " + std::to_string(begin_ns / 1000) + " to " + std::to_string(end_ns / 1000) + " us";
}

std::string check_history(std::vector<Operation> operations, const std::vector<LoggedChange>& log) {
  Attribution attribution(&operations);
  if (std::string error = attribution.settle(log); !error.empty()) return error;
  std::vector<const Operation*> all;  // that happened, or read
  for (const Operation& o : operations)
    if (o.changes.empty() ? o.outcome == Outcome::kDone : attribution.happened(o)) all.push_back(&o);
  if (std::string error = check_time(all); !error.empty()) return error;
  return check_contents(std::move(all), log);
}

}  // namespace quorate::test
