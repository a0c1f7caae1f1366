// The checker sees what it is there for.
#include "support/cluster/history.h"

#include <gtest/gtest.h>

#include <functional>

namespace quorate::test {
namespace {

using Outcome = Operation::Outcome;

Operation change(int64_t begin, int64_t end, int64_t revision, std::vector<Change> changes) {
  Operation o;
  o.outcome = Outcome::kDone;
  o.begin_ns = begin;
  o.end_ns = end;
  o.revision = revision;
  o.changes = std::move(changes);
  return o;
}

Operation read(int64_t begin, int64_t end, int64_t revision, std::vector<Reading> readings) {
  Operation o = change(begin, end, revision, {});
  o.readings = std::move(readings);
  return o;
}

struct History {
  std::vector<Operation> operations;
  std::vector<LoggedChange> log;
};

// Two writers and a reader, one change whose outcome nobody heard of, one that was refused.
History honest() {
  History h;
  h.operations = {
      change(10, 20, 2, {{"a", "1"}, {"b", "1"}}),
      read(30, 40, 2, {{"a", "", {{"a", "1", 2}}}, {"a", "c", {{"a", "1", 2}, {"b", "1", 2}}}}),
      change(30, 60, 3, {{"a", "2"}, {"b", {}}, {"absent", {}}}),
      read(50, 70, 3, {{"a", "c", {{"a", "2", 3}}}}),  // may see it before its answer
      change(80, 90, 0, {{"b", "3"}}),
      change(80, 90, 0, {{"b", "4"}}),
      read(100, 110, 4, {{"b", "", {{"b", "3", 4}}}}),
      change(120, 130, 5, {{"a", "5"}}),
      read(120, 140, 5, {{"a", "", {{"a", "5", 5}}}}),
  };
  h.operations[4].outcome = Outcome::kUnknown;
  h.operations[5].outcome = Outcome::kRefused;
  h.operations[7].condition = {"a", 3, true};
  h.operations[8].condition = {"b", 3, false};
  h.log = {{2, {"a", "1"}}, {2, {"b", "1"}}, {3, {"a", "2"}},
           {3, {"b", {}}},  {4, {"b", "3"}}, {5, {"a", "5"}}};
  return h;
}

TEST(History, AnHonestOnePasses) {
  const History h = honest();
  EXPECT_EQ(check_history(h.operations, h.log), "");
}

struct Lie {
  const char* name;
  std::function<void(History&)> tell;
  const char* complaint;
};

TEST(History, EveryLieIsCaught) {
  const Lie kLies[] = {
      {"a stale read",
       [](History& h) {
         h.operations[6] = read(100, 110, 2, {{"b", "", {{"b", "1", 2}}}});
       },
       "a stale read"},
      {"a read that went back behind another",
       [](History& h) {
         h.operations.push_back(read(111, 112, 3, {{"b", "", {}}}));
       },
       "a stale read"},
      {"a change before one that had ended",
       [](History& h) {
         h.operations[7].begin_ns = 1;
         h.operations[0].begin_ns = 150, h.operations[0].end_ns = 160;
       },
       "before one that had ended"},
      {"a lost change", [](History& h) { h.log.pop_back(); }, "an acknowledged change is lost"},
      {"a change that nobody made",
       [](History& h) {
         h.log.push_back({6, {"a", "6"}});
       },
       "that nobody made"},
      {"a change made twice",
       [](History& h) {
         h.log.push_back({6, {"a", "5"}});
       },
       "happened twice"},
      {"a refused change",
       [](History& h) {
         h.log.push_back({6, {"b", "4"}});
       },
       "a refused change happened"},
      {"half a transaction", [](History& h) { h.log.erase(h.log.begin() + 1); }, "only a part"},
      {"a transaction and more",
       [](History& h) {
         h.log.insert(h.log.begin() + 1, {2, {"c", "9"}});
       },
       "more than the change"},
      {"the revision of another", [](History& h) { h.operations[0].revision = 3; }, "another revision's"},
      {"a range without one of its keys", [](History& h) { h.operations[1].readings[1].found.pop_back(); },
       "where [a=1@2, b=1@2] was"},
      {"a value of another time", [](History& h) { h.operations[3].readings[0].found[0].value = "1"; },
       "where [a=2@3] was"},
      {"a comparison that did not hold", [](History& h) { h.operations[7].condition->mod_revision = 2; },
       "a wrong comparison"},
      {"a comparison that held", [](History& h) { h.operations[8].condition->mod_revision = 4; },
       "a wrong comparison"},
  };
  for (const Lie& lie : kLies) {
    History h = honest();
    lie.tell(h);
    const std::string found = check_history(h.operations, h.log);
    EXPECT_NE(found.find(lie.complaint), std::string::npos) << lie.name << ": '" << found << "'";
  }
}

}  // namespace
}  // namespace quorate::test
