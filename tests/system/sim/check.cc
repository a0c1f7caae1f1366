#include "check.h"

#include <algorithm>
#include <cstdlib>
#include <functional>
#include <set>

#include "truth.h"

namespace quorate::sim {

namespace {

std::string at(int64_t revision) { return "revision " + std::to_string(revision) + ": "; }

// Values begin with the number of the record that wrote them: workload.cc.
size_t writer_of(const std::string& value) { return std::strtoull(value.c_str(), nullptr, 10); }

bool same_changes(const std::vector<Event>& a, const std::vector<Event>& b) {
  return std::equal(a.begin(), a.end(), b.begin(), b.end(), [](const Event& x, const Event& y) {
    return x.deleted == y.deleted && (x.deleted ? x.kv.key == y.kv.key : x.kv == y.kv);
  });
}

std::string list(const std::vector<Event>& events) {
  std::string out;
  for (const Event& e : events) out += (out.empty() ? "" : ", ") + to_string(e);
  return out.empty() ? "nothing" : out;
}

bool wrote(const KvRecord& r) {
  const auto& ops = r.answer.succeeded ? r.request.success : r.request.failure;
  for (size_t i = 0; i < ops.size() && i < r.answer.ops.size(); ++i) {
    if (ops[i].kind == Op::kPut || (ops[i].kind == Op::kDelete && r.answer.ops[i].count > 0)) return true;
  }
  return false;
}

class Checker {
 public:
  Checker(const History& history, const CheckOptions& options) : history_(history), options_(options) {}

  std::string run() {
    find_known();
    for (auto step : {&Checker::index, &Checker::replay, &Checker::answers, &Checker::real_time,
                      &Checker::monotonic, &Checker::leases, &Checker::watches}) {
      if (std::string found = (this->*step)(); !found.empty()) return found;
    }
    return "";
  }

 private:
  std::string name(size_t record) const {
    const KvRecord& r = history_.kv[record];
    return "operation " + std::to_string(record) + " (" + to_string(r.request) + ", through n" +
           std::to_string(r.member) + " at " + std::to_string(r.span.began_ns / kMillisecond) + " ms)";
  }

  void find_known() {
    auto knows = [&](int64_t revision, uint64_t order) {
      auto [at, fresh] = known_.emplace(revision, order);
      at->second = std::min(at->second, order);
    };
    for (const KvRecord& r : history_.kv) {
      if (r.outcome == Outcome::kOk) knows(r.revision, r.span.ended);
    }
    for (const auto& [revision, changes] : history_.revisions) knows(revision, changes.seen);
    uint64_t first = UINT64_MAX;
    for (auto at = known_.rbegin(); at != known_.rend(); ++at)
      first = at->second = std::min(first, at->second);
  }

  // Who says that he made a revision.
  std::string index() {
    for (size_t i = 0; i < history_.kv.size(); ++i) {
      const KvRecord& r = history_.kv[i];
      if (r.outcome != Outcome::kOk || !wrote(r)) continue;
      auto [other, fresh] = claimed_.emplace(r.revision, i);
      if (!fresh) return at(r.revision) + "both " + name(other->second) + " and " + name(i) + " were told it";
    }
    return "";
  }

  // Every revision is explained by one request or one lease.
  std::string replay() {
    for (const auto& [revision, changes] : history_.revisions) {
      if (std::string found = explain(revision, changes.events); !found.empty()) return at(revision) + found;
      if (std::string found = truth_.add(revision, changes.events); !found.empty())
        return at(revision) + found;
    }
    for (const auto& [revision, record] : claimed_) {
      if (revision > truth_.last())
        return at(revision) + name(record) + " was acknowledged and is lost; the last revision is " +
               std::to_string(truth_.last());
    }
    return "";
  }

