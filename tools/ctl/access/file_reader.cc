#include <algorithm>

#include "auth/built_in_roles.h"
#include "quorate/client/client.h"
#include "tools/ctl/access/file.h"
#include "tools/ctl/command.h"
#include "tools/ctl/keys/key_file.h"
#include "tools/ctl/text.h"
#include "tools/ctl/unicode.h"

namespace quorate::ctl::access_control {
namespace {

using keys::InputError;
using keys::Node;

// The server's limits. Beyond them it would refuse a step in the middle of a plan.
constexpr size_t kMaxNameBytes = 1024;
constexpr size_t kMaxRoleBytes = 4 << 20;

std::string choices(const std::string& word, const std::vector<std::string>& names) {
  const std::string hint = suggestion(word, names);
  return hint.empty() ? "; use one of " + join(names, ", ") : hint;
}

InputError repeated(const std::string& what, const Node& first, const Node& second) {
  return {second.place, what + " is repeated from line " + std::to_string(first.place.line) + "; remove one"};
}

void check_built_in(const std::string& role, keys::Place place) {
  std::vector<std::string> names;
  for (const auth::BuiltInRole& built_in : auth::kBuiltInRoles) names.emplace_back(built_in.name);
  if (std::ranges::count(names, role) == 0)
    throw InputError(place, go_quote(role) + " is no built-in role" + choices(role, names));
}

// Returns the first child of a map or a list. An empty value is refused: it may be the end of a file that was
// cut off.
const Node* children_of(const Node& node, Node::Kind kind, const char* example) {
  if (node.kind == kind) return node.first_child;
  throw InputError(node.place, kind == Node::kMap
                                   ? join({"expected a map such as ", example}, "")
                                   : join({"expected a list such as ", example, ", or [] for none"}, ""));
}

class FileReader {
 public:
  FileReader(keys::Document& document, size_t file_bytes)
      : document_(document), bytes_left_(64 * file_bytes + (64 << 20)) {}

  State run(bool prunes) && {
    if (document_.is_empty()) throw InputError({}, "the file is empty; check the command that wrote it");
    const Node& root = document_.root();
    const Fields sections = fields_of(root, {"roles", "users"}, "{roles: {}, users: {}}");
    if (prunes && sections.size() != 2)
      throw InputError(root.place, "--prune needs both `roles` and `users`; write `users: {}` for none");
    if (sections.contains("roles")) {
      for (const auto& [name, node] : entries_of(*sections.at("roles"), "role", "{app: []}, or {} for none"))
        read_role(name, *node);
    }
    if (sections.contains("users")) {
      for (const auto& [name, node] :
           entries_of(*sections.at("users"), "user", "{alice: {roles: [app]}}, or {} for none"))
        read_user(name, *node);
    }
    return std::move(state_);
  }

 private:
  using Fields = std::map<std::string, const Node*>;

  std::string bytes_of(const Node& node) {
    constexpr size_t kOverhead = 64;
    if (node.kind == Node::kNull)
      throw InputError(node.place, "the value is empty or null; fill it in, or put quotes around it");
    if (node.kind != Node::kText && node.kind != Node::kBase64)
      throw InputError(node.place, "expected text, not a map, a list or <<; put quotes around it");
    if (node.text.size() + kOverhead > bytes_left_)
      throw InputError(node.place, "aliases make the file too large; share roles instead of their contents");
    bytes_left_ -= node.text.size() + kOverhead;
    return std::string(node.kind == Node::kText ? node.text : document_.decode_base64(node.text, node.place));
  }

  // The nodes of the names in a map. Each one's value is its next node.
  Fields names_of(const Node& map, const std::string& noun, const char* example) {
    Fields names;
    for (const Node* name = children_of(map, Node::kMap, example); name != nullptr; name = name->next->next) {
      const auto [first, is_new] = names.emplace(bytes_of(*name), name);
      if (!is_new) throw repeated(join({"the", noun, go_quote(first->first)}, " "), *first->second, *name);
    }
    return names;
  }

  // The values in a map that may have only these names.
  Fields fields_of(const Node& map, const std::vector<std::string>& known, const char* example) {
    Fields fields = names_of(map, "field", example);
    for (auto& [name, node] : fields) {
      if (name == "password")
        throw InputError(node->place, "the file cannot hold passwords; set them with `user passwd`");
      if (std::ranges::count(known, name) == 0)
        throw InputError(node->place, "the field " + go_quote(name) + " is unknown" + choices(name, known));
      node = node->next;
    }
    return fields;
  }

