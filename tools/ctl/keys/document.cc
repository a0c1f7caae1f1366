#include "tools/ctl/keys/document.h"

#include "quorate/plugin/base64.h"

namespace quorate::ctl::keys {

const Node* Node::find(std::string_view name) const {
  for (const Node* child = first_child; kind == kMap && child != nullptr; child = child->next->next) {
    if (child->text == name) return child->next;
  }
  return nullptr;
}

void check_depth(size_t depth, Place place) {
  if (depth > 64)
    throw InputError(place, "the nesting is deeper than 64 levels; write whole keys, such as a/b/c");
}

Node& Document::add(const Node& node) {
  Node& added = nodes_.emplace_back(node);
  if (!parents_.empty()) {
    Parent& parent = parents_.back();
    (parent.last_child == nullptr ? parent.node->first_child : parent.last_child->next) = &added;
    parent.last_child = &added;
  } else if (node.kind != Node::kNull) {
    if (root_ != nullptr) throw InputError(node.place, "a second document begins; remove the --- before it");
    root_ = &added;
  }
  return added;
}

const Node& Document::add_scalar(Node::Kind kind, Place place, std::string_view text) {
  auto* const copy = static_cast<char*>(texts_.allocate(text.size() + 1, 1));
  return add({kind, false, place, {copy, text.copy(copy, text.size())}});
}

void Document::add_alias(const Node& anchored, Place place) {
  add({anchored.kind, anchored.is_flow_map, place, anchored.text, anchored.first_child});
}

void Document::open(Node::Kind kind, Place place, bool is_flow_map) {
  check_depth(parents_.size() + 1, place);
  parents_.push_back({&add({kind, is_flow_map, place}), nullptr});
}

const Node& Document::close() {
  const Node& node = *parents_.back().node;
  parents_.pop_back();
  return node;
}

const Node& Document::root() const {
  if (root_ == nullptr)
    throw InputError({}, "there are no keys; check the command that wrote this, or write {} for none");
  return *root_;
}

std::string_view Document::decode_base64(std::string_view text, Place place) {
  std::string digits(text);
  std::erase_if(digits, [](char c) { return c == ' ' || c == '\n'; });
  auto* const bytes = static_cast<char*>(texts_.allocate(plugin::max_decoded_size(digits), 1));
  const std::optional<size_t> size = plugin::decode_base64(digits, bytes);
  if (!size || digits.size() % 4 != 0)
    throw InputError(place, "this is not valid base64; encode the bytes again");
  return {bytes, *size};
}

}  // namespace quorate::ctl::keys
