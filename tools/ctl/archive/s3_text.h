// The texts of Amazon's protocols. [thread-safe]
#pragma once

#include <boost/property_tree/ptree.hpp>
#include <string>
#include <string_view>

namespace quorate::ctl::archive {

using Xml = boost::property_tree::ptree;

// Empty if the text is no XML.
Xml parse_xml(std::string_view text);
std::string xml_escape(const std::string& text);
// Percent-encodes all but the unreserved characters and those of `keep`.
std::string uri_escape(std::string_view text, std::string_view keep = "");
// The first of these environment variables that is not blank, trimmed.
std::string first_variable(std::initializer_list<const char*> names);
// HOST of an AWS service, such as "s3".
std::string amazon_host(const std::string& service, const std::string& region);

}  // namespace quorate::ctl::archive