  Fields entries_of(const Node& map, const std::string& noun, const char* example) {
    Fields entries = names_of(map, noun, example);
    for (const auto& [name, node] : entries) {
      if (name == kRoot)
        throw InputError(node->place, "the " + noun + " root is never changed; remove it from the file");
      std::string text = name;
      std::erase(text, '\0');
      if (name.empty() || name.size() > kMaxNameBytes || find_non_text(text) != text.npos)
        throw InputError(node->place, "the name of a " + noun + " must be UTF-8 of 1 to 1,024 bytes");
    }
    return entries;
  }

  Range range_of(const Fields& fields, keys::Place place) {
    const auto value = [&](const char* name) { return bytes_of(*fields.at(name)); };
    if (fields.count("key") + fields.count("prefix") + fields.count("from-key") != 1)
      throw InputError(place, "a permission needs exactly one of `prefix`, `key` and `from-key`");
    if (!fields.contains("key")) {
      if (fields.contains("range-end")) throw InputError(place, "`range-end` needs `key`");
      const client::KeyRange keys = fields.contains("prefix") ? client::KeyRange::prefix(value("prefix"))
                                                              : client::KeyRange::from(value("from-key"));
      return {keys.key, keys.end};
    }
    Range range{value("key"), fields.contains("range-end") ? value("range-end") : ""};
    if (range.key.empty()) throw InputError(place, R"(the key is empty; for all keys, write prefix: "")");
    if (range.is_empty() || (range.end.empty() && fields.contains("range-end")))
      throw InputError(place, "the range has no keys; `range-end` must come after `key`");
    return range;
  }

  Allow allow_of(const Fields& fields, keys::Place place) {
    const std::vector<std::string> names = {"read", "write", "readwrite"};
    if (!fields.contains("allow")) throw InputError(place, "a permission needs `allow`" + choices("", names));
    const std::string word = bytes_of(*fields.at("allow"));
    for (const Allow allow : {kRead, kWrite, kReadWrite})
      if (upper_case(word) == upper_case(names[allow - 1])) return allow;
    throw InputError(fields.at("allow")->place, "`allow` cannot be " + go_quote(word) + choices(word, names));
  }

  void read_role(const std::string& name, const Node& name_node) {
    if (name.starts_with("quorate:")) check_built_in(name, name_node.place);
    Role& role = state_.roles[name];
    std::map<Range, const Node*> seen;
    size_t bytes = 0;
    for (const Node* item = children_of(*name_node.next, Node::kList, "[{allow: read, prefix: /app/}]");
         item != nullptr; item = item->next) {
      const Fields fields = fields_of(*item, {"allow", "prefix", "key", "range-end", "from-key"},
                                      "{allow: read, prefix: /app/}");
      const Range range = range_of(fields, item->place);
      if (const auto [first, is_new] = seen.emplace(range, item); !is_new)
        throw repeated("the range", *first->second, *item);
      bytes += range.key.size() + range.end.size();
      if (bytes > kMaxRoleBytes)
        throw InputError(item->place, "the keys of this role have over 4 MiB; use prefixes, or split it");
      role.add(range, allow_of(fields, item->place));
    }
  }

  void read_user(const std::string& name, const Node& name_node) {
    const Fields fields = fields_of(*name_node.next, {"roles"}, "{roles: [app]}");
    if (fields.empty()) throw InputError(name_node.place, "a user needs `roles`; write {roles: []} for none");
    std::set<std::string>& roles = state_.users[name];
    Fields seen;
    for (const Node* item = children_of(*fields.at("roles"), Node::kList, "[app]"); item != nullptr;
         item = item->next) {
      const std::string role = bytes_of(*item);
      if (role != kRoot && !state_.roles.contains(role)) throw undefined_role(role, item->place);
      if (const auto [first, is_new] = seen.emplace(role, item); !is_new)
        throw repeated("the role " + go_quote(role), *first->second, *item);
      roles.insert(role);
    }
  }

  InputError undefined_role(const std::string& role, keys::Place place) const {
    std::vector<std::string> defined;
    defined.reserve(state_.roles.size());
    for (const auto& [name, permissions] : state_.roles) defined.push_back(name);
    const std::string hint = suggestion(role, defined);
    return {place, "the file does not define the role " + go_quote(role) +
                       (hint.empty() ? "; add it below `roles`" : hint)};
  }

  keys::Document& document_;
  size_t bytes_left_;  // bounds what aliases expand to
  State state_;
};

}  // namespace

State read_state_file(const std::string& path, bool prunes) {
  keys::Document document;
  const size_t file_bytes = keys::parse_file(path, keys::FileFormat::kYamlOrJson, prunes, &document);
  return FileReader(document, file_bytes).run(prunes);
}

}  // namespace quorate::ctl::access_control
