#include "tools/ctl/archive/snapshot_transfer.h"

#include "backup/database.h"
#include "tools/ctl/snapshot_file.h"

namespace quorate::ctl::archive {

void SnapshotTransfer::download(const Environment& env, const Source& source) {
  file = env.archive.new_spool_file();
  source.download_snapshot([&](std::string_view bytes) {
    if (const plugin::Status status = file->append(as_bytes(bytes)); !status.ok())
      throw Failure(kError, status.text() + std::string("; --spool-dir needs room for a snapshot"));
    header.size += std::ssize(bytes);
  });
  header.time_ns = env.clock.now_ns();
  backup::Database database;
  require_ok(database.open(file, header.size));
  if (database.summary().revision < header.end.revision)
    throw Failure(kError, "the member that sent it lags");
  header.end = {database.summary().revision};
  header.name = Timeline{timeline}.snapshot_name(sequence, header.end.revision);
  require_ok(backup::read_state_records(database.bolt(), &auth.emplace()));
  std::erase_if(*auth, [](const auto& record) { return !backup::is_auth_record(record.first); });
}

Header SnapshotTransfer::upload(const Archive& archive, const std::stop_token& stop) const {
  const std::unique_ptr<Upload> upload = archive.store->create(header.name, header.size);
  ObjectWriter writer(archive.key, header, [&](std::string_view bytes) { upload->append(bytes); });
  std::string buffer(1 << 20, 0);
  for (uint64_t offset = 0, size = 0; offset < static_cast<uint64_t>(header.size); offset += size) {
    require_ok(file->read_at(offset, buffer.data(), buffer.size(), &size));
    if (stop.stop_requested() || size == 0) throw Failure(kInterrupted, "the upload was interrupted");
    writer.append({buffer.data(), size});
  }
  writer.finish();
  return upload->commit() ? header : archive.read(header.name);
}

}  // namespace quorate::ctl::archive
