// Sessions, locks and elections. They use etcd's key layout (NAME/LEASE-IN-HEX, oldest key first), so they
// work together with `etcdctl lock`, `etcdctl elect` and etcd's other clients.
//
// A loss is reported through a std::stop_token: poll it, pass it as CallOptions::stop, or attach a
// std::stop_callback. A callback runs on a thread of the library; it must not block, or end or destroy the
// object that it observes.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>

#include "quorate/client/client.h"

namespace quorate::client {

// [thread-safe] A lease that a background thread keeps alive. Copies share it. It is closed when the last
// copy, Lock and Leadership are gone.
class Session {
 public:
  // Grants a lease. Choose a TTL well above the time that the cluster needs to elect a leader.
  static Result<Session> open(const Client& client, std::chrono::seconds ttl = std::chrono::seconds(60),
                              const CallOptions& call = {});
  // Keeps an existing lease alive. kNotFound if it has ended.
  static Result<Session> adopt(const Client& client, LeaseId lease, const CallOptions& call = {});

  const Client& client() const;
  LeaseId lease() const;
  // Signalled when the server reports that the lease has ended, when 95% of the TTL has passed since the last
  // confirmed renewal was sent (before the server can expire it), or by close() or abandon().
  std::stop_token lost() const;
  // Ok until lost() is signalled, then the reason.
  Status status() const;
  // Stops renewing and revokes the lease, which deletes its keys.
  Status close(const CallOptions& call = {}) const;
  // Stops renewing and leaves the lease to expire, or to be adopted.
  void abandon() const;

 private:
  friend class Lock;
  struct State;
  explicit Session(std::shared_ptr<State> state) : state_(std::move(state)) {}

  std::shared_ptr<State> state_;
};

// [thread-safe] A lock that is held. Destruction releases it.
class Lock {
 public:
  // Waits for the lock, in order of arrival, through any failure of members. Fails with kAborted if the
  // session is lost or the waiter's key is deleted, and with kFailedPrecondition if this session already
  // holds or awaits `name`. A failed call leaves the queue.
  static Result<Lock> acquire(const Session& session, const std::string& name, const CallOptions& call = {});
  // The same without waiting: kAlreadyExists if another session holds the lock.
  static Result<Lock> try_acquire(const Session& session, const std::string& name,
                                  const CallOptions& call = {});

  Lock(Lock&&) noexcept;
  Lock& operator=(Lock&&) noexcept;
  ~Lock();

  const std::string& key() const;
  // The fencing revision: each holder of a lock has a higher one than the holder before. A process can be
  // paused past its TTL, so a resource outside the cluster should refuse a revision below the highest that it
  // has seen.
  Revision revision() const;
  // A condition for Txn::when that is true only while this lock is held.
  Compare held() const;
  // Signalled when the session is lost, the key is deleted, or the lock is released.
  std::stop_token lost() const;
  // The lock is given up even if this fails: the session then deletes the key in the background, or expires.
  Status release(const CallOptions& call = {});

 private:
  friend class Leadership;
  struct State;
  explicit Lock(std::unique_ptr<State> state);
  static Result<Lock> enqueue(const Session& session, const std::string& name, const std::string& value,
                              bool wait, const CallOptions& call);

  std::unique_ptr<State> state_;
};

// [thread-safe] A won election: a lock whose key has a value. release() and destruction resign.
class Leadership : public Lock {
 public:
  // Waits until this session leads the election `name`. Errors are those of Lock::acquire().
  static Result<Leadership> campaign(const Session& session, const std::string& name,
                                     const std::string& value, const CallOptions& call = {});
  // Changes the value that observers see. kAborted if the leadership was lost.
  Status proclaim(const std::string& value, const CallOptions& call = {});

 private:
  explicit Leadership(Lock lock) : Lock(std::move(lock)) {}
};

// The key and value of the leader of the election `name`, if it has one.
Result<std::optional<KeyValue>> current_leader(const Client& client, const std::string& name,
                                               const CallOptions& call = {});

// Calls `changed`, on the calling thread, with the current leader and then with each new leader or value,
// until it returns false or `call` ends. It skips changes only if they were compacted while it was
// disconnected.
Status observe_leader(const Client& client, const std::string& name,
                      const std::function<bool(const KeyValue&)>& changed, const CallOptions& call = {});

}  // namespace quorate::client
