// Which of many key ranges hold a key: a treap over (begin, end) whose nodes know the furthest end below
// them, so that a look-up visits the ranges it finds and a logarithmic number of others (Cormen et al.,
// "Interval trees"). A range costs its value and 24 bytes.
//
// Priorities come from a hash of the range, so the same ranges always make the same tree. [loop]
#pragma once

#include <cstdint>
#include <new>
#include <string_view>
#include <utility>

#include "base/block_pool.h"
#include "watch/key_range.h"

namespace quorate::watch {

// A Value is made of a KeyRange, and has that as its member `keys`. None of them is a point.
template <typename Value>
class IntervalTree {
 public:
  IntervalTree() = default;
  ~IntervalTree() { clear(root_); }
  IntervalTree(const IntervalTree&) = delete;
  IntervalTree& operator=(const IntervalTree&) = delete;

  // The value of exactly this range, made when absent.
  Value& operator[](KeyRange keys) { return insert(root_, keys)->value; }
  // `keys` may be those of the value that goes.
  void erase(const KeyRange& keys) { erase(root_, keys); }
  bool empty() const { return root_ == nullptr; }
  // Calls visit(value) for each range that holds `key`.
  template <typename Visit>
  void find(std::string_view key, Visit&& visit) {
    find(root_, key, visit);
  }
  // Calls visit(value) for every range, in order.
  template <typename Visit>
  void for_each(Visit&& visit) {
    for_each(root_, visit);
  }

 private:
  struct Node {
    Value value;
    const KeyRange* furthest = &value.keys;  // whose end is the last of all in this subtree
    Node *left = nullptr, *right = nullptr;  // owned
  };

  static void update(Node& n) {
    n.furthest = &n.value.keys;
    for (const Node* child : {n.left, n.right}) {
      if (child != nullptr && child->furthest->compare_end(*n.furthest) > 0) n.furthest = child->furthest;
    }
  }
  static void rotate_right(Node*& at) {
    Node* const left = at->left;
    at->left = std::exchange(left->right, at);
    update(*at);
    update(*(at = left));
  }
  static void rotate_left(Node*& at) {
    Node* const right = at->right;
    at->right = std::exchange(right->left, at);
    update(*at);
    update(*(at = right));
  }
  static bool is_above(const Node* a, const Node* b) { return a->value.keys.hash() > b->value.keys.hash(); }

  Node* insert(Node*& at, KeyRange& keys) {
    if (at == nullptr) return at = new (memory_.take(sizeof(Node))) Node{Value(std::move(keys))};
    const int c = keys.compare(at->value.keys);
    if (c == 0) return at;
    Node*& child = c < 0 ? at->left : at->right;
    Node* const found = insert(child, keys);
    update(*at);
    if (child == found && is_above(child, at)) c < 0 ? rotate_right(at) : rotate_left(at);
    return found;
  }
  void erase(Node*& at, const KeyRange& keys) {
    if (at == nullptr) return;
    const int c = keys.compare(at->value.keys);
    if (c != 0) {
      erase(c < 0 ? at->left : at->right, keys);
    } else if (at->left == nullptr || at->right == nullptr) {
      // The subtree that moves up is up to date.
      return free(std::exchange(at, at->left != nullptr ? at->left : at->right));
    } else if (is_above(at->left, at->right)) {
      rotate_right(at);
      erase(at->right, keys);
    } else {
      rotate_left(at);
      erase(at->left, keys);
    }
    update(*at);
  }
  void free(Node* n) {
    n->~Node();
    memory_.give(n, sizeof(Node));
  }
  void clear(Node* n) {
    if (n == nullptr) return;
    clear(n->left);
    clear(n->right);
    free(n);
  }
  template <typename Visit>
  static void find(Node* n, std::string_view key, Visit& visit) {
    if (n == nullptr || n->furthest->ends_before(key)) return;  // and so does everything below
    find(n->left, key, visit);
    if (key < n->value.keys.begin()) return;  // everything to the right begins behind it as well
    if (!n->value.keys.ends_before(key)) visit(n->value);
    find(n->right, key, visit);
  }
  template <typename Visit>
  static void for_each(Node* n, Visit& visit) {
    if (n == nullptr) return;
    for_each(n->left, visit);
    visit(n->value);
    for_each(n->right, visit);
  }

  BlockPool memory_;
  Node* root_ = nullptr;
};

}  // namespace quorate::watch
