// A request to the keys of the v2 API, as the gateway passes it to the server and as the log holds it
// (docs/formats.md).
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace quorate::v2 {

// Of a node's path.
inline constexpr size_t kMaxPathBytes = 4096;
inline constexpr size_t kMaxDepth = 128;
inline constexpr uint64_t kMaxTtlSeconds = 9'000'000'000;
inline constexpr uint64_t kSecondNs = 1'000'000'000;

// The numbers are in the log.
enum class Action : uint8_t {
  kGet = 0,  // or watch
  kSet = 1,
  kCreate = 2,
  kAppend = 3,  // creates a child that is named after the next index
  kUpdate = 4,
  kCompareAndSwap = 5,
  kDelete = 6,
  kCompareAndDelete = 7,
};
inline constexpr size_t kActionCount = 8;

// As responses name it.
std::string_view name_of(Action action);

struct Request {
  Action action = Action::kGet;
  std::string path = "/";  // clean: see clean_path()
  std::string value;
  std::string previous_value;  // empty: not compared
  uint64_t index = 0;          // prevIndex, or the waitIndex of a watch; 0: none
  uint64_t ttl_seconds = 0;
  uint64_t time_ns = 0;  // of a write: the proposer's wall clock
  bool has_ttl = false;
  bool directory = false;
  bool recursive = false;
  bool refresh = false;
  bool omits_nodes = false;  // noValueOnSuccess
  bool quorum = false;
  bool wait = false;
  bool stream = false;

  bool deletes() const { return action == Action::kDelete || action == Action::kCompareAndDelete; }
  // If its path turns out to be a directory, it reveals the children or decides when they expire. It then
  // needs the permissions of a recursive request.
  bool reaches_into_directory() const {
    return action == Action::kUpdate || (action == Action::kGet && !wait);
  }
  friend bool operator==(const Request&, const Request&) = default;
};

// Absolute, without empty segments, "." and "..", and without a slash at the end unless it is the root.
std::string clean_path(std::string_view path);
// Whether the path is clean and within the limits.
bool is_valid_path(std::string_view path);
// What the paths below this one begin with.
std::string child_prefix(std::string_view path);
// The child that kAppend creates at that index.
std::string ordered_child(std::string_view path, uint64_t index);
// Whether the request is within the limits.
bool is_valid(const Request& request);

std::string encode(const Request& request);
// False: malformed or not valid.
bool decode(std::string_view bytes, Request* out);

// What can be told of an encoded request without copying it.
struct Outline {
  std::string_view path;
  bool is_renewal = false;  // it only extends the TTL of a key that exists
};
Outline outline(std::string_view bytes);

}  // namespace quorate::v2
