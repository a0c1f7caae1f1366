#include "verify.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <string_view>
#include <vector>

namespace quorate::lmdb {
namespace {

using plugin::Code;
using plugin::Status;

// Version 1 of LMDB's file format on a 64-bit machine, as far as this plugin uses it (no duplicate keys).
struct PageHeader {
  uint64_t number;
  uint16_t unused, flags;
  uint16_t lower, upper;  // the gap between the nodes' offsets and the nodes; for overflow pages, their count
};
struct Node {
  uint32_t size;  // of the value; on a branch page, `size` and `flags` are the child's page number
  uint16_t flags, key_size;
};
struct Tree {
  uint32_t page_size;  // in the tree of free pages only
  uint16_t flags, depth;
  uint64_t branch_pages, leaf_pages, overflow_pages, entries, root;
};
struct MetaPage {
  PageHeader header;
  uint32_t magic, version;
  uint64_t address, map_size;
  Tree free_pages, catalog;
  uint64_t last_page, transaction;
};
static_assert(sizeof(PageHeader) == 16 && sizeof(Node) == 8 && sizeof(MetaPage) == 152);

constexpr uint32_t kMagic = 0xBEEFC0DE;
constexpr uint16_t kBranch = 1, kLeaf = 2, kOverflow = 4, kMeta = 8;  // of a page
constexpr uint16_t kValueOverflows = 1, kValueIsTree = 2;             // of a node
constexpr uint16_t kTreeFlags = 0x7e, kIntegerKeys = 8;
constexpr uint16_t kMaxDepth = 32, kMaxKeySize = 511;
constexpr uint64_t kNoPage = UINT64_MAX;
constexpr uint64_t kMaxUnwrittenPages = 1 << 24;  // free pages at the end need not be in the file

// REQUIRES: the bytes are there.
template <typename T>
T load(std::string_view bytes, size_t offset = 0) {
  T value;
  std::memcpy(&value, bytes.data() + offset, sizeof value);
  return value;
}

class Verifier {
 public:
  Verifier(plugin::File* file, const std::string& path) : file_(file), path_(path) {}

  Status run() {
    MetaPage meta{};
    if (Status s = file_->size(&file_size_); !s.ok()) return s;
    if (Status s = read_meta(&meta); !s.ok()) return s;
    const uint64_t file_pages = file_size_ / page_size_;
    if (meta.last_page == 0 || meta.last_page > file_pages + kMaxUnwrittenPages)
      return damaged(meta.header.number, "has a wrong page count");
    used_.resize(meta.last_page + 1);
    used_[0] = used_[1] = true;
    if (Status s = tree(meta.catalog, Kind::kCatalog, meta.header.number); !s.ok()) return s;
    if (Status s = tree(meta.free_pages, Kind::kFreePages, meta.header.number); !s.ok()) return s;
    for (uint64_t page = file_pages; page < used_.size(); ++page)
      if (!used_[page]) return damaged(page, "is beyond the end of the file");
    return Status();
  }

 private:
  enum class Kind { kFreePages, kCatalog, kKeyspace };
  struct Walk {
    Kind kind;
    uint64_t entries = 0;
    std::string last_key;
    bool last_was_separator = false;
  };

  Status damaged(uint64_t page, const char* what) const {
    return Status(Code::kCorruption, path_ + " is damaged: page " + std::to_string(page) + " " + what);
  }

  Status read(uint64_t page, uint64_t size, std::string* out) {
    if (page * page_size_ + size > file_size_) return damaged(page, "is beyond the end of the file");
    out->resize(size);
    uint64_t got = 0;
    return file_->read_at(page * page_size_, out->data(), size, &got);
  }

  Status read_meta(MetaPage* newest) {
    std::string bytes;
    for (uint64_t page = 0; page < 2; ++page) {
      if (Status s = read(page, sizeof(MetaPage), &bytes); !s.ok()) return s;
      const auto meta = load<MetaPage>(bytes);
      if (page == 0) page_size_ = meta.free_pages.page_size;
      if (meta.header.number != page || meta.header.flags != kMeta || meta.magic != kMagic ||
          meta.version != 1 || meta.free_pages.page_size != page_size_ || !std::has_single_bit(page_size_) ||
          page_size_ < 4096 || page_size_ > 32768) {
        return damaged(page, "is not a meta page of LMDB's format 1");
      }
      if (page == 0 || meta.transaction > newest->transaction) *newest = meta;
    }
    if (newest->transaction % 2 == newest->header.number) return Status();
    return damaged(newest->header.number, "has a wrong transaction id");
  }

  // A page belongs to one tree or is free, once. This also bounds the walk.
  Status claim(uint64_t page, uint64_t parent) {
    if (page >= used_.size() || used_[page]) return damaged(parent, "refers to a wrong page");
    used_[page] = true;
    return Status();
  }

  Status tree(const Tree& tree, Kind kind, uint64_t parent) {
    if ((tree.flags & kTreeFlags) != (kind == Kind::kFreePages ? kIntegerKeys : 0) ||
        (kind != Kind::kFreePages && tree.flags != 0) || tree.depth > kMaxDepth ||
        (tree.depth == 0) != (tree.root == kNoPage)) {
      return damaged(parent, "has a wrong tree header");
    }
    Walk walk{kind, 0, {}, false};
    if (tree.depth != 0)
      if (Status s = page(tree.root, parent, tree.depth, &walk); !s.ok()) return s;
    return walk.entries == tree.entries ? Status() : damaged(parent, "has a wrong count of entries");
  }

