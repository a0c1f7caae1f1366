#include "gateway/v2_form.h"

#include <algorithm>
#include <array>

#include "base/numbers.h"
#include "gateway/request.h"

namespace quorate::gateway {
namespace {

using v2::Action;
using v2::ErrorCode;
using Error = std::optional<v2::Response>;

constexpr auto kNames = std::to_array<std::string_view>(
    {"value", "ttl", "dir", "prevExist", "prevValue", "prevIndex", "recursive", "sorted", "quorum", "wait",
     "waitIndex", "stream", "refresh", "noValueOnSuccess"});

// The first value of each known field. Other fields are checked for their syntax only.
class Values {
 public:
  // Returns what is wrong with the text, or nothing.
  std::string add(std::string_view encoded) {
    std::string name, value;
    while (!encoded.empty()) {
      const std::string_view pair = encoded.substr(0, encoded.find('&'));
      encoded.remove_prefix(std::min(pair.size() + 1, encoded.size()));
      if (pair.find(';') != std::string_view::npos) return "invalid semicolon separator in query";
      const std::string_view left = pair.substr(0, pair.find('='));
      const std::string_view right = pair.substr(std::min(left.size() + 1, pair.size()));
      if (!percent_decode(left, true, &name)) return invalid_escape(left);
      if (!percent_decode(right, true, &value)) return invalid_escape(right);
      if (const size_t at = place_of(name); at < kNames.size() && !values_[at]) values_[at] = value;
    }
    return {};
  }

  bool has(std::string_view name) const { return values_[place_of(name)].has_value(); }
  std::string_view text(std::string_view name) const {
    const std::optional<std::string>& value = values_[place_of(name)];
    return value ? std::string_view(*value) : std::string_view();
  }
  // These leave *out alone if the field is absent. False: it is invalid.
  bool number(std::string_view name, uint64_t* out) const {
    return !has(name) || parse_number(text(name), out);
  }
  bool boolean(std::string_view name, bool* out) const {
    constexpr auto kTrue = std::to_array<std::string_view>({"1", "t", "T", "true", "True", "TRUE"});
    constexpr auto kFalse = std::to_array<std::string_view>({"0", "f", "F", "false", "False", "FALSE"});
    if (!has(name)) return true;
    *out = std::ranges::count(kTrue, text(name)) != 0;
    return *out || std::ranges::count(kFalse, text(name)) != 0;
  }

 private:
  static size_t place_of(std::string_view name) {
    return static_cast<size_t>(std::ranges::find(kNames, name) - kNames.begin());
  }
  // REQUIRES: `encoded` has one.
  static std::string invalid_escape(std::string_view encoded) {
    std::string decoded;
    size_t at = encoded.find('%');
    while (percent_decode(encoded.substr(at, 3), false, &decoded)) at = encoded.find('%', at + 1);
    return std::string("invalid URL escape \"").append(encoded.substr(at, 3)).append("\"");
  }

  std::array<std::optional<std::string>, kNames.size()> values_;
};

bool has_form_body(const V2Form& form) {
  std::string_view type = form.content_type.substr(0, form.content_type.find(';'));
  while (type.ends_with(' ')) type.remove_suffix(1);
  const auto lower = [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c; };
  return (form.method == "PUT" || form.method == "POST") &&
         std::ranges::equal(type, std::string_view("application/x-www-form-urlencoded"), {}, lower);
}

v2::Response invalid(ErrorCode code, std::string_view name) {
  return v2::make_error(code, std::string("invalid value for \"").append(name).append("\""));
}

Error read_options(const Values& values, std::string_view method, v2::Request* out) {
  uint64_t wait_index = 0;
  if (!values.number("prevIndex", &out->index)) return invalid(ErrorCode::kInvalidIndex, "prevIndex");
  if (!values.number("waitIndex", &wait_index)) return invalid(ErrorCode::kInvalidIndex, "waitIndex");
  bool sorted = false;  // listings always are
  for (const auto& [name, flag] : {std::pair{"recursive", &out->recursive},
                                   {"sorted", &sorted},
                                   {"wait", &out->wait},
                                   {"dir", &out->directory},
                                   {"quorum", &out->quorum},
                                   {"stream", &out->stream}}) {
    if (!values.boolean(name, flag)) return invalid(ErrorCode::kInvalidField, name);
  }
  if (out->wait && method != "GET")
    return v2::make_error(ErrorCode::kInvalidField, "\"wait\" can only be used with GET requests");
  if (out->quorum) out->wait = false;  // as in etcd
  if (out->wait) out->index = wait_index;
  out->previous_value = values.text("prevValue");
  if (values.has("prevValue") && out->previous_value.empty())
    return v2::make_error(ErrorCode::kPreviousValueRequired, "\"prevValue\" cannot be empty");
  if (!values.boolean("noValueOnSuccess", &out->omits_nodes))
    return invalid(ErrorCode::kInvalidField, "noValueOnSuccess");
  out->has_ttl = !values.text("ttl").empty();
  if (out->has_ttl && !values.number("ttl", &out->ttl_seconds)) return invalid(ErrorCode::kInvalidTtl, "ttl");
  return std::nullopt;
}

Error read_action(const Values& values, std::string_view method, v2::Request* out) {
  bool must_exist = false;
  if (!values.boolean("prevExist", &must_exist))
    return v2::make_error(ErrorCode::kInvalidField, "invalid value for prevExist");
  if (!values.boolean("refresh", &out->refresh))
    return v2::make_error(ErrorCode::kInvalidField, "invalid value for refresh");
  if (out->refresh && !values.text("value").empty())
    return v2::make_error(ErrorCode::kValueOnRefresh, "A value was provided on a refresh");
  if (out->refresh && !out->has_ttl) return v2::make_error(ErrorCode::kRefreshNeedsTtl, "No TTL value set");

  const bool compares = out->index != 0 || !out->previous_value.empty();
  if (method == "DELETE") {
    out->action = compares ? Action::kCompareAndDelete : Action::kDelete;
  } else if (method == "POST") {
    out->action = Action::kAppend;
  } else if (method != "PUT") {
    out->action = Action::kGet;
  } else if (values.has("prevExist") && !must_exist) {
    out->action = Action::kCreate;
  } else {
    out->action = compares ? Action::kCompareAndSwap : must_exist ? Action::kUpdate : Action::kSet;
  }
  if (out->action != Action::kGet && !out->deletes()) out->value = values.text("value");
  if (out->action == Action::kGet) out->previous_value.clear();
  return std::nullopt;
}

}  // namespace

std::optional<v2::Response> parse_v2_form(const V2Form& form, v2::Request* out) {
  *out = v2::Request();
  Values values;
  for (const std::string_view encoded : {has_form_body(form) ? form.body : "", form.query}) {
    if (const std::string cause = values.add(encoded); !cause.empty())
      return v2::make_error(ErrorCode::kInvalidForm, cause);
  }
  if (Error error = read_options(values, form.method, out)) return error;
  if (Error error = read_action(values, form.method, out)) return error;
  out->path = v2::clean_path(form.path);
  if (out->ttl_seconds > v2::kMaxTtlSeconds) {
    return v2::make_error(ErrorCode::kInvalidTtl,
                          "\"ttl\" is more than " + std::to_string(v2::kMaxTtlSeconds) + " seconds");
  }
  if (v2::is_valid(*out)) return std::nullopt;
  return v2::make_error(ErrorCode::kInvalidField, "a key may have at most " +
                                                      std::to_string(v2::kMaxPathBytes) + " bytes and " +
                                                      std::to_string(v2::kMaxDepth) + " levels");
}

}  // namespace quorate::gateway
