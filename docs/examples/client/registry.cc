// A service registry. An instance is listed while its process lives, and for at most a TTL longer.
//
//   registry ENDPOINTS SERVICE ADDRESS   registers an instance until it is killed
//   registry ENDPOINTS SERVICE           lists the instances
#include <condition_variable>
#include <mutex>

#include "example.h"

static void wait_for(const std::stop_token& token) {
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any().wait(lock, token, [] { return false; });
}

int main(int argc, char** argv) {
  if (argc != 3 && argc != 4) die("usage: registry ENDPOINTS SERVICE [ADDRESS]");
  const qc::Client client = connect_to(argv[1]);
  const std::string prefix = std::string("services/") + argv[2] + "/";

  if (argc == 3) {
    const qc::Response instances = must(client.get(qc::KeyRange::prefix(prefix)));
    for (const qc::KeyValue& kv : instances.kvs) print(kv.value);
    return 0;
  }

  const std::string address = argv[3];
  for (;;) {
    const qc::Session session = must(qc::Session::open(client, kTtl, {.timeout = qc::kNoTimeout}));
    const auto put =
        commit(client, {.then = {qc::Op::put(prefix + address, address, {.lease = session.lease()})}});
    if (put.status().code == qc::Code::kNotFound) continue;  // the lease has already expired
    must(put);
    print("registered");
    wait_for(session.lost());
    print("lost: " + session.status().message);
  }
}
