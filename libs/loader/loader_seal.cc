#include "libs/loader/loader_seal.h"

#include <elf.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <sstream>

#include "libs/loader/loader_elf.h"
#include "libs/loader/loader_file.h"

namespace quorate::host {
namespace {

using plugin::Status;

template <typename T>
T take(const std::string& bytes, uint64_t at) {
  T value;
  std::memcpy(&value, bytes.data() + at, sizeof value);
  return value;
}

template <typename T>
void add(std::string* bytes, const T& value) {
  bytes->append(reinterpret_cast<const char*>(&value), sizeof value);
}

void align(std::string* bytes) { bytes->resize((bytes->size() + 7) & ~size_t{7}); }

// Puts the section, and new tables of sections and of their names, behind everything else: nothing moves. The
// old tables stay as a gap. The file has been read by read_contents(), so its tables are where they say.
bool add_section(std::string* file, uint32_t checksum) {
  auto header = take<Elf64_Ehdr>(*file, 0);
  if (header.e_shnum >= SHN_LORESERVE - 1) return false;
  std::string sections = file->substr(header.e_shoff, header.e_shnum * sizeof(Elf64_Shdr));
  const uint64_t names_at = header.e_shstrndx * sizeof(Elf64_Shdr);
  auto names = take<Elf64_Shdr>(sections, names_at);
  const std::string old_names = file->substr(names.sh_offset, names.sh_size);

  align(file);
  Elf64_Shdr section{};
  section.sh_name = static_cast<Elf64_Word>(old_names.size());
  section.sh_type = SHT_PROGBITS;
  section.sh_offset = file->size();
  section.sh_size = sizeof checksum;
  section.sh_addralign = 4;
  add(file, checksum);
  names.sh_offset = file->size();
  *file += old_names;
  file->append(kChecksumSection, sizeof kChecksumSection);
  names.sh_size = file->size() - names.sh_offset;
  std::memcpy(sections.data() + names_at, &names, sizeof names);
  add(&sections, section);
  align(file);
  header.e_shoff = file->size();
  ++header.e_shnum;
  *file += sections;
  std::memcpy(file->data(), &header, sizeof header);
  return true;
}

// Another file under the same name: a process that has the old one in memory keeps it.
Status replace(const std::string& path, const std::string& bytes) {
  struct stat st {};
  const std::string temporary = path + ".sealing";
  std::ofstream out(temporary, std::ios::binary | std::ios::trunc);
  out << bytes;
  out.close();
  if (out && stat(path.c_str(), &st) == 0 && chmod(temporary.c_str(), st.st_mode & 07777) == 0 &&
      rename(temporary.c_str(), path.c_str()) == 0)
    return {};
  const int error = errno;
  unlink(temporary.c_str());
  return Status(plugin::Code::kIo, "plugin " + path + ": cannot be written: " + std::strerror(error));
}

}  // namespace

Status seal_plugin(const std::string& path) {
  OpenFile file;
  Contents contents;
  DescriptorInfo info;
  Status status = open_for_reading(path, &file);
  if (status.ok()) status = read_descriptor(path, file.get(), &info);
  if (status.ok()) status = read_contents(path, file.get(), &contents);
  if (status.ok()) status = compare_checksum(path, contents);
  if (!status.ok() || contents.sealed) return status;
  std::ostringstream all;
  all << std::ifstream(path, std::ios::binary).rdbuf();
  std::string bytes = all.str();
  if (!add_section(&bytes, contents.checksum))
    return Status(plugin::Code::kUnsupported, "plugin " + path + ": has too many sections");
  return replace(path, bytes);
}

}  // namespace quorate::host
