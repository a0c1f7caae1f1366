#include "backup/bolt.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <optional>

namespace quorate::backup {
namespace {

using plugin::Code;
using plugin::Status;

static_assert(std::endian::native == std::endian::little);

struct PageHeader {
  uint64_t id;
  uint16_t flags, count;
  uint32_t overflow;  // further pages of the node
};
// `position` is the key's offset from the element. The value follows the key.
struct LeafElement {
  uint32_t flags, position, key_size, value_size;
};
struct BranchElement {
  uint32_t position, key_size;
  uint64_t child;
};
struct BucketHeader {
  uint64_t root, sequence;  // root 0: a leaf follows inline
};
struct Meta {
  uint32_t magic, version, page_bytes, flags;
  BucketHeader root;
  uint64_t freelist, pages, transaction, checksum;
};

constexpr uint32_t kMagic = 0xED0CDAED, kVersion = 2;
constexpr uint16_t kBranchPage = 1, kLeafPage = 2, kMetaPage = 4;
constexpr uint64_t kNoFreelist = UINT64_MAX;  // as in etcd's own files
constexpr uint32_t kBucketElement = 1;
constexpr size_t kElementBytes = 16;
static_assert(sizeof(LeafElement) == kElementBytes && sizeof(BranchElement) == kElementBytes);

// Leaves of several pages waste little on padding, whatever the size of the values.
constexpr size_t kLeafBytes = 32u << 10;
// A leaf grows beyond that, to 256 KiB at most, until its padding is this share of it or less.
constexpr size_t kPaddingDivisor = 64;
constexpr uint64_t kMinPageBytes = 512, kMaxPageBytes = 64u << 10;
constexpr int kMaxDepth = 64;
// How much of a node is read at once; its elements always fit. Records beyond that are read one by one.
constexpr uint64_t kReadBytes = 2u << 20;
// Of a key with its value. No larger one fits into an entry of the write-ahead log.
constexpr uint64_t kMaxRecordBytes = 256u << 20;
constexpr size_t kMaxBuckets = 64;  // etcd has ten

template <typename T>
void append(std::string* out, const T& value) {
  out->append(reinterpret_cast<const char*>(&value), sizeof value);
}

// REQUIRES: the bytes are there.
template <typename T>
T load(std::string_view bytes, size_t offset) {
  T value;
  std::memcpy(&value, bytes.data() + offset, sizeof value);
  return value;
}

// FNV-1a.
uint64_t checksum_of(const Meta& meta) {
  uint64_t hash = 0xcbf29ce484222325;
  for (size_t i = 0; i < offsetof(Meta, checksum); ++i)
    hash = (hash ^ reinterpret_cast<const uint8_t*>(&meta)[i]) * 0x100000001b3;
  return hash;
}

Status damaged(uint64_t page, const char* what) {
  return {Code::kCorruption, "the database is damaged: page " + std::to_string(page) + " " + what};
}

}  // namespace

std::string BoltWriter::header(const BoltLayout& layout) {
  std::string out;
  for (uint64_t page = 0; page < 2; ++page) {
    Meta meta{kMagic, kVersion, kPageBytes, 0, {layout.root, 0}, kNoFreelist, layout.pages, page, 0};
    meta.checksum = checksum_of(meta);
    append(&out, PageHeader{page, kMetaPage, 0, 0});
    append(&out, meta);
    out.resize((page + 1) * kPageBytes);
  }
  return out;
}

uint64_t BoltWriter::max_pages(uint64_t count, uint64_t bytes) {
  const uint64_t data = bytes + count * kElementBytes;
  const uint64_t leaves = 2 * data / (kLeafBytes - sizeof(PageHeader)) + 1;  // two in a row exceed one's size
  const uint64_t used = data + leaves * sizeof(PageHeader);
  // A full branch has over 100 children, and each level ends with one that is not full.
  constexpr uint64_t kMaxLevels = 6;
  const uint64_t branches = leaves == 1 ? 0 : leaves / 100 + kMaxLevels;
  return (used + used / kPaddingDivisor) / kPageBytes + 1 + branches;
}

void BoltWriter::pad(uint64_t pages) {
  next_page_ += pages;
  if (out_ != nullptr) out_->append(pages * kPageBytes, '\0');
}

void BoltWriter::put(std::string_view key, std::string_view value) {
  const size_t count = levels_[0].elements.size();
  const size_t used = sizeof(PageHeader) + count * kElementBytes + levels_[0].data.size();
  const size_t padding = (kPageBytes - used % kPageBytes) % kPageBytes;
  if (used + kElementBytes + key.size() + value.size() > kLeafBytes && padding <= used / kPaddingDivisor)
    flush(0, count);
  levels_[0].elements.push_back({static_cast<uint32_t>(key.size()), static_cast<uint32_t>(value.size()), 0});
  levels_[0].data.append(key).append(value);
}

// Writes the first `count` elements of a level as a node, and enters it into the level above.
void BoltWriter::flush(size_t level, size_t count) {
  if (level + 1 == levels_.size()) levels_.emplace_back();
  Node& node = levels_[level];
  Node& parent = levels_[level + 1];
  parent.elements.push_back({node.elements[0].key_size, 0, write_node(node, count, level == 0)});
  parent.data.append(node.data, 0, node.elements[0].key_size);
  size_t bytes = 0;
  for (size_t i = 0; i < count; ++i) bytes += node.elements[i].key_size + node.elements[i].value_size;
  node.data.erase(0, bytes);
  node.elements.erase(node.elements.begin(), node.elements.begin() + static_cast<ptrdiff_t>(count));
  // bbolt requires two children of every branch, so two stay behind for the level's last node.
  const size_t children = parent.elements.size();
  if (children >= 4 && sizeof(PageHeader) + children * kElementBytes + parent.data.size() > kPageBytes)
    flush(level + 1, children - 2);
}

uint64_t BoltWriter::write_node(const Node& node, size_t count, bool leaf, uint32_t element_flags) {
  size_t data_bytes = 0;
  for (size_t i = 0; i < count; ++i) data_bytes += node.elements[i].key_size + node.elements[i].value_size;
  const uint64_t pages =
      (sizeof(PageHeader) + count * kElementBytes + data_bytes + kPageBytes - 1) / kPageBytes;
  const uint64_t id = next_page_;
  next_page_ += pages;
  if (out_ == nullptr) return id;

  const size_t end = out_->size() + pages * kPageBytes;
  append(out_, PageHeader{id, leaf ? kLeafPage : kBranchPage, static_cast<uint16_t>(count),
                          static_cast<uint32_t>(pages - 1)});
  size_t offset = 0;
  for (size_t i = 0; i < count; ++i) {
    const Element& element = node.elements[i];
    const auto position = static_cast<uint32_t>((count - i) * kElementBytes + offset);
    if (leaf)
      append(out_, LeafElement{element_flags, position, element.key_size, element.value_size});
    else
      append(out_, BranchElement{position, element.key_size, element.child});
    offset += element.key_size + element.value_size;
  }
  out_->append(node.data, 0, data_bytes);
  out_->resize(end);
  return id;
}

void BoltWriter::end_bucket(std::string_view name) {
  size_t level = 0;
  for (; level + 1 < levels_.size(); ++level) flush(level, levels_[level].elements.size());
  buckets_[std::string(name)] = write_node(levels_[level], levels_[level].elements.size(), level == 0);
  levels_.assign(1, {});
}

BoltLayout BoltWriter::finish() {
  Node root;
  for (const auto& [name, page] : buckets_) {
    root.elements.push_back({static_cast<uint32_t>(name.size()), sizeof(BucketHeader), 0});
    root.data += name;
    append(&root.data, BucketHeader{page, 0});
  }
  const uint64_t page = write_node(root, root.elements.size(), true, kBucketElement);
  return {page, next_page_};
}

// One pass over a tree. It reads no page twice, so neither a cycle nor a shared subtree multiplies the work.
class BoltReader::Walk {
 public:
  Walk(const BoltReader& reader, bool of_buckets, bool last_only, const Visit& visit)
      : reader_(reader),
        of_buckets_(of_buckets),
        last_only_(last_only),
        visit_(visit),
        seen_(reader.layout_.pages) {}

