// The directory that `quoratectl setup` writes: the authorities, the record, and a folder for each holder.
//
// A certificate is recorded before it is written, so that it can always be revoked, and a folder appears
// whole. So after an interruption the same call completes the work. Errors are thrown as Failure.
#pragma once

#include <filesystem>

#include "libs/io/base/open_file.h"
#include "tools/ctl/setup/authorities.h"
#include "tools/ctl/setup/settings.h"

namespace quorate::ctl::setup {

// What the operator must carry to machines that have their folders already.
struct Changes {
  std::map<std::vector<std::string>, std::vector<Holder>> lines;  // of environment files, and whose they are
  bool has_new_targets = false, has_new_jobs = false;             // for Prometheus
};

class Directory {
 public:
  static bool has_cluster(const std::filesystem::path& path);
  // Locks it for the life of the object. A missing or empty one gets new authorities, and the record `first`.
  // Certificates are issued for `days`.
  Directory(std::filesystem::path path, const Record& first, int days);

  Record& record() { return record_; }
  const Authorities& authorities() const { return authorities_; }
  std::string path() const { return path_; }
  std::string folder_of(const Holder& holder) const { return path_ / holder.folder(); }

  // Carries the changes of record() into the existing folders. Call it once, before anything saves the
  // record.
  Changes update_settings();
  // Gives the folder for Prometheus, if there is one, this release's alert rules, and keeps a copy of those
  // that they replace. False: nothing has changed.
  bool update_rules();
  // Takes root's password out of the folders of standbys' members, where releases up to 0.10.0 put it.
  // Returns those that had it.
  std::vector<Holder> withdraw_root_password();
  // Rewrites the hosts for Ansible. The operator's variables are written only if they are missing.
  // False: the operator has something else of that name, which is left alone.
  bool update_inventory() const;
  // Also appends the former primary to a history, by which the playbooks recognize an older copy.
  void set_primary(const std::string& cluster);
  // Also makes the CAs that the record has gained.
  void save();

  // The holders are those of record(). False: the folder exists, and is left alone.
  bool write_folder(Holder& holder);
  // With the same keys, so that each file can be replaced on its own.
  void renew(Holder& holder);
  // Returns where they are: in its folder, or apart if that was given away.
  std::string write_bundles(const Holder& holder);
  // Moves their folders aside, and rewrites the members' revocation lists. REQUIRES: `revoked_at` is set.
  void revoke(const std::vector<Holder*>& holders);

 private:
  void create(Record record) const;
  Files issue(Holder& holder, bool keeps_keys);
  Files bundles(const Holder& holder, const std::filesystem::path& folder) const;
  std::string backup_key() const;

  const std::filesystem::path path_;
  const int days_;
  host::OpenFile lock_;
  Record record_, loaded_;
  Authorities authorities_;
};

}  // namespace quorate::ctl::setup
