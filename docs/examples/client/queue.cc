// An ordered queue: items leave in the order of their creation, each to one consumer.
//
//   queue ENDPOINTS push ITEM...
//   queue ENDPOINTS pop COUNT      waits for COUNT items, and prints them
//
// Every transaction also writes a cursor, a key of this process whose version counts its operations. So a
// transaction whose outcome is unknown can be sent again, and no item is added twice or dropped.
#include "example.h"

class Queue {
 public:
  explicit Queue(const qc::Client& client)
      : client_(client),
        session_(must(qc::Session::open(client, kTtl))),
        id_(std::to_string(session_.lease())),
        cursor_("queue/cursors/" + id_) {}

  void push(const std::string& item) {
    const std::string key = kItems + id_ + "-" + std::to_string(done_);
    if (!apply_once(qc::Compare::missing(key), qc::Op::put(key, item))) die(key + " already exists");
  }

  std::string pop() {
    const qc::KeyRange items = qc::KeyRange::prefix(kItems);
    for (;;) {
      const qc::Response oldest =
          must(client_.get(items, {.limit = 1, .sort_by = qc::SortBy::kCreateRevision}));
      if (oldest.kvs.empty()) {
        qc::Watch watch =
            must(client_.watch(items, {.start_revision = oldest.revision + 1, .deletes = false}));
        const qc::Status status = watch.next().status();
        if (!status.ok() && status.code != qc::Code::kOutOfRange) die(status.to_string());
        continue;
      }
      const qc::KeyValue& item = oldest.kvs[0];
      if (apply_once(qc::Compare::mod_revision(item.key, qc::Is::kEqual, item.mod_revision),
                     qc::Op::del(item.key)))
        return item.value;
    }
  }

 private:
  static constexpr const char* kItems = "queue/items/";

  // False if `condition` did not hold.
  bool apply_once(const qc::Compare& condition, const qc::Op& op) {
    const qc::TxnResponse result =
        must(commit(client_, {.when = {condition, qc::Compare::version(cursor_, qc::Is::kEqual, done_)},
                              .then = {op, qc::Op::put(cursor_, "", {.lease = session_.lease()})},
                              .otherwise = {qc::Op::get(cursor_)}}));
    if (!result.succeeded) {
      const auto& cursor = result.responses[0].kvs;
      const int64_t version = cursor.empty() ? 0 : cursor[0].version;
      if (version < done_) die("the session was lost");
      if (version == done_) return false;
    }
    ++done_;
    return true;
  }

  const qc::Client client_;
  const qc::Session session_;
  const std::string id_;
  const std::string cursor_;
  int64_t done_ = 0;
};

int main(int argc, char** argv) {
  const std::string command = argc > 3 ? argv[2] : "";
  if (command != "push" && command != "pop") die("usage: queue ENDPOINTS push ITEM... | pop COUNT");
  Queue queue(connect_to(argv[1]));
  if (command == "push") {
    for (int i = 3; i < argc; ++i) queue.push(argv[i]);
  } else {
    for (int count = std::atoi(argv[3]); count > 0; --count) print(queue.pop());
  }
}
