#include "libs/loader/loader_elf.h"

#include <elf.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <sstream>
#include <vector>

#include "quorate/plugin/crc32c.h"

namespace quorate::host {
namespace {

using plugin::Status;

constexpr uint64_t kMostNames = 1u << 20;  // bytes of section names

class ElfFile {
 public:
  ElfFile(const std::string& path, int fd) : path_(path), fd_(fd) {}

  // Before everything else.
  Status open() {
    const Status status = read_header();
    return status.ok() ? check_sections() : status;
  }

  // Needs no open(): a library need not have sections.
  Status dependencies(Dependencies* out) {
    std::vector<Elf64_Phdr> segments;
    std::vector<Elf64_Dyn> entries;
    Status status = read_header();
    if (status.ok()) status = read_segments(&segments);
    if (status.ok()) status = read_dynamic(segments, &entries);
    if (!status.ok()) return status;
    out->header = header_;
    uint64_t strings = size_, bytes = 0;
    for (const Elf64_Dyn& entry : entries) {
      if (entry.d_tag == DT_STRTAB) strings = offset_of(entry.d_un.d_ptr, segments);
      if (entry.d_tag == DT_RUNPATH) out->is_inherited = false;
    }
    for (const Elf64_Dyn& entry : entries) {
      if (entry.d_tag != DT_NEEDED && entry.d_tag != (out->is_inherited ? DT_RPATH : DT_RUNPATH)) continue;
      std::string text;
      status = read_text(strings + std::min(entry.d_un.d_val, size_), &text);
      if (!status.ok()) return status;
      if ((bytes += text.size()) > kMostNames) return damaged("the names of its libraries are too long");
      if (entry.d_tag == DT_NEEDED) {
        out->libraries.push_back(std::move(text));
        continue;
      }
      for (std::istringstream list(text); std::getline(list, text, ':');) out->run_path.push_back(text);
    }
    return {};
  }

  // *found: whether there is a section of that name. Its range lies within the file.
  Status find_section(const std::string& name, Elf64_Shdr* out, bool* found) {
    *found = false;
    std::vector<char> names;
    Status status = read_names(&names);
    if (!status.ok()) return status;
    const size_t length = name.size() + 1;  // with its NUL
    for (uint32_t i = 0; i < header_.e_shnum; ++i) {
      Elf64_Shdr section{};
      status = read_section(i, &section);
      if (!status.ok()) return status;
      if (section.sh_name >= names.size()) return damaged("the name of section " + std::to_string(i));
      if (names.size() - section.sh_name < length) continue;
      if (std::memcmp(names.data() + section.sh_name, name.c_str(), length) != 0) continue;
      if (*found) return damaged("two sections " + name);
      if (section.sh_type != SHT_PROGBITS || !is_inside(section.sh_offset, section.sh_size))
        return damaged("section " + name + " is not within the file");
      *found = true;
      *out = section;
    }
    return {};
  }

  // Of all segments that are mapped, in their order.
  Status checksum(uint32_t* out) {
    std::vector<Elf64_Phdr> segments;
    Status status = read_segments(&segments);
    if (!status.ok()) return status;
    uint64_t total = 0;
    *out = 0;
    for (size_t i = 0; i < segments.size(); ++i) {
      const Elf64_Phdr& segment = segments[i];
      if (segment.p_type != PT_LOAD) continue;
      if (!is_inside(segment.p_offset, segment.p_filesz))
        return damaged("segment " + std::to_string(i) + " is not within the file");
      total += segment.p_filesz;
      if (total > 2 * size_) return damaged("its segments overlap");  // or it would be read without end
      status = add_bytes(segment.p_offset, segment.p_offset + segment.p_filesz, out);
      if (!status.ok()) return status;
    }
    return {};
  }

  Status read(uint64_t offset, void* into, uint64_t size, const char* what) {
    if (!is_inside(offset, size)) return damaged(what);
    auto* to = static_cast<uint8_t*>(into);
    while (size != 0) {
      ssize_t n = pread(fd_, to, size, static_cast<off_t>(offset));
      if (n < 0 && errno == EINTR) continue;
      if (n <= 0) return damaged(what);  // cut off meanwhile
      to += n;
      offset += static_cast<uint64_t>(n);
      size -= static_cast<uint64_t>(n);
    }
    return {};
  }

  std::string machine() const {
    switch (header_.e_machine) {
      case EM_X86_64:
        return "x86_64";
      case EM_AARCH64:
        return "aarch64";
      default:
        return "ELF machine " + std::to_string(header_.e_machine);
    }
  }