  std::string explain(int64_t revision, const std::vector<Event>& events) {
    size_t writer = history_.kv.size();
    if (auto claim = claimed_.find(revision); claim != claimed_.end()) writer = claim->second;
    for (const Event& e : events) {
      if (e.deleted) continue;
      const size_t named = writer_of(e.kv.value);
      if (named >= history_.kv.size()) return "a value that nobody wrote: " + to_string(e);
      if (writer != history_.kv.size() && writer != named)
        return name(writer) + " was told this revision, and " + name(named) + " made it";
      writer = named;
    }
    if (writer != history_.kv.size()) return take(revision, writer, events);
    // Only deletes. A lease's end deletes what was attached to it; so may a request of unknown outcome.
    const std::string not_a_lease = lease_end(revision, events);
    if (not_a_lease.empty()) return "";
    std::set<size_t> tried;
    return guess(revision, &tried) ? "" : not_a_lease + ": " + list(events);
  }

  // Finds a request of unknown outcome that may have made these deletes. Several may have: one that was taken
  // for an earlier revision is free again if another can have made that.
  bool guess(int64_t revision, std::set<size_t>* tried) {
    const History::Revision& changes = history_.revisions.at(revision);
    for (size_t i = 0; i < history_.kv.size(); ++i) {
      const KvRecord& r = history_.kv[i];
      if (r.outcome != Outcome::kUnknown && r.outcome != Outcome::kPending) continue;
      if (r.span.began > known_.at(revision) || tried->count(i) != 0) continue;
      if (!same_changes(truth_.execute(r.request, revision - 1).events, changes.events)) continue;
      tried->insert(i);
      auto made = made_.find(i);
      if (made != made_.end() && (guessed_.count(made->second) == 0 || !guess(made->second, tried))) continue;
      made_[i] = revision;
      guessed_.insert(revision);
      return true;
    }
    return false;
  }

  std::string take(int64_t revision, size_t writer, const std::vector<Event>& events) {
    const KvRecord& r = history_.kv[writer];
    if (r.outcome == Outcome::kRefused)
      return name(writer) + " was refused (" + r.error + "), and took place";
    if (r.outcome == Outcome::kOk && r.revision != revision) {
      auto told = history_.revisions.find(r.revision);
      const std::string there = told == history_.revisions.end() ? "nothing" : list(told->second.events);
      return name(writer) + " took place here, and was told revision " + std::to_string(r.revision) +
             ", where this happened: " + there;
    }
    if (auto [made, fresh] = made_.emplace(writer, revision); !fresh) {
      std::set<size_t> tried{writer};
      if (guessed_.count(made->second) == 0 || !guess(made->second, &tried))
        return name(writer) + " took place twice; the first time at revision " + std::to_string(made->second);
      made->second = revision;
    }
    const auto expected = truth_.execute(r.request, revision - 1).events;
    if (!same_changes(expected, events))
      return name(writer) + " does " + list(expected) + " here, and this happened: " + list(events);
    return "";
  }

  // Why this cannot be the end of a lease; empty: it is one.
  std::string lease_end(int64_t revision, const std::vector<Event>& events) const {
    const std::string nobody = "nobody can have done this";
    const KeyValue* first = truth_.find(events.empty() ? "" : events[0].kv.key, revision - 1);
    if (first == nullptr || first->lease == 0) return nobody;
    std::set<std::string> attached, deleted;
    for (const KeyValue* kv : truth_.range(std::string(1, '\0'), std::string(1, '\0'), revision - 1)) {
      if (kv->lease == first->lease) attached.insert(kv->key);
    }
    for (const Event& e : events) deleted.insert(e.kv.key);
    auto found = history_.leases.find(first->lease);
    if (attached != deleted || found == history_.leases.end()) return nobody;
    const LeaseRecord& lease = found->second;
    const std::string who =
        "lease " + std::to_string(lease.id) + " of " + std::to_string(lease.ttl) + " s ended";
    if (lease.alive_at > revision)
      return who + ", and was renewed at revision " + std::to_string(lease.alive_at);
    if (lease.maybe_revoked) return "";
    const double lived =
        static_cast<double>(history_.revisions.at(revision).seen_ns) - static_cast<double>(lease.renewed_ns);
    if (lived * options_.fastest_clock >= static_cast<double>(lease.ttl) * 1e9) return "";
    return who + " early, " + std::to_string(lived / 1e9) + " s after it was renewed";
  }

