// A true history with one lie in it: the oracle must see each.
#include "check.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "simulation.h"
#include "support/dice.h"

namespace quorate::sim {
namespace {

using test::Dice;

const History& truth() {
  static const History history = [] {
    Plan plan = make_plan(7, 3);
    plan.faults.clear();
    History h;
    const Result result = run(plan, &h);
    EXPECT_EQ(result.violation, "");
    return h;
  }();
  return history;
}

std::string verdict(const History& history) { return check(history, {}); }

// A record that `wanted` likes, at random.
template <typename Wanted>
KvRecord* pick(History* h, Dice& dice, Wanted wanted) {
  for (size_t i = 0, at = dice.below(h->kv.size()); i < h->kv.size(); ++i) {
    KvRecord& r = h->kv[(at + i) % h->kv.size()];
    if (r.outcome == Outcome::kOk && wanted(r)) return &r;
  }
  ADD_FAILURE() << "there is no such record";
  return &h->kv[0];
}
bool plain_range(const KvRecord& r) {
  return r.request.call == Request::kRange && !r.request.serializable && r.request.revision == 0 &&
         !r.answer.ops[0].kvs.empty();
}
bool put(const KvRecord& r) { return r.request.call == Request::kPut; }

class Lies : public testing::Test {
 protected:
  // 50 places for the same lie.
  template <typename Lie>
  void expect_seen(Lie lie) {
    ASSERT_EQ(verdict(truth()), "");
    for (uint64_t seed = 0; seed < 50; ++seed) {
      History h = truth();
      Dice dice(seed);
      lie(&h, dice);
      EXPECT_NE(verdict(h), "") << "lie " << seed;
    }
  }
};

TEST_F(Lies, AValueThatWasNeverThere) {
  expect_seen([](History* h, Dice& dice) { pick(h, dice, plain_range)->answer.ops[0].kvs[0].value += "?"; });
}
TEST_F(Lies, AKeyLeftOut) {
  expect_seen([](History* h, Dice& dice) {
    KvRecord* r = pick(h, dice, plain_range);
    r->answer.ops[0].kvs.pop_back();
    --r->answer.ops[0].count;
  });
}
// The whole answer of an earlier moment, consistent in itself.
TEST_F(Lies, AStaleRead) {
  expect_seen([](History* h, Dice& dice) {
    KvRecord* late = pick(h, dice, [](const KvRecord& r) { return plain_range(r) && r.revision > 100; });
    late->request.success[0].limit = 0;
    for (KvRecord& r : h->kv) {
      if (r.outcome != Outcome::kOk || !plain_range(r) || r.revision + 5 > late->revision) continue;
      late->request = r.request;
      late->answer = r.answer;
      late->revision = r.revision;
      return;
    }
  });
}
TEST_F(Lies, AnAcknowledgedWriteLost) {
  expect_seen([](History* h, Dice& dice) {
    KvRecord* r = pick(h, dice, put);
    h->revisions.erase(h->revisions.find(r->revision), h->revisions.end());
  });
}
TEST_F(Lies, AWriteThatWasRefusedAndHappened) {
  expect_seen([](History* h, Dice& dice) { pick(h, dice, put)->outcome = Outcome::kRefused; });
}
TEST_F(Lies, AWriteThatHappenedTwice) {
  expect_seen([](History* h, Dice& dice) {
    KvRecord* r = pick(h, dice, put);
    r->outcome = Outcome::kUnknown;
    const int64_t next = h->revisions.rbegin()->first + 1;
    History::Revision again = h->revisions.at(r->revision);
    for (Event& e : again.events) {
      e.kv.mod = next;
      ++e.kv.version;
    }
    h->revisions[next] = std::move(again);
  });
}
TEST_F(Lies, AnswersInTheWrongOrder) {
  expect_seen([](History* h, Dice& dice) {
    KvRecord* r = pick(h, dice, [](const KvRecord& w) { return put(w) && w.revision > 50; });
    // As if it had begun when everything was over.
    r->span.began = ++h->order;
    r->span.ended = ++h->order;
  });
}
TEST_F(Lies, AnEventLeftOut) {
  expect_seen([](History* h, Dice& dice) {
    for (;;) {
      WatchRecord& w = h->watches[dice.below(h->watches.size())];
      if (w.batches.size() < 5) continue;
      const size_t at = dice.below(w.batches.size() - 2);
      if (w.batches[at].events.empty()) continue;
      w.batches.erase(w.batches.begin() + static_cast<ptrdiff_t>(at));
      return;
    }
  });
}
TEST_F(Lies, AnEventTwice) {
  expect_seen([](History* h, Dice& dice) {
    for (;;) {
      WatchRecord& w = h->watches[dice.below(h->watches.size())];
      if (w.batches.empty()) continue;
      const size_t at = dice.below(w.batches.size());
      if (w.batches[at].events.empty()) continue;
      w.batches.insert(w.batches.begin() + static_cast<ptrdiff_t>(at), w.batches[at]);
      return;
    }
  });
}
TEST_F(Lies, ARevisionTornApart) {
  expect_seen([](History* h, Dice& dice) {
    for (;;) {
      WatchRecord& w = h->watches[dice.below(h->watches.size())];
      if (w.batches.empty()) continue;
      auto& events = w.batches[dice.below(w.batches.size())].events;
      if (events.size() < 2 || events[0].kv.mod != events[1].kv.mod) continue;
      events.erase(events.begin());
      return;
    }
  });
}

TEST(Violations, CanBePrintedWhole) {
  EXPECT_EQ(printable(std::string("range \0..\xff\nmore", 15)), "range \\x00..\\xff\nmore");
}

// Two deletes whose clients never heard of them: one can have made both revisions, the other only the first.
TEST(Truths, ADeleteMayBeAnyonesWhoAskedForIt) {
  History h;
  auto happens = [&](int64_t revision, Event e) {
    e.kv.mod = revision;
    h.revisions[revision] = {{std::move(e)}, ++h.order, 0, 0};
  };
  auto put_and_delete = [&](int64_t revision) {
    const std::string value = std::to_string(h.kv.size());  // names its writer
    KvRecord& r = h.kv.emplace_back();
    r.outcome = Outcome::kOk;
    r.request.success = {{.kind = Op::kPut, .key = "k", .value = value}};
    r.answer.ops.resize(1);
    r.revision = revision;
    r.span.began = ++h.order;
    happens(revision, {false, {"k", value, revision, revision, 1, 0}, {}});
    r.span.ended = ++h.order;
    happens(revision + 1, {true, {"k", "", 0, 0, 0, 0}, {}});
  };
  for (int i = 0; i < 2; ++i) {
    KvRecord& r = h.kv.emplace_back();
    r.outcome = Outcome::kUnknown;
    r.request.success = {{.kind = Op::kDelete, .key = "k"}};
    r.span.began = ++h.order;
  }
  h.kv[1].request.comparisons = {{Comparison::kValue, Comparison::kEqual, "k", 0, "2"}};
  put_and_delete(2);
  put_and_delete(4);
  EXPECT_EQ(verdict(h), "");
  put_and_delete(6);
  EXPECT_NE(verdict(h), "") << "three deletes, and two were asked for";
}

}  // namespace
}  // namespace quorate::sim