  Status page(uint64_t id, int depth) {
    if (depth > kMaxDepth) return damaged(id, "is too deep in its tree");
    if (id < 2 || id >= seen_.size()) return damaged(id, "is referred to and does not exist");
    const uint64_t page_bytes = reader_.page_bytes_;
    std::string bytes;
    if (Status s = read(id, 0, page_bytes, &bytes); !s.ok()) return s;
    const auto header = load<PageHeader>(bytes, 0);
    if (header.id != id) return damaged(id, "has a wrong header");
    if (header.overflow >= seen_.size() - id) return damaged(id, "extends past the last page");
    for (uint64_t part = id; part <= id + header.overflow; ++part) {
      if (seen_[part]) return damaged(part, "is used twice");
      seen_[part] = true;
    }
    const uint64_t size = (header.overflow + uint64_t{1}) * page_bytes;
    if (header.overflow != 0) {
      if (Status s = read(id, 0, std::min(size, kReadBytes), &bytes); !s.ok()) return s;
    }
    return node(id, bytes, size, depth);
  }

  // `bytes`: the first of the node's `size`. REQUIRES: they hold a PageHeader.
  Status node(uint64_t id, std::string_view bytes, uint64_t size, int depth) {
    const auto header = load<PageHeader>(bytes, 0);
    const bool leaf = header.flags == kLeafPage;
    if (!leaf && header.flags != kBranchPage) return damaged(id, "is neither a branch nor a leaf");
    if (header.count == 0 && (!leaf || depth != 0)) return damaged(id, "is empty");
    uint64_t end = sizeof(PageHeader) + header.count * kElementBytes;  // of what is accounted for
    if (end > bytes.size()) return damaged(id, "has more elements than fit");
    std::string large;
    for (size_t i = last_only_ && header.count != 0 ? header.count - 1 : 0; i < header.count; ++i) {
      const size_t at = sizeof(PageHeader) + i * kElementBytes;
      if (!leaf) {
        if (Status s = page(load<BranchElement>(bytes, at).child, depth + 1); !s.ok()) return s;
        continue;
      }
      const auto element = load<LeafElement>(bytes, at);
      const uint64_t begin = at + element.position;
      if (begin < end) return damaged(id, "has elements that overlap");
      end = begin + element.key_size + element.value_size;
      if (end > size) return damaged(id, "has an element that extends past its end");
      if (end - begin > kMaxRecordBytes) return damaged(id, "claims a record of over 256 MiB");
      if (element.flags != (of_buckets_ ? kBucketElement : 0))
        return damaged(id, "has an element of a kind that etcd does not write");
      if (Status s = end > bytes.size() ? read(id, begin, end - begin, &large) : Status(); !s.ok()) return s;
      const std::string_view record = end > bytes.size() ? large : bytes.substr(begin, end - begin);
      const std::string_view key = record.substr(0, element.key_size);
      if (key <= previous_) return damaged(id, "has keys out of order");
      previous_ = key;
      if (Status s = visit_(key, record.substr(key.size())); !s.ok()) return s;
    }
    // bbolt gives a node at most one page more than it fills.
    if (leaf && size - end > kReadBytes) return damaged(id, "claims far more pages than its records fill");
    return {};
  }