  Status damaged(const std::string& what) { return refuse(Refusal::kTruncated, path_, {what}); }

 private:
  bool is_inside(uint64_t offset, uint64_t size) const { return offset <= size_ && size <= size_ - offset; }

  Status read_header() {
    struct stat st {};
    if (fstat(fd_, &st) != 0) return refuse(Refusal::kCannotOpen, path_, {std::strerror(errno)});
    size_ = static_cast<uint64_t>(st.st_size);
    if (size_ < SELFMAG) return refuse(Refusal::kNotElf, path_);
    Status status = read(0, header_.e_ident, SELFMAG, "the ELF header");
    if (!status.ok()) return status;
    if (std::memcmp(header_.e_ident, ELFMAG, SELFMAG) != 0) return refuse(Refusal::kNotElf, path_);
    status = read(0, &header_, sizeof header_, "the ELF header");
    if (!status.ok()) return status;
    if (header_.e_ident[EI_CLASS] != ELFCLASS64 || header_.e_ident[EI_DATA] != ELFDATA2LSB ||
        header_.e_type != ET_DYN)
      return refuse(Refusal::kNotElf, path_);
    return {};
  }

  Status check_sections() {
    if (header_.e_shnum == 0 || header_.e_shoff == 0) return refuse(Refusal::kNoDescriptor, path_);
    if (header_.e_shentsize != sizeof(Elf64_Shdr) ||
        !is_inside(header_.e_shoff, uint64_t{header_.e_shnum} * sizeof(Elf64_Shdr)) ||
        header_.e_shstrndx >= header_.e_shnum)
      return damaged("the table of sections is not within the file");
    return {};
  }

  Status read_segments(std::vector<Elf64_Phdr>* out) {
    const uint64_t bytes = uint64_t{header_.e_phnum} * sizeof(Elf64_Phdr);
    if (header_.e_phentsize != sizeof(Elf64_Phdr) || !is_inside(header_.e_phoff, bytes))
      return damaged("the table of segments is not within the file");
    out->resize(header_.e_phnum);
    return read(header_.e_phoff, out->data(), bytes, "the table of segments");
  }

  // Where the file has what is mapped at `address`; its size if nowhere.
  uint64_t offset_of(uint64_t address, const std::vector<Elf64_Phdr>& segments) const {
    for (const Elf64_Phdr& segment : segments)
      if (segment.p_type == PT_LOAD && address - segment.p_vaddr < segment.p_filesz)
        return std::min(segment.p_offset + (address - segment.p_vaddr), size_);
    return size_;
  }

  Status read_dynamic(const std::vector<Elf64_Phdr>& segments, std::vector<Elf64_Dyn>* out) {
    const auto dynamic = std::ranges::find(segments, PT_DYNAMIC, &Elf64_Phdr::p_type);
    if (dynamic == segments.end()) return {};
    out->resize(std::min(dynamic->p_filesz, kMostNames) / sizeof(Elf64_Dyn));
    Status status = read(offset_of(dynamic->p_vaddr, segments), out->data(), out->size() * sizeof(Elf64_Dyn),
                         "the dynamic section");
    out->erase(std::ranges::find(*out, DT_NULL, &Elf64_Dyn::d_tag), out->end());
    return status;
  }

  Status read_text(uint64_t offset, std::string* out) {
    constexpr char kWhat[] = "a name in the dynamic section";
    out->resize(std::min<uint64_t>(size_ - std::min(offset, size_), 1 << 16));
    if (Status status = read(offset, out->data(), out->size(), kWhat); !status.ok()) return status;
    const size_t end = out->find('\0');
    if (end == std::string::npos) return damaged(kWhat);
    out->resize(end);
    out->shrink_to_fit();
    return {};
  }

  Status add_bytes(uint64_t begin, uint64_t end, uint32_t* crc) {
    std::vector<uint8_t> buffer(1 << 16);
    for (begin = std::max<uint64_t>(begin, sizeof header_); begin < end;) {
      const uint64_t size = std::min<uint64_t>(buffer.size(), end - begin);
      Status status = read(begin, buffer.data(), size, "a segment");
      if (!status.ok()) return status;
      *crc = plugin::crc32c(buffer.data(), size, *crc);
      begin += size;
    }
    return {};
  }

  Status read_section(uint32_t index, Elf64_Shdr* out) {
    return read(header_.e_shoff + uint64_t{index} * sizeof(Elf64_Shdr), out, sizeof *out,
                "the table of sections");
  }

