// Owned Jansson values. A value that nobody changes may be read by several threads.
#pragma once

#include <jansson.h>

#include <memory>
#include <string>
#include <string_view>

namespace quorate::oidc {

template <auto kFree>
struct Deleter {
  template <typename T>
  void operator()(T* object) const {
    kFree(object);
  }
};
struct JsonDeleter {
  void operator()(json_t* value) const { json_decref(value); }
};
using Json = std::unique_ptr<json_t, JsonDeleter>;

// Null: `text` is not a JSON object, or has a key twice, which parsers read in different ways.
inline Json parse_object(std::string_view text) {
  Json value(json_loadb(text.data(), text.size(), JSON_REJECT_DUPLICATES, nullptr));
  return json_is_object(value.get()) ? std::move(value) : Json();
}

// Empty if `value` is null or not a string.
inline std::string_view text_of(const json_t* value) {
  return json_is_string(value) ? std::string_view(json_string_value(value), json_string_length(value)) : "";
}
inline std::string_view text_at(const json_t* object, const char* key) {
  return text_of(json_object_get(object, key));
}

// Untrusted text for an error message.
inline std::string in_quotes(std::string_view text) {
  return std::string("'").append(text.substr(0, 128)) + "'";
}

}  // namespace quorate::oidc
