#include "tools/ctl/archive/s3_text.h"

#include <boost/property_tree/xml_parser.hpp>
#include <sstream>

#include "tools/ctl/text.h"

namespace quorate::ctl::archive {

Xml parse_xml(std::string_view text) {
  Xml tree;
  std::istringstream stream{std::string(trimmed(text))};
  try {
    // The parser recurses, and S3's documents are shallow but for their lists.
    if (std::count(text.begin(), text.end(), '<') < 50'000) read_xml(stream, tree);
  } catch (const boost::property_tree::ptree_error&) {
    return {};
  }
  return tree;
}

std::string xml_escape(const std::string& text) {
  return boost::property_tree::xml_parser::encode_char_entities(text);
}

std::string uri_escape(std::string_view text, std::string_view keep) {
  std::string out;
  for (const char c : text) {
    const bool is_plain = isalnum(static_cast<unsigned char>(c)) != 0 ||
                          std::string_view("-._~").find(c) != text.npos || keep.find(c) != keep.npos;
    out += is_plain ? std::string(1, c) : "%" + upper_case(hex(static_cast<uint8_t>(c), 2));
  }
  return out;
}

std::string first_variable(std::initializer_list<const char*> names) {
  for (const char* name : names)
    if (const char* value = getenv(name); value != nullptr && !trimmed(value).empty())
      return std::string(trimmed(value));
  return {};
}

std::string amazon_host(const std::string& service, const std::string& region) {
  return service + "." + region + (region.starts_with("cn-") ? ".amazonaws.com.cn" : ".amazonaws.com");
}

}  // namespace quorate::ctl::archive
