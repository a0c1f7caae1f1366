// Snapshot files as commands write them. Errors are thrown as Failure.
#pragma once

#include <cstdio>
#include <functional>
#include <memory>
#include <string>

#include "quorate/client/connection.h"
#include "quorate/runtime.h"

namespace quorate::ctl {

// Writes PATH.part, which becomes PATH when it is complete and on disk, and is removed otherwise. [serial]
class PartFile {
 public:
  explicit PartFile(const std::string& path);
  ~PartFile();

  // commit() also covers what was written through this name.
  const std::string& part_path() const { return part_; }
  void append(std::string_view bytes);
  void commit();

 private:
  using File = std::unique_ptr<FILE, int (*)(FILE*)>;
  void require(bool succeeded, const char* action) const;

  const std::string path_, part_;
  File file_{nullptr, fclose};
  bool renamed_ = false;
};

// Passes the stream of the Snapshot RPC to `append`, and checks the SHA-256 that ends it. Returns the
// server's version.
std::string download_snapshot(client::Stream& stream, const std::function<void(std::string_view)>& append);

// $TMPDIR, or else /var/tmp: /tmp is often in memory.
std::string default_spool_directory();
// An empty, private file without a name, which vanishes when it is released.
plugin::Ref<File> new_spool_file(const std::string& spool_directory);

// Throws the text of an error.
void require_ok(const plugin::Status& status);

}  // namespace quorate::ctl
