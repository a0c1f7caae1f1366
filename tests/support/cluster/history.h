// Whether what clients saw of a cluster is strictly serializable: as if each transaction had happened at one
// moment between its call and its answer.
//
// In general that is a search over all orders. Here every change has a revision, which says at which place it
// claims to have happened, and every read says at which revision it was made. So there is one order to check,
// in one pass: does each operation agree with the state at its revision, and does no operation stand before
// one that had ended when it began?
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace quorate::test {

// Of a key. What deletes it has no value.
struct Change {
  std::string key;
  std::optional<std::string> value;
};

struct Found {
  std::string key, value;
  int64_t mod_revision = 0;
  friend bool operator==(const Found&, const Found&) = default;
};

struct Reading {
  std::string key, end;  // end empty: one key
  std::vector<Found> found;
};

// One call: it read, or it changed keys, all at once.
struct Operation {
  enum class Outcome : uint8_t {
    kDone,
    kRefused,  // it says that it had no effect
    kUnknown,  // it may have happened, at any time after its call, or not
  };
  Outcome outcome = Outcome::kUnknown;
  int64_t begin_ns = 0, end_ns = 0;
  int64_t revision = 0;  // of the answer
  // The first one has a value that no other operation ever wrote: it tells whose change a revision is.
  std::vector<Change> changes;
  std::vector<Reading> readings;
  // What it compared: whether the key's last change is of that revision (0: there is no such key), and the
  // answer.
  struct Condition {
    std::string key;
    int64_t mod_revision = 0;
    bool held = true;
  };
  std::optional<Condition> condition;

  std::string text() const;
};

// A change as the store keeps it, and as a watch tells it.
struct LoggedChange {
  int64_t revision = 0;
  Change change;
};

// `log`: every change of the store from the beginning, in order. The first contradiction, or empty. An
// unknown outcome is settled by the log. Takes time in proportion to the history, and n log n to sort it.
std::string check_history(std::vector<Operation> operations, const std::vector<LoggedChange>& log);

}  // namespace quorate::test