  std::string answers() {
    for (size_t i = 0; i < history_.kv.size(); ++i) {
      const KvRecord& r = history_.kv[i];
      if (r.outcome != Outcome::kOk) continue;
      const int64_t own = r.request.revision != 0 ? r.request.revision : r.revision;
      if (own > truth_.last())
        return name(i) + " was answered at revision " + std::to_string(own) + ", which is lost";
      const int64_t state = wrote(r) ? r.revision - 1 : own;
      const Answer expected = truth_.execute(r.request, state).answer;
      if (!(expected == r.answer)) return at(state) + name(i) + difference(expected, r.answer);
    }
    return "";
  }

  static std::string difference(const Answer& expected, const Answer& got) {
    if (expected.succeeded != got.succeeded)
      return std::string(" must ") + (expected.succeeded ? "succeed" : "fail") + " in its comparisons";
    for (size_t i = 0; i < expected.ops.size(); ++i) {
      if (i >= got.ops.size()) return " got too few answers";
      const OpAnswer& e = expected.ops[i];
      const OpAnswer& g = got.ops[i];
      if (e == g) continue;
      std::string text = " must be told " + std::to_string(e.count) + " keys in operation " +
                         std::to_string(i) + " and was told " + std::to_string(g.count) + ";";
      for (const KeyValue& kv : e.kvs)
        text += " " + kv.key + "=" + kv.value.substr(0, 12) + "@" + std::to_string(kv.mod);
      text += "; got";
      for (const KeyValue& kv : g.kvs)
        text += " " + kv.key + "=" + kv.value.substr(0, 12) + "@" + std::to_string(kv.mod);
      return text;
    }
    return " got too many answers";
  }

  // One pass over calls and answers in the order in which clients saw them.
  std::string real_time() {
    struct Moment {
      uint64_t order;
      bool begins;
      size_t record;
      int64_t revision;
    };
    std::vector<Moment> moments;
    for (size_t i = 0; i < history_.kv.size(); ++i) {
      const KvRecord& r = history_.kv[i];
      auto made = made_.find(i);
      if (r.outcome == Outcome::kOk) {
        moments.push_back({r.span.ended, false, i, r.revision});
        if (!r.request.serializable) moments.push_back({r.span.began, true, i, r.revision});
      } else if (made != made_.end()) {
        moments.push_back({r.span.began, true, i, made->second});
      }
      if (made != made_.end()) began_[made->second] = r.span.began;
    }
    for (const auto& [revision, changes] : history_.revisions) {
      moments.push_back({changes.seen, false, history_.kv.size(), revision});
    }
    std::sort(moments.begin(), moments.end(),
              [](const Moment& a, const Moment& b) { return a.order < b.order; });
    int64_t known = 1;
    std::string by = "the beginning";
    for (const Moment& m : moments) {
      if (m.begins) {
        const bool writes = made_.count(m.record) != 0;
        if (m.revision < known + (writes ? 1 : 0))
          return name(m.record) + (writes ? " made" : " was answered at") + " revision " +
                 std::to_string(m.revision) + ", and before it began revision " + std::to_string(known) +
                 " was known by " + by;
        continue;
      }
      // Nobody can have been told of what had not been asked for.
      auto began = began_.find(m.revision);
      if (began != began_.end() && began->second > m.order)
        return at(m.revision) + "seen before " + name(made_by(m.revision)) + " began";
      if (m.revision <= known) continue;
      known = m.revision;
      by = m.record < history_.kv.size() ? name(m.record) : std::string("a watch");
    }
    return "";
  }
  size_t made_by(int64_t revision) const {
    for (const auto& [record, made] : made_) {
      if (made == revision) return record;
    }
    return 0;
  }