  Status read_names(std::vector<char>* out) {
    Elf64_Shdr section{};
    Status status = read_section(header_.e_shstrndx, &section);
    if (!status.ok()) return status;
    if (section.sh_type != SHT_STRTAB || !is_inside(section.sh_offset, section.sh_size) ||
        section.sh_size > kMostNames)
      return damaged("the names of the sections are not within the file");
    out->resize(section.sh_size);
    return read(section.sh_offset, out->data(), section.sh_size, "the names of the sections");
  }

  const std::string& path_;
  int fd_;
  uint64_t size_ = 0;
  Elf64_Ehdr header_{};
};

template <size_t N>
bool take_text(const char (&field)[N], std::string* out) {
  size_t n = strnlen(field, N);
  if (n == N) return false;
  for (size_t i = 0; i < n; ++i)
    if (field[i] < 0x21 || field[i] > 0x7e) return false;
  out->assign(field, n);
  return true;
}

}  // namespace

Status read_descriptor(const std::string& path, int fd, DescriptorInfo* out) {
  ElfFile elf(path, fd);
  Elf64_Shdr section{};
  bool found = false;
  Status status = elf.open();
  if (status.ok()) status = elf.find_section(plugin::kSection, &section, &found);
  if (status.ok() && !found) status = refuse(Refusal::kNoDescriptor, path);
  if (!status.ok()) return status;
  out->machine = elf.machine();

  plugin::Descriptor d{};
  // Magic, size and ABI major are where they are in every version; the rest only in this one.
  constexpr uint64_t kPrefix = offsetof(plugin::Descriptor, abi_minor);
  if (section.sh_size < kPrefix) return elf.damaged("section .quorate.plugin is too short");
  status = elf.read(section.sh_offset, &d, kPrefix, "the descriptor");
  if (!status.ok()) return status;
  if (std::memcmp(d.magic, plugin::kMagic, sizeof d.magic) != 0) return refuse(Refusal::kBadMagic, path);
  if (d.abi_major != plugin::kAbiMajor)
    return refuse(Refusal::kOtherAbiMajor, path,
                  {std::to_string(d.abi_major), std::to_string(plugin::kAbiMajor)});
  if (d.struct_size != sizeof d || section.sh_size != sizeof d)
    return refuse(Refusal::kBadDescriptor, path,
                  {"it has " + std::to_string(section.sh_size) + " bytes and says " +
                   std::to_string(d.struct_size) + ", not " + std::to_string(sizeof d)});
  status = elf.read(section.sh_offset, &d, sizeof out->inline_bytes, "the descriptor");
  if (!status.ok()) return status;
  std::memcpy(out->inline_bytes, &d, sizeof out->inline_bytes);

  const char* bad = nullptr;
  if (!take_text(d.name, &out->name) || out->name.empty()) bad = "name";
  if (!take_text(d.version, &out->version) || out->version.empty()) bad = "version";
  if (!take_text(d.architecture, &out->architecture) || out->architecture.empty()) bad = "architecture";
  if (!take_text(d.sanitizer, &out->sanitizer)) bad = "sanitizer";
  if (d.kind != plugin::Kind::kStorage && d.kind != plugin::Kind::kTransport && d.kind != plugin::Kind::kAuth)
    bad = "kind";
  if (bad != nullptr) return refuse(Refusal::kBadDescriptor, path, {std::string("its field ") + bad});
  out->abi_major = d.abi_major;
  out->abi_minor = d.abi_minor;
  out->kind = d.kind;
  out->capabilities = d.capabilities;
  return {};
}

Status read_contents(const std::string& path, int fd, Contents* out) {
  ElfFile elf(path, fd);
  Elf64_Shdr section{};
  bool found = false;
  Status status = elf.open();
  if (status.ok()) status = elf.checksum(&out->checksum);
  if (status.ok()) status = elf.find_section(kChecksumSection, &section, &found);
  if (!status.ok() || !found) return status;
  uint32_t sealed = 0;
  if (section.sh_size != sizeof sealed) return elf.damaged("section .quorate.checksum has another size");
  status = elf.read(section.sh_offset, &sealed, sizeof sealed, "the checksum");
  out->sealed = sealed;
  return status;
}

Status read_dependencies(const std::string& path, int fd, Dependencies* out) {
  return ElfFile(path, fd).dependencies(out);
}

Status compare_checksum(const std::string& path, const Contents& contents) {
  if (!contents.sealed || *contents.sealed == contents.checksum) return {};
  char found[9], wanted[9];
  std::snprintf(found, sizeof found, "%08x", contents.checksum);
  std::snprintf(wanted, sizeof wanted, "%08x", *contents.sealed);
  return refuse(Refusal::kWrongChecksum, path, {found, wanted});
}

}  // namespace quorate::host
