#include "server/disk/compaction_samples.h"

#include "base/crc32c.h"
#include "mvcc/records.h"
#include "server/disk/data_dir.h"
#include "telemetry/log.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace quorate::server {

std::string CompactionSamplesFile::header(uint64_t interval_ns) const {
  constexpr uint64_t kVersion = 1;
  wire::Writer out;
  out.varint_field(1, kVersion);
  out.bytes_field(2, node_id_);
  out.varint_field(3, interval_ns);
  return std::string(out.view());
}

Compactor::Samples CompactionSamplesFile::load(uint64_t interval_ns) const {
  constexpr uint64_t kMaxBytes = 16u << 20;
  std::string bytes;
  plugin::ByteView body;
  if (!read_file(*runtime_.files, path_, kMaxBytes, &bytes).ok() ||
      !mvcc::open_record({}, as_bytes(bytes), &body) || !bytes.starts_with(header(interval_ns)))
    return {};
  Compactor::Samples samples;
  for (wire::FieldReader fields(as_text(body)); fields.next();)
    if (fields.number() == 4 && fields.is_varint()) samples.push_back(static_cast<int64_t>(fields.varint()));
  return samples;
}

void CompactionSamplesFile::save(uint64_t interval_ns, const Compactor::Samples& samples) const {
  if (std::exchange(writer_->is_busy, true)) return;
  wire::Writer out;
  out.append(header(interval_ns));
  for (const int64_t revision : samples) out.varint_field(4, static_cast<uint64_t>(revision));
  const uint32_t crc = crc32c(out.view().data(), out.size());
  out.append({reinterpret_cast<const char*>(&crc), sizeof crc});
  runtime_.executor->offload(
      Lane::kBulk,
      [files = runtime_.files, path = path_, writer = writer_, bytes = out.take()] {
        writer->status = replace_file(
            *files, path, [&](const std::string&, File& file) { return file.append(bytes.view()); });
      },
      [log = runtime_.log, writer = writer_] {
        writer->is_busy = false;
        if (!writer->status.ok() && !std::exchange(writer->has_warned, true))
          log_warn(log, "cannot save the progress of auto-compaction; after a restart it waits longer",
                   {{"detail", writer->status.text()}});
      });
}

}  // namespace quorate::server