  Status page(uint64_t number, uint64_t parent, uint16_t height, Walk* walk) {
    std::string bytes;
    if (Status s = claim(number, parent); !s.ok()) return s;
    if (Status s = read(number, page_size_, &bytes); !s.ok()) return s;
    const auto header = load<PageHeader>(bytes);
    const bool is_leaf = height == 1;
    const size_t min_nodes = is_leaf || walk->kind == Kind::kFreePages ? 1 : 2;
    if (header.number != number || header.flags != (is_leaf ? kLeaf : kBranch) || header.lower % 2 != 0 ||
        header.lower < sizeof header + 2 * min_nodes || header.lower > header.upper ||
        header.upper > page_size_) {
      return damaged(number, "has a wrong header");
    }
    uint64_t filled = header.upper;
    for (size_t slot = sizeof header; slot < header.lower; slot += 2) {
      const size_t at = load<uint16_t>(bytes, slot);
      if (at < header.upper || at % 2 != 0 || at + sizeof(Node) > page_size_)
        return damaged(number, "has a wrong node offset");
      const auto node = load<Node>(bytes, at);
      const uint64_t value_size = !is_leaf ? 0 : node.flags == kValueOverflows ? sizeof(uint64_t) : node.size;
      const uint64_t size = sizeof node + node.key_size + value_size;
      if (node.key_size > kMaxKeySize || at + size > page_size_)
        return damaged(number, "has a wrong node size");
      filled += size + size % 2;
      const std::string_view rest = std::string_view(bytes).substr(at + sizeof node);
      const bool has_key = is_leaf || slot != sizeof header;
      if (has_key && !ascends(rest.substr(0, node.key_size), !is_leaf, walk))
        return damaged(number, "has keys out of order");
      Status s = is_leaf ? entry(node, rest.substr(node.key_size, value_size), number, walk)
                         : page(node.size | uint64_t{node.flags} << 32, number, height - 1, walk);
      if (!s.ok()) return s;
    }
    return filled == page_size_ ? Status() : damaged(number, "has a wrong node size");
  }

  // Only the first key below a separator may equal it.
  static bool ascends(std::string_view key, bool is_separator, Walk* walk) {
    std::string big_endian;
    if (walk->kind == Kind::kFreePages) {
      if (key.size() != sizeof(uint64_t)) return false;
      big_endian.assign(key.rbegin(), key.rend());
      key = big_endian;
    }
    const bool ok = walk->last_was_separator ? key >= walk->last_key : key > walk->last_key;
    walk->last_key = key;
    walk->last_was_separator = is_separator;
    return ok;
  }

  Status entry(const Node& node, std::string_view value, uint64_t page, Walk* walk) {
    ++walk->entries;
    if (walk->kind == Kind::kCatalog) {
      if (node.flags != kValueIsTree || value.size() != sizeof(Tree))
        return damaged(page, "has a wrong node");
      return tree(load<Tree>(value), Kind::kKeyspace, page);
    }
    if (node.flags > kValueOverflows) return damaged(page, "has a wrong node");
    std::string overflow;
    if (node.flags == kValueOverflows) {
      const auto first = load<uint64_t>(value);
      if (Status s = claim_overflow(first, node.size, page); !s.ok()) return s;
      if (walk->kind != Kind::kFreePages) return Status();
      if (Status s = read(first, sizeof(PageHeader) + node.size, &overflow); !s.ok()) return s;
      value = std::string_view(overflow).substr(sizeof(PageHeader));
    }
    return walk->kind == Kind::kFreePages ? claim_free(value, page) : Status();
  }

  Status claim_overflow(uint64_t first, uint64_t value_size, uint64_t parent) {
    std::string bytes;
    if (Status s = claim(first, parent); !s.ok()) return s;
    if (Status s = read(first, sizeof(PageHeader), &bytes); !s.ok()) return s;
    const auto header = load<PageHeader>(bytes);
    const uint64_t count = header.lower | uint64_t{header.upper} << 16;
    if (header.number != first || header.flags != kOverflow ||
        count * page_size_ < sizeof header + value_size)
      return damaged(first, "has a wrong header");
    if ((first + count) * page_size_ > file_size_) return damaged(first, "ends beyond the end of the file");
    for (uint64_t i = 1; i < count; ++i)
      if (Status s = claim(first + i, first); !s.ok()) return s;
    return Status();
  }

  // A count, then that many page numbers.
  Status claim_free(std::string_view list, uint64_t parent) {
    const size_t words = list.size() / sizeof(uint64_t);
    if (words == 0 || load<uint64_t>(list) >= words) return damaged(parent, "has a wrong list of free pages");
    for (uint64_t i = load<uint64_t>(list); i > 0; --i)
      if (Status s = claim(load<uint64_t>(list, i * sizeof(uint64_t)), parent); !s.ok()) return s;
    return Status();
  }

  plugin::File* const file_;
  const std::string& path_;
  uint64_t file_size_ = 0;
  uint64_t page_size_ = 0;
  std::vector<bool> used_;
};

}  // namespace

Status verify_file(plugin::Files* files, const std::string& path) {
  plugin::Ref<plugin::File> file;
  if (Status s = files->open(path.c_str(), plugin::kOpenRead, file.out()); !s.ok()) return s;
  return Verifier(file.get(), path).run();
}

}  // namespace quorate::lmdb