  // Once a member's process has responded at a revision, it reads nothing older as the current state.
  std::string monotonic() {
    // By member and process: when a response ended, and the highest revision by then.
    std::map<std::pair<size_t, uint64_t>, std::map<uint64_t, int64_t>> responded;
    for (const KvRecord& r : history_.kv) {
      if (r.outcome == Outcome::kOk && r.process != 0)
        responded[{r.member, r.process}][r.span.ended] = r.revision;
    }
    for (auto& [process, revisions] : responded) {
      int64_t highest = 0;
      for (auto& [order, revision] : revisions) revision = highest = std::max(highest, revision);
    }
    const auto went_back = [&](size_t member, uint64_t process, uint64_t began, int64_t revision) {
      const auto& revisions = responded[{member, process}];
      const auto next = revisions.lower_bound(began);
      if (next == revisions.begin() || std::prev(next)->second <= revision) return std::string();
      return " is at revision " + std::to_string(revision) + ", and that member had responded at " +
             std::to_string(std::prev(next)->second);
    };
    for (size_t i = 0; i < history_.kv.size(); ++i) {
      const KvRecord& r = history_.kv[i];
      if (r.outcome != Outcome::kOk || r.request.revision != 0) continue;
      if (const std::string found = went_back(r.member, r.process, r.span.began, r.revision); !found.empty())
        return name(i) + found;
    }
    for (const WatchRecord& w : history_.watches) {
      if (!w.created || w.start != 0) continue;
      if (const std::string found = went_back(w.member, w.process, w.began, w.created_at); !found.empty())
        return "a watch from now on n" + std::to_string(w.member) + found;
    }
    return "";
  }

  // What a lease's end leaves behind.
  std::string leases() {
    if (!options_.leases_over) return "";
    const std::string all(1, '\0');
    for (const KeyValue* kv : truth_.range(all, all, truth_.last())) {
      if (kv->lease != 0)
        return kv->key + " is still there, and lease " + std::to_string(kv->lease) + " has ended";
    }
    return "";
  }

  std::string watches() {
    for (size_t i = 0; i < history_.watches.size(); ++i) {
      if (std::string found = watch(history_.watches[i]); !found.empty())
        return "watch " + std::to_string(i) + " of " + history_.watches[i].key + " on n" +
               std::to_string(history_.watches[i].member) + ": " + found;
    }
    return "";
  }

  std::string watch(const WatchRecord& w) {
    int64_t next = w.start != 0 ? w.start : w.created_at + 1;
    for (const WatchRecord::Batch& batch : w.batches) {
      size_t i = 0;
      while (i < batch.events.size()) {
        const int64_t revision = batch.events[i].kv.mod;
        if (revision < next)
          return at(revision) + "delivered again, or late; expected " + std::to_string(next);
        if (std::string found = missed(w, next, revision - 1); !found.empty()) return found;
        auto known = history_.revisions.find(revision);
        if (known == history_.revisions.end()) return at(revision) + "delivered, and does not exist";
        for (const Event& e : known->second.events) {
          if (!in_range(e.kv.key, w.key, w.end)) continue;
          if (i == batch.events.size() || batch.events[i].kv.mod != revision)
            return at(revision) + "delivered in part: without " + to_string(e);
          if (std::string found = event(w, e, batch.events[i]); !found.empty()) return at(revision) + found;
          ++i;
        }
        if (i < batch.events.size() && batch.events[i].kv.mod == revision)
          return at(revision) + "too much delivered: " + to_string(batch.events[i]);
        next = revision + 1;
      }
      if (batch.events.empty() && batch.revision + 1 < next)
        return "progress was notified at " + std::to_string(batch.revision) + ", and it begins at " +
               std::to_string(next);
      // An answer without events says how far the watch has come.
      if (batch.events.empty() && batch.revision >= next) {
        if (std::string found = missed(w, next, batch.revision); !found.empty())
          return found + ", and progress was notified at " + std::to_string(batch.revision);
        next = batch.revision + 1;
      }
    }
    return "";
  }

