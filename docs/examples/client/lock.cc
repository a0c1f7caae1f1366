// A lock with fencing. Each round appends the lock's revision to a shared list; a holder that has lost the
// lock cannot write. Run several copies at once.
//
//   lock ENDPOINTS ROUNDS
#include "example.h"

// False if the lock was lost before the write.
static bool append(const qc::Client& client, const qc::Lock& lock) {
  const qc::Response before = must(client.get("holders"));
  const qc::KeyValue list = before.kvs.empty() ? qc::KeyValue() : before.kvs[0];
  const std::string entry = "[" + std::to_string(lock.revision()) + "]";

  // The second condition keeps a repeated or delayed request from applying twice.
  const qc::TxnResponse result = must(commit(
      client, {.when = {lock.held(), qc::Compare::mod_revision("holders", qc::Is::kEqual, list.mod_revision)},
               .then = {qc::Op::put("holders", list.value + entry)},
               .otherwise = {qc::Op::get("holders")}}));
  if (result.succeeded) return true;
  const auto& now = result.responses[0].kvs;
  return !now.empty() && now[0].value.find(entry) != std::string::npos;  // an earlier attempt was applied
}

int main(int argc, char** argv) {
  if (argc != 3) die("usage: lock ENDPOINTS ROUNDS");
  const qc::Client client = connect_to(argv[1]);
  const qc::Session session = must(qc::Session::open(client, kTtl));

  for (int round = std::atoi(argv[2]); round > 0; --round) {
    const qc::Lock lock = must(qc::Lock::acquire(session, "locks/holders"));
    if (!append(client, lock)) die("the lock was lost");
    print("held at revision " + std::to_string(lock.revision()));
  }
}
