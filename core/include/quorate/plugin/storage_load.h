// An optional interface of a Store, for engines that can fill an empty store faster from sorted entries than
// through write(). The core uses it for a snapshot from another member, a restore and a migration.
#pragma once

#include "quorate/plugin/storage.h"

namespace quorate::plugin {

// Obtained with Store::query(kId), and owned by the store. It is used only on a store that is empty, and the
// only other call from the first load() until finish_load() has returned is close(). After an error, a crash
// or an early close(), the store may hold any part of the entries: the core deletes its directory.
class BulkLoader {
 public:
  static constexpr const char* kId = "quorate.storage.bulk-load/1";

  // [serial; may block] Takes puts, whose bytes live for the call only. The keys of each keyspace strictly
  // ascend, within a call and from one to the next; keyspaces may alternate.
  // Errors: invalid (no put, or a key out of order), and those of Store::write().
  virtual Status load(View<WriteOp> puts) noexcept = 0;
  // [serial; may block] On ok, new views hold all entries, they survive a power cut, and the store works as
  // any other. Marks are unaffected. Errors: those of Store::sync().
  virtual Status finish_load() noexcept = 0;

 protected:
  ~BulkLoader() = default;
};

}  // namespace quorate::plugin
