// bbolt's file format (version 2, little-endian), as far as etcd uses it: buckets of sorted keys, not nested.
//
// A file is a sequence of pages. Pages 0 and 1 name the root of a B+tree whose values are the roots of the
// buckets' trees. A node of a tree takes one page or several consecutive ones.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/runtime.h"

namespace quorate::backup {

// What the first pages of a file say about the rest.
struct BoltLayout {
  uint64_t root = 0;
  uint64_t pages = 0;
  friend bool operator==(const BoltLayout&, const BoltLayout&) = default;
};

// Writes a file front to back, keeping one node of each tree level in memory. The header names the file's
// size and its last page, the root. A caller that streams therefore fixes the size first, with max_pages(),
// and pads the file to it. The file has no free list, so bbolt takes the padding for free pages. [serial]
class BoltWriter {
 public:
  static constexpr uint64_t kPageBytes = 4096;

  // Appends the pages that follow the header to *out, which the caller may empty at any time. Null: only
  // counts them.
  explicit BoltWriter(std::string* out) : out_(out) {}
  static std::string header(const BoltLayout& layout);

  // Adds to the current bucket. REQUIRES: keys are not empty, and ascend.
  void put(std::string_view key, std::string_view value);
  // Makes what was put since the last call a bucket. Buckets may come in any order.
  void end_bucket(std::string_view name);
  // Between buckets: appends empty pages.
  void pad(uint64_t pages);
  uint64_t pages() const { return next_page_; }  // so far, with the header
  // Writes the root, which takes one page.
  BoltLayout finish();

  // The most pages that a bucket takes: about 1.6 % more than `bytes` of keys and values, and 16 bytes for
  // each of `count` entries. REQUIRES: no key is longer than a revision's.
  static uint64_t max_pages(uint64_t count, uint64_t bytes);

 private:
  struct Element {
    uint32_t key_size = 0, value_size = 0;
    uint64_t child = 0;
  };
  struct Node {
    std::vector<Element> elements;
    std::string data;  // keys and values, in order
  };
  uint64_t write_node(const Node& node, size_t count, bool leaf, uint32_t element_flags = 0);
  void flush(size_t level, size_t count);

  std::string* const out_;
  uint64_t next_page_ = 2;
  std::vector<Node> levels_{1};  // the leaf first
  std::map<std::string, uint64_t> buckets_;
};

// Reads a file that may hold anything. Time is linear in its size whatever it says, and memory in its
// largest record.
// Errors: corruption (the text names the page), incompatible (not a bbolt file), io. [serial]; blocks.
class BoltReader {
 public:
  // The views live for the call. An error ends the walk and is its result.
  using Visit = std::function<plugin::Status(std::string_view key, std::string_view value)>;

  // `file` is borrowed. Its first `size` bytes are the database.
  plugin::Status open(File* file, uint64_t size);

  uint64_t transaction() const { return transaction_; }  // grows with every commit
  uint64_t bytes() const { return layout_.pages * page_bytes_; }
  std::vector<std::string> buckets() const;  // ascending
  bool has(std::string_view bucket) const { return buckets_.contains(bucket); }
  // In ascending order of keys. A missing bucket is empty.
  plugin::Status for_each(std::string_view bucket, const Visit& visit) const;
  // The last entry only.
  plugin::Status last(std::string_view bucket, const Visit& visit) const;

 private:
  class Walk;
  plugin::Status read_meta(uint64_t size);
  plugin::Status walk_bucket(std::string_view bucket, bool last_only, const Visit& visit) const;

  File* file_ = nullptr;
  uint64_t page_bytes_ = 0;
  uint64_t transaction_ = 0;
  BoltLayout layout_;
  std::map<std::string, std::string, std::less<>> buckets_;  // root page, sequence, and an inline leaf
};

}  // namespace quorate::backup
