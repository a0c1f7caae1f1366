#include "tools/ctl/keys/key_file.h"

#include <algorithm>

#include "tools/ctl/commands.h"
#include "tools/ctl/keys/encoder.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::keys {
namespace {

// The content decides, since `export > keys.json` writes YAML. But YAML may begin with a brace, too.
bool looks_like_json(const std::string& path, std::string_view text) {
  if (upper_case(path).ends_with(".YAML") || upper_case(path).ends_with(".YML")) return false;
  for (text = trimmed(text); text.starts_with("//") || text.starts_with("/*");) {
    const std::string_view end = text[1] == '/' ? "\n" : "*/";
    const size_t at = text.find(end, 2);
    if (at == text.npos) return false;
    text = trimmed(text.substr(at + end.size()));
  }
  return text.starts_with('{') || text.starts_with('[');
}

// A file may have no markers, or be several exports in a row.
void check_markers(std::string_view text, bool prunes) {
  const auto cut_off = [](uint32_t line, std::string_view marker) {
    return InputError({line, 1}, "the export is cut off, since the line " + go_quote(marker) +
                                     " is missing; export or copy it again");
  };
  enum { kBefore, kInside, kAfter } state = kBefore;
  uint32_t number = 0;
  for (size_t at = 0, end = 0; at < text.size(); at = end + 1) {
    end = std::min(text.find('\n', at), text.size());
    ++number;
    const std::string_view line = trimmed(text.substr(at, end - at));
    // An indented marker may be part of a value.
    if (text[at] == '#' && line == kOpeningMarker) {
      if (state == kInside) throw cut_off(number, kClosingMarker);
      state = kInside;
    } else if (text[at] == '#' && line == kClosingMarker) {
      if (state != kInside) throw cut_off(number, kOpeningMarker);
      state = kAfter;
    } else if (prunes && state == kAfter && !line.empty() && line[0] != '#' && line != "..." &&
               line != "---") {
      throw InputError({number, 1}, "--prune cannot tell whether the file is complete; move the line " +
                                        go_quote(kClosingMarker) + " to its end");
    }
  }
  if (state == kInside) throw cut_off(number, kClosingMarker);
}

}  // namespace

size_t parse_file(const std::string& path, FileFormat format, bool prunes, Document* document) {
  const std::string text = read_input(path);
  if (format == FileFormat::kYaml || (format == FileFormat::kYamlOrJson && !looks_like_json(path, text))) {
    check_markers(text, prunes);
    parse_yaml(text, document);
  } else {
    parse_json(text, document);
  }
  return text.size();
}

Failure invalid_file(const std::string& path, const InputError& error) {
  return {kInvalidInput, (path == "-" ? "standard input" : go_quote(path)) + ", " + error.what()};
}

Entries read_key_file(const std::string& path, FileFormat format, bool prunes, Document* document,
                      FlowMaps* flow_maps) {
  const size_t file_bytes = parse_file(path, format, prunes, document);
  const Node* const header = document->root().find("header");
  if (format == FileFormat::kYamlOrJson && header != nullptr && header->find("cluster_id") != nullptr)
    throw InputError(header->place,
                     "this looks like the output of `etcdctl get -w json`; add --format=etcdctl");
  Entries entries = format == FileFormat::kEtcdctl  ? entries_of_etcdctl(*document, prunes)
                    : format == FileFormat::kConsul ? entries_of_consul(*document)
                                                    : entries_of_map(*document, file_bytes, flow_maps);
  if (!std::ranges::is_sorted(entries, {}, &Entry::key)) std::ranges::sort(entries, {}, &Entry::key);
  if (const auto twice = std::ranges::adjacent_find(entries, {}, &Entry::key); twice != entries.end())
    throw repeated_key(twice->key, twice[0].place, twice[1].place);
  return entries;
}

}  // namespace quorate::ctl::keys
