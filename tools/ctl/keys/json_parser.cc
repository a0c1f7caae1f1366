// Builds a Document from the events of JSON for Modern C++.
#include <algorithm>
#include <istream>
#include <nlohmann/json.hpp>

#include "tools/ctl/keys/document.h"

namespace quorate::ctl::keys {
namespace {

// The events have no position, but a stream knows how far it has been read.
class PlaceTracker : public std::streambuf {
 public:
  explicit PlaceTracker(std::string_view text) : seen_(text.data()) {
    char* const begin = const_cast<char*>(text.data());
    setg(begin, begin, begin + text.size());
  }
  // Of the last character that was read.
  Place place() {
    const char* const last = gptr() == eback() ? gptr() : gptr() - 1;
    place_.advance({seen_, static_cast<size_t>(last - seen_)});
    seen_ = last;
    return place_;
  }

 private:
  const char* seen_;
  Place place_;
};

class JsonHandler final : public nlohmann::json::json_sax_t {
 public:
  JsonHandler(PlaceTracker& input, Document& document) : input_(input), document_(document) {}

  bool null() override { return add("", Node::kNull); }
  bool boolean(bool value) override { return add(value ? "true" : "false"); }
  // Only a number with a minus sign is signed.
  bool number_integer(int64_t value) override { return add(value == 0 ? "-0" : std::to_string(value)); }
  bool number_unsigned(uint64_t value) override { return add(std::to_string(value)); }
  bool number_float(double, const std::string& typed) override { return add(typed); }
  bool string(std::string& text) override { return add(text); }
  bool key(std::string& text) override { return add(text); }
  bool binary(binary_t&) override { throw std::logic_error("JSON has no binary values"); }
  bool start_object(size_t) override { return document_.open(Node::kMap, input_.place()), true; }
  bool start_array(size_t) override { return document_.open(Node::kList, input_.place()), true; }
  bool end_object() override { return document_.close(), true; }
  bool end_array() override { return document_.close(), true; }

  bool parse_error(size_t, const std::string&, const nlohmann::json::exception& error) override {
    // The library's message also quotes the input, which may be secret, long or unprintable.
    std::string problem = error.what();
    problem.resize(std::min({problem.find("; last read"), problem.find(" parsing '"), problem.size()}));
    const size_t dash = problem.find("- ");
    problem.erase(0, (dash != problem.npos ? dash : problem.find("] ")) + 2);
    const bool is_at_end = input_.in_avail() <= 0;
    throw InputError(input_.place(),
                     "invalid JSON: " + problem +
                         (is_at_end ? "; the file may be cut off"
                                    : "; check the quotes and commas, or use --format=yaml for YAML"));
  }

 private:
  bool add(std::string_view text, Node::Kind kind = Node::kText) {
    document_.add_scalar(kind, input_.place(), text);
    return true;
  }

  PlaceTracker& input_;
  Document& document_;
};

}  // namespace

void parse_json(std::string_view text, Document* document) {
  PlaceTracker input(text);
  std::istream stream(&input);
  JsonHandler handler(input, *document);
  nlohmann::json::sax_parse(stream, &handler, nlohmann::json::input_format_t::json, /*strict=*/true,
                            /*ignore_comments=*/true);
}

}  // namespace quorate::ctl::keys
