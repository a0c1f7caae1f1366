// A JSON or YAML file as a tree whose scalars are as they were typed. [serial] Throws InputError.
#pragma once

#include <deque>
#include <memory_resource>
#include <vector>

#include "tools/ctl/keys/input.h"

namespace quorate::ctl::keys {

struct Node {
  enum Kind : uint8_t { kNull, kText, kBase64, kMergeKey, kMap, kList };

  // The value of this name in a map, or null.
  const Node* find(std::string_view name) const;

  Kind kind = kNull;
  bool is_flow_map = false;  // YAML's {...}
  Place place{};
  std::string_view text{};
  // In a map, names and values alternate. An alias shares the children of its anchor; there are no cycles.
  const Node* first_child = nullptr;
  const Node* next = nullptr;
};

// Throws if maps and lists may not be nested that deeply.
void check_depth(size_t depth, Place place);

// Owns its nodes and their texts.
class Document {
 public:
  // For parsers, in the order of the file. Nodes become children of the innermost open map or list.
  const Node& add_scalar(Node::Kind kind, Place place, std::string_view text = {});
  void add_alias(const Node& anchored, Place place);
  void open(Node::Kind kind, Place place, bool is_flow_map = false);
  const Node& close();

  const Node& root() const;  // throws if the file is empty
  bool is_empty() const { return root_ == nullptr; }
  size_t node_count() const { return nodes_.size(); }
  std::string_view decode_base64(std::string_view text, Place place);

 private:
  struct Parent {
    Node* node;
    Node* last_child;
  };
  Node& add(const Node& node);

  std::pmr::monotonic_buffer_resource texts_;
  std::deque<Node> nodes_;
  std::vector<Parent> parents_;
  const Node* root_ = nullptr;
};

// `text` is from read_input(). JSON may have comments.
void parse_json(std::string_view text, Document* document);
void parse_yaml(std::string_view text, Document* document);

}  // namespace quorate::ctl::keys
