// What engine.go exports to plugin.cc. Databases and transactions are handles of Go objects.
#pragma once

#include <stdint.h>

// Borrowed for one call.
struct bolt_bytes {
  const void* data;
  uint64_t size;
};

struct bolt_change {
  uint32_t keyspace, is_delete;
  struct bolt_bytes key, value;
};

enum { BOLT_OK, BOLT_NO_SPACE, BOLT_IO, BOLT_CORRUPTION };

struct bolt_status {
  int code;
  char* text;  // from malloc(), or null; the receiver frees it
};

struct bolt_usage {
  uint64_t file_bytes, free_bytes, page_writes;
};

// Receives the entries of a read. `take` returns 0 to stop a scan.
struct bolt_sink {
  uint32_t (*take)(void* target, uint64_t position, struct bolt_bytes key, struct bolt_bytes value);
  void* target;
};

// Go cannot call a function pointer.
static inline uint32_t bolt_deliver(struct bolt_sink sink, uint64_t position, struct bolt_bytes key,
                                    struct bolt_bytes value) {
  return sink.take(sink.target, position, key, value);
}

struct bolt_status boltOpen(char* path, int read_only, uintptr_t* db);
struct bolt_status boltClose(uintptr_t db);
struct bolt_status boltFill(uintptr_t db, uintptr_t source, uint32_t keyspaces);
struct bolt_status boltWrite(uintptr_t db, struct bolt_change* changes, uint64_t count);
struct bolt_status boltUsage(uintptr_t db, struct bolt_usage* usage);
struct bolt_status boltBegin(uintptr_t db, uintptr_t* tx);
struct bolt_status boltEnd(uintptr_t tx);
struct bolt_status boltGet(uintptr_t tx, uint32_t keyspace, struct bolt_bytes* keys, uint64_t count,
                           struct bolt_sink sink);
struct bolt_status boltScan(uintptr_t tx, uint32_t keyspace, struct bolt_bytes begin, struct bolt_sink sink);
