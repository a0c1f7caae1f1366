// Index records: a second, small record for each record of a key, with all that the index needs and without
// the value. A start reads them instead of the records. They are derived data, written and removed in the
// same batch as their records, and are no part of a snapshot, a backup or a hash. See ADR 22.
//
// They lie in the meta keyspace, just below the state record. New ones are thus next to the key that every
// batch rewrites, and an LSM engine need not merge each flush with all the old ones.
#pragma once

#include <string>
#include <string_view>

#include "mvcc/records.h"
#include "quorate/plugin/storage.h"
#include "quorate/plugin/storage_load.h"
#include "quorate/runtime.h"

namespace quorate::mvcc {

// An index record's key is this prefix and the key of its record.
inline constexpr std::string_view kIndexPrefix{"\0i", 2};
inline constexpr std::string_view kIndexEnd{"\0j", 2};
static_assert(kIndexEnd < kStateKey);

// [thread-safe] Appends the value of the index record for `record`, which is stored under `record_key`.
// False: the record is not a key-value of that revision.
bool append_index_record(plugin::ByteView record_key, plugin::ByteView record, std::string* out);

// [thread-safe] Reads the value of an index record: *kv lacks the value and the modification revision, and
// refers to `stored`. False: it is damaged.
bool open_index_record(plugin::ByteView record_key, plugin::ByteView stored, KeyValueView* kv,
                       uint32_t* record_size);

// Store::write(), with the matching change of an index record for each change of a record. Blocks.
// Errors: corruption (a record is malformed; nothing is written), and the engine's.
plugin::Status write_with_index_records(plugin::Store* store, plugin::View<plugin::WriteOp> batch,
                                        plugin::Mark mark);

// The same for BulkLoader::load().
plugin::Status load_with_index_records(plugin::BulkLoader* loader, plugin::View<plugin::WriteOp> puts);

// Removes all index records of a store that nobody else uses, and with `rebuild` makes them anew from the
// records. *state is what the engine holds, before and after. After a crash or an error the records are
// unchanged, and the state record calls the index records complete only if they are. Blocks.
// Errors: corruption (of a record), and the engine's.
plugin::Status convert_index_records(const Runtime& runtime, plugin::Store* store, bool rebuild,
                                     State* state);

}  // namespace quorate::mvcc
