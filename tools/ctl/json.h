// The output of -w json for the commands that etcdctl lacks. The others must match Go's, byte for byte.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

namespace quorate::ctl {

using Json = nlohmann::ordered_json;

// One line. Bytes that are not UTF-8 become U+FFFD.
inline std::string dump(const Json& value) {
  return value.dump(-1, ' ', false, Json::error_handler_t::replace);
}

// The list of convert(item) for each item.
Json json_array(const auto& items, const auto& convert) {
  Json list = Json::array();
  for (const auto& item : items) list.push_back(convert(item));
  return list;
}

}  // namespace quorate::ctl
