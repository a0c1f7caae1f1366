#include "libs/loader/loader_origin.h"

#include <elf.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <set>
#include <tuple>
#include <vector>

#include "libs/loader/loader_elf.h"

namespace quorate::host {
namespace {

using plugin::Status;
using Folders = std::vector<std::string>;

bool exists(const std::string& path) { return access(path.c_str(), F_OK) == 0; }

// An entry of the run path of the library at `path`, with $ORIGIN spelled out.
std::string with_origin(std::string entry, const std::string& path) {
  std::error_code ignored;
  const std::string origin = std::filesystem::absolute(path, ignored).parent_path();
  for (const std::string_view token : {"${ORIGIN}", "$ORIGIN"})
    for (size_t at = entry.find(token); at != entry.npos; at = entry.find(token, at + origin.size()))
      entry.replace(at, token.size(), origin);
  return entry;
}

Folders origin_folders(const Dependencies& needs, const std::string& path) {
  Folders folders;
  for (const std::string& entry : needs.run_path)
    if (std::string folder = with_origin(entry, path); folder != entry) folders.push_back(std::move(folder));
  return folders;
}

// Visits every file that the dynamic linker may take from a folder that depends on $ORIGIN.
class LibraryCheck {
 public:
  Status check_needs(const std::string& path, const Dependencies& needs, Folders inherited) {
    Folders folders = origin_folders(needs, path);
    folders.insert(folders.end(), inherited.begin(), inherited.end());
    if (needs.is_inherited) inherited = folders;
    for (const std::string& name : needs.libraries) {
      if (const std::string file = with_origin(name, path); file != name)
        if (Status s = check_file(file, inherited); !s.ok()) return s;
      if (name.find('/') != name.npos) continue;
      for (const std::string& folder : folders)
        if (Status s = check_file(std::string(folder).append("/").append(name), inherited); !s.ok()) return s;
    }
    return {};
  }

 private:
  Status check_file(const std::string& path, const Folders& inherited) {
    const std::string folder = path.substr(0, path.rfind('/'));
    if (folder.find_first_of(":$") != folder.npos)
      return {plugin::Code::kInvalid,
              "plugin " + path + ": cannot be checked; use a directory without : and $ in its path"};
    // A sticky folder protects only the files that exist, and the linker first tries subfolders such as tls.
    struct stat in {};
    const bool has_folder = stat(folder.c_str(), &in) == 0;
    if (has_folder && (in.st_mode & S_IWOTH) != 0)
      return refuse(Refusal::kWritable, path, {folder, "everyone"});
    OpenFile file;
    if (Status s = open_safely(path, &file); !s.ok()) return has_folder && is_fault(s) ? s : Status();
    if (!seen_.emplace(in.st_dev, in.st_ino, path.substr(folder.size())).second) return {};
    Dependencies needs;
    const Status status = read_dependencies(path, file.get(), &needs);
    return status.ok() ? check_needs(path, needs, inherited) : status;
  }

  // The linker looks for an absent library elsewhere.
  static bool is_fault(const Status& status) { return status.code() != plugin::Code::kNotFound; }

  std::set<std::tuple<dev_t, ino_t, std::string>> seen_;  // the folder and the name, since paths can grow
};

// One segment holds it all: the headers, the dynamic section and its strings.
std::string stub_of(const Dependencies& needs, const std::string& run_path) {
  struct Head {
    Elf64_Ehdr file;
    Elf64_Phdr load, dynamic, stack;
    Elf64_Sym no_symbol;
  } head{};
  std::string strings(1, '\0');
  std::vector<Elf64_Dyn> entries;
  const auto add_text = [&](Elf64_Sxword tag, const std::string& text) {
    entries.push_back({tag, {strings.size()}});
    strings.append(text).push_back('\0');
  };
  for (const std::string& name : needs.libraries) add_text(DT_NEEDED, name);
  add_text(needs.is_inherited ? DT_RPATH : DT_RUNPATH, run_path);
  const uint64_t table_bytes = (entries.size() + 4) * sizeof(Elf64_Dyn);
  entries.insert(entries.end(), {{DT_STRTAB, {sizeof head + table_bytes}},
                                 {DT_STRSZ, {strings.size()}},
                                 {DT_SYMTAB, {offsetof(Head, no_symbol)}},
                                 {DT_NULL, {0}}});
  const uint64_t size = sizeof head + table_bytes + strings.size();
  head.file = needs.header;
  head.file.e_entry = head.file.e_shoff = head.file.e_shnum = head.file.e_shstrndx = 0;
  head.file.e_phoff = offsetof(Head, load);
  head.file.e_phnum = 3;
  head.load = {PT_LOAD, PF_R | PF_W, 0, 0, 0, size, size, static_cast<uint64_t>(getpagesize())};
  head.dynamic = {PT_DYNAMIC, PF_R | PF_W, sizeof head, sizeof head, 0, table_bytes, table_bytes, 8};
  head.stack = {PT_GNU_STACK, PF_R | PF_W, 0, 0, 0, 0, 0, 16};  // or all stacks would become executable
  return std::string(reinterpret_cast<const char*>(&head), sizeof head)
      .append(reinterpret_cast<const char*>(entries.data()), table_bytes)
      .append(strings);
}

}  // namespace

Status make_origin_stub(const std::string& path, const OpenFile& file, OpenFile* stub) {
  Dependencies needs;
  if (Status s = read_dependencies(path, file.get(), &needs); !s.ok()) return s;
  const auto has_library = [&](const std::string& folder) {
    return std::ranges::any_of(needs.libraries,
                               [&](const auto& name) { return exists(folder + "/" + name); });
  };
  if (std::ranges::none_of(origin_folders(needs, path), has_library)) return {};
  if (const Status s = LibraryCheck().check_needs(path, needs, {}); !s.ok())
    return {s.code(), "plugin " + path + ": its library" + (s.text() + std::strlen("plugin"))};

  std::string run_path;
  for (const std::string& entry : needs.run_path)
    if (const std::string folder = with_origin(entry, path); folder == entry || exists(folder))
      run_path.append(run_path.empty() ? "" : ":").append(folder);
  needs.libraries.insert(needs.libraries.begin(), file.proc_path());
  const std::string bytes = stub_of(needs, run_path);
  OpenFile made(memfd_create("run-path", MFD_CLOEXEC));
  if (made.get() < 0 || write(made.get(), bytes.data(), bytes.size()) != std::ssize(bytes))
    return refuse(Refusal::kCannotLoad, path, {std::string("memfd_create: ") + std::strerror(errno)});
  *stub = std::move(made);
  return {};
}

}  // namespace quorate::host
