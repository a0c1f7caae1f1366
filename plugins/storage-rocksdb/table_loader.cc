#include "table_loader.h"

namespace quorate::rocks {

std::string TableLoader::path() const { return db_.GetName() + "/loading-" + family_->GetName(); }

rocksdb::Status TableLoader::begin_table() {
  const rocksdb::Options options = db_.GetOptions(family_);
  rocksdb::EnvOptions file_options(options);
  file_options.use_direct_writes = options.use_direct_io_for_flush_and_compaction;
  table_ = std::make_unique<rocksdb::SstFileWriter>(file_options, options, family_, false);
  return table_->Open(path());
}

rocksdb::Status TableLoader::put(const std::string& key, rocksdb::Slice value) {
  if (rocksdb::Status s = table_ ? rocksdb::Status() : begin_table(); !s.ok()) return s;
  if (rocksdb::Status s = table_->Put(key, value); !s.ok()) return s;
  last_key_ = key;
  return table_->FileSize() < table_bytes_ ? rocksdb::Status() : finish_table();
}

// One table at a time, because RocksDB copies it where the file system has no hard links.
rocksdb::Status TableLoader::finish_table() {
  if (!table_) return {};
  rocksdb::Status s = table_->Finish();
  table_.reset();
  if (!s.ok()) return s;
  rocksdb::IngestExternalFileOptions options;
  options.move_files = true;
  options.write_global_seqno = false;
  s = db_.IngestExternalFile(family_, {path()}, options);
  if (!s.ok()) return s;
  // RocksDB ignores a failure to remove this name. The next table would then overwrite the last one.
  s = db_.GetEnv()->DeleteFile(path());
  return s.IsPathNotFound() ? rocksdb::Status() : s;
}

}  // namespace quorate::rocks