 private:
  // `offset`: in the node.
  Status read(uint64_t id, uint64_t offset, uint64_t size, std::string* bytes) const {
    bytes->resize(size);
    uint64_t got = 0;
    if (Status s = reader_.file_->read_at(id * reader_.page_bytes_ + offset, bytes->data(), size, &got);
        !s.ok())
      return s;
    return got == size ? Status() : damaged(id, "is cut off");
  }

  const BoltReader& reader_;
  const bool of_buckets_, last_only_;
  const Visit& visit_;
  std::vector<bool> seen_;
  std::string previous_;
};

Status BoltReader::read_meta(uint64_t size) {
  std::optional<Meta> best;
  bool has_magic = false;
  // Page 1 is found by trying each page size, because page 0, which records it, may be the damaged one.
  for (uint64_t offset = 0; offset <= kMaxPageBytes; offset = offset == 0 ? kMinPageBytes : offset * 2) {
    if (best && offset != best->page_bytes) continue;
    Meta meta{};
    uint64_t got = 0;
    if (Status s = file_->read_at(offset + sizeof(PageHeader), &meta, sizeof meta, &got); !s.ok()) return s;
    if (got != sizeof meta || meta.magic != kMagic) continue;
    has_magic = true;
    const bool valid = meta.version == kVersion && meta.checksum == checksum_of(meta) &&
                       std::has_single_bit(meta.page_bytes) && meta.page_bytes >= kMinPageBytes &&
                       meta.page_bytes <= kMaxPageBytes && (offset == 0 || offset == meta.page_bytes);
    if (valid && (!best || meta.transaction > best->transaction)) best = meta;
  }
  if (!has_magic)
    return {Code::kIncompatible,
            "it is not an etcd snapshot or database (no bbolt header); if it is compressed, unpack it first"};
  if (!best) return {Code::kCorruption, "the database is damaged: neither of its two headers is valid"};
  if (best->pages > size / best->page_bytes) {
    return {Code::kCorruption, "the file is truncated: it has " + std::to_string(size / best->page_bytes) +
                                   " of " + std::to_string(best->pages) + " pages"};
  }
  page_bytes_ = best->page_bytes;
  transaction_ = best->transaction;
  layout_ = {best->root.root, best->pages};
  return {};
}

Status BoltReader::open(File* file, uint64_t size) {
  file_ = file;
  buckets_.clear();
  if (Status s = read_meta(size); !s.ok()) return s;
  const Visit add = [&](std::string_view name, std::string_view value) -> Status {
    if (buckets_.size() == kMaxBuckets) return {Code::kIncompatible, "it has more buckets than etcd makes"};
    if (value.size() < sizeof(BucketHeader) ||
        (load<BucketHeader>(value, 0).root == 0 && value.size() < sizeof(BucketHeader) + sizeof(PageHeader)))
      return damaged(layout_.root, "has a bucket that is cut off");
    buckets_.emplace(name, value);
    return {};
  };
  return Walk(*this, true, false, add).page(layout_.root, 0);
}

std::vector<std::string> BoltReader::buckets() const {
  std::vector<std::string> names;
  names.reserve(buckets_.size());
  for (const auto& bucket : buckets_) names.push_back(bucket.first);
  return names;
}

Status BoltReader::walk_bucket(std::string_view bucket, bool last_only, const Visit& visit) const {
  const auto found = buckets_.find(bucket);
  if (found == buckets_.end()) return {};
  const std::string_view value = found->second;
  Walk walk(*this, false, last_only, visit);
  const uint64_t root = load<BucketHeader>(value, 0).root;
  const std::string_view leaf = value.substr(sizeof(BucketHeader));
  return root != 0 ? walk.page(root, 0) : walk.node(layout_.root, leaf, leaf.size(), 0);
}

Status BoltReader::for_each(std::string_view bucket, const Visit& visit) const {
  return walk_bucket(bucket, false, visit);
}

Status BoltReader::last(std::string_view bucket, const Visit& visit) const {
  return walk_bucket(bucket, true, visit);
}

}  // namespace quorate::backup
