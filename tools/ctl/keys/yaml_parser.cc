// Builds a Document from the events of LibYAML. yaml-cpp would accept a quotation that is cut off.
#include <yaml.h>

#include <algorithm>
#include <map>

#include "tools/ctl/keys/document.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::keys {
namespace {

std::string string_of(const yaml_char_t* text) {
  return text == nullptr ? "" : reinterpret_cast<const char*>(text);
}

Place place_of(const yaml_mark_t& mark) {
  return {static_cast<uint32_t>(mark.line + 1), static_cast<uint32_t>(mark.column + 1)};
}

class YamlParser {
 public:
  YamlParser(std::string_view text, Document& document) : text_(text), document_(document) {
    if (yaml_parser_initialize(&parser_) == 0) throw std::bad_alloc();
    yaml_parser_set_input_string(&parser_, reinterpret_cast<const yaml_char_t*>(text.data()), text.size());
  }
  YamlParser(const YamlParser&) = delete;
  YamlParser& operator=(const YamlParser&) = delete;
  ~YamlParser() {
    yaml_event_delete(&event_);
    yaml_parser_delete(&parser_);
  }

  void run() {
    while (event_.type != YAML_STREAM_END_EVENT) {
      yaml_event_delete(&event_);
      if (yaml_parser_parse(&parser_, &event_) == 0) throw_syntax_error();
      const auto& data = event_.data;
      if (event_.type == YAML_SCALAR_EVENT) add_scalar();
      if (event_.type == YAML_ALIAS_EVENT) add_alias(string_of(data.alias.anchor));
      if (event_.type == YAML_MAPPING_START_EVENT)
        open(Node::kMap, data.mapping_start.anchor, data.mapping_start.tag);
      if (event_.type == YAML_SEQUENCE_START_EVENT)
        open(Node::kList, data.sequence_start.anchor, data.sequence_start.tag);
      if (event_.type == YAML_MAPPING_END_EVENT || event_.type == YAML_SEQUENCE_END_EVENT) {
        set_anchor(open_anchors_.back(), document_.close());
        open_anchors_.pop_back();
      }
    }
  }

 private:
  Place place() const { return place_of(event_.start_mark); }

  [[noreturn]] void throw_syntax_error() const {
    if (parser_.problem == nullptr) throw std::bad_alloc();
    std::string problem = std::string("invalid YAML: ") + parser_.problem;
    if (parser_.error == YAML_READER_ERROR)
      throw InputError(place_after(text_.substr(0, parser_.problem_offset)),
                       problem + R"(; use an escape such as "\x1b")");
    if (parser_.context != nullptr)
      problem += join({"", parser_.context, "from line", std::to_string(parser_.context_mark.line + 1)}, " ");
    throw InputError(place_of(parser_.problem_mark),
                     problem + "; indent with spaces, and put quotes around text with special characters");
  }

  Node::Kind kind_of_tag(const std::string& tag) const {
    constexpr std::string_view kIgnored[] = {YAML_STR_TAG,       YAML_INT_TAG, YAML_FLOAT_TAG, YAML_BOOL_TAG,
                                             YAML_TIMESTAMP_TAG, YAML_MAP_TAG, YAML_SEQ_TAG};
    if (tag == YAML_NULL_TAG) return Node::kNull;
    if (tag == "tag:yaml.org,2002:binary") return Node::kBase64;
    if (tag == "tag:yaml.org,2002:merge") return Node::kMergeKey;
    if (std::ranges::count(kIgnored, tag) != 0) return Node::kText;
    throw InputError(place(),
                     "the tag " + go_quote(tag) + " is unknown; put quotes around text that begins with !");
  }

  void add_scalar() {
    constexpr std::string_view kNulls[] = {"", "~", "null", "Null", "NULL"};
    const auto& scalar = event_.data.scalar;
    const std::string_view text(reinterpret_cast<const char*>(scalar.value), scalar.length);
    Node::Kind kind = Node::kText;
    if (scalar.tag != nullptr) {
      kind = kind_of_tag(string_of(scalar.tag));
    } else if (scalar.style == YAML_PLAIN_SCALAR_STYLE) {
      if (std::ranges::count(kNulls, text) != 0) kind = Node::kNull;
      if (text == "<<") kind = Node::kMergeKey;
    }
    set_anchor(string_of(scalar.anchor), document_.add_scalar(kind, place(), text));
  }

  void add_alias(const std::string& name) {
    const auto found = anchors_.find(name);
    if (found == anchors_.end())
      throw InputError(place(), "no anchor " + go_quote(name) +
                                    " ends before this alias; put quotes around text that begins with *");
    document_.add_alias(*found->second, place());
  }

  // Its anchor counts only from its end, so that nothing can contain itself.
  void open(Node::Kind kind, const yaml_char_t* anchor, const yaml_char_t* tag) {
    if (tag != nullptr && kind_of_tag(string_of(tag)) != Node::kText)
      throw InputError(place(), "a map or list cannot have this tag; remove it");
    document_.open(kind, place(),
                   kind == Node::kMap && event_.data.mapping_start.style == YAML_FLOW_MAPPING_STYLE);
    anchors_.erase(open_anchors_.emplace_back(string_of(anchor)));
  }

  void set_anchor(const std::string& name, const Node& node) {
    if (!name.empty()) anchors_[name] = &node;
  }

  const std::string_view text_;
  Document& document_;
  yaml_parser_t parser_{};
  yaml_event_t event_{};
  std::map<std::string, const Node*> anchors_;
  std::vector<std::string> open_anchors_;
};

}  // namespace

void parse_yaml(std::string_view text, Document* document) { YamlParser(text, *document).run(); }

}  // namespace quorate::ctl::keys
