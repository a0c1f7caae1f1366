#include "tools/ctl/setup/files.h"

#include <cstring>
#include <fstream>
#include <sstream>

#include "libs/x509/pem.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/private_files.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::setup {

namespace fs = std::filesystem;

void read_file(const fs::path& path, const std::function<std::string(const std::string&)>& parse) {
  const std::ifstream file(path);
  std::string error = file ? "" : strerror(errno);
  std::ostringstream text;
  text << file.rdbuf();
  try {
    if (error.empty()) error = parse(text.str());
  } catch (const Failure&) {
    throw;  // it names its own cure
  } catch (const std::exception& thrown) {
    error = thrown.what();
  }
  if (!error.empty())
    throw Failure(kError,
                  "cannot read " + go_quote(path.string()) + ": " + error + "; restore it from a copy");
}

std::string read_if_present(const fs::path& path) {
  std::string contents;
  if (fs::exists(path)) read_file(path, [&](const std::string& text) { return contents = text, ""; });
  return contents;
}

x509::Key read_key(const fs::path& path) {
  x509::Key key;
  read_file(path, [&](const std::string& pem) { return x509::parse_key(pem, &key); });
  return key;
}

void write_files(const fs::path& folder, const Files& files) {
  constexpr char kAdvice[] = "correct that, and repeat the command";
  make_private_directory(folder, kAdvice);
  for (const auto& [name, text] : files) write_private_file(folder / name, text, kAdvice);
}

fs::path staging_of(const fs::path& folder) {
  return folder.parent_path() / ("." + folder.filename().string() + ".part");
}

}  // namespace quorate::ctl::setup
