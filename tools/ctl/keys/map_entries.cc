// Turns nested maps, aliases and merges into whole keys.
#include <unordered_map>

#include "tools/ctl/keys/encoder.h"
#include "tools/ctl/keys/entries.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::keys {
namespace {

// With one slash between them.
std::string join_path(std::string_view parent, std::string_view name) {
  if (parent.ends_with('/')) parent.remove_suffix(1);
  return std::string(parent).append(name.starts_with('/') ? "" : "/").append(name);
}

class Flattener {
 public:
  Flattener(Document& document, size_t file_bytes, FlowMaps& flow_maps)
      : document_(document),
        flow_maps_(flow_maps),
        names_left_(document.node_count() + 1'000'000),
        bytes_left_(2 * file_bytes + (256 << 20)) {}

  Entries run() {
    add_map(document_.root(), nullptr, 1);
    return std::move(entries_);
  }

 private:
  void spend(size_t names, size_t bytes, Place place) {
    if (names > names_left_ || bytes > bytes_left_)
      throw InputError(place, "aliases and nesting add over a million keys or 256 MiB; split the file");
    names_left_ -= names;
    bytes_left_ -= bytes;
  }

  std::string_view bytes_of(const Node& scalar) {
    if (scalar.kind == Node::kBase64) return document_.decode_base64(scalar.text, scalar.place);
    if (!scalar.text.starts_with(kBinaryPrefix)) return scalar.text;
    return document_.decode_base64(scalar.text.substr(kBinaryPrefix.size()), scalar.place);
  }

  // With those that `<<` merges in. The map's own names win, and then those of earlier merges.
  std::vector<const Node*> names_of(const Node& map, size_t depth) {
    check_depth(depth, map.place);
    if (map.kind != Node::kMap) throw InputError(map.place, "<< merges only maps; as a key it needs quotes");
    std::vector<const Node*> names, merged;
    std::unordered_map<std::string_view, Place> seen;
    for (const Node* name = map.first_child; name != nullptr; name = name->next->next) {
      spend(1, name->text.size(), name->place);
      if (name->kind == Node::kMap || name->kind == Node::kList || name->kind == Node::kNull)
        throw InputError(name->place, "a key must be text; put quotes around it");
      if (name->kind != Node::kMergeKey) {
        const auto [first, is_new] = seen.emplace(bytes_of(*name), name->place);
        if (!is_new) throw repeated_key(first->first, first->second, name->place);
        names.push_back(name);
      } else if (name->next->kind == Node::kList) {
        for (const Node* item = name->next->first_child; item != nullptr; item = item->next)
          merged.push_back(item);
      } else {
        merged.push_back(name->next);
      }
      if (merged.size() > names_left_) break;  // spend() refuses it
    }
    spend(merged.size(), 0, map.place);
    for (const Node* other : merged) {
      for (const Node* name : names_of(*other, depth + 1)) {
        spend(0, name->text.size(), map.place);
        if (seen.emplace(bytes_of(*name), name->place).second) names.push_back(name);
      }
    }
    return names;
  }

  void add_map(const Node& map, const std::string* path, size_t depth) {
    for (const Node* name : names_of(map, depth)) {
      const Node& value = *name->next;
      spend(0, (path == nullptr ? 0 : path->size()) + value.text.size(), name->place);
      std::string key = path == nullptr ? std::string(bytes_of(*name)) : join_path(*path, bytes_of(*name));
      const auto refusal = [&](const char* what) {
        return InputError(value.place, "the value of " + go_quote(key) + " is " + what);
      };
      if (value.kind == Node::kNull)
        throw refusal(R"(null; write "" for an empty value, or put quotes around the text)");
      if (value.kind == Node::kList) throw refusal("a list; put quotes around it to store it as text");
      if (value.is_flow_map) flow_maps_.emplace(key, value.place);
      if (value.kind != Node::kMap)
        entries_.push_back({std::move(key), bytes_of(value), name->place});
      else if (value.first_child != nullptr)
        add_map(value, &key, depth + 1);
      else
        throw refusal(R"(an empty map; remove it, or write "{}" to store it as text)");
    }
  }

  Document& document_;
  FlowMaps& flow_maps_;
  size_t names_left_, bytes_left_;
  Entries entries_;
};

}  // namespace

InputError repeated_key(std::string_view key, Place one, Place other) {
  if (other.line < one.line) std::swap(one, other);
  return {other,
          "the key " + go_quote(key) + " is repeated from line " + std::to_string(one.line) + "; remove one"};
}

Entries entries_of_map(Document& document, size_t file_bytes, FlowMaps* flow_maps) {
  const Node& root = document.root();
  if (root.kind == Node::kList)
    throw InputError(root.place,
                     "expected a map, not a list; the output of `consul kv export` needs --format=consul");
  if (root.kind != Node::kMap)
    throw InputError(root.place, "expected a map, with lines such as `/app/color: red`");
  return Flattener(document, file_bytes, *flow_maps).run();
}

}  // namespace quorate::ctl::keys
