#include "console/embed/files.h"

#include "quorate/plugin/json_string.h"

namespace quorate::console {
namespace {

constexpr char kPlainText[] = "text/plain; charset=utf-8";

const char* content_type(std::string_view name) {
  if (name.ends_with(".html")) return "text/html; charset=utf-8";
  if (name.ends_with(".js")) return "text/javascript; charset=utf-8";
  if (name.ends_with(".css")) return "text/css; charset=utf-8";
  return name.ends_with(".svg") ? "image/svg+xml" : kPlainText;
}

}  // namespace

#ifdef QUORATE_WITHOUT_CONSOLE
std::span<const File> files() { return {}; }
#endif

Response respond(std::string_view method, std::string_view path, std::string_view user) {
  if (method != "GET" && method != "HEAD") return {405, kPlainText, "Method Not Allowed\n"};
  const std::string_view name = path == kPath ? "index.html" : path.substr(kPath.size());
  if (name == "session") {
    std::string json = "{\"user\":";
    plugin::append_json_string(user, &json);
    return {200, "application/json", json + "}"};
  }
  for (const File& file : files()) {
    if (file.name == name) return {200, content_type(name), std::string(file.content)};
  }
  return {404, kPlainText, "404 page not found\n"};
}

}  // namespace quorate::console
