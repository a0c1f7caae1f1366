// The directory that `quoratectl setup` writes: the authorities, the record, and a folder for each holder.
//
// A certificate is recorded before it is written, so that it can always be revoked, and a folder appears
// whole. So after an interruption the same call completes the work. Errors are thrown as Failure.
#pragma once

#include <filesystem>

#include "host/loader/loader_file.h"
#include "tools/ctl/setup/record.h"
#include "x509/issue.h"

namespace quorate::ctl::setup {

class Directory {
 public:
  static bool has_cluster(const std::filesystem::path& path);
  // Locks it for the life of the object. A missing or empty one gets new authorities, and the `founders`.
  // Certificates are issued for `days`.
  Directory(std::filesystem::path path, const std::vector<Holder>& founders, int days);

  Record& record() { return record_; }
  std::string folder_of(const Holder& holder) const { return path_ / holder.folder(); }

  // The holders are those of record(). False: the folder exists, and is left alone.
  bool write_folder(Holder& holder);
  // With the same keys, so that each file can be replaced on its own.
  void renew(Holder& holder);
  // Moves its folder aside, and rewrites the members' revocation lists.
  void revoke(Holder& holder);

 private:
  using Files = std::map<std::string, std::string>;  // contents by name

  void create(const std::vector<Holder>& founders);
  void load();
  void save() const;
  Files issue(Holder& holder, bool keeps_keys);
  std::string revocation_lists() const;

  const std::filesystem::path path_;
  const int days_;
  const int64_t now_s_;
  host::OpenFile lock_;
  Record record_;
  std::map<std::string, x509::Authority> authorities_;  // by the name of their files
};

}  // namespace quorate::ctl::setup
