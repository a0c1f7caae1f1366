// Watched configuration: prints the keys under a prefix, and then every change.
//
//   config ENDPOINTS PREFIX
#include "example.h"

int main(int argc, char** argv) {
  if (argc != 3) die("usage: config ENDPOINTS PREFIX");
  const qc::Client client = connect_to(argv[1]);
  const qc::KeyRange keys = qc::KeyRange::prefix(argv[2]);

  for (;;) {
    const qc::Response current = must(client.get(keys, {}, {.timeout = qc::kNoTimeout}));
    print("loaded");
    for (const qc::KeyValue& kv : current.kvs) print(kv.key + "=" + kv.value);

    // Starting right after the revision that was read leaves no gap.
    qc::Watch watch = must(client.watch(keys, {.start_revision = current.revision + 1}));
    for (;;) {
      qc::Result<qc::WatchBatch> next = watch.next();
      if (next.status().code == qc::Code::kOutOfRange) break;  // changes were compacted: load again
      const qc::WatchBatch batch = must(std::move(next));
      for (const qc::Event& event : batch.events)
        print(event.type == qc::Event::Type::kPut ? event.kv.key + "=" + event.kv.value
                                                  : event.kv.key + " deleted");
    }
  }
}
