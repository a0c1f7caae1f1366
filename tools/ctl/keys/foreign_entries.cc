// The JSON of etcdctl and Consul.
#include "tools/ctl/keys/entries.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::keys {
namespace {

const Node& text_field(const Node& item, std::string_view name) {
  const Node* const field = item.find(name);
  if (field == nullptr || field->kind != Node::kText)
    throw InputError(item.place, "expected an object with the string " + go_quote(name) + "; check --format");
  return *field;
}

std::string_view base64_field(Document& document, const Node& item, std::string_view name) {
  const Node& field = text_field(item, name);
  return document.decode_base64(field.text, field.place);
}

bool is_set(const Node* field) {
  return field != nullptr && field->kind != Node::kNull && field->text != "0" && field->text != "false";
}

}  // namespace

Entries entries_of_etcdctl(Document& document, bool prunes) {
  const Node& root = document.root();
  const Node* const list = root.find("kvs");
  if (list == nullptr ? root.find("header") == nullptr : list->kind != Node::kList)
    throw InputError(root.place, "this is not the output of `etcdctl get -w json`; check --format");
  if (const Node* more = root.find("more"); is_set(more))
    throw InputError(more->place, R"("more" says that keys are missing; get them without --limit)");
  Entries entries;
  bool has_values = false;
  for (const Node* item = list == nullptr ? nullptr : list->first_child; item != nullptr; item = item->next) {
    const bool has_value = item->find("value") != nullptr;  // an empty one is left out
    has_values = has_values || has_value;
    entries.push_back({std::string(base64_field(document, *item, "key")),
                       has_value ? base64_field(document, *item, "value") : "", item->place,
                       is_set(item->find("lease"))});
  }
  const Node* const count = root.find("count");
  if (!has_values && (!entries.empty() || is_set(count)))
    throw InputError(root.place,
                     "no key has a value; get them without --keys-only, or use `quoratectl export` if all "
                     "values are empty");
  if (prunes && count != nullptr && to_uint(count->text).value_or(0) > entries.size())
    throw InputError(count->place,
                     R"("count" says that keys are missing; for --prune, get them without a filter)");
  return entries;
}

Entries entries_of_consul(Document& document) {
  const Node& root = document.root();
  if (root.kind != Node::kList)
    throw InputError(root.place, "this is not the output of `consul kv export`; check --format");
  Entries entries;
  bool has_flags = false;
  for (const Node* item = root.first_child; item != nullptr; item = item->next) {
    entries.push_back(
        {std::string(text_field(*item, "key").text), base64_field(document, *item, "value"), item->place});
    has_flags = has_flags || is_set(item->find("flags"));
  }
  if (has_flags) print_error("Warning: some keys have Consul's flags, which are not imported\n");
  return entries;
}

}  // namespace quorate::ctl::keys
