#include "tools/ctl/bundle/zip_file.h"

#include <sys/stat.h>
#include <zip.h>

#include <memory>

#include "tools/ctl/commands.h"

namespace quorate::ctl::bundle {
namespace {

using Source = std::unique_ptr<zip_source_t, decltype(&zip_source_free)>;
using Archive = std::unique_ptr<zip_t, decltype(&zip_discard)>;

// All is in memory, so only a lack of memory can make libzip fail.
void require(bool is_ok, const char* step) {
  if (!is_ok) throw Failure(kError, std::string("cannot make the archive: libzip failed to ") + step);
}

void add_file(zip_t* archive, const File& file) {
  zip_source_t* source = zip_source_buffer(archive, file.content.data(), file.content.size(), 0);
  const zip_int64_t index = source == nullptr ? -1 : zip_file_add(archive, file.path.c_str(), source, 0);
  if (index < 0) zip_source_free(source);
  constexpr zip_uint32_t kAttributes = zip_uint32_t{S_IFREG | 0600} << 16;
  require(index >= 0 && zip_file_set_external_attributes(archive, index, 0, ZIP_OPSYS_UNIX, kAttributes) == 0,
          "add a file");
}

}  // namespace

std::string make_zip(const std::vector<File>& files) {
  const Source buffer(zip_source_buffer_create(nullptr, 0, 0, nullptr), zip_source_free);
  require(buffer != nullptr, "allocate it");
  Archive archive(zip_open_from_source(buffer.get(), ZIP_TRUNCATE, nullptr), zip_discard);
  require(archive != nullptr, "open it");
  zip_source_keep(buffer.get());  // the archive has taken the first reference
  for (const File& file : files) add_file(archive.get(), file);
  require(zip_close(archive.get()) == 0, "compress it");
  [[maybe_unused]] const zip_t* freed_by_close = archive.release();

  zip_stat_t stat;
  require(zip_source_stat(buffer.get(), &stat) == 0 && zip_source_open(buffer.get()) == 0, "reopen it");
  std::string bytes(stat.size, '\0');
  require(zip_source_read(buffer.get(), bytes.data(), bytes.size()) == std::ssize(bytes), "read it");
  return bytes;
}

}  // namespace quorate::ctl::bundle