  std::string event(const WatchRecord& w, const Event& expected, const Event& got) const {
    if (got.deleted != expected.deleted || got.kv.key != expected.kv.key ||
        (!got.deleted && !(got.kv == expected.kv)))
      return "delivered " + to_string(got) + " instead of " + to_string(expected);
    if (!w.previous) return "";
    const KeyValue* before = truth_.find(got.kv.key, got.kv.mod - 1);
    // Absent where it is compacted, which clients cannot know.
    if (got.previous && (before == nullptr || !(*before == *got.previous)))
      return "a wrong previous value with " + to_string(got);
    return "";
  }

  std::string missed(const WatchRecord& w, int64_t from, int64_t to) const {
    for (auto r = history_.revisions.lower_bound(from); r != history_.revisions.end() && r->first <= to;
         ++r) {
      for (const Event& e : r->second.events) {
        if (in_range(e.kv.key, w.key, w.end)) return at(r->first) + "never delivered: " + to_string(e);
      }
    }
    return "";
  }

  const History& history_;
  const CheckOptions& options_;
  Truth truth_;
  std::map<int64_t, size_t> claimed_;  // revision → the record that was told it
  std::map<int64_t, uint64_t> known_;  // revision → when clients first knew it, or a later one
  std::map<size_t, int64_t> made_;     // record → the revision it made
  std::set<int64_t> guessed_;          // revisions that another record may have made as well
  std::map<int64_t, uint64_t> began_;  // revision → when its request was sent
};

}  // namespace

std::string check(const History& history, const CheckOptions& options) {
  return Checker(history, options).run();
}

int64_t WatchRecord::next() const {
  int64_t next = start != 0 ? start : created ? created_at + 1 : 0;
  for (const Batch& b : batches) {
    if (!b.events.empty()) next = std::max(next, b.events.back().kv.mod + 1);
    if (b.events.empty() && b.revision != 0) next = std::max(next, b.revision + 1);
  }
  return std::max(next, compacted);
}

std::string printable(std::string_view text) {
  constexpr const char* kDigits = "0123456789abcdef";
  std::string out;
  for (const unsigned char c : text) {
    if (c == '\n' || (c >= ' ' && c <= '~'))
      out += static_cast<char>(c);
    else
      out += {'\\', 'x', kDigits[c >> 4], kDigits[c & 15]};
  }
  return out;
}

std::string to_string(const Event& e) {
  return (e.deleted ? "delete " : "put ") + e.kv.key +
         (e.deleted
              ? ""
              : "=" + e.kv.value.substr(0, 12) + " create " + std::to_string(e.kv.create) + " version " +
                    std::to_string(e.kv.version) + " lease " + std::to_string(e.kv.lease));
}

std::string to_string(const Request& request) {
  auto op = [](const Op& o) {
    const char* kinds[] = {"put", "delete", "range"};
    std::string text = std::string(kinds[o.kind]) + " " + o.key;
    if (!o.end.empty()) text += o.end[0] == '\0' ? ".." : ".." + o.end;
    if (o.kind == Op::kPut) text += "=" + o.value.substr(0, 12);
    return text;
  };
  std::string text;
  for (const Comparison& c : request.comparisons) text += "if " + c.key + " ";
  for (const Op& o : request.success) text += (&o == request.success.data() ? "" : ", ") + op(o);
  for (const Op& o : request.failure) text += (&o == request.failure.data() ? " else " : ", ") + op(o);
  if (request.revision != 0) text += " at revision " + std::to_string(request.revision);
  if (request.serializable) text += " serializable";
  return text;
}

}  // namespace quorate::sim
